"""Check that a plan respects the budgets, and only rolls back changes that failed, in time."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace

from qlop.model.action.action import ConfigureGuest, ResumeGuest, RollbackSnapshot, StartGuest
from qlop.model.action.traits import takes_down
from qlop.model.desired.state import DesiredService
from qlop.model.guest.guest import Power
from qlop.model.guest.guest_run import RunKind
from qlop.model.guest.health import Condition
from qlop.model.history.trial import LATE, PROMPT, SNAPSHOT_AGE_MAX, Trial
from qlop.model.ids import ReplicaId, VmId
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.safety.consent import disk_rollbacks
from qlop.safety.consent.orders import is_approved
from qlop.safety.finding import broken, refused
from qlop.safety.managed_guests import known_config, managed_guests


def check_budgets(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that take down more guests than a budget allows."""
    guests: dict[ReplicaId, list[ObservedGuest]] = defaultdict(list)
    for managed in managed_guests(source).values():
        guests[managed.mark.service, managed.mark.index].append(managed.guest)
    available = _available(source, guests)
    disrupted = {
        planned.action.vmid: planned
        for planned in plan.on_guests
        if takes_down(planned.action, planned.impact)
    }
    budget = source.desired.cluster.policy.budget
    if disrupted:
        orders = in_force(source.orders, source.now)
        for one in plan.on_guests:
            if orders.exceeds_budget((one.service, one.index), one.action, source.now):
                disrupted.pop(one.action.vmid, None)
    replicas = [
        (want.service, want.index)
        for want in source.desired.guests.values()
        if want.power is Power.RUNNING
    ]
    of_service: dict[str, list[ReplicaId]] = defaultdict(list)
    for replica in replicas:
        of_service[replica[0]].append(replica)
    for name, service in source.desired.services.items():
        limit = service.update.max_unavailable
        yield from _over_budget(name, of_service[name], available, disrupted, limit)
    if budget.cluster is not None:
        yield from _over_budget("all", replicas, available, disrupted, budget.cluster)
    if budget.node is not None:
        nodes = {replica: found[-1].node for replica, found in guests.items()}
        for node in sorted(set(nodes.values())):
            here = [replica for replica in replicas if nodes.get(replica) == node]
            group = f"the guests on {node}"
            yield from _over_budget(group, here, available, disrupted, budget.node)


def _over_budget(
    group: str,
    replicas: Sequence[ReplicaId],
    available: Mapping[ReplicaId, AbstractSet[VmId]],
    disrupted: Mapping[VmId, PlannedAction],
    limit: int,
) -> Iterator[Finding]:
    taken = [
        replica
        for replica in replicas
        if replica in available and available[replica] <= disrupted.keys()
    ]
    down = sum(replica not in available for replica in replicas)
    if taken and len(taken) + down > limit:
        for vmid in sorted(vmid for replica in taken for vmid in available[replica]):
            why = (
                f"takes down one of {group}: {down} of them are down already, and the"
                f" limit is {limit}"
            )
            yield refused(disrupted[vmid], "budget", why)


def _available(
    source: PlanInput, guests: Mapping[ReplicaId, Sequence[ObservedGuest]]
) -> dict[ReplicaId, set[VmId]]:
    """Return the available guests of each replica, without replicas that have none.

    A guest is available if it runs, is not known to be unhealthy, and no action on it is in
    flight. During a replacement, a replica can have two available guests.
    """
    in_flight = {action.intended.vmid for action in source.history.inflight.values()}
    unhealthy = {
        vmid
        for vmid, health in source.observed.health.items()
        if health.condition is Condition.UNHEALTHY
    }
    excluded = in_flight | unhealthy
    found = {
        replica: {
            guest.vmid
            for guest in own
            if guest.power is Power.RUNNING and guest.vmid not in excluded
        }
        for replica, own in guests.items()
    }
    return {replica: vmids for replica, vmids in found.items() if vmids}


