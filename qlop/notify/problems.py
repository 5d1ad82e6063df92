"""Find the problems that people are notified of, and the proof that a problem has ended.

A problem that is no longer visible has not always ended: its guest may only be out of sight.
"""

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from typing import Final, assert_never

from qlop.features.backups.show.backups import HARMLESS
from qlop.model import outage
from qlop.model.action.action import ResumeGuest, StartGuest
from qlop.model.action.action_id import approval_key
from qlop.model.features.survive import SurviveState
from qlop.model.finding import Severity
from qlop.model.fleet_report import REPORTS_FAILED
from qlop.model.guest.value_record import checksum
from qlop.model.needs import Need, need_of, rule_of
from qlop.model.orders import BreakGlass, approval_id
from qlop.model.plan.plan import PlannedAction
from qlop.model.problem import DOWN, SLOW, FindProblems, Problem, Problems, Proof, Topic
from qlop.model.status import STANDBY_NOT_READY, ObjectStatus, Status, SubjectStatus
from qlop.model.text import sentence, short
from qlop.model.verdict import Act, Hold, held_in
from qlop.model.waits import Unseen, key_of, need_in
from qlop.render import by_hand
from qlop.render.action import summary_and_reason
from qlop.render.order import order_text

_HIDING: Final = frozenset({
    Hold.OBSERVATION_INCOMPLETE, Hold.NO_QUORUM, Hold.NODE_OFFLINE, Hold.CONFIG_UNREAD,
    Hold.POWER_UNKNOWN, Hold.LOCKED, Hold.TASK_RUNNING, Hold.IN_FLIGHT, Hold.AMBIGUOUS,
    Hold.CLOCK_DIFFERS, Hold.SUSPENDED, Hold.FROZEN, Hold.HEALING,
})  # fmt: skip
"""With these holds the planner does not look for other problems of a guest."""
_REPORTED_OTHERWISE: Final = frozenset({
    Hold.NO_QUORUM, Hold.NODE_OFFLINE, Hold.MISSING, Hold.UNHEALTHY, Hold.APPROVAL, Hold.FUSE,
    Hold.CLOCK_DIFFERS, Hold.SECRET_UNUSABLE, Hold.JOURNAL_INCOMPLETE, Hold.LOAD_TEST_FAILED,
    Hold.DRAIN,
})  # fmt: skip
"""These holds need a person, and their outage, request, warning or drain is the problem."""
_TITLE_MAX: Final = 120
_WARNINGS: Final = {
    STANDBY_NOT_READY: "The standby can't take over.",
    REPORTS_FAILED: "The reports of the clusters can't be exchanged.",
    "git-failed": "The git repository can't be fetched.",
    "clock-differs": "The clocks of qlop and the cluster differ.",
    "journal-incomplete": "The journal is incomplete.",
    "secret-unusable": "A secret can't be used.",
    "secret-file-unusable": "The file of a secret can't be used.",
}


def find(status: Status, delay: timedelta, of_features: Iterable[FindProblems]) -> Problems:
    """Yield each problem, with the time that it must last before it is reported."""
    for problem in _emergencies(status):
        yield problem, timedelta()
    for problem in (*_outages(status), *_decisions(status), *_errors(status), *_by_hand(status)):
        yield problem, delay
    for problem in (*_unseen(status), *_holds(status), *_warnings(status)):
        yield problem, SLOW * delay
    for find_more in of_features:
        yield from find_more(status, delay)


