"""Compare the statuses of two cycles, and return the events between them."""

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import assert_never

from qlop.cycle.controller import features
from qlop.model.action.action_id import action_name, approval_key
from qlop.model.action.traits import Aim, verbs_for
from qlop.model.action.verb import Verb
from qlop.model.guest.health import NO_GUEST_ANSWERS
from qlop.model.guest.purpose import purpose_of
from qlop.model.hold_table import ends_with_task
from qlop.model.ids import GuestName
from qlop.model.messages.finding import Severity
from qlop.model.orders.orders import BreakGlass, approval_id
from qlop.model.plan import change_text
from qlop.model.status.event import Event, EventKind
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus, event_in
from qlop.model.status.waits import OneHold, holds_of, key_of, need_in, newly_late
from qlop.model.subject import Subject, SubjectKind
from qlop.model.text.duration import age_text
from qlop.model.verdict import Act, Converged, Held, Hold, Verdict
from qlop.reporting.descriptions.commit import commit_text
from qlop.reporting.descriptions.order import order_text, subject_of
from qlop.upkeep.cluster_clock import CODE

GIT_FAILED = "git-failed"
"""The code of the finding about a repository that can't be fetched."""

_NUMBERS = re.compile(r"\d+")


_OF_HEALTH = frozenset({Hold.HEALING, Hold.UNHEALTHY})
"""Holds of unhealthy guests. These match their manifests, and have events of their own."""


_OF_CLUSTER = frozenset({Hold.NO_QUORUM, Hold.OBSERVATION_INCOMPLETE, Hold.BUG})
"""Holds of all guests at once. There is one event for the cluster instead."""


def events_between(before: Status | None, after: Status) -> tuple[Event, ...]:
    """Return the events between two statuses, in a stable order."""
    return (
        *_cluster(before, after),
        *_orders(before, after),
        *_nodes(before, after),
        *_silence(before, after),
        *_health(before, after),
        *_subjects(before, after),
        *features.events_between(before, after),
    )


def _cluster(before: Status | None, after: Status) -> Iterator[Event]:
    stalled = before.stalled if before is not None else ""
    # A message that only counts down is not a new event.
    if after.stalled and _NUMBERS.sub("#", after.stalled) != _NUMBERS.sub("#", stalled):
        yield event_in(after, EventKind.STALLED, "cluster", after.stalled)
    if stalled and not after.stalled:
        yield event_in(after, EventKind.RESUMED, "cluster", f"resolved: {stalled}")
    yield from _clock(before, after)
    yield from _git(before, after)
    revision, commit = (before.revision, before.commit) if before is not None else (None, None)
    if after.revision is not None and (after.revision, after.commit) != (revision, commit):
        origin = f": {commit_text(after.commit)}" if after.commit is not None else ""
        text = f"revision {after.revision} is in force{origin}"
        yield event_in(after, EventKind.REVISION_LOADED, "manifests", text)
    old = before.findings if before is not None else ()
    if after.findings != old:
        errors = [found for found in after.findings if found.severity is Severity.ERROR]
        if errors and errors != [found for found in old if found.severity is Severity.ERROR]:
            first = errors[0]
            origin = f"{first.origin}: " if first.origin is not None else ""
            more = f" (and {len(errors) - 1} more)" if len(errors) > 1 else ""
            is_kept = revision is not None
            effect = (
                "the last valid revision stays in force"
                if is_kept
                else "there is no valid revision yet"
            )
            text = f"{origin}{first.text}{more}; {effect}"
            yield event_in(after, EventKind.REVISION_REFUSED, "manifests", text)


def _git(before: Status | None, after: Status) -> Iterator[Event]:
    """Yield an event if the git repository is out of reach, and when it can be fetched again."""
    failed = before is not None and any(found.code == GIT_FAILED for found in before.findings)
    fails = next((found for found in after.findings if found.code == GIT_FAILED), None)
    if fails is not None and not failed:
        yield event_in(after, EventKind.GIT_FAILED, "manifests", fails.message)
    if failed and fails is None:
        text = "The git repository can be fetched again."
        yield event_in(after, EventKind.GIT_WORKS, "manifests", text)


