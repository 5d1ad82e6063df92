"""Calculate how fast a storage grows, from its used bytes at times in seconds."""

from collections.abc import Awaitable, Callable, Mapping
from itertools import pairwise
from statistics import median

from qlop.model.observed.usage import DAY_S
from qlop.model.value_class import value_class

History = Mapping[int, int]

_WEEK_DAYS = 7
_WEEK_S = _WEEK_DAYS * DAY_S
_LASTING_S = 2 * DAY_S
"""A new disk or a restore looks like growth for a day, and for the hours that it takes."""
_YEAR_S = 365 * DAY_S
_PERIODS_S = (4 * _WEEK_S, _WEEK_S)
_PERIODS_MIN = 4
"""With so many periods of history, one step changes a third of the comparisons at most."""


@value_class
class Growth:
    """The lasting growth of a storage, and the space that its regular prune frees."""

    bytes_per_day: float
    pruned_bytes: int = 0
    peak_bytes: int | None = None
    """The most that the history explains today. Its means hide short peaks."""


async def of_last_week(read: Callable[[str], Awaitable[History | None]]) -> Growth | None:
    """Return the present growth. ``read`` gives the history of a ``week`` or ``month``."""
    week = await read("week")
    daily = None if week is None else daily_growth(week)
    if daily is None:
        return None
    if daily <= 0:
        return Growth(bytes_per_day=daily)
    month = await read("month")
    return None if month is None else after_prunes(daily, month)


def last_year(history: History) -> History:
    """Return the last 365 days, the oldest first. A year of PVE 8 has 70 weeks."""
    start = max(history, default=0) - _YEAR_S
    return {at: used for at, used in sorted(history.items()) if at >= start}


def lasting_growth(year: History) -> float | None:
    """Return the usual growth in a day, None with less than four weeks of history.

    Each week counts once, however many points it has. It is compared with the one four weeks
    before, or with the previous one in a short history. So regular prunes do not count, and the
    median ignores a clean-up or a new disk.
    """
    points: dict[int, list[int]] = {}
    for at, used in year.items():
        points.setdefault(at - at % _WEEK_S, []).append(used)
    weeks = {at: int(median(used)) for at, used in points.items()}
    for period_s in _PERIODS_S:
        changes = _changes(weeks, period_s)
        if len(changes) * _WEEK_S >= (_PERIODS_MIN - 1) * period_s:
            return median(changes.values()) * DAY_S / period_s
    return None


def daily_growth(week: History) -> float | None:
    """Return the usual growth in a day, None with less than three days of history.

    Each figure is compared with that of the day before, so nightly backups that are pruned again
    do not count. The median ignores single jumps.
    A growth that has stopped is still returned for about three days.
    """
    changes = _changes(week, DAY_S)
    if not changes or max(changes) - min(changes) < _LASTING_S:
        return None
    step_s = median(later - earlier for earlier, later in pairwise(sorted(changes)))
    largest = sorted(changes.values(), reverse=True)[: int(_LASTING_S / step_s) + 1]
    return float(min(median(changes.values()), largest[-1]))


def after_prunes(daily: float, month: History) -> Growth:
    """Return what remains of a daily growth. A storage may grow for six days, and then shrink."""
    end = max(month, default=0)
    recent = [change for at, change in _changes(month, _WEEK_S).items() if at > end - _WEEK_S]
    last_day = [used for at, used in month.items() if at > end - DAY_S]
    peak = max(last_day) + int(daily) if last_day else None
    if recent and _shrinks_each_week(month, end):
        return Growth(
            bytes_per_day=min(daily, median(recent) / _WEEK_DAYS),
            pruned_bytes=_usual_fall(month, end, _WEEK_S),
            peak_bytes=peak,
        )
    return Growth(
        bytes_per_day=daily, pruned_bytes=_usual_fall(month, end, DAY_S), peak_bytes=peak
    )


def _changes(history: History, period_s: int) -> dict[int, int]:
    later = (at for at in history if at - period_s in history)
    return {at: history[at] - history[at - period_s] for at in later}


def _shrinks_each_week(month: History, end: int) -> bool:
    """Return whether the storage has shrunk in the last week, and a week before if that is known."""
    changes = _changes(month, DAY_S)
    falls = [at for at, change in changes.items() if change < 0 and at > end - _WEEK_S]
    return any(changes.get(at - _WEEK_S, -1) < 0 for at in falls)


def _usual_fall(history: History, end: int, period_s: int) -> int:
    """Return the deepest fall in a period. The median of three ignores a cleanup by a person."""
    falls = [0, 0, 0]
    fall = 0
    for earlier, later in pairwise(sorted(history)):
        freed = history[earlier] - history[later]
        fall = fall + freed if freed > 0 else 0
        periods_ago = (end - later) // period_s
        if periods_ago < len(falls):
            falls[periods_ago] = max(falls[periods_ago], fall)
    return int(median(falls))
