"""Turn the plan for a dead node into orders. They wait until root has moved the configurations."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from qlop.model.guest.means import Means
from qlop.model.ids import NodeName
from qlop.model.observed.replication import turned
from qlop.model.orders.orders import Head, NodeOff, Order, Relocate, Restore, Revoke
from qlop.model.plan import newer_data, relocation
from qlop.model.plan.site_restore import Comeback, Way, with_dumps
from qlop.recovery.site_restore import copies, root_work
from qlop.recovery.site_restore.node_plan import NodePlan
from qlop.recovery.site_restore.stranded import Stranded
from qlop.rules.changes import power
from qlop.rules.dead_node import means

_MEANS: Final = {
    Way.SHARED: Means.SHARED,
    Way.REPLICA: Means.REPLICA,
    Way.OFF: Means.BACKUP,
    Way.MOVE: Means.UNKNOWN,
    Way.RESTORE: Means.BACKUP,
    Way.BUILD: Means.MANIFEST,
    Way.EMPTY: Means.MANIFEST,
}


def orders(plan: NodePlan, sign: Callable[[], Head]) -> list[Order]:
    """Return the orders that an earlier run has not given. Each new block has new ones."""
    inputs, found = plan.inputs, list[Order]()

    def endless() -> Head:
        return {**sign(), "until": None}

    in_block = {move.vmid for move in root_work.pending(plan)}
    for order in _relocations(plan, endless):
        given = relocation.relocation_of(inputs, order.vmid)
        is_done = given is not None and given.is_moved and order.vmid not in in_block
        if given and is_done and given.is_confirmed and _is_same(given.order, order):
            continue
        old = inputs.orders.relocations.get(order.vmid)
        found += (*([Revoke(**sign(), order=old.id)] if old is not None else []), order)
    for row, stranded in plan.rows():
        if stranded.want is not None:
            found += _swap(plan, row, stranded, sign)
    is_confirmed = relocation.is_off(inputs, plan.node)
    if not is_confirmed and found:
        stale = (Revoke(**sign(), order=one) for one in relocation.ended(inputs))
        return [*stale, NodeOff(**endless(), node=plan.node), *found]
    return found


def _relocations(plan: NodePlan, sign: Callable[[], Head]) -> Iterator[Relocate]:
    for row, stranded in plan.rows():
        given = plan.inputs.orders.relocations.get(stranded.guest.vmid)
        if row.stays and given is not None and given.means is not Means.UNKNOWN:
            if row.way is Way.LEFT:  # Somebody may still paste an earlier block.
                yield replace(given, **sign(), means=Means.UNKNOWN)
        elif row.way is Way.HA and power.is_in_own_ha(plan.builder, stranded.guest):
            continue  # `survive` looks after it.
        elif root_work.leaves_node(row, stranded):
            yield _relocation(plan, row, stranded, sign)


def _means_of(row: Comeback, stranded: Stranded) -> Means:
    if row.stays or (row.way is Way.OFF and stranded.want is not None):
        return Means.UNKNOWN
    if row.way is Way.HA:
        return Means.REPLICA if stranded.local else Means.SHARED
    return _MEANS[row.way]


def _relocation(
    plan: NodePlan, row: Comeback, stranded: Stranded, sign: Callable[[], Head]
) -> Relocate:
    guest, earlier = stranded.guest, stranded.earlier
    jobs = {job.id for job in root_work.jobs_to_disable(plan, row, stranded)}
    was_in_ha = root_work.is_moved_by_root(row) and guest.is_ha_managed
    had_ha_failback: bool | None = newer_data.has_ha_failback(plan.inputs.observed, guest)
    ran_in_ha = row.way is Way.HA and bool(stranded.local)
    # The commands of an earlier message may have turned the failback off.
    other = plan.inputs.orders.relocations.get(guest.vmid)
    for order in (other, plan.inputs.orders.returns.get(guest.vmid)):
        if order is not None and order.had_ha_failback:
            had_ha_failback = True
    earlier_nodes = set()
    if other is not None and other.volumes:
        earlier_nodes = {other.node, *(other.earlier_nodes or ())} - {plan.node}
    if earlier is not None:  # Its block may have done this already.
        jobs.update(earlier.jobs)
        was_in_ha |= bool(earlier.was_in_ha)
        had_ha_failback = earlier.had_ha_failback
        ran_in_ha |= bool(earlier.ran_in_ha)
    had_onboot = earlier.had_onboot if earlier is not None else None
    if row.way is Way.OFF:
        had_onboot = had_onboot or stranded.hardware.starts_at_boot
    is_unmanaged = stranded.want is None
    return Relocate(
        **sign(),
        vmid=guest.vmid,
        name=stranded.title,
        hardware_id=stranded.known.hardware_id,
        node=plan.node,
        target=row.node or min(plan.ha_nodes(stranded), default=guest.node),
        means=_means_of(row, stranded),
        volumes=stranded.local,
        jobs=tuple(sorted(jobs)),
        unsaved=() if row.stays else row.unsaved,
        kept=row.kept or None,
        was_in_ha=was_in_ha or None,
        had_onboot=had_onboot,
        had_ha_failback=had_ha_failback,
        earlier_nodes=tuple(sorted(earlier_nodes)) or None,
        ran_in_ha=ran_in_ha or None,
        is_unmanaged=is_unmanaged or None,
        job_targets=_job_targets(plan, stranded) or None,
    )


def _job_targets(plan: NodePlan, stranded: Stranded) -> tuple[tuple[str, NodeName], ...]:
    guest, earlier = stranded.guest, stranded.earlier
    if earlier is not None and earlier.job_targets:
        return earlier.job_targets
    origin = copies.origin_of_moved_replica(plan.inputs, stranded)
    targets = []
    for job in means.jobs_of(guest.vmid, plan.inputs.observed):
        target = turned(job.target, guest.node, plan.node)
        if origin is not None and target == guest.node:
            target = origin
        targets.append((job.id, target))
    return tuple(targets)


def _swap(
    plan: NodePlan, row: Comeback, one: Stranded, sign: Callable[[], Head]
) -> Iterator[Order]:
    want = plan.inputs.desired.guests[row.name]
    given = plan.ordered(want)
    if row.way is not Way.RESTORE or row.stays:
        if given is not None and row.hold is None:
            yield Revoke(**sign(), order=given.id)
        return
    order = Restore(
        **sign(),
        service=want.service,
        index=want.index,
        name=want.name,
        volume=row.backup,
        storage=row.storage,
        replaces=one.guest.vmid,
        hardware_id=one.known.hardware_id,
        generation=one.known.generation,
        lost_with=plan.node,
        ignores_unreadable=plan.wishes.ignores_unreadable
        or (given and given.ignores_unreadable)
        or None,
        ignores_disk_size=plan.ignores_disk_size(want),
    )
    order = with_dumps(order, row)
    if given is None or not _is_same(given, order):
        yield order


def _is_same[Given: (Relocate, Restore)](given: Given, new: Given) -> bool:
    return new == replace(
        given, id=new.id, at=new.at, by=new.by, reason=new.reason, until=new.until
    )
