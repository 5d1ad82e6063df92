"""Decide when ``apply`` is finished, and with which result."""

from collections.abc import Collection
from datetime import timedelta
from enum import Enum

from qlop.model.action.action_id import action_name
from qlop.model.guest.build_mark import template_in_name
from qlop.model.hold_table import TEMPORARY_HOLDS
from qlop.model.ids import SubjectId
from qlop.model.messages.finding import Severity
from qlop.model.status.cycle_result import CycleResult
from qlop.model.status.status import ObjectStatus, SubjectStatus
from qlop.model.subject import IN_GUEST_KINDS, SubjectKind, parse_subject
from qlop.model.verdict import Hold, held_in

FAILURES_MAX = 3
"""After so many failures in a row an action is not expected to succeed."""
TIMEOUT = timedelta(seconds=90)
"""How long to wait for temporary holds while no action runs. A guest without health checks counts
as ready after a minute (``readyAfter``), so this is longer."""


class ApplyState(Enum):
    """The states of ``apply``."""

    WORKING = "working"
    CONVERGED = "converged"
    HELD = "held"
    FAILED = "failed"


def judge(result: CycleResult, *, quiet_for: timedelta) -> ApplyState:
    """Return the state of ``apply`` after a cycle, when nothing has happened for ``quiet_for``."""
    may_wait = quiet_for < TIMEOUT
    if result.plan is None or result.inputs is None:
        has_errors = any(finding.severity is Severity.ERROR for finding in result.status.findings)
        return ApplyState.WORKING if may_wait and not has_errors else ApplyState.FAILED
    if is_acting(result) or result.started:
        return ApplyState.WORKING
    if not result.inputs.observed.complete:
        return ApplyState.WORKING if may_wait else ApplyState.FAILED
    subjects = result.status.everything
    if not result.plan.actions and all(subject.is_ready for subject in subjects):
        return ApplyState.CONVERGED
    if any(_is_on_trial(subject) for subject in subjects) or _awaits_turn(result):
        return ApplyState.WORKING  # A trial always ends: the change is kept or undone.
    if may_wait and any(planned.awaits_checks for planned in result.plan.on_guests):
        return ApplyState.WORKING  # The deletion of a snapshot waits for one more check.
    failures = final_failures(result)
    waiting = [
        subject
        for subject in subjects
        if not subject.is_ready and _acted_on(subject.name) not in failures
    ]
    holds = [held_in(subject.verdict) for subject in waiting]
    if may_wait and any(held is None or held.reason in TEMPORARY_HOLDS for held in holds):
        return ApplyState.WORKING
    return ApplyState.FAILED if failures or None in holds else ApplyState.HELD


def is_acting(result: CycleResult) -> bool:
    """Return whether any action is in flight."""
    return any(subject.inflight is not None for subject in result.status.everything)


def may_continue(
    result: CycleResult, *, except_for: Collection[SubjectId], quiet_for: timedelta
) -> bool:
    """Return whether a temporary hold or a trial may end, for subjects not in ``except_for``."""
    stopped = {*except_for, *final_failures(result)}
    stopped |= {f"{SubjectKind.TEMPLATE.value}/{template_in_name(name)}" for name in except_for}
    waiting = [
        subject
        for subject in result.status.everything
        if not subject.is_ready and _acted_on(subject.name) not in stopped
    ]
    if any(_is_on_trial(subject) for subject in waiting) or _awaits_turn(result):
        return True
    holds = [held for subject in waiting if (held := held_in(subject.verdict)) is not None]
    return quiet_for < TIMEOUT and any(held.reason in TEMPORARY_HOLDS for held in holds)


def final_failures(result: CycleResult) -> dict[str, str]:
    """Return the subjects that are not ready because an action failed too often.

    The value is the last error message.
    """
    if result.inputs is None:
        return {}
    history = result.inputs.history
    ready = {subject.name for subject in result.status.everything if subject.is_ready}
    listed = {subject.name for subject in result.status.everything}
    failed = {
        action_name(action).subject: failure.message
        for action, failure in sorted([*history.unsent.items(), *history.failures.items()])
        if failure.count >= FAILURES_MAX and action_name(action).subject not in ready
    }
    # The journal also has failures of subjects that are gone. The VM of a build may be unlisted.
    return {name: why for name, why in failed.items() if name in listed or template_in_name(name)}


def _acted_on(name: str) -> str:
    """Return the subject of the actions on ``name``: for a file or software, its guest."""
    subject = parse_subject(name)
    is_in_guest = subject is not None and subject.kind in IN_GUEST_KINDS
    return name.split("/")[1] if is_in_guest else name


def _awaits_turn(result: CycleResult) -> bool:
    """Return whether a guest waits for a turn that has begun, or for a time. Both always end."""
    turns = result.inputs.history.turns.values() if result.inputs else ()
    has_begun = any(turn.ended_at is None for turn in turns)
    for subject in result.status.subjects:
        held = held_in(subject.verdict)
        if held is not None and held.reason is Hold.TURN and (has_begun or held.until):
            return True
    return False


def _is_on_trial(subject: SubjectStatus | ObjectStatus) -> bool:
    held = held_in(subject.verdict)
    return held is not None and held.reason is Hold.VERIFYING
