"""Decide whether the rest of a commit only waits for a time, or has failed."""

from collections.abc import Collection
from datetime import datetime
from enum import Enum

from qlop.model.hold_table import HOLDS, Awaits
from qlop.model.status.needs import Need, need_of
from qlop.model.status.outage import Cause, Outage
from qlop.model.status.status import Status
from qlop.model.verdict import Held, Hold, Verdict, parts_of

_BAD_REVISION = frozenset({Hold.REVISION_BAD, Hold.LOAD_TEST_FAILED})
_INSIDE_GUEST = frozenset({Cause.NOT_RUNNING, Cause.UNHEALTHY, Cause.HUNG})


class Result(Enum):
    """The outcome of a commit. The values are those of the JSON output."""

    COMPLETE = "complete"
    SCHEDULED = "scheduled"
    INCOMPLETE = "incomplete"
    FAILED = "failed"


def awaited_time(
    names: Collection[str], status: Status, own_questions: Collection[str]
) -> datetime | None:
    """Return the first time for which these subjects wait, None if one waits for anything else.

    A request for an approval is that of another change, unless its guest is in ``own_questions``.
    """
    verdicts = {str(subject.name): subject.verdict for subject in status.everything}
    times = []
    rest = [*names]
    seen = {*names}
    while rest:
        name = rest.pop()
        verdict = verdicts.get(name)
        change = status.nights.of(name)
        if not isinstance(verdict, Held) or (change and change.held):
            return None
        for part in parts_of(verdict):
            is_of_other_change = part.repeats_request and name not in own_questions
            at = change.opening.since if change else part.until
            if at and HOLDS[part.reason].awaits is Awaits.RELEASE:
                times.append(at)
            elif part.waits_for and need_of(part) is Need.WAITS:
                rest += {*part.waits_for} - seen
                seen.update(part.waits_for)
            elif need_of(part) is not Need.INFO and not is_of_other_change:
                return None
    return min(times, default=None)


def is_given_up(verdict: Verdict | None, *, has_failed: bool) -> bool:
    """Return whether qlop has stopped trying. ``has_failed``: the commit's last action on it has."""
    if not isinstance(verdict, Held):
        return False
    if has_failed and verdict.reason is not Hold.DENIED:  # qlop goes on with the privilege.
        return need_of(verdict) is Need.PERSON
    return any(part.reason in _BAD_REVISION for part in parts_of(verdict))


def is_down_after(outage: Outage | None, changed_at: datetime) -> bool:
    """Return whether a guest is down since a change. An earlier outage has another cause."""
    if outage is None or outage.cause not in _INSIDE_GUEST:
        return False
    return outage.since is None or outage.since >= changed_at
