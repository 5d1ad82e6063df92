"""Give orders the new name of a renamed service, and find the names that a service had before.

Stored orders and records never change. They get the new name when they are read, so no rule has to
know about a rename. ``history.renamed_records`` does this for the journal.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from qlop.model.action.action import Action, ObjectAction
from qlop.model.action.action_id import approval_key
from qlop.model.ids import ActionId, ClusterName, GuestName, ReplicaId, ServiceName
from qlop.model.orders.base import ReplicaOrder
from qlop.model.orders.orders import (
    Accept,
    Adopt,
    BreakGlass,
    Claim,
    ConfirmMissing,
    Order,
    Relocate,
    Rename,
    RenameCluster,
    ReturnHome,
    Revoke,
    RunLoadTest,
    Scope,
    ScopeKind,
    Silence,
    Suspend,
)

Renamings = Sequence[Rename | RenameCluster]
"""The renames that were not revoked, oldest first."""


def new_service(rename: Rename, name: ServiceName) -> ServiceName:
    """Return the name of a service after a rename."""
    return rename.new if name == rename.old else name


def new_replica(rename: Rename, replica: ReplicaId) -> ReplicaId:
    """Return a replica after a rename."""
    return new_service(rename, replica[0]), replica[1]


def is_named_after(service: ServiceName, guest: str) -> bool:
    """Return whether a guest of this service can have this name: ``lab``, ``lab-2``, ``lab@test-copy``."""
    return re.fullmatch(rf"{re.escape(service)}(-[0-9]+)?(@.+)?", guest) is not None


def may_be_guest_of(services: Iterable[str], guest: str) -> bool:
    """Return whether a guest of one of these services can have this name."""
    return any(is_named_after(ServiceName(one), guest) for one in services)


def new_guest(rename: Rename, name: str) -> GuestName:
    """Return the name of a guest after a rename."""
    if name in rename.namesakes or not is_named_after(rename.old, name):
        return GuestName(name)
    return GuestName(rename.new + name.removeprefix(rename.old))


def renames_of(renames: Renamings, service: ServiceName) -> Iterator[Rename]:
    """Yield the renames that gave a service its name, newest first."""
    for order in reversed(renames):
        if isinstance(order, Rename) and order.old == service:
            return  # The name belonged to another service then.
        if isinstance(order, Rename) and order.new == service:
            service = order.old
            yield order


def former_names(renames: Renamings, service: ServiceName) -> tuple[ServiceName, ...]:
    """Return the other names that a service had, newest first."""
    names = (order.old for order in renames_of(renames, service))
    return tuple(dict.fromkeys(name for name in names if name != service))


def former_guest_names(renames: Renamings, name: GuestName) -> Iterator[tuple[GuestName, Rename]]:
    """Yield the names that a guest had, newest first, each with the rename that ended it."""
    for order in reversed(renames):
        if isinstance(order, Rename) and is_named_after(order.new, name):
            before = GuestName(order.old + name.removeprefix(order.new))
            if new_guest(order, before) == name:
                name = before
                yield name, order


def former_approval_keys(renames: Renamings, action: Action) -> Iterator[tuple[ActionId, Rename]]:
    """Yield the keys under which an action on a guest was approved before each rename."""
    if not isinstance(action, ObjectAction):
        for name, order in former_guest_names(renames, action.subject):
            yield approval_key(replace(action, subject=name)), order


def cluster_names(renames: Renamings, cluster: ClusterName) -> tuple[ClusterName, ...]:
    """Return the name of a cluster, and then the names that it had, newest first."""
    names = [cluster]
    for order in reversed(renames):
        if isinstance(order, RenameCluster) and order.new in names:
            names.append(order.old)
    return tuple(dict.fromkeys(names))


def with_new_names(records: Iterable[Order]) -> list[Order]:
    """Return all orders that were given, oldest first. Each follows the renames after it."""
    given = list(records)
    old_names = {order.old for order in given if isinstance(order, Rename)}
    if not old_names:
        return given
    revoked = {order.order for order in given if isinstance(order, Revoke)}
    found: list[Order] = []
    for order in given:
        is_valid = order.id not in revoked
        if is_valid and isinstance(order, Rename):
            found = [_renamed(earlier, order) for earlier in found]
        elif is_valid and isinstance(order, Adopt | Claim) and order.service in old_names:
            found = [_without_guest(earlier, order) for earlier in found]
        found.append(order)
    return found


def _without_guest(order: Order, owner: Adopt | Claim) -> Order:
    """Return a rename without a guest that a person has given to a service with the old name."""
    if not isinstance(order, Rename) or order.old != owner.service:
        return order
    guests = {vmid: one for vmid, one in order.guests.items() if vmid != owner.vmid}
    return replace(order, guests=guests)


def _renamed(order: Order, rename: Rename) -> Order:
    """Return an order after a rename. Consent to remove the old service does not pass to the new."""
    match order:
        case ReplicaOrder(service=rename.old):
            name = order.name and new_guest(rename, order.name)
            return replace(order, service=rename.new, name=name)
        case Accept(subject=subject):
            return replace(order, subject=new_guest(rename, subject))
        case Relocate() | ReturnHome():
            return replace(order, name=new_guest(rename, order.name))
        case RunLoadTest(service=rename.old):
            return replace(order, service=rename.new)
        case ConfirmMissing(replicas=replicas):
            return replace(order, replicas=frozenset(new_replica(rename, one) for one in replicas))
        case Suspend() | BreakGlass() | Silence():
            return replace(order, scope=_new_scope(rename, order.scope))
        case _:
            return order


def _new_scope(rename: Rename, scope: Scope) -> Scope:
    if scope.kind is ScopeKind.GUEST:
        return replace(scope, name=new_guest(rename, scope.name))
    if scope.kind is ScopeKind.SERVICE:
        return replace(scope, name=new_service(rename, ServiceName(scope.name)))
    return scope
