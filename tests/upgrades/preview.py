"""The first upgrade step, which shows the plan of a version that is not installed yet."""

from pathlib import Path

from tests.guides import blocks


def preview_scripts() -> tuple[str, str]:
    """Return the commands in the changelog: those for the package, and those for pip."""
    changelog = blocks.parse("CHANGELOG.md", (blocks.ROOT / "CHANGELOG.md").read_text())
    with_package, with_pip = [block.script for block in changelog if block.script][:2]
    return with_package, with_pip


def stored_files(folder: Path) -> dict[str, bytes]:
    """Return the content of each file. Each reader of SQLite makes an index, and an empty log."""
    files = [file for file in folder.iterdir() if not file.name.endswith("-shm")]
    return {file.name: file.read_bytes() for file in files if file.stat().st_size}
