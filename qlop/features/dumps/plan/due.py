"""Decide whether a dump or a test is due."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from enum import Enum, auto
from typing import Final

from qlop.model.features.dumps import DesiredDump, StoredDump
from qlop.model.times.pauses import grown
from qlop.rules.builder import schedule_times

FIRST_PAUSE: Final = timedelta(minutes=15)
LONGEST_PAUSE: Final = timedelta(hours=4)


class Due(Enum):
    """The next step for the dumps of a server."""

    NOTHING = auto()
    TAKE = auto()
    TEST = auto()
    """The newest dump has not been restored in a test."""


def due(dump: DesiredDump, dumps: Sequence[StoredDump], now: datetime) -> Due:
    """Return what is due. If several dumps were missed, only one is taken."""
    scheduled = schedule_times.last_due(dump.schedule, now)
    if scheduled is not None and (not dumps or dumps[-1].began_at < scheduled):
        return Due.TAKE
    if dumps and _has_other_keys(dump, dumps[-1]):
        return Due.TAKE
    if dumps and dumps[-1].damage:
        # A storage that damages each new dump must not cause one dump after the other.
        waits = not dumps[-1].was_restored and now < dumps[-1].ended_at + FIRST_PAUSE
        return Due.NOTHING if waits else Due.TAKE
    return Due.TEST if dumps and not dumps[-1].is_restorable else Due.NOTHING


def _has_other_keys(dump: DesiredDump, newest: StoredDump) -> bool:
    if not newest.recipients:
        return newest.key_fits is False
    return {*newest.recipients} != {dump.test_recipient, dump.offline_recipient}


def pause_after(failures: int) -> timedelta:
    """Return the pause after this number of failures in a row."""
    return grown(FIRST_PAUSE, LONGEST_PAUSE, failures - 1)
