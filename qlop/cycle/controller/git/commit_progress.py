"""Decide when a commit begins, and when its changes are complete."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.cycle.controller.git import caused_work
from qlop.model.bugs import Part, PartKind, contained
from qlop.model.desired import pruning
from qlop.model.desired.commit import Commit
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import Power
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.records import CommitRecord, History
from qlop.model.ids import ServiceName
from qlop.model.messages.finding import Origin
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.status.commit_outcomes import asking_for_others, unbooted, ungrown
from qlop.model.status.consequences import unfinished
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.verdict import KEEPING, Held
from qlop.rules.outcomes import all_guests

_CONSEQUENCES = Part(PartKind.TASK, "the consequences of a commit")
_CHANGED_KEYS = Part(PartKind.TASK, "the changed keys of a commit")
"""They only describe a commit, so it takes effect without them too."""


def new_records(
    *,
    history: History,
    commit: Commit | None,
    before: Desired | None,
    now: Desired,
    status: Status,
) -> Iterator[CommitRecord]:
    """Yield what the journal does not know yet about the commits.

    ``before`` is the desired state of the last cycle. ``status`` is the result of this cycle.
    """
    if commit is not None and commit.id != history.commit:
        services = (*changed_services(before, now), *_newly_pruned(before, now, status))
        unique = tuple(dict.fromkeys(services))
        yield CommitActive(at=status.at, commit=commit, services=unique, follows=history.commit)
    elif not status.stalled:
        for active in history.incomplete_commits.values():
            if is_complete(active, status):
                yield CommitDone(at=status.at, commit=active.commit)
            else:
                yield from _finished_part(active, status)


def _finished_part(active: CommitActive, status: Status) -> Iterator[CommitDone]:
    """Yield the consequences and the services of an incomplete commit that are newly finished."""
    caused = active.consequences or ()
    left = {subject.name for subject in unfinished(caused, status)}
    subjects = tuple(each.subject for each in caused if each.subject not in left)
    settled = {*active.services} - _unsettled(active, status) - {*(active.finished or ())}
    if subjects or settled:
        services = tuple(sorted(settled))
        yield CommitDone(at=status.at, commit=active.commit, subjects=subjects, services=services)


def with_changes(
    active: CommitActive,
    inputs: PlanInput,
    plan: Plan,
    *,
    before: Desired | None,
    status: Status,
) -> CommitActive:
    """Return a new commit with its changed keys, and with the work that it causes elsewhere."""
    with contained(_CHANGED_KEYS):
        changes = all_guests.changed_keys(inputs, plan, before)
        active = replace(active, changes=changes, replaces_by_key=before is not None)
    if before is not None and all_guests.differ(before, inputs.desired):
        with contained(_CONSEQUENCES):
            old = caused_work.plan_with(inputs, before)
            caused = tuple(caused_work.consequences(inputs, old, status, active.services))
            earlier = caused_work.earlier_requests(old, active, inputs.history)
            active = replace(active, consequences=caused or None, earlier=earlier)
    return active


def changed_services(before: Desired | None, now: Desired) -> tuple[ServiceName, ...]:
    """Return the services that are new, changed or removed. Without ``before``, return all."""
    if before is None:
        return tuple(now.services)
    names = sorted({*before.services, *now.services})
    return tuple(name for name in names if _content(before, name) != _content(now, name))


def _newly_pruned(before: Desired | None, now: Desired, status: Status) -> list[ServiceName]:
    """Return the services with removed guests for which ``policy.prune`` may have changed."""
    return [
        one.service
        for one in status.subjects
        if one.orphan
        if before is None
        or pruning.mode_of(before, (one.service, one.index or 1))
        != pruning.mode_of(now, (one.service, one.index or 1))
    ]


def is_complete(active: CommitActive, status: Status) -> bool:
    """Return whether all guests of the changed services match and work, and nothing else is left."""
    return not _unsettled(active, status) and not unfinished(active.consequences or (), status)


def _unsettled(active: CommitActive, status: Status) -> set[ServiceName]:
    """Return the services with guests for which the commit waits."""
    awaited = active.unfinished
    left = {
        guest.name
        for guest in status.subjects
        if guest.service in awaited and not is_settled(guest)
    }
    left -= asking_for_others(active, status)
    left |= unbooted(active, status) | ungrown(active, status)
    services = {guest.service for guest in status.subjects if guest.name in left}
    return services - {*(active.finished or ())}


def is_settled(subject: SubjectStatus) -> bool:
    """Return whether a guest matches its manifest and works."""
    if subject.inflight is not None:
        return False
    if subject.orphan and isinstance(subject.verdict, Held):
        # A removed guest may be kept for ever. With other holds, its shutdown is still to come.
        return subject.power is Power.STOPPED or subject.verdict.reason in KEEPING
    if subject.orphan:
        return subject.is_ready
    return subject.is_ready and not subject.awaits_health


def _content(desired: Desired, name: ServiceName) -> object:
    """Return a service without its place, which each new line before it changes."""
    service = desired.services.get(name)
    if service is None:
        return None
    nowhere = Origin(file="")
    guests = [replace(desired.guests[guest], origin=nowhere) for guest in service.guests]
    return replace(service, origin=nowhere), guests
