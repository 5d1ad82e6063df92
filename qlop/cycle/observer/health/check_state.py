"""Determine the state of a check from its answers."""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.guest.health import (
    AgentCheck,
    Answer,
    Check,
    CheckState,
    Condition,
    ProgramCheck,
    QueryCheck,
    Reply,
    check_text,
)
from qlop.model.times.pauses import grown
from qlop.model.value_class import value_class

STARTING = "no answer since the guest was started or changed"
FIRST_RETRY = timedelta(milliseconds=500)


@value_class
class CheckProgress:
    """The state of one check of one guest, and its latest answers.

    ``began_at`` is when the guest was last started or changed. ``answered_at`` is the
    time of the last answer. ``good`` and ``bad`` count answers in a row.
    """

    condition: Condition
    since: datetime
    message: str
    began_at: datetime
    answered_at: datetime
    good: int = 0
    bad: int = 0
    declined_for: int = 0
    """For how many more failures a ``DECLINED`` reply counts."""
    silent_for: int = 0
    """For how many more failures a silent agent, or a silent last known address, counts."""
    is_unasked: bool = False
    """Whether its last request could not be sent, and it had not failed before."""
    doubted_for: int = 0
    """How many more failures must confirm that the check still fails."""
    is_awaited: bool = False
    """Whether a healing step waits for its next reply, whatever that is."""

    @property
    def is_in_doubt(self) -> bool:
        """Return whether the failure is too old to act on."""
        return self.condition is Condition.UNHEALTHY and self.doubted_for > 0


def begin(
    now: datetime, before: CheckProgress | None = None, acted_at: datetime | None = None
) -> CheckProgress:
    """Return the initial state of a check, at first or after a change.

    A healthy guest becomes unknown. An unhealthy guest stays unhealthy until it answers.
    ``acted_at`` is the start of the action that has just ended: failures since then, as during
    a reboot, do not count.
    """
    was_unhealthy = before is not None and before.condition is Condition.UNHEALTHY
    if before is not None and was_unhealthy and (acted_at is None or before.since < acted_at):
        return replace(before, began_at=now, answered_at=now, good=0, bad=0)
    return CheckProgress(
        condition=Condition.UNKNOWN,
        since=now,
        message=STARTING,
        began_at=now,
        answered_at=now,
    )


def doubted(before: CheckProgress, failures: int = 1) -> CheckProgress:
    """Return the state of a check whose failure must be confirmed by new ``failures``."""
    return replace(before, doubted_for=max(failures, before.doubted_for))


def rechecked(check: Check, before: CheckProgress) -> CheckProgress:
    """Return the state when a healing step is due. Only a query can show that a server still answers."""
    return replace(doubted(before), is_awaited=isinstance(check, QueryCheck))


def unlocked(check: Check, before: CheckProgress) -> CheckProgress:
    """Return the state after a lock. A backup may have caused the failures so far."""
    return doubted(before, check.failures)


def valid_for(check: Check) -> timedelta:
    """Return how long an answer counts: for as long as the check needs to fail."""
    return check.failures * (check.interval + check.timeout)


def fold(check: Check, before: CheckProgress, answer: Answer, now: datetime) -> CheckProgress:
    """Return the state of a check after one more answer."""
    before = replace(before, is_awaited=False) if before.is_awaited else before
    if answer.reply is Reply.NOT_SENT:
        return _without_answer(check, before, answer.text, now)
    before = replace(before, is_unasked=False)
    is_unknown = before.condition is Condition.UNKNOWN
    if answer.reply is Reply.GOOD:
        after = replace(before, answered_at=now, good=before.good + 1, bad=0, doubted_for=1)
        if after.good < check.successes:
            return after
        recovered = replace(after, declined_for=0, silent_for=0)
        return _with_condition(recovered, Condition.HEALTHY, "", now)
    may_work = isinstance(check, ProgramCheck) or answer.is_at_last_address
    is_silent = answer.reply is Reply.SILENT and may_work
    declined_for = check.failures if answer.reply is Reply.DECLINED else before.declined_for - 1
    after = replace(
        before,
        answered_at=now,
        good=0,
        bad=before.bad + 1,
        declined_for=max(0, declined_for),
        silent_for=check.failures if is_silent else max(0, before.silent_for - 1),
        doubted_for=max(0, before.doubted_for - 1),
    )
    if is_unknown and now - before.began_at < check.start_period:
        return _with_condition(after, Condition.UNKNOWN, f"starting: {answer.text}", now)
    if after.bad < check.failures:
        return _with_condition(after, Condition.UNKNOWN, answer.text, now) if is_unknown else after
    return _with_condition(after, Condition.UNHEALTHY, answer.text, now)


def _without_answer(check: Check, before: CheckProgress, why: str, now: datetime) -> CheckProgress:
    """Return the state after a request that could not be sent. The last result stays for a time."""
    has_failed = before.condition is Condition.UNHEALTHY or before.bad >= check.failures
    if before.silent_for and not has_failed:
        # The quiet moments of a working VM with a stopped agent must not add up to a failure.
        before = replace(before, bad=0, silent_for=0)
    is_valid = now - before.answered_at <= valid_for(check)
    if is_valid and before.condition is not Condition.UNKNOWN:
        return doubted(before)
    expired = replace(before, declined_for=0, is_unasked=not has_failed)
    return _with_condition(expired, Condition.UNKNOWN, why, now)


def pause_after(check: Check, progress: CheckProgress) -> timedelta:
    """Return the pause after an answer. The agent of a guest that boots is asked again sooner.

    Not if the start period is short: the additional failures could then end it with a bad result.
    """
    is_starting = progress.condition is Condition.UNKNOWN and progress.bad > 0
    has_time = check.start_period >= check.failures * check.interval
    if isinstance(check, AgentCheck) and is_starting and has_time:
        return grown(FIRST_RETRY, check.interval, progress.bad - 1)
    return check.interval


def needs_look(progress: CheckProgress, answer: Answer) -> bool:
    """Return whether to look for the cause now: after the failures 1, 2, 4, 8 and so on in a row.

    The failures of a guest that is still starting need no explanation.
    """
    is_new = answer.reply is not Reply.NOT_SENT and progress.condition is not Condition.UNKNOWN
    return is_new and progress.bad.bit_count() == 1


def state_of(check: Check, progress: CheckProgress) -> CheckState:
    """Return the state of a check for the status."""
    return CheckState(
        check=check_text(check),
        condition=progress.condition,
        since=progress.since,
        message=progress.message,
        is_declined=progress.declined_for > 0,
        is_silent=progress.condition is Condition.UNHEALTHY and progress.silent_for > 0,
        is_unasked=progress.is_unasked,
        is_in_doubt=progress.is_in_doubt,
        is_awaited=progress.is_awaited,
    )


def _with_condition(
    before: CheckProgress, condition: Condition, message: str, now: datetime
) -> CheckProgress:
    """Return the check with a condition. If it is the same as before, its start time stays."""
    since = before.since if before.condition is condition else now
    return replace(before, condition=condition, message=message, since=since)
