"""Turn the plan for a dead node into orders. They wait until root has moved the configurations."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final, TypeVar

from qlop.controller.site_restore import other_guests
from qlop.controller.site_restore.node_plan import NodePlan, Stranded
from qlop.model.guest.means import Means
from qlop.model.orders.orders import NO_END, Head, NodeOff, Order, Relocate, Restore, Revoke
from qlop.model.plan import relocation
from qlop.model.plan.site_restore import Comeback, Way, with_dumps

_MEANS: Final = {
    Way.SHARED: Means.SHARED,
    Way.REPLICA: Means.REPLICA,
    Way.MOVE: Means.UNKNOWN,
    Way.RESTORE: Means.BACKUP,
    Way.BUILD: Means.MANIFEST,
    Way.EMPTY: Means.MANIFEST,
}
_Given = TypeVar("_Given", Relocate, Restore)


def orders(plan: NodePlan, sign: Callable[[], Head]) -> list[Order]:
    """Return the orders that an earlier run has not given. Each new block has new ones."""
    source, found = plan.source, list[Order]()

    def endless() -> Head:
        return {**sign(), "until": NO_END}

    for order in _relocations(plan, endless):
        given = relocation.relocation_of(source, order.vmid)
        if given and given.is_moved and given.is_confirmed and _is_same(given.order, order):
            continue
        old = source.orders.relocations.get(order.vmid)
        found += (*([Revoke(**sign(), order=old.id)] if old is not None else []), order)
    for row in plan.guests:
        if one := plan.stranded_as(row.name):
            found += _swap(plan, row, one, sign)
    is_confirmed = relocation.is_off(source, plan.node)
    if not is_confirmed and (found or any(one.commands for one in other_guests.find(plan))):
        stale = (Revoke(**sign(), order=one) for one in relocation.ended(source))
        return [*stale, NodeOff(**endless(), node=plan.node), *found]
    return found


def _relocations(plan: NodePlan, sign: Callable[[], Head]) -> Iterator[Relocate]:
    for row, one, move in plan.moves():
        yield Relocate(
            **sign(),
            vmid=move.vmid,
            name=row.name,
            hardware_id=one.known.hardware_id,
            node=plan.node,
            target=move.target,
            means=_MEANS[row.way],
            volumes=plan.local_volumes(one),
            jobs=move.jobs,
            unsaved=row.unsaved,
        )
    for row in plan.guests:  # Somebody may still paste an earlier block.
        given = plan.source.orders.relocations.get(row.vmid) if row.vmid else None
        if given is not None and row.way is Way.LEFT and given.means is not Means.UNKNOWN:
            yield replace(given, **sign(), means=Means.UNKNOWN)
    for other in other_guests.find(plan):  # After its move, it may turn out to be a managed guest.
        given_one = relocation.relocation_of(plan.source, other.vmid)
        is_given = given_one is not None and given_one.is_confirmed
        if other.target and not (is_given or other.vmid in plan.source.history.last_known):
            yield Relocate(
                **sign(),
                vmid=other.vmid,
                name=f"guest {other.vmid}",
                hardware_id="",
                node=plan.node,
                target=other.target,
                means=Means.UNKNOWN,
            )


def _swap(
    plan: NodePlan, row: Comeback, one: Stranded, sign: Callable[[], Head]
) -> Iterator[Order]:
    want = plan.source.desired.guests[row.name]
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


def _is_same(given: _Given, new: _Given) -> bool:
    return new == replace(
        given, id=new.id, at=new.at, by=new.by, reason=new.reason, until=new.until
    )
