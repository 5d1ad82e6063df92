"""Build the status after a cycle."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.observer.health.monitor import HealthMonitor
from qlop.model.action.verb import Verb
from qlop.model.addresses import copies
from qlop.model.addresses.guest_addresses import present_address
from qlop.model.desired.commit import Refused
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import Desired, DesiredGuest, Exporter
from qlop.model.evidence import Fact, Facts, patience
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Health
from qlop.model.guest.purpose import purpose_of
from qlop.model.history.action_nodes import silent_node
from qlop.model.history.records import OBSERVATION_TIME_MAX, History
from qlop.model.ids import CycleId, GuestName, NodeName, ReplicaId, ServiceName, SubjectId, VmId
from qlop.model.messages.finding import Finding, Severity
from qlop.model.observed.node import ObservedNode
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders import orders as kind
from qlop.model.orders.endless import written_end
from qlop.model.plan import coming_back, missing_zone
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.status import green_words
from qlop.model.status.silences import REMEMBERED_FOR
from qlop.model.status.status import (
    BEFORE_FIRST_CYCLE,
    NodeStatus,
    ObjectStatus,
    Status,
    SubjectStatus,
)
from qlop.model.times.windows import Opening, next_opening
from qlop.model.verdict import KEEPING, Act, Held, SubjectVerdict
from qlop.rules.changes import pending_changes
from qlop.rules.ownership.marks import is_pending


def subjects(
    desired: Desired, observed: Observed, history: History, plan: Plan
) -> tuple[SubjectStatus, ...]:
    """Return the status of every guest in the plan, sorted by name."""
    found = tuple(
        _subject(name, plan, desired, observed, history) for name in sorted(plan.verdicts)
    )
    if not any(one.orphan for one in found):
        return found
    wanted = {want.replica for want in desired.guests.values()}
    return tuple(replace(one, is_kept=True) if _is_kept(one, wanted) else one for one in found)


def with_works(inputs: PlanInput, guest: SubjectStatus) -> SubjectStatus:
    """Return a running guest of the manifests with what its checks and mounts show."""
    want = inputs.desired.guests.get(guest.name)
    if want is None or guest.vmid is None or guest.power is not Power.RUNNING:
        return guest
    result = coming_back.result_for(inputs, want, guest.vmid, guest.health)
    return replace(guest, works=result.works)


def _is_kept(guest: SubjectStatus, wanted: Collection[ReplicaId]) -> bool:
    """Return whether a guest without a manifest is retired, or was replaced and only waits."""
    held = guest.verdict
    if not (guest.orphan and isinstance(held, Held) and held.reason in KEEPING):
        return False
    was_replaced = (guest.service, guest.index) in wanted and guest.power is Power.STOPPED
    return was_replaced or held.is_intended


def objects(history: History, observed: Observed, plan: Plan) -> tuple[ObjectStatus, ...]:
    """Return the status of every cluster object in the plan, sorted by name."""
    found = (
        ObjectStatus(
            name=name,
            verdict=verdict.verdict,
            inflight=history.objects_in_flight.get(name),
            built_at=plan.built_at.get(name),
        )
        for name, verdict in sorted(plan.object_verdicts.items())
    )
    return tuple(_without_dead_node(one, observed) for one in found)


def silences(inputs: PlanInput) -> tuple[kind.Silence, ...]:
    """Return the silences that are in force, or have ended lately."""
    earliest = inputs.now - REMEMBERED_FOR
    return tuple(order for order in inputs.orders.silences if written_end(order.until) > earliest)


def windows(inputs: PlanInput) -> tuple[Opening, ...]:
    """Return the current or next opening of each maintenance window that has a name, and opens."""
    policy = inputs.desired.cluster.policy
    named = [window for window in policy.windows if window.name]
    found = (
        next_opening(window, policy.blackouts, inputs.now)
        for window in named
        if not missing_zone.window_waits(inputs, window)
    )
    return tuple(opening for opening in found if opening is not None)


def refused(active: ActiveManifests, findings: Iterable[Finding]) -> Refused | None:
    """Return the newest manifests if they are refused. ``findings`` are theirs, and those of git."""
    errors = tuple(finding for finding in findings if finding.severity is Severity.ERROR)
    return Refused(commit=active.refused_commit, errors=errors) if errors else None


JUST_BOOTED_S = 600


def nodes(desired: Desired, observed: Observed) -> tuple[NodeStatus, ...]:
    """Return the status of every node that exists or is in the manifests, sorted by name."""
    guests = Counter(guest.node for guest in observed.guests.values())
    promised = Counter[NodeName]()
    for guest in observed.guests.values():
        if guest.power is not Power.STOPPED:
            promised[guest.node] += guest.memory_bytes
    missing = {name: ObservedNode(name=name, online=False) for name in desired.cluster.nodes}
    is_list_whole = bool(observed.nodes) and not observed.skipped
    return tuple(
        NodeStatus(
            name=name,
            online=node.online,
            guests=guests[name],
            memory_bytes=node.memory_bytes,
            memory_promised_bytes=promised[name],
            is_member=name in observed.nodes or not is_list_whole,
            has_just_booted=node.online and 0 < node.uptime_s < JUST_BOOTED_S,
        )
        for name, node in sorted({**missing, **observed.nodes}.items())
    )


def unseen(last: tuple[NodeStatus, ...]) -> tuple[NodeStatus, ...]:
    """Return the last known nodes, marked as not seen."""
    return tuple(replace(node, seen=False) for node in last)


def blind(
    *,
    at: datetime,
    cycle: CycleId,
    leading: bool,
    stalled: str,
    findings: tuple[Finding, ...],
    before: Status | None,
) -> Status:
    """Return the status of a cycle that could not observe, with the last known data."""
    return replace(
        green_words.unread(before or BEFORE_FIRST_CYCLE, stalled),
        at=at,
        cycle=cycle,
        leading=leading,
        findings=findings,
        windows=(),
        cluster_ahead=timedelta(),
        skipped=0,
    )


def facts(inputs: PlanInput, monitor: HealthMonitor | None, interval: timedelta | None) -> Facts:
    """Return when the facts of a plan were read. ``interval`` replaces that of the manifests."""
    observed = inputs.observed
    answered, periods = monitor.answer_times(inputs.now) if monitor is not None else ({}, {})
    listed = {Fact.CLUSTER: inputs.now} if observed.complete or observed.guests else {}
    return Facts(
        patience=patience(interval or inputs.desired.cluster.interval),
        read_at={**observed.read_at, **listed},
        of_guests={Fact.CONFIGURATION: observed.configs_at, Fact.CHECKS: answered},
        check_periods=periods,
    )


def _exporters(want: DesiredGuest, guest: ObservedGuest | None) -> tuple[Exporter, ...]:
    """Return the exporters of a guest, at the address that it has."""
    return tuple(
        replace(one, host=present_address(want, guest) or one.host)
        if one.host == static_address(want)
        else one
        for one in want.exporters
    )


def _subject(
    name: GuestName,
    plan: Plan,
    desired: Desired,
    observed: Observed,
    history: History,
) -> SubjectStatus:
    want, verdict = desired.guests.get(name), plan.verdicts[name]
    guest = observed.guests.get(verdict.vmid) if verdict.vmid is not None else None
    in_flight = history.inflight.get(name)
    service, index = want.replica if want is not None else _replica_of(name, guest)
    tests = history.restore_tests.get(want.replica, ()) if want is not None else ()
    is_off = name in plan.left_off or name in plan.deleted_by_hand
    should_run = want is not None and want.power is Power.RUNNING and not is_off
    is_in_service = want is not None and _is_in_service(want, guest, history) and not is_off
    gone = history.vanished.get(want.replica) if want is not None else None
    found = SubjectStatus(
        name=name,
        service=service,
        index=index,
        orphan=want is None and index is not None and purpose_of(service) is None,
        vmid=verdict.vmid,
        kind=guest.kind if guest is not None else None,
        is_in_backup=guest is not None and guest.lock == "backup",
        has_backup_task=guest is not None and _has_backup_task(guest, observed),
        has_failed_restore_test=bool(tests) and tests[-1].backup_works is False,
        exporters=_exporters(want, guest) if want is not None else (),
        node=guest.node if guest is not None else None,
        power=_power(guest, observed) if guest is not None else None,
        verdict=verdict.verdict,
        warnings=verdict.warnings,
        declared_name=str(want.options.get("name", want.options.get("hostname", "")))
        if want
        else "",
        last_vmid=gone.guest.vmid if gone else None,
        stray_changes=plan.stray_changes.get(name, ""),
        pending=pending_changes.value_texts(guest) if guest is not None else (),
        inflight=in_flight if in_flight is not None and in_flight.ended_at is None else None,
        health=_health(want, guest, observed) if guest is not None and not is_off else None,
        is_in_service=is_in_service,
        awaits_start=should_run and not is_in_service,
        has_checks=want is not None and bool(desired.services[service].all_checks),
        is_left_off=name in plan.left_off,
        is_deleted_by_hand=name in plan.deleted_by_hand,
        off_until=plan.left_off.get(name),
        was_deleted=want is not None and _was_deleted(want, guest, observed, history),
        is_interrupted=guest is not None
        and guest.power is not Power.RUNNING
        and (
            _has_backup_task(guest, observed)
            or _is_being_changed(name, verdict, observed, history)
        ),
    )
    return _without_dead_node(found, observed)


def _power(guest: ObservedGuest, observed: Observed) -> Power:
    return Power.PAUSED if observed.waits_for_cut_migration(guest) else guest.power


def _has_backup_task(guest: ObservedGuest, observed: Observed) -> bool:
    """Return whether a guest is being backed up. A crash leaves the lock without its task."""
    return guest.lock == "backup" and any(
        task.verb == "vzdump"
        and not task.exit_status
        and task.node == guest.node
        and task.vmid in {None, guest.vmid}
        for task in observed.tasks
    )


def _was_deleted(
    want: DesiredGuest, guest: ObservedGuest | None, observed: Observed, history: History
) -> bool:
    gone = history.vanished.get(want.replica)
    if gone is None or not gone.guest.has_run:
        return False
    running = history.inflight.get(want.name)
    if running is not None and running.intended.verb is Verb.RESTORE:
        return True  # PVE lists the guest during each attempt, also during one that fails.
    if guest is not None:
        return False
    failed = history.interrupted_creations.get(gone.guest.vmid)  # It has left an incomplete guest.
    return gone.guest.vmid not in observed.guests or (
        failed is not None and failed.at >= gone.since
    )


def _is_new(guest: ObservedGuest | None) -> bool:
    """Return whether a VM has no users yet, because its user data has not succeeded."""
    config = guest.config if guest is not None else None
    return isinstance(config, Known) and is_pending(config.value)


def _is_in_service(want: DesiredGuest, guest: ObservedGuest | None, history: History) -> bool:
    """Return whether users expect a guest to run."""
    if want.power is not Power.RUNNING:
        return False
    if not _is_new(guest) and _has_started(want, history):
        return True
    # During a replacement, the users of the old guest wait for the new one.
    reserved = history.reservations.get(want.replica)
    return (
        reserved is not None
        and guest is not None
        and (guest.vmid != reserved.vmid or guest.power is not Power.RUNNING)
        and any(
            known.replica == want.replica and known.has_run and vmid != reserved.vmid
            for vmid, known in history.last_known.items()
        )
    )


def _has_started(want: DesiredGuest, history: History) -> bool:
    reserved = history.reservations.get(want.replica)
    running = history.inflight.get(want.name)
    if (
        running is not None
        and running.intended.vmid in history.unprovisioned
        and running.intended.verb is Verb.PROVISION
    ):
        return False  # A new guest is unhealthy until its software is installed.
    if reserved is None or want.replica in history.vanished:
        return True
    known = history.last_known.get(reserved.vmid)  # A person or PVE HA may have started it.
    if copies.is_unstarted(want, known):
        return False
    return reserved.ran or (known is not None and known.has_run)


def _is_being_changed(
    name: GuestName, verdict: SubjectVerdict, observed: Observed, history: History
) -> bool:
    """Return whether qlop is in the middle of a change. A start alone only repairs an outage."""
    running, last = history.inflight.get(name), history.ended.get(name)
    if silent_node(running, observed) if running else not isinstance(verdict.verdict, Act):
        return False
    return any(
        step is not None
        and step.intended.verb not in {Verb.START, Verb.RESUME}
        and (step.ended_at is None or observed.taken_at - step.ended_at < OBSERVATION_TIME_MAX)
        for step in (running, last)
    )


def _health(want: DesiredGuest | None, guest: ObservedGuest, observed: Observed) -> Health | None:
    """Return the health of a guest. A guest that was replaced or removed may be stopped.

    A copy has no users, so its failed checks are no alert. Its verdict shows them.
    """
    mark = guest.config.value.mark if isinstance(guest.config, Known) else None
    is_copy = mark is not None and purpose_of(mark.service) is not None
    if is_copy or (want is None and guest.power is Power.STOPPED):
        return None
    return None if guest.vmid in observed.listed_checks else observed.whole_health(guest.vmid)


def of_unmanaged(observed: Observed) -> dict[VmId, Health]:
    """Return the health of the unmanaged guests that have checks."""
    found = ((vmid, observed.whole_health(vmid)) for vmid in observed.listed_checks)
    return {vmid: health for vmid, health in found if health is not None}


def _replica_of(name: GuestName, guest: ObservedGuest | None) -> tuple[ServiceName, int | None]:
    """Return the service and index in the owner mark of a guest without a manifest."""
    if guest is not None and isinstance(guest.config, Known) and guest.config.value.mark:
        mark = guest.config.value.mark
        return mark.service, mark.index
    return ServiceName(name), None


def _without_dead_node[S: (ObjectStatus, SubjectStatus)](subject: S, observed: Observed) -> S:
    """Return a status that shows no action as running if a node of that action is dead."""
    if subject.inflight is None or not silent_node(subject.inflight, observed):
        return subject
    return replace(subject, inflight=None, waits_for_node=subject.inflight)


def with_progress[S: (ObjectStatus, SubjectStatus)](
    subjects: tuple[S, ...], progress: Mapping[SubjectId, str]
) -> tuple[S, ...]:
    """Return the status of objects or guests, with the progress of their running actions."""

    def shown(one: S) -> S:
        if one.inflight is None or one.name not in progress:
            return one
        summary = f"{progress[one.name]} ({one.inflight.intended.summary})"
        intended = replace(one.inflight.intended, summary=summary)
        return replace(one, inflight=replace(one.inflight, intended=intended))

    return tuple(map(shown, subjects)) if progress else subjects
