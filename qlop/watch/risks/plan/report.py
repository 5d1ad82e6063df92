"""Make the report of risks, for a site with or without manifests."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.features.drain.plan.node_failures import node_failures
from qlop.features.survive.plan.weak_spots import WeakSpots
from qlop.model.desired.site_policy import Policy
from qlop.model.desired.state import Desired, DesiredCluster, ExistingSource
from qlop.model.evidence import Fact, Facts
from qlop.model.features.dumps import TEST_GUEST_SUFFIX
from qlop.model.features.risks import RiskKind, RiskReport
from qlop.model.guest.guest import Power
from qlop.model.guest.node_device import owner_of
from qlop.model.history.records import History
from qlop.model.ids import ClusterName, GuestName, Revision, VmId
from qlop.model.messages.finding import Origin
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.site_restore import Rehearsal
from qlop.model.reading import Known
from qlop.model.status.status import Status, SubjectStatus
from qlop.rules.builder.plan_facts import PlanFacts
from qlop.rules.ownership.lineage import was_used
from qlop.watch.risks.plan import downtime, promises
from qlop.watch.risks.plan.data_loss import DataCheck
from qlop.watch.risks.plan.findings import Findings
from qlop.watch.risks.plan.memory import Memory

JUDGED_EVERY = timedelta(minutes=1)


def without_manifests(observed: Observed, now: datetime, ahead: timedelta) -> PlanInput:
    """Return a site that has all nodes, and manages no guest. Nothing is ever planned for it."""
    cluster = DesiredCluster(
        name=ClusterName(""),
        nodes=tuple(sorted(observed.nodes)),
        storages=tuple(sorted({name for name, _ in observed.storages})),
        policy=Policy(),
        interval=JUDGED_EVERY,
        vmid_range=(0, 0),
        origin=Origin(file=""),
    )
    desired = Desired(revision=Revision(""), cluster=cluster, services={}, guests={})
    return PlanInput(
        desired=desired, observed=observed, history=History(), now=now, cluster_ahead=ahead
    )


def report_of(
    inputs: PlanInput,
    status: Status | None,
    memory: Memory,
    down: set[VmId],
    rehearsal: Rehearsal,
    *,
    spots: WeakSpots,
) -> RiskReport:
    """Return the risks. The guests in ``down`` should run, so their crash ends no risk."""
    observed, visible = inputs.observed, _without_hidden_disks(inputs)
    failures = status.node_failures if status and visible is inputs else node_failures(visible)
    facts = (
        status.facts if status else Facts(read_at={**observed.read_at, Fact.CLUSTER: inputs.now})
    )
    others = {one.vmid for one in status.unmanaged} if status else set()
    subjects = [one for one in status.subjects if not one.orphan] if status else []
    managed = {one.vmid: one.name for one in subjects if one.vmid and one.vmid not in others}
    helpers = _helpers(inputs.desired, managed)
    guests = [
        one
        for vmid, one in sorted(observed.guests.items())
        if is_lasting(one) and vmid not in helpers
    ]
    running = [
        one for one in guests if one.power in {Power.RUNNING, Power.PAUSED} or one.vmid in down
    ]
    states = (
        {one.guest: one for one in status.backups if not one.is_guest_missing} if status else {}
    )
    judged = {vmid: states[name] for vmid, name in managed.items() if name in states}
    found = Findings(managed, _only_by_manifest(inputs.desired, managed))
    data = DataCheck(found, inputs, facts, judged, memory)
    exempt = _needing_no_backup(inputs.desired, status.subjects if status else (), others)
    backed_up = sum(data.add(one) for one in running if one.vmid not in exempt)
    unasked = {*down, *exempt, *_discarded(inputs)}
    for guest in guests:
        if not observed.is_online(guest.node):
            message, remedy = f"Not checked, {guest.node} is offline", f"Bring {guest.node} back."
            found.add(guest, RiskKind.UNREAD, message, remedy)
        elif guest.power is Power.UNKNOWN or not isinstance(guest.config, Known):
            message = "State or configuration could not be read"
            found.add(guest, RiskKind.UNREAD, message, "Run `qlop doctor`.")
        elif guest.power is Power.STOPPED and guest.vmid not in unasked:
            data.add_stopped(guest)
    data.finish()
    downtime.add_starts(found, running)
    downtime.add_failures(found, running, inputs, failures, facts, spots=spots)
    risks = found.grouped()
    unsure_of_ha: set[VmId] = set()
    for risk in risks:
        if risk.kind in {RiskKind.STAYS_DOWN, RiskKind.FAILOVER_UNKNOWN}:
            unsure_of_ha.update(guest.vmid for guest in risk.guests)
    checked = filter(data.has_checked, guests)
    unread = {
        guest.vmid for risk in risks if risk.kind is RiskKind.UNREAD for guest in risk.guests
    }
    return RiskReport(
        running=dict(Counter(one.node for one in running)),
        backed_up=backed_up,
        partly_read=frozenset(unread & {guest.vmid for guest in running} - exempt.keys()),
        need_no_backup=tuple(exempt[one.vmid] for one in running if one.vmid in exempt),
        from_task_logs=observed.hidden_backups.from_task_logs if observed.hidden_backups else (),
        has_hidden_disks=visible is not inputs,
        risks=risks,
        unopened=tuple(sorted(data.storages.unopened)),
        is_reading=data.storages.is_reading,
        losses=tuple(
            promises.losses(checked, inputs, rehearsal, managed, unsure_of_ha, spots=spots)
        ),
        helpers=frozenset(helpers),
        other_backups={
            guest.vmid: data.backup_of(guest) for guest in guests if guest.vmid not in judged
        },
    )


def _only_by_manifest(desired: Desired, managed: Mapping[VmId, GuestName]) -> frozenset[VmId]:
    vmids = set()
    for vmid, name in managed.items():
        want = desired.guests.get(name)
        if want is None or not want.change_policy.asks_by_hand:
            vmids.add(vmid)
    return frozenset(vmids)


def _needing_no_backup(
    desired: Desired, subjects: Sequence[SubjectStatus], unmanaged: set[VmId]
) -> dict[VmId, GuestName]:
    """Return the guests of the services with ``backup.needed: false``, also the replaced ones."""
    services = {name for name, one in desired.services.items() if not one.needs_backup}
    return {
        one.vmid: one.name
        for one in subjects
        if one.vmid and one.vmid not in unmanaged and one.service in services
    }


def _discarded(inputs: PlanInput) -> Iterator[VmId]:
    """Yield the guests of cancelled swaps and replacements. They have no data of their own."""
    for generations in PlanFacts(inputs).ownership.generations.values():
        for guest in generations.predecessors:
            if not was_used(guest, generations.lineage):
                yield guest.vmid


def _helpers(desired: Desired, managed: Mapping[VmId, GuestName]) -> set[VmId]:
    """Return the guests that ``qlop prepare`` adds for tests. They have no data and no users."""
    network = desired.cluster.test_network
    names = {one.test_on for one in desired.dumps if one.test_on.endswith(TEST_GUEST_SUFFIX)}
    return {
        vmid
        for vmid, name in managed.items()
        if name in names or (network is not None and vmid == network.runner)
        if (want := desired.guests.get(name)) and not isinstance(want.source, ExistingSource)
        if desired.services[want.service].backup is None
    }


def _without_hidden_disks(inputs: PlanInput) -> PlanInput:
    """Return the cluster without the doubt about each disk that the token may not list."""
    rights, offers = inputs.observed.own_rights, inputs.observed.offers
    visible = {
        (volume, node): exists
        for (volume, node), exists in offers.shared_disks.items()
        if rights is None or rights.sees_disks(owner_of(volume) or 0, volume.partition(":")[0])
    }
    if len(visible) == len(offers.shared_disks):
        return inputs
    offers = replace(offers, shared_disks=visible)
    return replace(inputs, observed=replace(inputs.observed, offers=offers))
