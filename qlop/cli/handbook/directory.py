"""Update the files of the handbook. Files that people wrote stay unchanged."""

from collections.abc import Mapping
from pathlib import Path

from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import files
from qlop.reporting.render.handbook import dependencies, monthly, period
from qlop.reporting.render.handbook.book import MARK, OLD_MARK


def outdated(directory: Path, texts: Mapping[str, str]) -> list[str]:
    """Return the names of the files that must be written or removed.

    Raises:
        CommandError: if another file has the name of a file of the handbook.
    """
    found = []
    for name, text in texts.items():
        path = directory / name
        if path.exists() and not _is_generated(path):
            raise CommandError(
                f"{path} was not written by `qlop handbook`, so nothing was changed",
                "move this file, or choose another directory with --out",
            )
        if not path.exists() or _written_text(path) != text:
            found.append(name)
    optional = [*directory.glob("runbook-*.md"), directory / dependencies.FILE]
    found += [path.name for path in optional if path.name not in texts and _is_generated(path)]
    return sorted(found)


def reported_period(directory: Path) -> period.Period | None:
    """Return the days of the monthly report in a directory, None if it has none."""
    path = directory / monthly.FILE
    if not _is_generated(path):
        return None
    return period.marked_in(path.read_text(encoding="utf-8", errors="replace"))


def update(directory: Path, name: str, text: str | None) -> None:
    """Write a file completely or not at all. Without ``text``, remove it."""
    if text is None:
        (directory / name).unlink()
    else:
        files.write(directory / name, text, files.PUBLIC_MODE)


def _written_text(path: Path) -> str:
    """Return a file with today's mark, so that ``--check`` does not fail for an upgrade alone."""
    return path.read_text(encoding="utf-8", errors="replace").replace(OLD_MARK, MARK, 1)


def _is_generated(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open(encoding="utf-8", errors="replace") as stream:
        return stream.readline(len(MARK)) in {MARK, OLD_MARK}
