"""Describe the remedy of an outage by values, so that a new time or count in its text is no change."""

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.guest.health import CheckState, Condition
from qlop.model.messages.remedy import commands_in, has_warning
from qlop.model.status.guest_record import GuestRecord
from qlop.model.status.needs import Need
from qlop.model.status.outage import Cause
from qlop.model.status.problem import Problem
from qlop.model.status.status import Status
from qlop.model.status.waits import need_in
from qlop.model.verdict import Act, Held, Hold, held_in
from qlop.reporting.notify.outbox import Notice

_CHECK = "check "
_FORGOTTEN_AFTER = timedelta(minutes=5)
"""A check that flaps faster is told only once in an outage."""
_HAS_CHECKS = "checks"
"""Says that the values name the failing checks."""


def values_of(outage: Problem, guest: GuestRecord | None) -> frozenset[str]:
    """Return the values of a remedy. One that was not sent yet makes it a new remedy."""
    steps = _commands(outage)
    if held := _hold(outage, guest):
        steps.add(f"hold {held.reason.value}")
    # qlop often learns why a guest has stopped after the first message. The steps stay the same.
    if outage.cause and (guest is None or not steps):
        steps.add(f"cause {outage.cause}")
    if states := _checks(outage, guest):
        steps.add(_HAS_CHECKS)
        steps.update(_value(state) for state in states if state.has_missed)
    return frozenset({outage.code, *steps})


def names_check(values: Collection[str]) -> bool:
    """Return whether one of some values is a failing check."""
    return any(value.startswith(_CHECK) for value in values)


def without_checks(sent: Notice) -> Notice:
    """Return a sent outage as if it had named no failing check."""
    if sent.remedies is None:
        return sent
    kept = (value for value in sent.remedies if not value.startswith(_CHECK))
    return replace(sent, remedies=tuple(kept))


def still_told(
    sent: Collection[str], outage: Problem, guest: GuestRecord | None, now: datetime
) -> set[str]:
    """Return the sent values, without the checks that pass again. Their next failure is new."""
    states = _checks(outage, guest)
    if states and outage.code in sent and _HAS_CHECKS not in sent:
        return {*sent, *values_of(outage, guest)}  # An earlier release has stored no checks.
    healthy = (state for state in states if state.condition is Condition.HEALTHY)
    passing = (state for state in healthy if now - state.since >= _FORGOTTEN_AFTER)
    missed = {_value(state) for state in states if state.has_missed}
    return {*sent} - ({*map(_value, passing)} - missed)


def failing_checks(outage: Problem, guest: GuestRecord | None) -> tuple[set[str], set[str]]:
    """Return the values of the checks that are too new for a message, and of those that are due.

    The failure of a check that only reports has had its delay when it is lasting.
    """
    early, due = set(), set()
    for state in _checks(outage, guest):
        if state.failing_since is not None:
            due.add(_value(state))
        elif state.only_reports or state.condition is not Condition.UNHEALTHY:
            early.add(_value(state))
    return early, due


def _checks(outage: Problem, guest: GuestRecord | None) -> tuple[CheckState, ...]:
    if outage.code != Cause.UNHEALTHY.value or guest is None or guest.health is None:
        return ()
    return guest.health.checks


def _value(state: CheckState) -> str:
    return f"{_CHECK}{state.label}"


def asks_for_action(status: Status, outage: Problem, guest: GuestRecord | None) -> bool:
    """Return whether the next step is that of a person, and not of qlop or PVE."""
    troubled = guest.troubled if guest else None
    if troubled is not None and troubled.is_busy and not troubled.task:
        return (
            False  # A restore or a backup is running, and the old remedy may fit again after it.
        )
    if guest is None or guest.declared is None or has_warning(outage.remedy):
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