def _clock(before: Status | None, after: Status) -> Iterator[Event]:
    differed = before is not None and bool(before.cluster_ahead)
    if after.cluster_ahead and not differed:
        found = next(finding for finding in after.findings if finding.code == CODE)
        yield event_in(after, EventKind.CLOCK_DIFFERS, "cluster", found.message)
    if differed and not after.cluster_ahead:
        text = "The clocks of this machine and of the cluster agree again."
        yield event_in(after, EventKind.CLOCK_AGREES, "cluster", text)


def _orders(before: Status | None, after: Status) -> Iterator[Event]:
    """Yield events about orders. Orders from before the start of qlop were reported already."""
    if before is None:
        return
    old = {order.id for order in before.listed_orders}
    now = {order.id for order in after.listed_orders}
    for order in after.listed_orders:
        if order.id not in old:
            is_emergency = isinstance(order, BreakGlass)
            kind = EventKind.BREAK_GLASS if is_emergency else EventKind.ORDER_GIVEN
            yield event_in(after, kind, subject_of(order), order_text(order))
    for order in before.listed_orders:
        if order.id not in now:
            text = f"no longer in force: {order_text(order)}"
            yield event_in(after, EventKind.ORDER_ENDED, subject_of(order), text)
    asked = {planned.id for planned in before.awaiting_approval}
    for planned in after.awaiting_approval:
        if planned.id not in asked:
            text = (
                f"{approval_id(approval_key(planned.action))}: {change_text.full_reason(planned)}"
            )
            yield event_in(after, EventKind.APPROVAL_WANTED, planned.action.subject, text)


def _nodes(before: Status | None, after: Status) -> Iterator[Event]:
    """Yield events about nodes. If no node is online, their states are unknown."""
    if not any(node.online for node in after.nodes):
        return
    old = {node.name: node.online for node in before.nodes} if before is not None else {}
    if not any(old.values()):
        old = {}
    for node in after.nodes:
        was_online = old.get(node.name, True)
        subject = str(Subject(SubjectKind.NODE, node.name))
        if was_online and not node.online:
            yield event_in(after, EventKind.NODE_LOST, subject, "does not answer")
        if not was_online and node.online:
            yield event_in(after, EventKind.NODE_BACK, subject, "is back")


def _health(before: Status | None, after: Status) -> Iterator[Event]:
    """Yield the guests that have become unhealthy, and those that have recovered."""
    old = before.unhealthy if before is not None else frozenset[GuestName]()
    if old == after.unhealthy:
        return
    for subject in after.subjects:
        name, health = subject.name, subject.health
        if name in after.unhealthy - old and health is not None:
            yield event_in(after, EventKind.GUEST_UNHEALTHY, name, health.message)
        if name in old - after.unhealthy and health is not None:
            yield event_in(after, EventKind.GUEST_HEALTHY, name, "is healthy again")


def _subjects(before: Status | None, after: Status) -> Iterator[Event]:
    late = newly_late(before, after)
    is_same = before is not None and before.subjects is after.subjects and not late
    if before is not None and is_same and before.objects == after.objects:
        return
    old = {subject.name: subject for subject in before.everything} if before is not None else {}
    for subject in after.everything:
        then = old.get(subject.name)
        is_changed = then is None or then.verdict != subject.verdict
        events = [*_subject(after, then, subject)] if is_changed else []
        yield from events
        if late and not events:
            yield from _late(after, subject, late)
        warnings = _warnings(subject)
        if warnings and (then is None or _warnings(then) != warnings):
            text = "; ".join(warnings)
            yield event_in(after, EventKind.DRIFT_SEEN, subject.name, text)


