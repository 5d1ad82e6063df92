"""Measure how long guests were down because of qlop's actions."""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from statistics import median_low

from qlop.model.action.traits import TRAITS, Downtime
from qlop.model.action.verb import Verb
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Finished, Intended, JournalRecord, Outcome
from qlop.model.ids import ActionId, GuestName
from qlop.model.value_class import value_class

LAST = 5
"""The usual downtime is the median of so many last ones."""


@value_class
class Interruption:
    """A time in which users could not reach a guest: from the first action until it runs again.

    ``actions`` are the action that stopped the guest and the one that started it again.
    """

    guest: GuestName
    began_at: datetime
    ended_at: datetime
    actions: frozenset[ActionId]

    @property
    def duration(self) -> timedelta:
        """Return how long the guest was down. A clock that was set back counts as 0."""
        return max(self.ended_at - self.began_at, timedelta())


def interruptions(records: Iterable[JournalRecord]) -> tuple[Interruption, ...]:
    """Return the interruptions that have ended, oldest first."""
    intended: dict[tuple[ActionId, int], Intended] = {}
    stopped: dict[GuestName, Intended] = {}
    half_rebooted: dict[GuestName, Intended] = {}
    found = []
    for record in records:
        if isinstance(record, Intended):
            intended[record.action, record.attempt] = record
        if not isinstance(record, Finished):
            continue
        action = intended.get((record.action, record.attempt))
        if action is None:
            continue
        if record.outcome is not Outcome.SUCCEEDED:
            if record.without_effect and action.verb is Verb.REBOOT:
                half_rebooted[action.subject] = action
            continue
        reboot = half_rebooted.pop(action.subject, None)
        if reboot is not None and action.verb is Verb.START:  # So the reboot had left it off.
            stopped.setdefault(action.subject, reboot)
        if action.verb is Verb.SHUTDOWN:
            stopped.setdefault(action.subject, action)
            continue
        first = stopped.pop(action.subject, None) if TRAITS[action.verb].brings_up else None
        if first is None and _interrupts(action):
            first = action
        if first is not None:
            found.append(
                Interruption(
                    guest=action.subject,
                    began_at=first.at,
                    ended_at=record.at,
                    actions=frozenset({first.action, action.action}),
                )
            )
    return tuple(found)


def usual_downtimes(records: Iterable[JournalRecord]) -> Mapping[GuestName, timedelta]:
    """Return how long each guest was usually down."""
    durations: dict[GuestName, list[timedelta]] = {}
    for one in interruptions(records):
        durations.setdefault(one.guest, []).append(one.duration)
    return {guest: median_low(found[-LAST:]) for guest, found in durations.items()}


def _interrupts(action: Intended) -> bool:
    """Return whether the guest was down only during the action."""
    downtime = TRAITS[action.verb].downtime
    is_cut_off = downtime is Downtime.BY_IMPACT and action.impact is Impact.DOWNTIME
    return downtime is Downtime.ALWAYS or is_cut_off
