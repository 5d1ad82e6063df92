"""Find the guests and objects that are held, or are about to be changed."""

from collections.abc import Collection, Iterable, Mapping
from datetime import datetime
from typing import Final

from qlop.model.features.protections.backup_causes import backup_causes
from qlop.model.features.protections.report import Protection
from qlop.model.guest.purpose import Purpose, copy_in
from qlop.model.ids import VmId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import title_of
from qlop.model.status.needs import Need, need_of
from qlop.model.status.outage import Cause
from qlop.model.status.problem import DOWN, Delay, Problem, Problems, Proof
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus
from qlop.model.status.waits import OneHold, backup_keys, holds_of, key_of, need_in, since_in
from qlop.model.subject import SubjectKind
from qlop.model.text.duration import age_text
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Act, Held, Hold, held_in, parts_of

_ONE_ROW: Final[Mapping[Hold, tuple[str, ...]]] = {
    Hold.BUG: ("bug",),
    Hold.FUSE: ("fuse",),
    Hold.SUSPENDED: ("order",),
    Hold.FROZEN: ("order",),
    Hold.NODE_OFFLINE: (Cause.NODE_OFFLINE.value, "drain"),
}
"""The bug, the fuse, the order or the node has one row for all subjects with these holds."""
_ONE_MESSAGE: Final[Mapping[Hold, tuple[str, ...]]] = {
    **_ONE_ROW,
    Hold.APPROVAL: ("approval", "by-hand", "restless"),
    Hold.KEEPING: ("git-failed",),
    Hold.DRAIN: ("drain",),
    Hold.CLOCK_DIFFERS: ("clock-differs",),
    Hold.SECRET_UNUSABLE: ("secret-unusable", "secret-file-unusable"),
    Hold.JOURNAL_INCOMPLETE: ("journal-incomplete",),
    Hold.LOAD_TEST_FAILED: ("load-test-failed",),
    Hold.UNHEALTHY: (Cause.NO_GUEST_ANSWERS.value, Cause.NETWORK_LOST.value),
}
"""The problems that are sent instead of each hold that they cause."""


def problems(status: Status, now: datetime, are_down: Collection[str]) -> Problems:
    """Yield the guests that will be destroyed, the next one first, and then all other holds."""
    holds = [(one, held) for one in status.everything if (held := held_in(one.verdict))]
    kept = [row for row in holds if row[1].reason is Hold.TOMBSTONED]
    for subject, held in sorted(kept, key=lambda row: row[1].until or now):
        yield _deletion(subject, held, now)
    for subject, held in holds:
        if held.reason is not Hold.TOMBSTONED and not held.is_told_with_round:
            for hold in holds_of(subject):
                yield _hold(status, hold, is_down=subject.name in are_down)


def _hold(status: Status, hold: OneHold, *, is_down: bool) -> Problem:
    subject = hold.subject
    held = hold.state
    need = need_in(status, hold)
    since = since_in(status, hold)
    message = held.message
    if since and need is Need.PERSON and need_of(held.reason) is Need.WAITS:
        message = f"{message} (since {utc_text(since)})"
    part_of = _ONE_MESSAGE.get(Hold.APPROVAL if held.repeats_request else held.reason, ())
    original, purpose = copy_in(subject.name)
    if purpose is Purpose.RESTORE_TEST:  # Without a good backup, there is nothing to test.
        part_of += backup_keys(original)
    if subject.name.startswith(f"{SubjectKind.SURVIVE.value}/"):
        part_of += (Cause.NODE_OFFLINE.value,)
        if held.reason in {Hold.NO_NODE, Hold.OBSERVATION_INCOMPLETE}:  # It lacks the third vote.
            part_of += (Protection.QDEVICE.value,)
    if (
        isinstance(subject, SubjectStatus)
        and subject.vmid
        and _is_about_backup(held, status, subject.vmid)
    ):
        part_of += backup_causes(status.protections).get(subject.vmid, ())
    # No outage tells of this deletion, and it may have hit the wrong guest.
    is_deleted = isinstance(subject, SubjectStatus) and subject.is_deleted_by_hand
    # The request for a second attempt is sent early, and only the hold says what has failed.
    is_early = is_deleted or bool(held.second_attempt)
    if isinstance(subject, SubjectStatus) and held.reason is Hold.BACKUPS_AT_RISK:
        is_early = True  # The guest gets no backup until somebody acts.
    # A backup or a dead node may hide the hold that an earlier release has sent.
    may_have_been_sent = need is Need.PERSON and held.reason not in _ONE_ROW
    return Problem(
        key=key_of(hold),
        code="held",
        cause=hold.cause,
        former_keys=(key_of(subject),) if may_have_been_sent else (),
        level=len(parts_of(held)) - 1,  # One more hold with this cause is sent too.
        subjects=(subject.name,),
        need=need,
        title=title_of(f"{subject.name}: {held.message}"),
        message=message,
        remedy=held.remedy,
        since=since,
        delay=Delay.SHORT if is_early else Delay.SLOW,
        proof=Proof.COPY if purpose else Proof.VERDICT,
        part_of=(f"{DOWN}{subject.name}",) if is_down else part_of,
        has_own_row=not (is_down or held.repeats_request or held.reason in _ONE_ROW),
        hold=held.reason,
    )


def _is_about_backup(held: Held, status: Status, vmid: VmId) -> bool:
    """Return whether a running backup locks a guest, or qlop's repetition of a run has failed."""
    if held.reason is Hold.LOCKED:
        return held.has_task and vmid in status.guests and status.guests[vmid].lock == "backup"
    return held.repeats_backup


def _deletion(subject: SubjectStatus | ObjectStatus, held: Held, now: datetime) -> Problem:
    message = held.message
    if held.until is not None and isinstance(subject, SubjectStatus):
        when = f"in {age_text(held.until - now)}, at {utc_text(held.until)}"
        message = f"guest {subject.vmid} is deleted {when}"
    return Problem(
        key=key_of(subject),
        code="deletion",
        subjects=(subject.name,),
        need=Need.INTENDED,
        proof=Proof.VERDICT,
        message=message,
        remedy=held.remedy,
    )


def planned_changes(status: Status, others: Iterable[Problem]) -> list[Problem]:
    """Return the subjects with a planned action that no other row names."""
    planned = [one.name for one in status.everything if isinstance(one.verdict, Act)]
    told = {one.subject for one in others if one.is_shown and not one.risk} if planned else ()
    return [
        Problem(
            key=f"changing/{name}",
            code="changing",
            subjects=(name,),
            need=Need.WAITS,
            proof=Proof.VERDICT,
            message="a change is planned",
            remedy=Remedy(command("qlop", "plan")),
        )
        for name in planned
        if name not in told
    ]
