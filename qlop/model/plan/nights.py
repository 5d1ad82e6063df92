"""Describe what qlop expects at the times for which changes wait, such as the opening of a window."""

from collections.abc import Mapping
from dataclasses import field, replace
from datetime import datetime

from qlop.model.ids import GuestName
from qlop.model.plan.plan import Plan, Planned, TrippedFuse
from qlop.model.times.windows import Opening
from qlop.model.value_class import value_class
from qlop.model.verdict import Act, Held, Hold, SubjectVerdict, held_in, parts_of


@value_class
class ScheduledChange:
    """A change that waits for a window, the start of its approval, or the end of a suspension."""

    guest: GuestName
    opening: Opening
    """Only that of a window has a name."""
    back_at: datetime | None = None
    """When the guest probably works again. None if it takes no turn."""
    fits: bool = True
    """Its turn probably begins before the opening ends."""
    held: Held | None = None
    """Why it needs a person by then."""


@value_class
class Nights:
    """The scheduled changes in their order, and the questions that they would meet."""

    changes: tuple[ScheduledChange, ...] = ()
    fuses: tuple[TrippedFuse, ...] = ()
    requests: tuple[Planned, ...] = ()
    plans: Mapping[datetime, tuple[object, Plan]] = field(
        default_factory=dict, compare=False, repr=False
    )
    """The plan for each opening, after the facts for which it stays valid."""

    def of(self, guest: str) -> ScheduledChange | None:
        """Return the first change of a guest, None if it waits for no known time."""
        return next((change for change in self.changes if change.guest == guest), None)

    def shown_in(self, plan: Plan) -> Plan:
        """Return a plan for people, which has these questions. It is never carried out."""
        if not self.changes:
            return plan
        verdicts = dict(plan.verdicts)
        for change in self.changes:
            if change.held is not None and change.guest in verdicts:
                verdicts[change.guest] = _with_later_hold(verdicts[change.guest], change.held)
        return replace(
            plan,
            verdicts=verdicts,
            fuses=(*plan.fuses, *self.fuses),
            awaiting_approval=(*plan.awaiting_approval, *self.requests),
        )


def _with_later_hold(guest: SubjectVerdict, later: Held) -> SubjectVerdict:
    """Return a verdict that no longer says that no action is needed."""
    held = held_in(guest.verdict)
    if held is None or later.reason in {part.reason for part in parts_of(held)}:
        return guest
    if held.reason is not Hold.WINDOW:
        return guest  # Its remedy is still needed.
    held = replace(held, remedy=later.remedy)
    if later.reason not in {Hold.FUSE, Hold.APPROVAL}:  # These two have problems of their own.
        message = f"{held.message} The change will be held then. {later.message}"
        held = replace(held, message=message, is_stuck=True)
    if isinstance(guest.verdict, Act):
        return replace(guest, verdict=replace(guest.verdict, held=held))
    return replace(guest, verdict=held)
