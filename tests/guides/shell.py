"""Run commands of the documentation in bash, as a person at a terminal does."""

import contextlib
import os
import re
import signal
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tests.guides import not_run
from tests.time_limits import TIMEOUT_S
from tests.warm_start import programs

_BLOCK_TIMEOUT_S = 3 * TIMEOUT_S
_CHANGES_SYSTEM = re.compile(r"(adduser|useradd|usermod|dpkg|apt|apt-get|sudo) ")
_SYSTEM_PATH = re.compile(r"(?<![\w./:}-])/(?:etc|home|mnt|opt|root|srv|var|usr/local)/")


@dataclass(frozen=True, slots=True, kw_only=True)
class Shell:
    """A shell whose system directories, such as ``/etc``, are in its working directory."""

    directory: Path
    environment: Mapping[str, str] = field(default_factory=dict)
    """Variables in addition to those of the test, for example ``Site.environment``."""
    replace: Mapping[str, str] = field(default_factory=dict)
    """Examples that a reader has to replace too, such as the name of a server."""

    def path(self, absolute: str) -> Path:
        """Return the file that commands get for a path such as ``/etc/qlop/api-token``."""
        return self.directory / absolute.removeprefix("/")

    def run(self, script: str, *, typed: str = "", code: int = 0) -> str:
        """Run a script, and return its output. ``typed`` has the answers to its questions.

        Each command must succeed, or end with ``code``. The last one must end with ``code``.
        """
        self.path("/etc/qlop").mkdir(parents=True, exist_ok=True)
        script = self._adapted(script)
        trap = (
            f"trap 'c=$?; [ $c = {code} ] || {{ echo \"failed: $BASH_COMMAND\"; exit $c; }}' ERR"
        )
        ended, output = self._bash(f"{trap}\n{script}", typed)
        assert ended == code, f"exit code {ended}:\n{script}\n{output}"
        assert "Traceback" not in output, output
        return output

    def _adapted(self, script: str) -> str:
        script = "\n".join(_checked(line) for line in script.splitlines())
        examples = [re.escape(text) for text in sorted(self.replace, key=len, reverse=True)]
        return re.sub(
            "|".join([*examples, _SYSTEM_PATH.pattern]),
            lambda found: self.replace.get(found[0], f"{self.directory}{found[0]}"),
            script,
        )

    def _bash(self, script: str, typed: str) -> tuple[int, str]:
        environment = {**os.environ, "COLUMNS": "200", **self.environment}
        pythons = [Path(python).parent for python in (programs.python(), sys.executable)]
        folders = [self.directory / "bin", *pythons, environment["PATH"]]
        environment["PATH"] = ":".join(map(str, [*folders, "/usr/sbin"]))
        keyboard, terminal = os.openpty()
        os.write(keyboard, f"{typed}\x04".encode())  # Ctrl-D ends a question without an answer.
        with subprocess.Popen(
            ["bash", "-uo", "pipefail", "-c", script],
            cwd=self.directory,
            env=environment,
            stdin=terminal,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as process:
            try:
                output, _ = process.communicate(timeout=_BLOCK_TIMEOUT_S)
            finally:
                os.close(keyboard)
                os.close(terminal)
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
        return process.returncode, output


def _checked(line: str) -> str:
    """Return the line to run. Bash itself ignores a failure before ``&&``."""
    if not_run.is_listed(line):
        return ":"
    assert not _CHANGES_SYSTEM.match(line.strip()), f"needs a throw-away machine: {line}"
    return f"{line}\n(exit $?)" if " && " in line else line
