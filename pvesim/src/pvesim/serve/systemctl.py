"""Stand in for ``systemctl`` and ``journalctl`` on a workstation, which has one service."""

import contextlib
import fcntl
import json
import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

DESCRIPTION = "workstation.json"
_PID = "service.pid"
"""The service holds a lock on this file. So the id of an ended process is never used."""
_LOG = "service.log"
_POLL_S = 0.05
_STOP_S = 15.0
_INACTIVE = 3


def main(root: Path, words: list[str]) -> int | str:
    """Run a command, and return its exit code or its error."""
    if not (root / DESCRIPTION).exists():
        return "The simulated cluster has ended. Leave this shell: exit"
    described = json.loads((root / DESCRIPTION).read_text(encoding="utf-8"))
    name, (program, *arguments) = described["name"], words
    if program == "journalctl":
        (root / _LOG).touch()
        sys.stdout.buffer.write((root / _LOG).read_bytes())
        return 0
    match [word.removesuffix(".service") for word in arguments if word != "--now"]:
        case ["status" | "is-active", unit] if unit == name:
            sys.stdout.write("active\n" if _pid(root) else "inactive\n")
            return 0 if _pid(root) else _INACTIVE
        case ["enable" | "start" | "restart" | "stop" as verb, unit] if unit == name:
            if verb in {"restart", "stop"}:
                stop(root)
            starts = "--now" in arguments if verb == "enable" else verb != "stop"
            if starts and not _pid(root) and not _start(root, described["service"]):
                return f"{name} has not started. See: journalctl -u {name}"
            return 0
        case _:
            return f"Only this is simulated: systemctl enable|start|restart|stop|status {name}"


def stop(root: Path) -> None:
    """Stop the service if it runs, and wait for its end."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        if pid := _pid(root):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        until_s = time.monotonic() + _STOP_S
        while _pid(root) and time.monotonic() < until_s:
            time.sleep(_POLL_S)


def _pid(root: Path) -> int:
    """Return the process of the service, 0 if it does not run."""
    with contextlib.suppress(FileNotFoundError), (root / _PID).open(encoding="ascii") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return int(file.read() or 0)
    return 0


def _start(root: Path, command: list[str]) -> bool:
    """Start the service, and return whether it has become ready (``Type=notify``)."""
    with (
        tempfile.TemporaryDirectory(prefix="pvesim-") as short,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notices,
        (root / _PID).open("ab", buffering=0) as lock,
        (root / _LOG).open("ab") as log,
    ):
        fcntl.flock(lock, fcntl.LOCK_EX)
        lock.truncate(0)
        notices.bind(f"{short}/notify")
        process = subprocess.Popen(  # noqa: S603 - the service of the workstation
            command,
            cwd=root,
            env={**os.environ, "NOTIFY_SOCKET": f"{short}/notify"},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            pass_fds=[lock.fileno()],
            start_new_session=True,
        )
        lock.write(b"%d" % process.pid)
        while process.poll() is None:
            if select.select([notices], [], [], _POLL_S)[0] and b"READY=1" in notices.recv(4096):
                return True
    return False


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
