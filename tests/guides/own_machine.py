"""Stand in for qlop's machine: private mounts, and a service that runs as another user.

As under systemd, the service can write below /mnt only if a drop-in allows it.
"""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import clean_environment, free_port
from tests.warm_start import programs

DAEMON_USER = 10650
SETTINGS = "/srv/qlop/qlop.yaml"

_MOUNTS = """
for place in /mnt /srv /etc/systemd/system; do mount -t tmpfs -o mode=755 own $place; done
mkdir /srv/bin /srv/qlop /srv/root && install -d -o {user} /srv/state && touch /srv/fstab
mount --bind /srv/fstab /etc/fstab && echo ready && cat
if test -e /srv/pid; then kill -KILL "$(cat /srv/pid)"; flock /srv/running true; fi
"""
"""The input ends with the test, also with a killed one. The service then ends too."""
_SYSTEMCTL = """#!/bin/sh
case $1 in
show) cat /srv/pid ;;
restart)
    if test -e /srv/pid; then kill "$(cat /srv/pid)"; fi
    flock /srv/running true
    setsid flock /srv/running unshare --mount sh -ec '
        if ! grep -qsx ReadWritePaths=-/mnt/nas /etc/systemd/system/qlop.service.d/*; then
            for place in /mnt /mnt/nas; do mount -o remount,bind,ro $place || true; done
        fi
        echo $$ > /srv/pid
        exec setpriv --reuid {user} --regid {user} --clear-groups \\
            --inh-caps +dac_read_search --ambient-caps +dac_read_search {python} -m qlop run
    ' >> /srv/log 2>&1 < /dev/null &
    until test -S /srv/state/qlop.sock; do sleep 0.1; done ;;
esac
"""
"""The capability lets the daemon read the source of qlop, wherever that is."""
_PROGRAMS = {
    "systemctl": _SYSTEMCTL.format(user=DAEMON_USER, python=f'"{sys.executable}"'),
    # Git refuses a local repository of another user. That of a real site is on a server.
    "git": '#!/bin/sh\nGIT_CONFIG_NOSYSTEM=0 GIT_CONFIG_SYSTEM=/srv/gitconfig exec /usr/bin/git "$@"\n',
}
_WARM_START = """
import sys
from tests.warm_start import programs
with programs.serving({name: programs.IMPORTS[name] for name in sys.argv[1:]}) as python:
    print(python.with_name("qlop"), flush=True)
    sys.stdin.read()
"""
"""Commands need servers with the mounts of this machine. The service starts a new Python."""


@dataclass(frozen=True, slots=True)
class OwnMachine:
    """The machine, whose mounts belong to the process ``pid``."""

    pid: int
    environment: Mapping[str, str]

    def path(self, absolute: str) -> Path:
        return Path(f"/proc/{self.pid}/root{absolute}")

    def _shell(self, script: str) -> list[str]:
        return ["nsenter", f"--target={self.pid}", "--mount", "bash", "-ec", script]

    def sh(self, script: str) -> str:
        done = subprocess.run(
            self._shell(script), env=self.environment, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def terminal(self, script: str) -> PseudoTerminal:
        return PseudoTerminal(self.environment, program=self._shell(script))


@contextlib.contextmanager
def own_machine(home: Path, variables: Mapping[str, str]) -> Iterator[OwnMachine]:
    """Yield a machine with these variables of qlop. The service does not run yet."""
    environment = clean_environment(variables) | {
        "PATH": f"/srv/bin:{os.environ['PATH']}",
        "HOME": "/srv/root",
        "SUDO_USER": "",
        "LOGNAME": "qlop",  # The user of the daemon has no name here.
        "COLUMNS": "400",
        "LIBMOUNT_UTAB": "/srv/utab",
        "QLOP_CONFIG": SETTINGS,
        "QLOP_JOURNAL": "/srv/state/journal.sqlite3",
        "QLOP_WEB_LISTEN": f"127.0.0.1:{free_port()}",
    }
    holder = ["unshare", "--mount", "sh", "-ec", _MOUNTS.format(user=DAEMON_USER)]
    with subprocess.Popen(
        holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"ready\n"
        machine = OwnMachine(process.pid, environment)
        for name, text in _PROGRAMS.items():
            machine.path(f"/srv/bin/{name}").write_text(text)
            machine.path(f"/srv/bin/{name}").chmod(0o755)
        machine.path("/srv/gitconfig").write_text("[safe]\ndirectory = *\n")
        machine.path("/srv/log").symlink_to(home / "daemon.log")
        modules = ("qlop", programs.READER) if programs.python() != sys.executable else ()
        inside = ["nsenter", f"--target={process.pid}", "--mount", sys.executable]
        with subprocess.Popen(
            [*inside, "-c", _WARM_START, *modules],
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as servers:
            assert servers.stdout is not None
            machine.path("/srv/bin/qlop").symlink_to(servers.stdout.readline().strip())
            yield machine
