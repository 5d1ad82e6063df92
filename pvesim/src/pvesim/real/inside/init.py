"""Run as the first process of a machine, and answer the requests of the simulator.

The machine ends with its standard input. So it can't outlive the simulator, even after SIGKILL.
"""

import contextlib
import errno
import getopt
import os
import shutil
import socket
import subprocess
import sys
import threading
from pathlib import Path

from pvesim.real.inside import apt, channel, root, systemctl
from pvesim.real.inside.channel import BYTES
from pvesim.real.inside.systemctl import Answer, Services

HOST_KEY = "/etc/ssh/ssh_host_ed25519_key"
_READ_MAX = 64 * 1024**2


def main() -> None:
    """Boot. The arguments are the image, the disk and the host name."""
    image, disk, name = sys.argv[1:]
    os.umask(0o022)
    socket.sethostname(name)
    root.enter(Path(image), Path(disk))
    if child := os.fork():
        _reap_until(child)
    _prepare_files(name)
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(channel.SOCKET)
    listener.listen()
    threading.Thread(target=_Init().serve, args=(listener,)).start()
    try:
        os.write(1, b"ready\n")
        sys.stdin.read()
    finally:
        os._exit(0)


def _reap_until(child: int) -> None:
    """Collect orphaned processes, as process 1 must."""
    while True:
        pid, status = os.wait()
        if pid == child:
            os._exit(os.WEXITSTATUS(status))


def _prepare_files(name: str) -> None:
    Path("/etc/hostname").write_text(f"{name}\n", encoding="utf-8")
    first = {"hosts": f"127.0.0.1 localhost\n127.0.1.1 {name}", "machine-id": os.urandom(16).hex()}
    for file, text in first.items():
        if not Path("/etc", file).exists():
            Path("/etc", file).write_text(f"{text}\n", encoding="utf-8")
    for folder in ("/run/systemd/system", "/run/lock"):
        Path(folder).mkdir(parents=True)
    for rules in (*Path("/usr/lib/tmpfiles.d").glob("*"), *Path("/etc/tmpfiles.d").glob("*")):
        for line in rules.read_text(encoding="utf-8").splitlines():
            with contextlib.suppress(ValueError, LookupError, OSError):
                kind, path, mode, user, group = line.split()[:5]
                if kind == "d" and path.startswith("/run/"):
                    Path(path).mkdir(parents=True, exist_ok=True)
                    Path(path).chmod(int(mode, 8))
                    shutil.chown(path, user, group)


class _Init:
    """Answers each request in a thread of its own."""

    def __init__(self) -> None:
        self._services = Services()
        self._booted = threading.Event()

    def serve(self, listener: socket.socket) -> None:
        while True:
            threading.Thread(target=self._reply, args=(listener.accept()[0],)).start()

    def _reply(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError):
            try:
                answer = self._answer(channel.receive(connection))
            except OSError as error:
                answer = {"errno": error.errno or errno.EIO}
            channel.send(connection, answer)

    def _answer(self, request: list[object]) -> object:
        match request:
            case ["boot", str(script)]:
                self._boot(script)
            case ["shut down"]:
                self._services.stop_all()
            case ["find", str(program)]:
                return shutil.which(program)
            case ["run", list(words), str(stdin)]:
                self._booted.wait()
                return _run(words, stdin)
            case ["run at once", list(words), str(stdin)]:
                return _run(words, stdin)
            case ["read", str(path)]:
                with Path(path).open("rb") as stream:
                    return stream.read(_READ_MAX).decode(BYTES)
            case ["write", str(path), str(content)]:
                _write(Path(path), content.encode(BYTES))
            case ["program", str(name), list(arguments)]:
                return self._program(name, arguments)
            case _:
                raise OSError(errno.EINVAL, "unknown request")
        return None

    def _boot(self, script: str) -> None:
        if not Path(HOST_KEY).exists():
            script += f"\nssh-keygen -q -t ed25519 -N '' -f {HOST_KEY}"
        try:
            _run(["sh"], f"{script}\ncat /etc/sysctl.d/*.conf | sysctl -p -")
            self._services.start_enabled()
        finally:
            self._booted.set()

    def _program(self, name: str, arguments: list[str]) -> Answer:
        try:
            if name in {"apt", "apt-get"}:
                return apt.apt_get(self._services, arguments)
            if name == "journalctl":
                return systemctl.journalctl(arguments)
            return self._services.systemctl(arguments if name == "systemctl" else [name])
        except (getopt.GetoptError, OSError, ValueError) as error:
            return 1, "", f"{name}: {error}\n"


def _write(path: Path, content: bytes) -> None:
    """Write a file as QEMU's agent does: everybody may read and write a new one."""
    is_new = not path.exists()
    path.write_bytes(content)
    if is_new:
        path.chmod(0o666)


def _run(words: list[str], stdin: str) -> Answer:
    try:
        done = subprocess.run(
            words,
            input=stdin.encode(BYTES),
            capture_output=True,
            check=False,
            start_new_session=True,
        )
    except (OSError, ValueError) as error:
        return 127, "", f"{error!a}\n"
    return done.returncode, done.stdout.decode(BYTES), done.stderr.decode(BYTES)
