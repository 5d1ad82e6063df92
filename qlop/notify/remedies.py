"""Describe the remedy of an outage by values, so that a new time or count in its text is no change."""

from qlop.model.messages.remedy import commands_in
from qlop.model.status.guest_record import GuestRecord
from qlop.model.status.needs import Need
from qlop.model.status.outage import Cause
from qlop.model.status.problem import Problem
from qlop.model.status.status import Status
from qlop.model.status.waits import need_in
from qlop.model.verdict import Act, Held, Hold, held_in


def values_of(outage: Problem, guest: GuestRecord | None) -> frozenset[str]:
    """Return the values of a remedy. One that was not sent yet makes it a new remedy."""
    steps = _commands(outage)
    if held := _hold(outage, guest):
        steps.add(f"hold {held.reason.value}")
    # qlop often learns why a guest has stopped after the first message. The steps stay the same.
    if outage.cause and (guest is None or not steps):
        steps.add(f"cause {outage.cause}")
    return frozenset({outage.code, *steps})


def asks_for_action(status: Status, outage: Problem, guest: GuestRecord | None) -> bool:
    """Return whether the next step is that of a person, and not of qlop or PVE."""
    troubled = guest.troubled if guest else None
    if troubled is not None and troubled.is_busy and not troubled.task:
        return (
            False  # A restore or a backup is running, and the old remedy may fit again after it.
        )
    if guest is None or guest.declared is None:
        return True
    if outage.code == Cause.ON_OFFLINE_NODE.value and guest.in_pve and guest.in_pve.ha_state:
        return guest.vmid not in status.seen.ha_recovers
    if held := _hold(outage, guest):
        return held.reason is Hold.BACKOFF or need_in(status, guest.declared) is Need.PERSON
    return bool(_commands(outage)) or not isinstance(guest.declared.verdict, Act | Held)


def _commands(outage: Problem) -> set[str]:
    """Return the commands without their arguments, which may be ids or times."""
    names = {" ".join(command.words[:2]) for command in commands_in(outage.remedy)}
    return names - {"qlop explain"}


def _hold(outage: Problem, guest: GuestRecord | None) -> Held | None:
    """Return the hold of a guest, if it adds something to the outage."""
    if not (guest and guest.declared and outage.outage and outage.outage.follows_plan):
        return None
    held = held_in(guest.declared.verdict)
    if held is None or held.reason is Hold.NODE_OFFLINE:
        return None
    return held
