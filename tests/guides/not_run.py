"""Read the commands that tests can't run from their table in ``docs/development/testing.md``."""

import re

from tests.guides.blocks import DOCS

_SECTION = (
    (DOCS / "development/testing.md")
    .read_text(encoding="utf-8")
    .partition("### Commands that are not run")[2]
)
BEGINNINGS = tuple(
    beginning
    for cell in re.findall(r"^\| (`.*?`) \|", _SECTION.partition("\n#")[0], re.MULTILINE)
    for beginning in re.findall(r"`(.+?)`", cell)
)


def is_listed(line: str) -> bool:
    """Return whether the table has the command in this line of a script."""
    return any(begins_with(line, beginning) for beginning in BEGINNINGS)


def begins_with(line: str, words: str) -> bool:
    """Return whether a line of a script begins with these whole words."""
    return f"{line.strip()} ".startswith(f"{words} ")
