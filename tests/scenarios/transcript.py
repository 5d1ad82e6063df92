"""Write events as text lines that are equal in each run.

Process ids, random hardware addresses and hashes are replaced by placeholders.
"""

import re
from collections.abc import Callable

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
    "short": re.compile(r" (subject-converged:|drift-seen:|action-finished: .* done in|  sends) "),
    "end": re.compile("^(?! +end )"),
}
"""The lines that a story leaves out, so that people can review the rest."""


class Transcript:
    """The lines of a story. ``now_s`` returns its time."""

    def __init__(self, now_s: Callable[[], float], root: str) -> None:
        """Start a transcript. ``root`` is the directory of the manifests, which is not shown."""
        self._now_s = now_s
        self._root = root
        self._revisions: list[str] = []
        self.lines: list[str] = []

    def line(self, who: str, text: str) -> None:
        """Add a line: ``who`` did ``text`` now, or it happened to them."""
        self.lines.append(f"{self._now_s():8.1f}  {who:<12} {_cut(self._quiet(text))}".rstrip())

    def closing(self, text: str) -> None:
        """Add a line about the final state."""
        self.lines.append(f"     end  {self._quiet(text)}")

    def revision(self, text: str) -> str:
        """Return the message with the number of the revision instead of its hash."""
        found = re.fullmatch(r"revision (\S+) is in force", text)
        if found is None:
            return text
        if found[1] not in self._revisions:
            self._revisions.append(found[1])
        return f"revision {self._revisions.index(found[1]) + 1} is in force"

    def text(self, part: str = "whole") -> str:
        """Return the transcript, or the part that a key of ``LEFT_OUT`` names."""
        return "".join(f"{line}\n" for line in self.lines if not LEFT_OUT[part].search(line))

    def _quiet(self, text: str) -> str:
        text = text.replace(self._root, "desired-state").replace("\n", "\\n")
        for noise, stands_for in _NOISE:
            text = noise.sub(stands_for, text)
        return text


def _cut(text: str) -> str:
    return text if len(text) <= _LONGEST else f"{text[:_LONGEST]}…"
