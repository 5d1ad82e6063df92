"""Describe the work of maintenance windows, as the daemon remembers it."""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime

from qlop.model.ids import GuestName
from qlop.model.times.windows import Span
from qlop.model.value_class import value_class


@value_class
class WindowResult:
    """What a window has done, and what it has left."""

    opened_at: datetime
    ended_at: datetime
    counts: str
    lines: tuple[str, ...]
    round_at: datetime | None = None
    """The opening of the round of patching that has ended with it."""


@value_class
class WindowWork:
    """The opening in which each guest has work, and the result of the last one."""

    guests: Mapping[GuestName, Span] = field(default_factory=dict)
    last: WindowResult | None = None
