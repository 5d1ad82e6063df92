"""Check the changes of replication jobs, HA resources and HA rules.

PVE HA must never be allowed to start a guest on a node without its disks.
"""

from collections.abc import Iterator, Mapping

from qlop.model.action.action import AddObject, RemoveObject
from qlop.model.action.action_id import action_id, approval_key
from qlop.model.cluster.cluster_object import COMMENT, ObservedObject, is_ours
from qlop.model.guest.guest import Power
from qlop.model.guest.owner_mark import is_ours as is_managed
from qlop.model.ids import ClusterName, NodeName
from qlop.model.messages.finding import Finding
from qlop.model.observed import ha_objects
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import PlanInput, PlannedObject
from qlop.model.reading import Known
from qlop.model.subject import Subject, SubjectKind
from qlop.safety.finding import broken, refused


def check_survive(
    source: PlanInput, planned: PlannedObject, names: set[ClusterName]
) -> Iterator[Finding]:
    """Yield the findings of an action whose object is as the plan expects."""
    action, have, observed = planned.action, planned.found, source.observed
    approvals = in_force(source.orders, source.now).approvals
    given = (approvals.get(key) for key in (approval_key(action), action_id(action)))
    is_approved = any(one is not None and not one.is_refusal for one in given)
    is_adopted = is_approved and not isinstance(action, RemoveObject)
    if have is not None and not (is_adopted or is_ours(have, names)):
        yield broken("not-ours", f"{planned.id} changes an object that qlop does not manage")
    options = {**(have.options if have else {}), **action.options}
    if options.get("type") == ha_objects.RESOURCE_RULE:
        return
    guest = _guest_of(observed, action.about, options)
    if isinstance(action, RemoveObject):
        if guest is not None:
            yield from _check_removal(source, planned, guest, is_approved=is_approved)
    elif is_ours(ObservedObject(subject=action.about, options=options), names):
        yield from _check_write(observed, planned, guest, options, names)
    elif isinstance(action, AddObject) or any(
        key != COMMENT and (have is None or have.options.get(key) != value)
        for key, value in action.options.items()
    ):
        yield refused(planned, "unsigned", "leaves the object without an owner mark")


def _check_write(
    observed: Observed,
    planned: PlannedObject,
    guest: ObservedGuest | None,
    options: Mapping[str, str],
    names: set[ClusterName],
) -> Iterator[Finding]:
    config = guest.config.value if guest and isinstance(guest.config, Known) else None
    if not (guest and config and any(is_managed(config.mark, one, guest.vmid) for one in names)):
        yield broken("not-ours", f"{planned.id} protects a guest that qlop does not manage")
        return
    kind, written = planned.action.about.kind, planned.action.options
    if kind in {SubjectKind.HA_RULE, SubjectKind.HA_GROUP}:
        # After a failover PVE has forgotten the last runs, so nodes that qlop has named may stay.
        before = planned.found.options.get(COMMENT, "") if planned.found else ""
        known = set(before.replace(",", " ").split())
        with_jobs = _with_disks(observed, guest, is_synced=False)
        safe = _with_disks(observed, guest) | {node for node in with_jobs if node in known}
        if not _is_strict(options) or not ha_objects.nodes_in(options) <= safe:
            yield refused(planned, "no-data", "lets PVE HA use a node without the guest's disks")
    elif kind is SubjectKind.HA_RESOURCE and written.get("state", "") != ha_objects.IGNORED:
        if "state" not in written and planned.found is not None:
            return
        if not _allowed(observed, guest, options) <= _with_disks(observed, guest, is_synced=False):
            yield refused(planned, "no-data", "lets PVE HA use a node without the guest's disks")
        if (options.get("state") == "stopped") is not (guest.power is Power.STOPPED):
            yield refused(planned, "power", "lets PVE HA start or stop the guest")


def _check_removal(
    source: PlanInput, planned: PlannedObject, guest: ObservedGuest, *, is_approved: bool
) -> Iterator[Finding]:
    observed, about = source.observed, planned.action.about
    name = ha_objects.resource_of(guest).object_id
    resource = ha_objects.objects_of(observed, SubjectKind.HA_RESOURCE).get(name)
    if resource is None:
        return
    if about.kind is SubjectKind.HA_RESOURCE:
        mark = guest.config.value.mark if isinstance(guest.config, Known) else None
        has_others = mark is not None and any(
            isinstance(other.config, Known)
            and (theirs := other.config.value.mark) is not None
            and theirs.index == mark.index
            and other.vmid != guest.vmid
            and guest.vmid in {turn.vmid for turn in theirs.line}
            for other in observed.guests.values()
        )
        if not (is_approved or has_others or guest.power is Power.STOPPED or (mark and mark.line)):
            yield refused(planned, "unapproved", "takes a running guest out of PVE HA")
    elif about.kind is not SubjectKind.REPLICATION:
        yield refused(planned, "no-data", "removes the rule of a guest in PVE HA")
    else:
        left = _with_disks(observed, guest, is_synced=False, without=about.name)
        if not _allowed(observed, guest, resource.options) <= left:
            yield refused(planned, "no-data", "removes a copy that PVE HA relies on")


def _guest_of(
    observed: Observed, subject: Subject, options: Mapping[str, str]
) -> ObservedGuest | None:
    vmid = ha_objects.vmid_of(options.get("resources") or subject.name.removeprefix("qlop-"))
    return observed.guests.get(vmid) if vmid is not None else None


def _is_strict(options: Mapping[str, str]) -> bool:
    is_on = options.get("disable", "0") == "0"
    return is_on and "1" in {options.get("strict"), options.get("restricted")}


def _allowed(
    observed: Observed, guest: ObservedGuest, resource: Mapping[str, str]
) -> set[NodeName]:
    """Return the nodes on which PVE HA may start a guest."""
    nodes = set(observed.nodes)
    for kind in (SubjectKind.HA_RULE, SubjectKind.HA_GROUP):
        for rule in ha_objects.objects_of(observed, kind).values():
            options = rule.options
            applies = ha_objects.sid_of(guest) in ha_objects.resources_in(options) or (
                kind is SubjectKind.HA_GROUP and rule.subject.name == resource.get("group")
            )
            if applies and _is_strict(options) and "errors" not in options:
                listed = ha_objects.nodes_in(options)
                nodes = nodes - listed if options.get("affinity") == "negative" else nodes & listed
    return nodes


def _with_disks(
    observed: Observed, guest: ObservedGuest, *, is_synced: bool = True, without: str = ""
) -> set[NodeName]:
    """Return the nodes that have the disks of a guest, or with ``is_synced`` false a job for them."""
    if not isinstance(guest.config, Known):
        return {guest.node}
    jobs = observed.replication.value if isinstance(observed.replication, Known) else {}
    copies = {
        job.source if job.target == guest.node else job.target
        for job in jobs.get(guest.vmid, ())
        if job.id != without and not job.is_being_removed and (job.synced_at or not is_synced)
    }
    nodes = set(observed.nodes)
    for disk in guest.config.value.disks.values():
        storage = observed.storages.get((disk.storage, guest.node)) if disk.storage else None
        if storage is None:
            continue
        nodes = {node for node in nodes if (storage.storage, node) in observed.storages}
        if not storage.shared and "cloudinit" not in disk.volume:
            is_copied = storage.plugin == "zfspool" and disk.properties.get("replicate") != "0"
            nodes = {node for node in nodes if is_copied and node in copies}
    return nodes | {guest.node}