class Evidence:
    """What one status proves about problems that it does not contain."""

    def __init__(self, status: Status) -> None:
        self._is_read = _is_read(status)
        self._subjects = {str(one.name): one for one in status.everything}
        self._bad_backups = {str(one.guest) for one in status.backups if one.state not in HARMLESS}
        self._verified_at = {one.name: one.verified_at for one in status.dumps}
        self._silent_gateways = {str(one.guest) for one in status.gateways if not one.is_working}
        self._unready = {
            str(one.guest) for one in status.survive if one.state is not SurviveState.READY
        }

    def has_ended(self, problem: Problem, since: datetime) -> bool:  # noqa: C901 - a case for each proof
        """Return whether a problem that began at ``since`` has certainly ended."""
        if not self._is_read:
            return problem.proof is Proof.NONE
        subject = self._subjects.get(problem.subject)
        match problem.proof:
            case Proof.NONE | Proof.CLUSTER:
                return True
            case Proof.WORKING:
                return not isinstance(subject, SubjectStatus) or _is_working(subject)
            case Proof.ROUTE:
                return subject is None or subject.is_ready
            case Proof.VERDICT:
                if subject is None:
                    return True
                return _is_settled(subject, problem)
            case Proof.BACKUP:
                return problem.subject not in self._bad_backups
            case Proof.GATEWAY:
                return problem.subject not in self._silent_gateways
            case Proof.SURVIVE:
                return problem.subject not in self._unready
            case Proof.DUMP:
                verified_at = self._verified_at.get(problem.subject, since)
                return verified_at is not None and verified_at >= since
            case _ as never:
                assert_never(never)


def _is_settled(subject: SubjectStatus | ObjectStatus, problem: Problem) -> bool:
    held = held_in(subject.verdict)
    if held is None or isinstance(subject.verdict, Act):
        return not isinstance(subject.verdict, Act)
    # After a restart of qlop, a wait that was late looks new.
    may_be_same = problem.key == key_of(subject) and rule_of(held).patience is not None
    return held.reason not in _HIDING and not may_be_same


def _is_read(status: Status) -> bool:
    return status.quorate and status.reconciled_at == status.at


def _is_working(guest: SubjectStatus) -> bool:
    return not guest.is_in_service or guest.is_working


def _outages(status: Status) -> Iterator[Problem]:
    """Yield what is down. If the cause changes, it stays the same problem of a guest."""
    for found in outage.outages(status):
        cause = f"/{found.cause.value}" if found.cause in outage.HIDES_OTHERS else ""
        yield Problem(
            key=f"{DOWN}{found.subject}{cause}",
            topic=Topic.OUTAGES,
            title=found.message,
            details=(found.detail, found.remedy),
            subject=found.subject,
            proof=Proof.ROUTE if found.cause is outage.Cause.ROUTE_DOWN else Proof.WORKING,
        )


def _unseen(status: Status) -> Iterator[Problem]:
    for guest, why in outage.unseen_guests(status).items():
        if need_in(status, Unseen(guest)) is not Need.PERSON:
            continue
        yield Problem(
            key=key_of(Unseen(guest)),
            topic=Topic.OUTAGES,
            title=outage.unseen_text(guest),
            details=(why, f"See `qlop explain {guest}`."),
            subject=guest,
            proof=Proof.WORKING,
        )


def _decisions(status: Status) -> Iterator[Problem]:
    for planned in status.awaiting_approval:
        key = approval_key(planned.action)
        if isinstance(planned, PlannedAction) and planned.is_by_hand:
            yield Problem(
                key=f"approval/{key}/{checksum(planned.reason)}",
                is_request=True,
                topic=Topic.APPROVALS,
                title=f"{planned.action.subject} was stopped in PVE. Leave it off, or start it?"
                if isinstance(planned.action, StartGuest | ResumeGuest)
                else f"{planned.action.subject} was changed in PVE. Keep it, or undo it?",
                details=(sentence(planned.reason), *planned.hints),
                subject=planned.action.subject,
                proof=Proof.VERDICT,
            )
            continue
        summary, reason = summary_and_reason(planned)
        yield Problem(
            key=f"approval/{key}",
            is_request=True,
            topic=Topic.APPROVALS,
            title=f"Approval needed: {summary}.",
            details=(
                sentence(f"Reason: {reason}"),
                f"See `qlop plan`, then run `qlop approve {approval_id(key)}`.",
            ),
            subject=planned.action.subject,
            proof=Proof.VERDICT,
        )
    for fuse in status.fuses:
        yield Problem(
            key=f"fuse/{fuse.fingerprint}",
            is_request=True,
            topic=Topic.APPROVALS,
            title="qlop went back in time, and waits for your confirmation."
            if fuse.is_old_state
            else "Changes to many guests wait for an approval.",
            details=(
                fuse.message,
                f"See `qlop plan`, then run `qlop approve {fuse.fingerprint}`.",
            ),
        )


