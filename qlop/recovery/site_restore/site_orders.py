"""Turn the plan for a site into orders, which are given in one step."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from qlop.model.desired.state import DesiredGuest
from qlop.model.history.records import History
from qlop.model.orders.orders import (
    ConfirmMissing,
    Head,
    Order,
    Recreate,
    Restore,
    Revoke,
    Scope,
    ScopeKind,
    Suspend,
)
from qlop.model.plan.site_restore import Comeback, Way, with_dumps
from qlop.recovery.site_restore import node_orders
from qlop.recovery.site_restore.node_plan import NodePlan
from qlop.recovery.site_restore.site_plan import SitePlan
from qlop.rules.data.disk_data import DiskData
from qlop.rules.existence import journal_gap

Sign = Callable[[], Head]
"""Returns the fields of an order: a new id, and always the same time."""

_NEW = frozenset({Way.BUILD, Way.EMPTY})
_MISSING = frozenset({Way.LOST, Way.LEFT})


def is_recorded(plan: SitePlan, history: History) -> bool:
    """Return whether the journal knows the missing guests. Orders refer to its records."""
    if isinstance(plan, NodePlan) and not plan.has_missing:
        return True
    is_gap_known = not plan.has_gap or bool(history.gap) or history.is_gap_confirmed
    return is_gap_known and all(
        replica in history.vanished and history.vanished[replica].guest.vmid == gone.guest.vmid
        for replica, gone in plan.vanished.items()
    )


def orders(plan: SitePlan, sign: Sign, history: History | None = None) -> list[Order]:
    """Return the orders that an earlier run has not given. They are valid only with ``history``."""
    wanted = plan.inputs.desired.guests
    found = node_orders.orders(plan, sign) if isinstance(plan, NodePlan) else []
    for row in (row for row in plan.guests if row.vmid is None):
        found += _of(plan, wanted[row.name], row, sign, history)
    unborn = [
        wanted[row.name]
        for row in plan.guests
        if row.way in _NEW
        or (row.way in _MISSING and not journal_gap.doubt(plan.builder, wanted[row.name]))
    ]
    confirmed = plan.builder.orders.confirmed
    replicas = frozenset(want.replica for want in unborn)
    is_confirmed = (
        confirmed is not None
        and confirmed.id != plan.inputs.history.former_confirmation
        and replicas <= confirmed.replicas
    )
    ignores = plan.wishes.ignores_unreadable or None
    if plan.has_gap and plan.wishes.node is None and not is_confirmed:
        names = frozenset(want.name for want in unborn)
        found.append(
            ConfirmMissing(**sign(), replicas=replicas, names=names, ignores_unreadable=ignores)
        )
    return found


def _of(
    plan: SitePlan, want: DesiredGuest, row: Comeback, sign: Sign, history: History | None
) -> Iterator[Order]:
    gone = (plan.vanished if history is None else history.vanished).get(want.replica)
    suspension, given = plan.suspensions.get(want.name), plan.ordered(want)
    ignores = plan.wishes.ignores_unreadable or None
    is_agreed = plan.is_confirmed(want) and (
        not ignores or plan.builder.orders.ignore_unreadable(want.replica)
    )
    if suspension is not None and row.way not in _MISSING:
        yield Revoke(**sign(), order=suspension.id)
    if row.way is Way.RESTORE and gone is not None:
        dumps = {one.name: one.at for one in row.dumps if row.restores_dump}
        wanted = (row.backup, row.storage, dumps, plan.ignores_disk_size(want))
        if (
            not given
            or (given.volume, given.storage, given.dumps, given.ignores_disk_size) != wanted
        ):
            order = Restore(
                **sign(),
                service=want.service,
                index=want.index,
                name=want.name,
                volume=row.backup,
                storage=row.storage,
                missing_since=gone.since,
                lost_with=plan.wishes.node,
                ignores_disk_size=plan.ignores_disk_size(want),
            )
            yield with_dumps(order, row)
    elif row.way in _NEW and gone is not None and not is_agreed:
        yield Recreate(
            **sign(),
            service=want.service,
            index=want.index,
            name=want.name,
            missing_since=gone.since,
            empty=DiskData(plan.builder, want).emptied(gone.guest),
            ignores_unreadable=ignores,
            lost_with=plan.wishes.node,
        )
    elif row.way in _MISSING:
        yield from _keep_missing(plan, want, row, sign)


def _keep_missing(
    plan: SitePlan, want: DesiredGuest, row: Comeback, sign: Sign
) -> Iterator[Order]:
    """Yield the orders that keep a guest from being restored or created."""
    if want.name in plan.wishes.skip and (given := plan.ordered(want)):
        yield Revoke(**sign(), order=given.id)
    is_held = want.replica in plan.vanished and want.has_data
    if want.name not in plan.suspensions and (not is_held or plan.is_confirmed(want)):
        lost = "may have a backup that can't be read" if row.hold else "has no backup"
        why = lost if row.way is Way.LOST else "was left out of the restore"
        order = Suspend(
            **sign(), scope=Scope(kind=ScopeKind.GUEST, name=want.name), is_for_restore=True
        )
        yield replace(order, until=None, reason=f"the guest {why}, and would be created empty")
