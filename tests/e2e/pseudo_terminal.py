"""Run a command of qlop on a pseudo terminal, and type as a person does."""

import contextlib
import os
import pty
import re
import select
import signal
import subprocess
import termios
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self

import psutil

from tests.e2e.served import wait_until
from tests.time_limits import TIMEOUT_S
from tests.warm_start import programs

_COLOR = re.compile(r"\x1b\[[\d;]*m")


class PseudoTerminal:
    """A process on a terminal of its own. ``text`` is everything that it has shown, uncolored."""

    def __init__(
        self,
        environment: Mapping[str, str],
        *arguments: str,
        program: Sequence[str] = (),
    ) -> None:
        program = program or (programs.python(), "-m", "qlop")
        self._leader, follower = pty.openpty()
        self.process = subprocess.Popen(
            # A test run in the background would pass on that it ignores Ctrl-C.
            ["/usr/bin/env", "--default-signal=INT", *program, *arguments],
            env=environment,
            stdin=follower,
            stdout=follower,
            stderr=follower,
            start_new_session=True,
        )
        os.close(follower)
        self.text = ""
        self._seen = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._leader)

    def wait_for(self, text: str) -> str:
        """Return everything that was shown since the last call, up to ``text``."""
        deadline = time.monotonic() + TIMEOUT_S
        while text not in self.text[self._seen :]:
            assert time.monotonic() < deadline, f"{text!r} is missing in: {self.text}"
            assert self._read(), f"the command has ended without {text!r}: {self.text}"
        end = self.text.index(text, self._seen) + len(text)
        shown, self._seen = self.text[self._seen : end], end
        return shown

    def paste(self, text: str) -> None:
        """Type ``text`` once the terminal no longer shows what is typed."""
        deadline = time.monotonic() + TIMEOUT_S
        while termios.tcgetattr(self._leader)[3] & termios.ECHO:
            assert time.monotonic() < deadline, "the terminal still shows what is typed"
            select.select([], [], [], 0.01)
        self.type(text)

    def type(self, text: str) -> None:
        """Type ``text``."""
        os.write(self._leader, text.encode())

    def interrupt(self) -> None:
        """Press Ctrl-C at a question. Python would miss it between the prompt and the read."""
        wait_until(self._all_sleep, why=lambda: self.text)
        self.process.send_signal(signal.SIGINT)

    def _all_sleep(self) -> bool:
        """Return whether all processes that read from this terminal wait."""
        terminal = Path(f"/proc/{self.process.pid}/fd/0").readlink()
        for process in psutil.Process().children(recursive=True):
            with contextlib.suppress(OSError, psutil.Error):  # It has ended.
                reads_here = Path(f"/proc/{process.pid}/fd/0").readlink() == terminal
                if reads_here and process.status() != psutil.STATUS_SLEEPING:
                    return False
        return True

    def exit_code(self) -> int:
        """Wait for the end, and return the exit code."""
        deadline = time.monotonic() + TIMEOUT_S
        while self._read():
            assert time.monotonic() < deadline, f"the command does not end: {self.text}"
        return self.process.wait(TIMEOUT_S)

    def _read(self) -> bool:
        """Read what is shown. Return false at the end."""
        if not select.select([self._leader], [], [], 1.0)[0]:
            return True
        try:
            data = os.read(self._leader, 65536)
        except OSError:  # Linux reports the end of a terminal as an error.
            return False
        self.text += _COLOR.sub("", data.decode(errors="replace").replace("\r\n", "\n"))
        return bool(data)