def check_rollbacks(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the rollbacks that no manifest allows, that follow no failed change, or that may fail."""
    yield from _late_rollbacks(source, plan)
    for planned in plan.on_guests:
        action = planned.action
        if not isinstance(action, RollbackSnapshot):
            continue
        service = source.desired.services.get(planned.service)
        trial = source.history.trials.get((planned.service, planned.index))
        guest = source.observed.guests.get(action.vmid)
        snapshots = guest.snapshots if guest is not None else None
        if service is None or not _may_roll_back(service, trial):
            yield refused(
                planned, "data-loss", "would roll back disks although no manifest asks for it"
            )
        elif trial is None or trial.bad is None or trial.snapshot != action.snapshot:
            yield refused(planned, "data-loss", "undoes a change that did not fail")
        elif not isinstance(snapshots, Known) or not any(
            snapshot.ours for snapshot in snapshots.value if snapshot.name == action.snapshot
        ):
            yield broken(
                "not-ours", f"{planned.id} rolls back to a snapshot that qlop did not create"
            )
        elif guest and (why := disk_rollbacks.storage_risk(source, guest, action.snapshot)):
            yield refused(planned, "data-loss", why)


def _late_rollbacks(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the late steps and the losses of work, unless a person has approved a step since."""
    approved: set[VmId] = set()
    for planned in plan.on_guests:
        action, trial = planned.action, source.history.trials.get((planned.service, planned.index))
        if not (planned.undoes or isinstance(action, RollbackSnapshot)):
            continue
        if trial is None or trial.bad is None or action.vmid in approved:
            continue
        orders = in_force(source.orders, source.now)
        since = {key: one for key, one in orders.approvals.items() if one.at >= trial.bad.at}
        if is_approved(source, replace(orders, approvals=since), planned):
            approved.add(action.vmid)
        elif _has_effect(source, planned) and _is_late(source, planned, trial):
            yield refused(planned, "consent", "is a late rollback that nobody has approved")
        elif isinstance(action, RollbackSnapshot) and _loses_work(source, action, trial):
            yield refused(planned, "consent", "rolls back a guest that may have worked, unasked")


def _loses_work(source: PlanInput, action: RollbackSnapshot, trial: Trial) -> bool:
    guest = source.observed.guests.get(action.vmid)
    return guest is not None and disk_rollbacks.may_have_worked(source, guest, trial)


def _has_effect(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether a step does more than to start its guest, or to overwrite pending values."""
    action, config = planned.action, known_config(source.observed.guests.get(planned.action.vmid))
    if isinstance(action, ConfigureGuest) and config is not None:
        return not config.pending.issuperset((*action.set, *action.delete))
    return not isinstance(action, StartGuest | ResumeGuest)


def _is_late(source: PlanInput, planned: PlannedAction, trial: Trial) -> bool:
    service = source.desired.services.get(planned.service)
    guest = source.observed.guests.get(planned.action.vmid)
    if service is None or guest is None or trial.bad is None:
        return False  # Other rules refuse this.
    has_begun = trial.undone_at is not None and not isinstance(planned.action, RollbackSnapshot)
    last = trial.undone_at if has_begun and trial.undone_at else trial.bad.at
    health = source.observed.health.get(guest.vmid)
    is_broken = guest.power is not Power.RUNNING or (
        health is not None and health.condition is Condition.UNHEALTHY
    )
    if isinstance(planned.action, RollbackSnapshot) and not is_broken:
        return True
    if not has_begun:  # A later failure may have another cause.
        is_broken &= guest.power is Power.RUNNING and health is not None and health.since <= last
        is_broken &= not isinstance(planned.action, RollbackSnapshot)
    if not is_broken and source.now - last >= PROMPT:
        return True
    changed_at = trial.run.ends_by if trial.run is not None else trial.applied_at
    if has_begun or changed_at is None:
        return False
    ages = [source.now - changed_at]
    if trial.run is None and isinstance(guest.snapshots, Known):
        ages += [
            source.cluster_now - one.taken_at - SNAPSHOT_AGE_MAX
            for one in guest.snapshots.value
            if one.name == trial.snapshot and one.taken_at is not None
        ]
    return max(ages) >= service.rollback.watch + LATE


def _may_roll_back(service: DesiredService, trial: Trial | None) -> bool:
    if trial is not None and trial.run is not None and trial.run.kind is RunKind.UPDATE:
        return service.os_updates is not None and service.os_updates.rolls_back
    return service.rollback.disks
