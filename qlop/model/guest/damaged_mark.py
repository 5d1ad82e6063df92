"""Recognise an owner mark that somebody edited or copied in part.

A damaged mark proves nothing, and no guest is changed because of it. It only shows that the
guest may be a managed one, so that no second guest is created.
"""

import re
from dataclasses import dataclass

from qlop.model.ids import ServiceName

_WORD = re.compile(r"\b(cluster|service|index|vmid|witness)=(\S*)(\s?)", re.IGNORECASE)
_INDEX = re.compile(r"\d{1,9}")
_MARK_START = "qlop/v"
_WORDS_NEEDED = 2
"""People may write a single word (``service=dns``) into the notes themselves."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DamagedMark:
    """The readable parts of a damaged mark. Unreadable parts are None."""

    service: str | None
    is_whole_name: bool
    """False if the text may end in the middle of the service name."""
    index: int | None

    @property
    def lacks_service(self) -> bool:
        """Return whether the service is unreadable, so that the mark may belong to any guest."""
        return self.service is None

    def may_name(self, service: ServiceName, index: int) -> bool:
        """Return whether the mark may belong to this replica."""
        if self.index is not None and self.index != index:
            return False
        if self.service is None or self.service == service:
            return True
        return not self.is_whole_name and service.startswith(self.service)


def parse_damaged_mark(description: str) -> DamagedMark | None:
    """Return the last damaged mark in the notes of a guest, or None."""
    for line in reversed(description.splitlines()):
        words = {key.lower(): (value, end) for key, value, end in _WORD.findall(line)}
        if _MARK_START not in line.lower() and len(words) < _WORDS_NEEDED:
            continue
        service, space = words.get("service", ("", ""))
        index, space_after_index = words.get("index", ("", ""))
        return DamagedMark(
            service=service or None,
            is_whole_name=bool(space),
            index=int(index) if space_after_index and _INDEX.fullmatch(index) else None,
        )
    return None


def strip_damaged_mark(description: str) -> str:
    """Return the notes without lines that start like an owner mark."""
    lines = description.splitlines()
    return "\n".join(line for line in lines if not line.lower().startswith(_MARK_START)).rstrip()