def _by_hand(status: Status) -> Iterator[Problem]:
    for guest, text in by_hand.unasked(status):
        yield Problem(
            key=f"by-hand/{guest.name}",
            topic=Topic.HOLDS,
            title=f"{guest.name} was changed in PVE.",
            details=(text,),
            subject=guest.name,
            proof=Proof.VERDICT,
        )
    for event in by_hand.undone(status, status.at):
        yield Problem(
            key=f"undone/{event.guest.name}/{event.at.isoformat()}",
            is_news=True,
            topic=Topic.HOLDS,
            title=f"qlop undid a change of {event.guest.name} that was made in PVE.",
            details=(sentence(event.summary), event.remedy),
            subject=event.guest.name,
        )


def _emergencies(status: Status) -> Iterator[Problem]:
    for order in status.orders:
        if isinstance(order, BreakGlass):
            title = f"{order.by} has declared an emergency for {order.scope.text()}."
            details = (order_text(order),)
            yield Problem(
                key=f"order/{order.id}", topic=Topic.APPROVALS, title=title, details=details
            )


def _errors(status: Status) -> Iterator[Problem]:
    errors = [found for found in status.findings if found.severity is Severity.ERROR]
    if errors:
        first = errors[0]
        yield Problem(
            key="errors",
            topic=Topic.DAEMON,
            title="The newest manifests, or their plan, have errors.",
            details=(f"{first.origin}: {first.text}" if first.origin else first.text, first.hint),
            proof=Proof.NONE,
        )
    elif status.stalled and _is_read(status):
        title = "qlop can't make changes."
        yield Problem(key="stalled", topic=Topic.DAEMON, title=title, details=(status.stalled,))


def _holds(status: Status) -> Iterator[Problem]:
    for drain in status.drains:
        if need_of(drain.state) is Need.PERSON:
            yield Problem(
                key=f"drain/{drain.node}",
                topic=Topic.HOLDS,
                title=f"The drain of node {drain.node} is blocked.",
                details=tuple(f"{one.name}: {one.message}" for one in drain.guests[:3]),
            )
    down = outage.subjects_down(status)
    for subject in status.everything if down is not None else ():
        held = held_in(subject.verdict)
        if held is None or held.reason in _REPORTED_OTHERWISE:
            continue
        rule = rule_of(held)
        is_explained = subject.name in (down or ()) and rule.need is Need.WAITS
        if need_in(status, subject) is Need.PERSON and (rule.is_failure or not is_explained):
            first = short(held.message.partition(". ")[0], _TITLE_MAX)
            is_whole = first == held.message
            yield Problem(
                key=key_of(subject),
                topic=Topic.HOLDS,
                title=sentence(f"{subject.name}: {first}"),
                details=(held.remedy,) if is_whole else (held.message, held.remedy),
                subject=subject.name,
                proof=Proof.VERDICT,
            )


def _warnings(status: Status) -> Iterator[Problem]:
    for guest in status.subjects:
        if guest.stray_changes:
            yield Problem(
                key=f"pending/{guest.name}",
                topic=Topic.HOLDS,
                title=f"{guest.name} has pending changes that are in no manifest.",
                details=(guest.stray_changes,),
                subject=guest.name,
                proof=Proof.VERDICT,
            )
    for found in status.findings:
        if found.code in _WARNINGS and need_of(found.severity) is Need.PERSON:
            title, details = _WARNINGS[found.code], (found.message, found.hint)
            yield Problem(key=found.code, topic=Topic.DAEMON, title=title, details=details)
