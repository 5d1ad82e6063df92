"""Check that a plan changes only managed objects of the cluster, and loses nothing."""

from collections.abc import Iterator

from qlop.model.action.action import AddObject, RemoveObject
from qlop.model.archives.backup_job import ENABLED, VMIDS
from qlop.model.cluster.cluster_object import COMMENT, ObservedObject, is_ours
from qlop.model.desired.site_policy import Prune
from qlop.model.ids import ClusterName
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.orders import RenameCluster
from qlop.model.plan.plan import Plan, PlanInput, PlannedObject
from qlop.model.reading import Known
from qlop.model.subject import SURVIVE_KINDS, Subject, SubjectKind
from qlop.safety.features.backups import check_job, has_successor
from qlop.safety.features.firewall import check_access
from qlop.safety.features.images import check_images
from qlop.safety.features.survive import check_survive
from qlop.safety.finding import broken, refused


def check_objects(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions on objects that are not managed, not declared, or not known."""
    cluster = source.desired.cluster
    renames = in_force(source.orders, source.now).renames
    names = {order.old for order in renames if isinstance(order, RenameCluster)} | {cluster.name}
    declared = {want.subject.object_id for want in cluster.objects} | {
        Subject(SubjectKind.BACKUP_JOB, name).object_id
        for name, service in source.desired.services.items()
        if service.backup is not None
    }
    others = {SubjectKind.NODE, SubjectKind.IMAGE}
    yield from check_images(source, plan, names)
    for planned in (one for one in plan.on_objects if one.action.about.kind not in others):
        if planned.access is not None:
            yield from check_access(source, planned, planned.access, names)
            continue
        subject = planned.action.subject
        listing = source.observed.objects.get(planned.action.about.kind)
        if listing is None or not isinstance(listing.found, Known):
            yield refused(planned, "no-evidence", "changes an object that could not be read")
            continue
        have = listing.found.value.get(subject)
        if have != planned.found or (have is None) is not isinstance(planned.action, AddObject):
            yield refused(planned, "premise", "expects another state of the object")
        if planned.action.about.kind in SURVIVE_KINDS:
            yield from check_survive(source, planned, names)
        else:
            yield from _check_declared(
                source, planned, have, names, is_declared=subject in declared
            )


def _check_declared(
    source: PlanInput,
    planned: PlannedObject,
    have: ObservedObject | None,
    names: set[ClusterName],
    *,
    is_declared: bool,
) -> Iterator[Finding]:
    subject = planned.action.subject
    if have is not None and not is_ours(have, names):
        yield broken("not-ours", f"{planned.id} changes {subject}, which qlop does not manage")
    if planned.action.about.kind is SubjectKind.BACKUP_JOB:
        yield from check_job(source, planned, names)
    if isinstance(planned.action, RemoveObject):
        yield from _check_removal(source, planned, names, is_declared=is_declared)
    elif not is_declared and not _changes_only_guests(planned):
        yield refused(planned, "unwanted", "adds or edits an object that no manifest declares")
    elif not _keeps_mark(planned, names):
        yield refused(planned, "unsigned", "leaves the object without an owner mark")


def _changes_only_guests(planned: PlannedObject) -> bool:
    """Return whether an action changes only which guests a job backs up."""
    is_job = planned.action.about.kind is SubjectKind.BACKUP_JOB and planned.found is not None
    return is_job and planned.action.options.keys() <= {VMIDS, ENABLED, COMMENT}


def _keeps_mark(planned: PlannedObject, names: set[ClusterName]) -> bool:
    before = planned.found.options if planned.found is not None else {}
    after = ObservedObject(
        subject=planned.action.about, options={**before, **planned.action.options}
    )
    return COMMENT in after.options and is_ours(after, names)


def _check_removal(
    source: PlanInput, planned: PlannedObject, names: set[ClusterName], *, is_declared: bool
) -> Iterator[Finding]:
    policy, name = source.desired.cluster.policy.prune, planned.action.about.name
    is_allowed = policy.mode is Prune.DESTROY and source.reads.is_steady(policy.settle)
    if is_declared or not (is_allowed or has_successor(source, planned, names)):
        yield refused(planned, "prune", "removes an object that must be kept")
    is_pool = planned.action.about.kind is SubjectKind.POOL
    if is_pool and any(guest.pool == name for guest in source.observed.guests.values()):
        yield refused(planned, "not-empty", "removes a pool with guests in it")
