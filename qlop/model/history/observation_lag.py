"""Treat actions that ended during an observation as still running.

An observation consists of several requests. If an action ends in the meantime, the history has its
result at once, but the observed data may be older. A comparison would show drift or an identity
mismatch that does not exist. So such an action counts as in flight until the next observation.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime

from qlop.model.history.records import OBSERVATION_TIME_MAX, AnyIntended, History, Inflight


def as_of_observation(history: History, asked_at: datetime) -> History:
    """Return the history at ``asked_at``, the start of an observation.

    This is ``history`` itself if no action has ended since. All times are from the clock of this
    machine. An end too far after ``asked_at`` was recorded with a wrong clock, and is ignored.
    """
    guests = _ended_since(history.ended, asked_at)
    objects = _ended_since(history.objects_ended, asked_at)
    if guests.keys() <= history.inflight.keys() and (
        objects.keys() <= history.objects_in_flight.keys()
    ):
        return history
    return replace(
        history,
        inflight={**guests, **history.inflight},
        objects_in_flight={**objects, **history.objects_in_flight},
    )


def _ended_since[Name, Intent: AnyIntended](
    ended: Mapping[Name, Inflight[Intent]], asked_at: datetime
) -> dict[Name, Inflight[Intent]]:
    return {
        subject: one
        for subject, one in ended.items()
        if one.ended_at is not None and asked_at < one.ended_at <= asked_at + OBSERVATION_TIME_MAX
    }
