"""Start, watch and stop the processes of one systemd service."""

import contextlib
import grp
import os
import pwd
import select
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

from pvesim.real.inside import unit_file
from pvesim.real.inside.unit_file import UnitFile

LOGS = Path("/var/log/journal")
_TIMEOUT_S = 90.0
_POLL_S = 0.01
_RESTARTS = 5
"""A service that ends so often in a row, each time within ``_STABLE_S``, stays failed."""
_STABLE_S = 2.0
_DIRECTORIES = {
    "RuntimeDirectory": "/run",
    "StateDirectory": "/var/lib",
    "LogsDirectory": "/var/log",
}


class Service:
    """A service and its main process. Callers hold ``lock``. A failure raises ``OSError``."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.state = "inactive"
        self.pid = 0
        self.status = 0
        self.lock = threading.RLock()
        self._ready = threading.Event()
        self._ended = threading.Event()
        self._notify_socket = ""
        self._restarts = 0

    def start(self) -> None:
        """Start the service unless it is active, and wait until it is ready."""
        unit = UnitFile(self.name)
        if self.state == "active" or not unit.meets_conditions():
            return
        self.state, self.status = "activating", 0
        try:
            _create_directories(unit)
            self._run_all(unit, "ExecStartPre")
            self._start_main(unit)
            self._run_all(unit, "ExecStartPost")
        except OSError:
            self._end_processes(unit)
            self.state = "failed"
            raise
        remains = unit.value("RemainAfterExit") in {"yes", "true"}
        self.state = "active" if remains or unit.value("Type") != "oneshot" else "inactive"

    def stop(self) -> None:
        """Stop the service, and wait for the end of its processes."""
        if self.state == "active":
            unit = UnitFile(self.name)
            with contextlib.suppress(OSError):
                self._run_all(unit, "ExecStop")
            self._end_processes(unit)
            with contextlib.suppress(OSError):
                self._run_all(unit, "ExecStopPost")
        self.state = "inactive"

    def reload(self) -> None:
        """Let the service read its configuration again."""
        unit = UnitFile(self.name)
        if self.state != "active" or not unit.values("ExecReload"):
            raise OSError(f"{self.name} is not active, cannot reload.")
        self._run_all(unit, "ExecReload")

    def _start_main(self, unit: UnitFile) -> None:
        kind = unit.value("Type", "simple")
        self._ready, self._ended = threading.Event(), threading.Event()
        process = None
        if kind in {"oneshot", "forking"} or not unit.values("ExecStart"):
            self._run_all(unit, "ExecStart")
            if not unit.value("PIDFile"):
                return
            self.pid = _pid_in(Path(unit.value("PIDFile")))
        else:
            if self.name == "keepalived.service":
                kind = "simple"  # It reports that it is ready only as a child of process 1.
            if kind.startswith("notify") and not self._notify_socket:
                self._listen()
            process = self._spawn(unit, unit.value("ExecStart"))
            self.pid = process.pid
        threading.Thread(target=self._watch, args=(unit, self.pid, process)).start()
        if kind.startswith("notify") and (
            not self._ready.wait(_TIMEOUT_S) or self._ended.is_set()
        ):
            raise OSError("the control process exited with error code")

    def _listen(self) -> None:
        """Receive the messages of ``sd_notify``."""
        self._notify_socket = f"/run/systemd/notify-{self.name}"  # sshd 10 needs a file.
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        listener.bind(self._notify_socket)
        Path(self._notify_socket).chmod(0o666)

        def receive() -> None:
            while True:
                if b"READY=1" in listener.recv(4096):
                    self._ready.set()

        threading.Thread(target=receive).start()

    def _watch(self, unit: UnitFile, pid: int, process: subprocess.Popen[bytes] | None) -> None:
        """Wait for the end of the main process, and apply ``Restart=``."""
        ready, ended, began = self._ready, self._ended, time.monotonic()
        with contextlib.suppress(ProcessLookupError):
            handle = os.pidfd_open(pid)
            select.select([handle], [], [])
            os.close(handle)
        status = process.wait() if process else 1
        ended.set()
        ready.set()
        with self.lock:
            if self.pid != pid:
                return
            self._end_processes(unit)
            self.status = abs(status)
            self.state = "inactive" if status in {0, -signal.SIGTERM} else "failed"
            self._restarts = self._restarts + 1 if time.monotonic() - began < _STABLE_S else 0
            policies = {"always", "on-failure"} if self.state == "failed" else {"always"}
            if unit.value("Restart") not in policies or self._restarts >= _RESTARTS:
                return
            self.state = "activating"
        time.sleep(unit.seconds("RestartSec", 0.1))
        with self.lock, contextlib.suppress(OSError):
            if self.state == "activating":
                self.start()

    def _end_processes(self, unit: UnitFile) -> None:
        pid, self.pid = self.pid, 0
        if not pid:
            return
        mode = unit.value("KillMode", "control-group")
        first = signal.Signals[unit.value("KillSignal", "SIGTERM")]
        with contextlib.suppress(ProcessLookupError):
            os.kill(-pid if mode == "control-group" else pid, first)
        self._ended.wait(unit.seconds("TimeoutStopSec", _TIMEOUT_S))
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid if mode == "process" else -pid, signal.SIGKILL)
        self._ended.wait(_TIMEOUT_S)

    def _run_all(self, unit: UnitFile, key: str) -> None:
        for line in unit.values(key):
            status = self._spawn(unit, line).wait()
            if status != 0 and not line.startswith("-"):
                self.status = abs(status)
                raise OSError("the control process exited with error code")

    def _spawn(self, unit: UnitFile, line: str) -> subprocess.Popen[bytes]:
        environment = unit.environment()
        if self.pid:
            environment["MAINPID"] = str(self.pid)
        if self._notify_socket:
            environment["NOTIFY_SOCKET"] = self._notify_socket
        user, group = (0, 0) if line.startswith("+") else _owner(unit)
        with (LOGS / self.name).open("ab") as log:
            return subprocess.Popen(
                unit_file.command(line, environment),
                env=environment,
                cwd=unit.value("WorkingDirectory", "/"),
                user=user,
                group=group,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )


def _owner(unit: UnitFile) -> tuple[int, int]:
    is_dynamic = unit.value("DynamicUser") in {"yes", "true"}
    try:
        user = pwd.getpwnam("nobody" if is_dynamic else unit.value("User", "root"))
        group = unit.value("Group")
        return user.pw_uid, grp.getgrnam(group).gr_gid if group else user.pw_gid
    except KeyError as error:
        raise OSError(str(error)) from None


def _create_directories(unit: UnitFile) -> None:
    for key, parent in _DIRECTORIES.items():
        for name in " ".join(unit.values(key)).split():
            path = Path(parent, name)
            path.mkdir(parents=True, exist_ok=True)
            path.chmod(int(unit.value(f"{key}Mode", "755"), 8))
            os.chown(path, *_owner(unit))


def _pid_in(file: Path) -> int:
    """Wait until a daemon has written its process id."""
    deadline = time.monotonic() + _TIMEOUT_S
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, ValueError):
            pid = int(file.read_bytes())
            os.kill(pid, 0)
            return pid
        time.sleep(_POLL_S)
    raise OSError(f"{file} was not written")
