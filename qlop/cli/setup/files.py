"""Write files completely or not at all, and keep copies of existing ones."""

from datetime import datetime
from pathlib import Path

from qlop.system import atomic_file

SECRET_MODE = 0o600
PUBLIC_MODE = 0o644
"""The user of the daemon must be able to read the settings. They contain no secrets."""


def write(path: Path, text: str, mode: int) -> None:
    """Write ``path`` with ``mode``. An interruption leaves the old file."""
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    atomic_file.write(path, text.encode(), mode)


def keep_copy(path: Path, now: datetime) -> Path:
    """Copy ``path`` to a new name beside it, with the same mode, and return this name."""
    copy = path.with_name(f"{path.name}.{now:%Y-%m-%d-%H%M%S}")
    write(copy, path.read_text(encoding="utf-8"), path.stat().st_mode & 0o777)
    return copy
