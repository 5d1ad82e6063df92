"""Answer whether a guest works, by all its health checks.

``reportOnly`` means only that a failing check causes no healing or rollback, holds no start, and
uses no budget. Whoever else asks whether a guest works gets this one answer.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.guest.health import RUNNING, Check, CheckState, Condition, Health, RunningCheck
from qlop.model.value_class import value_class


class Works(Enum):
    """What the checks of a guest show."""

    YES = "yes"
    NO = "no"
    NOT_YET = "not-yet"
    """No check has failed, but one has no result yet."""
    UNASKED = "unasked"
    """The checks that don't pass can't be asked, or qlop has lost their network."""
    UNCHECKED = "unchecked"
    """The guest has no check that asks more than its power."""


BACK = frozenset({Works.YES, Works.UNCHECKED})
"""With these results, nothing waits for a guest any more."""


@value_class
class CheckResult:
    """Whether a guest works. ``message`` names the checks that don't pass, with their reasons."""

    works: Works
    message: str = ""
    not_passing: tuple[CheckState, ...] = ()


def result_of(
    checks: Sequence[Check], health: Health | None, *, after: datetime | None = None
) -> CheckResult:
    """Return whether a guest works, from all its ``checks`` and its ``Observed.whole_health``.

    ``after`` is the time of a restart or a change. A check that has passed since before that time
    proves nothing, because its answers may be from the old boot.
    """
    if all(isinstance(check, RunningCheck) for check in checks):
        return CheckResult(works=Works.UNCHECKED)
    if health is None:
        return CheckResult(works=Works.NOT_YET, message="no health check has run yet")

    not_passing = tuple(state for state in health.checks if not _passes(state, after))
    if health.condition is Condition.UNHEALTHY:
        works = Works.NO
    elif health.is_cut_off or health.is_unasked:
        works = Works.UNASKED
    elif not_passing or not health.is_good:
        works = Works.NOT_YET
    else:
        works = Works.YES
    return CheckResult(works=works, message=health.message, not_passing=not_passing)


def time_to_pass(checks: Sequence[Check]) -> timedelta:
    """Return how long the checks of a guest that works may need to pass after its start."""
    times = (check.start_period + check.interval * check.successes for check in checks)
    return max(times, default=timedelta())


def _passes(state: CheckState, after: datetime | None) -> bool:
    if state.condition is not Condition.HEALTHY:
        return False
    return after is None or state.check == RUNNING or state.since >= after
