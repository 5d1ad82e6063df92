"""A throw-away Debian machine, on which a test is root.

It has the programs of this computer, and its own files, processes and network. If root runs the
tests, it boots the real systemd. For other users, ``systemctl.sh`` starts the services.
"""

import contextlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.served import wait_until

HAS_SYSTEMD = os.geteuid() == 0
ENVIRONMENT = {
    "PATH": "/usr/sbin:/usr/bin",
    "HOME": "/root",
    "LANG": "C.UTF-8",
    "COLUMNS": "400",
    "PAGER": "cat",
}
_EMPTY_UNIT = "[Unit]\nDefaultDependencies=no\n"
_FILES = {
    "etc/throw-away": "",
    "etc/passwd": "root:x:0:0::/root:/bin/bash\nprometheus:x:100:100::/:/bin/false\n"
    "ani:x:1000:1000::/tmp:/bin/bash\n",
    "etc/group": "root:x:0:\nprometheus:x:100:\nani:x:1000:\n",
    "etc/hosts": "127.0.0.1 localhost pve1\n",
    "etc/machine-id": f"{'1' * 32}\n",
    "etc/default/prometheus": "ARGS=\n",
    "etc/prometheus/prometheus.yml": "",
    "etc/apt/apt.conf.d/test": 'APT::Get::Assume-Yes "1"; APT::Get::allow-downgrades "1";'
    ' APT::Sandbox::User "root"; Dpkg::Use-Pty "0";\n',
    "etc/apt/preferences.d/none": "",
    "etc/apt/sources.list": "",
    "etc/systemd/system/throw-away.target": f"{_EMPTY_UNIT}Wants=systemd-journald.service\n",
    "var/lib/dpkg/info/format": "1\n",
    "var/lib/dpkg/info/base.list": "/.\n/usr\n/usr/share\n/usr/lib\n",
}


@dataclass(frozen=True, slots=True)
class Machine:
    """A running machine. ``pid`` is its first process."""

    pid: int

    def run(self, script: str, *, code: int | None = 0) -> str:
        """Run ``script`` in bash, and return its output. With ``code=None`` it may fail."""
        done = subprocess.run(
            self.command(script),
            env=ENVIRONMENT,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert code in {None, done.returncode}, f"{script}\n{done.stdout}\n{self.log()}"
        return done.stdout

    def command(self, script: str) -> list[str]:
        """Return the command that runs ``script`` on the machine."""
        script = f"test -e /etc/throw-away\ncd\numask 022\n{script}"
        return self.in_network("--mount", "--pid", "--uts", "--ipc", "bash", "-ec", script)

    def in_network(self, *command: str) -> list[str]:
        """Return the command that runs a program of this computer in the machine's network."""
        user = [] if HAS_SYSTEMD else ["--user", "--preserve-credentials"]
        return ["nsenter", f"--target={self.pid}", *user, "--net", *command]

    def path(self, name: str) -> Path:
        """Return the path of one of the machine's files on this computer."""
        return Path(f"/proc/{self.pid}/root{name}")

    def upload(self, package: Path) -> None:
        """Copy ``package`` to ``/root/dist``, as its only file."""
        self.run("rm -rf dist; mkdir dist")
        shutil.copy(package, self.path("/root/dist"))

    def log(self) -> str:
        """Return the last messages of the services."""
        return self.run("journalctl --lines 20 --output cat", code=None)


@contextlib.contextmanager
def booted(directory: Path) -> Iterator[Machine]:
    """Run a new machine. All its processes and files end with it."""
    (directory / "memory").mkdir(parents=True)
    for name, text in (_FILES | _masked_units() | {"var/lib/dpkg/status": _packages()}).items():
        (directory / "files" / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / "files" / name).write_text(text)
    command = ["setpriv", "--pdeathsig=KILL", "unshare", "--kill-child"]
    command += ["--mount", "--pid", "--net", "--uts", "--ipc", "--cgroup"]
    command += [] if HAS_SYSTEMD else ["--map-root-user"]
    command += [str(Path(__file__).with_name("boot.sh")), str(directory)]
    with (
        _cgroup() as enter,
        subprocess.Popen(
            [*enter, *command, "systemd" if HAS_SYSTEMD else "plain"],
            env=ENVIRONMENT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
        ) as process,
    ):
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == b"ready\n", "namespaces or mounts are not allowed"
            machine = Machine(int(subprocess.check_output(["pgrep", "-P", str(process.pid)])))
            if HAS_SYSTEMD:
                state = "systemctl is-active systemd-journald"
                wait_until(lambda: machine.run(state, code=None) == "active\n", why=machine.log)
            yield machine
        finally:
            process.kill()


def _masked_units() -> dict[str, str]:
    """Return empty units instead of those that prepare the hardware before each service."""
    units = Path("/usr/lib/systemd/system")
    wanted = [*units.glob("sysinit.target.wants/*"), *units.glob("local-fs.target.wants/*")]
    names = {unit.name for unit in wanted} - {"systemd-journald.service"}
    return {f"etc/systemd/system/{name}": "" for name in names}


def _packages() -> str:
    """Return a database of dpkg with one package, which provides all those of this computer."""
    form = "${db:Status-Status} ${Package} (= ${Version})\n"
    rows = subprocess.check_output(["dpkg-query", "-W", "-f", form], text=True).splitlines()
    installed = [row.removeprefix("installed ") for row in rows if row.startswith("installed ")]
    return (
        "Package: base\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n"
        f"Maintainer: test\nDescription: base\nProvides: {', '.join(installed)}\n"
    )


@contextlib.contextmanager
def _cgroup() -> Iterator[list[str]]:
    """Create a control group for systemd below our own. Yield a command that enters it."""
    if not HAS_SYSTEMD:
        yield []
        return
    mounts = subprocess.check_output(["findmnt", "-lnt", "cgroup2", "-o", "TARGET"], text=True)
    own = Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip()
    group = Path(tempfile.mkdtemp(prefix="qlop-test-", dir=mounts.split()[0] + own))
    group.chmod(0o755)
    try:
        yield ["sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', str(group)]
    finally:
        events = group / "cgroup.events"
        wait_until(lambda: "populated 0" in events.read_text(), why=events.read_text)
        for inner, _, _ in os.walk(group, topdown=False):
            Path(inner).rmdir()