def _late(after: Status, subject: SubjectStatus | ObjectStatus, late: set[str]) -> Iterator[Event]:
    """Yield that a wait now needs a person. An unreadable cluster has one event for all guests."""
    if after.reconciled_at != after.at:
        return
    for hold in holds_of(subject):
        if key_of(hold) in late:
            age = age_text(after.at - after.waits[key_of(hold)].since)
            yield _held(after, hold, f"{hold.state.reason.value}, for {age}: {hold.state.message}")


def _new_holds(
    after: Status, then: SubjectStatus | ObjectStatus | None, now: SubjectStatus | ObjectStatus
) -> Iterator[Event]:
    known = set()
    if then is not None and isinstance(then.verdict, Held):
        known = {hold.cause for hold in holds_of(then)}
    silent = _OF_CLUSTER | {Hold.HEALING}
    for hold in holds_of(now):
        if ends_with_task(hold.state.reason):
            continue  # The action itself has events.
        if hold.state.reason not in silent and hold.cause not in known:
            yield _held(after, hold, f"{hold.state.reason.value}: {hold.state.message}")


def _held(after: Status, hold: OneHold, text: str) -> Event:
    event = event_in(after, EventKind.SUBJECT_HELD, hold.subject.name, text)
    return replace(event, need=need_in(after, hold))


def _warnings(subject: SubjectStatus | ObjectStatus) -> tuple[str, ...]:
    return subject.warnings if isinstance(subject, SubjectStatus) else ()


def _subject(
    after: Status,
    then: SubjectStatus | ObjectStatus | None,
    now: SubjectStatus | ObjectStatus,
) -> Iterator[Event]:
    is_copy = isinstance(now, SubjectStatus) and purpose_of(now.service) is not None
    if is_copy and not isinstance(now.verdict, Held):
        return  # A copy has no manifest that it could match.
    held_by = then.verdict.reason if then and isinstance(then.verdict, Held) else None
    has_matched = then is not None and _matches(then.verdict)
    match now.verdict:
        case Act() if not _matches(now.verdict):
            if (has_matched or held_by in _OF_CLUSTER) and not _is_planned_move(
                after, now.name, now.verdict
            ):
                yield event_in(after, EventKind.DRIFT_SEEN, now.name, "differs from its manifest")
        case Converged() | Act():
            if then is not None and not has_matched and held_by not in _OF_CLUSTER:
                yield event_in(
                    after, EventKind.SUBJECT_CONVERGED, now.name, "matches its manifest"
                )
        case Held():
            yield from _new_holds(after, then, now)


def _is_planned_move(status: Status, name: str, verdict: Act) -> bool:
    """Return whether a guest only moves for a drain, or to balance the nodes."""
    verbs = {action_name(action).verb for action in verdict.actions}
    return verbs <= {Verb.MIGRATE, Verb.SHUTDOWN} and (
        status.rebalanced == name
        or any(guest.name == name for drain in status.drains for guest in drain.guests)
    )


def _matches(verdict: Verdict) -> bool:
    """Return whether a guest matches its manifest, although it may be unhealthy or restarted."""
    match verdict:
        case Converged():
            return True
        case Act(actions=actions, held=held):
            verbs = {action_name(action).verb for action in actions}
            return held is None and bool(verbs) and verbs <= verbs_for(Aim.HEALTH)
        case Held(reason=reason):
            return reason in _OF_HEALTH
        case _ as never:
            assert_never(never)


def _silence(before: Status | None, after: Status) -> Iterator[Event]:
    """Yield whether all guests have stopped to answer, or answer again."""
    if before is not None and before.subjects is after.subjects:
        return
    was_silent = before is not None and before.is_unreachable
    if after.is_unreachable and not was_silent:
        yield event_in(after, EventKind.GUESTS_UNREACHABLE, "cluster", NO_GUEST_ANSWERS)
    if was_silent and not after.is_unreachable:
        yield event_in(after, EventKind.GUESTS_REACHABLE, "cluster", "guests answer again")
