"""Remember the interruptions that take turns, and the stop after a guest that did not come back."""

from collections.abc import Mapping
from datetime import datetime

from qlop.model.ids import GuestName, ServiceName, VmId
from qlop.model.value_class import value_class


@value_class
class Turn:
    """The time from the first step of an interruption until its guest is back, or is given up."""

    guest: GuestName
    service: ServiceName
    vmid: VmId
    began_at: datetime
    acted_at: datetime
    """When qlop last did a step of the change."""
    worked_before: bool = True
    ended_at: datetime | None = None
    is_back: bool = False

    def was_open_at(self, at: datetime) -> bool:
        """Return whether the guest had the turn at a time."""
        return self.began_at < at and (self.ended_at is None or at < self.ended_at)


@value_class
class TurnStop:
    """``guest`` did not come back. The stop has ended when no guest is ``waiting``."""

    at: datetime
    guest: GuestName
    reason: str
    waiting: Mapping[GuestName, str]
    """The guests whose interruptions waited then, each with the revision that it waited for."""
