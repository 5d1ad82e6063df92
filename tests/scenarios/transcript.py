"""Write events as text lines that are equal in each run.

Process ids, random hardware addresses and hashes are replaced by placeholders. Each line has two forms:
with qlop's words for people, and with only its codes and facts for the comparison.
"""

import re
from collections.abc import Callable, Collection
from typing import NamedTuple

from tests.scenarios import facts

_NOISE: tuple[tuple[re.Pattern[str], str], ...] = (
    (re.compile(r"UPID:(\w+):[0-9A-F]{8}:[0-9A-F]{8,9}:[0-9A-F]{8}:(\w*):([^:]*):[^:]+:"),
     r"UPID:\1:\2:\3"),
    (re.compile(r"BC:24:11(:[0-9A-F]{2}){3}", re.IGNORECASE), "<mac>"),
    (re.compile(r"\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b"), "<uuid>"),
    (re.compile(r"\.tmp\.\d+"), ".tmp"),
)  # fmt: skip

_LONGEST = 240
"""The maximum length of a line. Longer texts are usually logs of tasks."""

LEFT_OUT = {
    "whole": re.compile("^$"),
    "short": re.compile(
        r" (subject-converged|drift-seen|move-begins|action-finished \S+ succeeded|  sends)( |$)"
    ),
    "end": re.compile("^(?! +end )"),
}
"""The lines that a story leaves out, so that people can review the rest."""


class _Line(NamedTuple):
    """``plain`` is the line without qlop's ``message`` about ``subject``."""

    text: str
    plain: str
    subject: str
    message: str


class Transcript:
    """The lines of a story. ``now_s`` returns its time."""

    def __init__(self, now_s: Callable[[], float], root: str) -> None:
        """Start a transcript. ``root`` is the directory of the manifests, which is not shown."""
        self._now_s = now_s
        self._root = root
        self._revisions: list[str] = []
        self._lines: list[_Line] = []

    @property
    def lines(self) -> list[str]:
        """Return all lines, with qlop's words."""
        return [line.text for line in self._lines]

    def line(self, who: str, text: str, *, codes: str | None = None, message: str = "") -> None:
        """Add a line: ``who`` did ``text`` now, or it happened to them.

        If ``text`` has a ``message`` of qlop, its facts and ``codes`` are compared instead.
        """
        head, text = f"{self._now_s():8.1f}  {who:<12} ", _cut(self._quiet(text))
        self._add(head, who, text, codes, message)

    def closing(self, text: str, *, codes: str | None = None, message: str = "") -> None:
        """Add a line about the final state."""
        self._add("     end  ", text.partition(":")[0], self._quiet(text), codes, message)

    def _add(self, head: str, subject: str, text: str, codes: str | None, message: str) -> None:
        plain = head + (text if codes is None else codes)
        self._lines.append(_Line((head + text).rstrip(), plain, subject, message))

    def revision(self, text: str) -> str:
        """Return the message with the number of the revision instead of its hash."""
        found = re.search(r"\b[0-9a-f]{7,}\b", text)
        if found is None:
            return text
        if found[0] not in self._revisions:
            self._revisions.append(found[0])
        return text.replace(found[0], str(self._revisions.index(found[0]) + 1))

    def text(self, part: str = "whole") -> str:
        """Return the transcript, or the part that a key of ``LEFT_OUT`` names."""
        return "".join(f"{line.text}\n" for line in self._part(part))

    def behaviour(self, part: str, names: Collection[str]) -> str:
        """Return the same lines without qlop's words. ``names`` are those of guests and storages."""
        return "".join(f"{self._without_words(line, names)}\n" for line in self._part(part))

    def sentences(self, names: Collection[str]) -> frozenset[str]:
        """Return the sentences of all messages, also of those that the story leaves out."""
        messages = map(self._quiet, {line.message for line in self._lines})
        return frozenset().union(*(facts.sentences(message, names) for message in messages))

    def _part(self, part: str) -> list[_Line]:
        return [line for line in self._lines if not LEFT_OUT[part].search(line.plain)]

    def _without_words(self, line: _Line, names: Collection[str]) -> str:
        """Sort the facts, so that clauses may change places. An action keeps its direction."""
        found = facts.facts(self._quiet(line.message), names)
        found = [fact for fact in found if fact != line.subject]
        listed = ", ".join(found if " action-" in line.plain else sorted(found))
        return f"{line.plain} | {listed}" if listed else line.plain.rstrip()

    def _quiet(self, text: str) -> str:
        text = text.replace(self._root, "desired-state").replace("\n", "\\n")
        for noise, stands_for in _NOISE:
            text = noise.sub(stands_for, text)
        return text


def _cut(text: str) -> str:
    return text if len(text) <= _LONGEST else f"{text[:_LONGEST]}…"
