"""Run the installed qlop with its own settings and journal, apart from a qlop in production."""

import ctypes
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import time
from collections.abc import Collection
from pathlib import Path
from typing import IO

from accept import waiting
from accept.api import Row
from accept.errors import HarmError, RefusedError, require
from accept.options import Options
from accept.record import write_whole

_SET_PARENT_DEATH_SIGNAL = 1
_NOT_INHERITED = ("QLOP_", "CREDENTIALS_DIRECTORY", "NOTIFY_SOCKET", "WATCHDOG_")


def program(options: Options) -> str:
    """Return the path of the qlop to test."""
    found = shutil.which(options.qlop)
    if found is None:
        raise RefusedError(f"{options.qlop} was not found. Install qlop, or name it with --qlop.")
    return str(Path(found).absolute())


def version(options: Options) -> str:
    """Return the version of qlop."""
    done = subprocess.run(
        [program(options), "--version"], capture_output=True, text=True, check=False
    )
    if done.returncode or not done.stdout.startswith("qlop "):
        raise RefusedError(f"`{options.qlop} --version` has failed. Install qlop again.")
    return done.stdout.removeprefix("qlop ").strip()


class Installation:
    """A new qlop in a folder. The kernel kills its processes when this process ends."""

    def __init__(self, options: Options, folder: Path, secret: str, lock: IO[str]) -> None:
        self.folder = folder
        self._options, self._lock = options, lock
        self._daemon: subprocess.Popen[bytes] | None = None
        self._commands: list[subprocess.Popen[bytes]] = []
        self._was_off = False
        self._environment = {
            **{
                name: text
                for name, text in os.environ.items()
                if not name.startswith(_NOT_INHERITED)
            },
            "QLOP_CONFIG": str(folder / "qlop.yaml"),
            "QLOP_API_TOKEN_SECRET": secret,
            "QLOP_WEB_TOKEN": secrets.token_hex(),
            "COLUMNS": "200",
        }
        (folder / "manifests").mkdir(parents=True)
        (folder / "state").mkdir()
        trust = {"ca_file": str(options.ca_file)} if options.ca_file else {}
        pins = {"fingerprints": options.fingerprints} if options.fingerprints else None
        settings = {
            "api": {
                "endpoints": options.endpoints,
                "token_id": options.token_id,
                **(pins or trust),
            },
            "desired_state": str(folder / "manifests"),
            "journal": str(folder / "state/journal.sqlite3"),
            "socket": "/proc/self/cwd/qlop.sock",  # The path of a socket has at most 107 bytes.
            "lease_mapping": "qlop-accept-none",
            "secrets": {"directory": str(folder / "secrets")},
            "web": {"listen": "127.0.0.1:0", "tokens": str(folder / "tokens")},
            "log": {"audit_socket": "/dev/null", "format": "json"},
        }
        (folder / "qlop.yaml").write_text(json.dumps(settings, indent=1, ensure_ascii=False))

    def log(self, text: str) -> None:
        """Add a line to the log of the steps."""
        with (self.folder / "steps.log").open("a") as stream:
            stream.write(f"{time.strftime('%T', time.gmtime(time.time()))} {text}\n")

    def declare(self, documents: list[Row]) -> None:
        """Replace the manifests. JSON is valid YAML."""
        text = "\n---\n".join(json.dumps(one, indent=1) for one in documents)
        write_whole(self.folder / "manifests/site.yaml", text + "\n")

    def _spawn(
        self, words: Collection[str], output: Path, stdin: int = subprocess.DEVNULL
    ) -> subprocess.Popen[bytes]:
        parent, prctl = os.getpid(), ctypes.CDLL(None).prctl

        def end_with_parent() -> None:
            if prctl(_SET_PARENT_DEATH_SIGNAL, signal.SIGKILL) or os.getppid() != parent:
                os._exit(1)

        with output.open("ab") as stream:
            return subprocess.Popen(
                [program(self._options), *words],
                cwd=self.folder,
                env=self._environment,
                stdin=stdin,
                stdout=stream,
                stderr=stream,
                pass_fds=[self._lock.fileno()],
                start_new_session=True,
                preexec_fn=end_with_parent,  # noqa: PLW1509 - this program has no threads
            )

    def begin(
        self, *words: str, stdin: int = subprocess.DEVNULL
    ) -> tuple[subprocess.Popen[bytes], Path]:
        """Start a command, and return it with the file that gets its output."""
        output = self.folder / f"{words[0]}.log"
        output.unlink(missing_ok=True)
        self._commands.append(self._spawn(words, output, stdin))
        return self._commands[-1], output

    def ask(self, *words: str) -> tuple[int, str]:
        """Run a command, and return its exit code and its output."""
        process, output = self.begin(*words)
        end = time.monotonic() + 900 * self._options.patience
        while process.poll() is None:
            require(time.monotonic() < end, f"`qlop {' '.join(words)}` does not end")
            time.sleep(0.2)
        return process.returncode, output.read_text(errors="replace")

    def run(self, *words: str) -> str:
        """Run a command that must succeed, and return its output."""
        code, text = self.ask(*words)
        self.log(f"$ qlop {' '.join(words)}\n{text}")
        require(
            code == 0, f"`qlop {' '.join(words)}` has ended with {code}: {text[-600:].strip()}"
        )
        return text

    def start(self) -> None:
        """Start the daemon, unless it runs."""
        if self._daemon is None:
            socket = self.folder / "qlop.sock"
            socket.unlink(missing_ok=True)
            self._daemon = self._spawn(["run"], self.folder / "daemon.log")

            def listens() -> None:
                self.require_alive()
                require(socket.exists(), "the daemon has not opened its socket")

            waiting.until(listens, 120 * self._options.patience)

    def confirm_new_guests(self) -> None:
        """Confirm that the missing guests are new. qlop asks, because its token has created others."""
        if self._daemon and "confirm-missing" in self.ask("status", "--json")[1]:
            self.ask("confirm-missing", "--yes", "--ignore-unreadable")

    def confirm_journal(self) -> None:
        """Confirm that qlop did not go back in time. This script has used its token while it was off."""
        if not (self._daemon and self._was_off):
            return
        try:
            status = json.loads(self.ask("status", "--json")[1])
        except ValueError:
            return  # The first cycle has not ended.
        self._was_off = not status.get("guests")
        for fuse in status.get("fuses", ()):
            if not (fuse["actions"] or fuse["services"]):
                self.run("approve", fuse["fingerprint"])

    def last_error(self) -> str:
        """Return the last error of a change that the daemon repeats. Empty if it has none."""
        status = self.ask("status", "--json")[1] if self._daemon else ""
        found = re.search(r'"(?:[^"\\\n]|\\.)*Last error: (?:[^"\\\n]|\\.)*"', status)
        return f"qlop says: {json.loads(found[0])}" if found else ""

    def require_alive(self) -> None:
        """Fail if the daemon has ended by itself."""
        if self._daemon and self._daemon.poll() is not None:
            raise HarmError(f"the daemon has ended with {self._daemon.returncode}")

    def kill(self) -> None:
        """Kill the daemon and all commands."""
        for process in filter(None, (self._daemon, *self._commands)):
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        self._daemon, self._commands, self._was_off = None, [], True

    def stop(self) -> None:
        """End the daemon as systemd does."""
        if daemon := self._daemon:
            daemon.terminate()
            waiting.until(
                lambda: require(daemon.poll() is not None, "the daemon does not stop"), 120
            )
        self.kill()

    def lose_journal(self) -> None:
        """Stop the daemon, and delete everything that it has stored."""
        self.stop()
        shutil.rmtree(self.folder / "state")
        (self.folder / "state").mkdir()
