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
    """Return the release, a time in UTC, and the commit if it is known.

    pip and dpkg sort by the time. An unchanged checkout has the time of its commit, so that two
    builds are equal. Any other source has the time of the build, so that it is an upgrade.
    """
    source = Path(__file__).parent
    sys.path.insert(0, str(source))  # qlop is not installed yet, or another version is.
    from qlop import __version__, version

    changed = _git(source, "status", "--porcelain", "--untracked-files=normal")
    committed = "" if changed else _git(source, "log", "-1", "--no-show-signature", "--format=%ct")
    built = time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH") or committed or time.time()))
    parts = [time.strftime("%Y%m%d%H%M%S", built)]
    if commit := version.source_commit(str(source)) or _git(source, "rev-parse", "HEAD")[:8]:
        parts.append(f"g{commit}")
    if changed:
        parts.append("changed")
    return f"{__version__}+{'.'.join(parts)}"


def _git(source: Path, *arguments: str) -> str:
    """Return the output of git, or ``""`` if git is missing or ``source`` is not a checkout."""
    if not (source / ".git").exists():
        return ""
    command = ["git", "--no-optional-locks", "--work-tree=.", *arguments]
    try:
        return subprocess.check_output(command, cwd=source, text=True, errors="replace")
    except OSError, subprocess.CalledProcessError:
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
