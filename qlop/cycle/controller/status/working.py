"""Follow from cycle to cycle which guests don't work, and which were not seen working."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.cycle.observer.health.check_state import valid_for
from qlop.model.action.traits import RESTARTING_TASKS
from qlop.model.action.verb import Verb
from qlop.model.evidence import UNSEEN_MAX
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Check, Condition, Health
from qlop.model.guest.impact import Impact
from qlop.model.history.records import OBSERVATION_TIME_MAX
from qlop.model.ids import GuestName, VmId
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import relocations
from qlop.model.status.status import SubjectStatus
from qlop.rules.stops import excuses

Guests = tuple[SubjectStatus, ...]


class UnseenWatch:
    """Finds the guests without a sign of life, such as those that restart again and again."""

    def __init__(self) -> None:
        self._due: dict[GuestName, datetime] | None = None
        """When each guest must have been seen working. None before the first observation."""

    def overdue(
        self, inputs: PlanInput, found: Guests, interrupted: frozenset[VmId] = frozenset()
    ) -> frozenset[GuestName]:
        """Return the guests that should work, and were not seen working in time.

        A task of PVE has stopped the ``interrupted`` ones.
        """
        if not inputs.observed.complete:
            return frozenset()
        unseen = tuple(one for one in found if one.is_in_service and not _is_seen(inputs, one))
        unseen = tuple(guest for guest in unseen if guest.vmid not in interrupted)
        due = self._due
        if due is None:  # Nobody knows for how long these have been silent.
            new = starting(inputs, unseen)
            due = {one.name: inputs.now for one in unseen if one.vmid not in new}
        self._due = {
            one.name: due.get(one.name) or inputs.now + UNSEEN_MAX + _time_to_pass(inputs, one)
            for one in unseen
        }
        return frozenset(name for name, at in self._due.items() if at <= inputs.now)


def _is_seen(inputs: PlanInput, guest: SubjectStatus) -> bool:
    """Return whether a guest works, is stopped as planned, or was not created or adopted yet."""
    if guest.health is None and (guest.service, guest.index) not in inputs.history.replicas:
        return True
    failed = guest.health.failed if guest.health and guest.power is Power.RUNNING else []
    if failed and all(state.only_reports for state in failed):
        return True  # This failure is sent as an outage, as soon as no task explains it.
    return guest.is_working or guest.is_interrupted


def with_lost_nodes(inputs: PlanInput, guests: Guests) -> Guests:
    """Return the guests. The restore of a guest of a dead node is no planned stop."""
    down = {moved.order.name for moved in relocations(inputs) if moved.awaits_start}
    if not down:
        return guests
    return tuple(
        replace(guest, is_interrupted=False) if guest.name in down else guest for guest in guests
    )


def with_earlier_outages(found: Guests, before: Guests) -> Guests:
    """Return the guests. A backup is no planned stop of a guest that was down before it."""
    down = {
        one.vmid: one
        for one in before
        if one.power in {Power.STOPPED, Power.PAUSED, Power.SUSPENDED} and not one.is_interrupted
    }
    if not down:
        return found
    return tuple(_still_down(one, down[one.vmid]) if one.vmid in down else one for one in found)


def _still_down(guest: SubjectStatus, before: SubjectStatus) -> SubjectStatus:
    # During its backup, a stopped VM has QEMU's state ``prelaunch``.
    if guest.power is Power.UNKNOWN and (guest.is_in_backup or before.is_in_backup):
        guest = replace(guest, power=before.power)
    return replace(guest, is_interrupted=False) if guest.has_backup_task else guest


def reported_unhealthy(
    inputs: PlanInput, found: Guests, before: frozenset[GuestName]
) -> frozenset[GuestName]:
    """Return the guests that are reported as unhealthy. ``before`` are those of the last cycle."""
    observed = inputs.observed
    healths = (*observed.health.values(), *observed.reported_health.values())
    if all(health.condition is Condition.HEALTHY for health in healths):
        return frozenset()
    in_backup = frozenset(
        guest.name for guest in found if _fails_in_live_backup(guest, inputs.now)
    )
    excused = {
        guest.vmid
        for guest in found
        if guest.vmid is not None
        and guest.health is not None
        and guest.name not in in_backup
        and _is_excused(inputs, guest.vmid, guest.health, _checks(inputs, guest))
    }
    return unhealthy(found, before, starting(inputs, found) | excused, in_backup)


def unhealthy_others(
    inputs: PlanInput, healths: Mapping[VmId, Health], before: frozenset[VmId]
) -> frozenset[VmId]:
    """Return the same for the unmanaged guests."""
    observed, found = inputs.observed, set()
    if not observed.complete:
        return before
    for vmid, health in healths.items():
        if health.condition is Condition.HEALTHY:
            continue
        is_running = observed.guests[vmid].power is Power.RUNNING
        has_failed = is_running and health.condition is Condition.UNHEALTHY
        checks = observed.listed_checks[vmid].checks
        if vmid in before or (has_failed and not _is_excused(inputs, vmid, health, checks)):
            found.add(vmid)
    return frozenset(found)


def _is_excused(inputs: PlanInput, vmid: VmId, health: Health, checks: Sequence[Check]) -> bool:
    """Return whether only checks that report have failed, and a task of PVE explains each."""
    guest = inputs.observed.guests.get(vmid)
    if guest is None or health.condition is not Condition.UNHEALTHY:
        return False
    return all(
        state.only_reports
        and excuses.explains_failure(
            guest, inputs, state.since, valid_for(check), check.start_period
        )
        for check, state in zip(checks, health.checks, strict=False)
        if state.condition is Condition.UNHEALTHY
    )


def _fails_in_live_backup(guest: SubjectStatus, now: datetime) -> bool:
    """Return whether a check has a failure that qlop's backup of the running guest can't explain.

    This backup can make the guest slow for a while, but it stops no application.
    """
    if guest.inflight is None or guest.health is None or guest.power is not Power.RUNNING:
        return False
    action = guest.inflight.intended
    is_live = action.verb is Verb.BACK_UP and action.impact < Impact.DOWNTIME
    return is_live and any(
        state.is_refused or now > state.since + excuses.SLOWED_FOR for state in guest.health.failed
    )


def starting(inputs: PlanInput, found: Guests) -> frozenset[VmId]:
    """Return the guests that a task in PVE has started, and that may not be ready yet."""
    guests = {one.vmid: one for one in found}
    return frozenset(
        task.vmid
        for task in inputs.observed.tasks
        if task.vmid is not None
        and task.vmid in guests
        and task.verb in RESTARTING_TASKS
        and _may_be_starting(inputs, guests[task.vmid], task.ended_at or task.started_at)
    )


def _may_be_starting(inputs: PlanInput, guest: SubjectStatus, started_at: datetime) -> bool:
    """Return whether a start explains each failed check. One that fails late had passed before."""
    checks, started_at = _checks(inputs, guest), started_at - inputs.cluster_ahead
    states = zip(checks, guest.health.checks if guest.health else (), strict=False)
    return any(inputs.now - started_at < check.start_period for check in checks) and all(
        inputs.now - started_at < check.start_period
        and state.since - started_at < valid_for(check) + OBSERVATION_TIME_MAX
        for check, state in states
        if state.condition is Condition.UNHEALTHY
    )


def _time_to_pass(inputs: PlanInput, guest: SubjectStatus) -> timedelta:
    times = (one.start_period + one.successes * one.interval for one in _checks(inputs, guest))
    return max(times, default=timedelta())


def _checks(inputs: PlanInput, guest: SubjectStatus) -> tuple[Check, ...]:
    service = inputs.desired.services.get(guest.service)
    return service.all_checks if service is not None else ()


def unhealthy(
    found: Guests,
    before: frozenset[GuestName],
    ignored: frozenset[VmId] = frozenset(),
    in_backup: frozenset[GuestName] = frozenset(),
) -> frozenset[GuestName]:
    """Return the guests that are unhealthy, or were ``before`` and have not recovered yet.

    New failures of ``ignored`` guests don't count. Those ``in_backup`` do, despite their action.
    """
    return frozenset(
        subject.name
        for subject in found
        if ((subject.is_unhealthy or subject.name in in_backup) and subject.vmid not in ignored)
        or (
            subject.name in before
            and subject.health is not None
            and subject.health.condition is not Condition.HEALTHY
        )
    )
