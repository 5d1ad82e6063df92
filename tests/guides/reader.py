"""Follow a page at a desk, and compare the outputs that it quotes with the real ones.

A ``console`` block has commands after ``$``, each with its output. A line ``…`` stands for any
lines. The output of git is not quoted. A ``diff`` block is an edit of the file in its first line.

``QLOP_TEST_ACCEPT=1`` writes the real outputs into the page. If more than ids and times have
changed, the page gets the whole output, and you shorten it again.
"""

import os
import re
from pathlib import Path

from tests.guides import blocks
from tests.guides.blocks import PROMPT, Block
from tests.guides.desk import Desk

GAP = "…"
_VARIES = re.compile(
    r"\b(?=[a-f]*\d)[0-9a-f]{7,40}\b|\b\d\d[:_]\d\d(?:[:_]\d\d)?\b|\b(?:\d+(?:ms|[dhms]))+\b"
)
"""Ids, times of the day, and durations."""


class Reader:
    """Follows the blocks of a page in their order. ``differences`` has the wrong quotations."""

    def __init__(self, desk: Desk, page: Path) -> None:
        self._desk, self._page = desk, page
        found = blocks.parse(page.name, page.read_text(encoding="utf-8"))
        self.remaining = [one for one in found if one.language in {"console", "diff"}]
        self.differences: list[str] = []
        self._grown = 0

    def follow(self, section: str, count: int | None = None, answer: str = "") -> None:
        """Follow the next blocks, which are in this section. By default all of the section."""
        found = [one for one in self.remaining if section in one.sections][:count]
        assert found, section
        assert found == self.remaining[: len(found)], f"{self.remaining[0].place} was left out"
        for block in found:
            self.remaining.remove(block)
            if block.language == "diff":
                self._edit(block)
            else:
                self._type(block, answer)

    def _edit(self, block: Block) -> None:
        name, *lines = block.text.splitlines(keepends=True)
        file = self._desk.clone / name.removeprefix("#").strip()
        old, new = ("".join(one[1:] for one in lines if one[0] != sign) for sign in "+-")
        assert file.read_text().count(old) == 1, f"{block.place}\n{file.read_text()}"
        file.write_text(file.read_text().replace(old, new))

    def _type(self, block: Block, answer: str) -> None:
        text = ""
        for part in re.split(r"^\$ ", block.text, flags=re.MULTILINE)[1:]:
            command, *quoted = part.splitlines()
            shown = [one.rstrip() for one in self._desk.type(command, answer).splitlines()]
            found = quotation(quoted, shown)
            if found is None:
                self.differences.append("\n".join([block.place, PROMPT + command, *shown]))
            text += "\n".join([PROMPT + command, *(shown if found is None else found), ""])
        if os.environ.get("QLOP_TEST_ACCEPT"):
            lines = self._page.read_text(encoding="utf-8").splitlines(keepends=True)
            first, count = block.line + self._grown, block.text.count("\n")
            lines[first : first + count] = [text]
            self._page.write_text("".join(lines), encoding="utf-8")
            self._grown += text.count("\n") - count
            self.differences.clear()


def quotation(quoted: list[str], shown: list[str]) -> list[str] | None:
    """Return the quoted lines with the ids and times of ``shown``. None if they are not in it."""
    if not quoted:
        return None if shown else []
    if quoted[0] == GAP:
        rests = (quotation(quoted[1:], shown[skipped:]) for skipped in range(1, len(shown) + 1))
        return next(([GAP, *rest] for rest in rests if rest is not None), None)
    if not shown or _words(quoted[0]) != _words(shown[0]):
        return None
    rest = quotation(quoted[1:], shown[1:])
    return None if rest is None else [shown[0], *rest]


def _words(line: str) -> list[str]:
    return _VARIES.sub("*", line).split()
