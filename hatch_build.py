"""Give each build of qlop its version, and write it into the wheel. hatchling reads this file."""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


def build_version() -> str:
    """Return the release, the time of the build in UTC, and the commit if it is known.

    pip and dpkg sort by the time. The time of the commit or the number of commits would not do:
    a copy without git has neither, and changed files have those of their commit.
    """
    source = Path(__file__).parent
    sys.path.insert(0, str(source))  # qlop is not installed yet, or another version is.
    from qlop import __version__, version

    built = time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH") or time.time()))
    parts = [time.strftime("%Y%m%d%H%M%S", built)]
    if commit := version.source_commit(str(source)) or _git(source, "rev-parse", "HEAD")[:8]:
        parts.append(f"g{commit}")
    if _git(source, "status", "--porcelain"):
        parts.append("changed")
    return f"{__version__}+{'.'.join(parts)}"


def _git(source: Path, *arguments: str) -> str:
    """Return the output of git, or ``""`` if git is missing or ``source`` is not a checkout."""
    if not (source / ".git").exists():
        return ""
    command = ["git", "--no-optional-locks", *arguments]
    try:
        return subprocess.check_output(command, cwd=source, text=True, errors="replace")
    except (OSError, subprocess.CalledProcessError):
        return ""


class VersionFile(BuildHookInterface):
    """Adds the file that ``qlop.version`` reads. An editable installation reads the checkout."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Write the file outside of the source directory."""
        self._directory = tempfile.TemporaryDirectory()
        if version != "editable":
            file = Path(self._directory.name, "version")
            file.write_text(f"{self.metadata.version}\n")
            build_data["force_include"][str(file)] = "qlop/built_version.txt"

    def finalize(self, *_: object) -> None:
        """Delete the file."""
        self._directory.cleanup()
