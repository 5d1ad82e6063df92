"""Keep the daemon from changing the guest of a copied server."""

from datetime import timedelta
from functools import partial

from qlop.cli import order_options, read_cluster
from qlop.cli.commands.moving_in import permission
from qlop.cli.order_options import OrderOptions
from qlop.model.guest.guest import Power
from qlop.model.order_head import REVOKED_FOR
from qlop.model.orders import Order, Revoke, Scope, ScopeKind, Suspend
from qlop.model.reading import Known
from qlop.moving_in.failure import CopyError
from qlop.moving_in.new_guest import NewGuest
from qlop.moving_in.server_record import ServerRecord, Step, Target
from qlop.settings.settings import Settings

SUSPENDED_FOR = timedelta(days=365)
"""Longer than any move. Each step renews it."""


def check_allowed(new: NewGuest, given: OrderOptions) -> None:
    """Raise ``CopyError`` if qlop may not change this guest now."""
    permission.check_daemon(given)
    for order in order_options.active_orders(given).suspensions:
        covers = order.scope.covers(new.want.name, new.want.service, [new.guest.node])
        if covers and not order.is_for_server_copy:
            raise CopyError(
                f"{order.by} has suspended {order.scope.text()}. To end this: `qlop revoke {order.id}`."
            )


def publish(record: ServerRecord, service: str, given: OrderOptions) -> None:
    """Suspend the service until the copy is done. Status and page show the step as the reason."""
    scope = Scope(kind=ScopeKind.SERVICE, name=service)
    head = partial(order_options.head, given, default=REVOKED_FOR)
    orders: list[Order] = []
    if record.step is not Step.DONE:
        failure = " (the last switch has failed)" if record.failure else ""
        own = head(default=SUSPENDED_FOR)
        step = f"qlop copy-server {record.request.host}: {record.step.value}{failure}"
        own["reason"] = f"{step}. {given.reason}".rstrip(". ")
        orders.append(Suspend(**own, scope=scope, is_for_server_copy=True))
    orders += [Revoke(**head(), order=order.id) for order in suspensions(service, given)]
    if orders:
        order_options.deliver(orders, given)


def suspensions(service: str, given: OrderOptions) -> list[Suspend]:
    """Return the suspensions that a copy has given, and that are still in force."""
    scope = Scope(kind=ScopeKind.SERVICE, name=service)
    return [
        order
        for order in order_options.active_orders(given).suspensions
        if order.scope == scope and order.is_for_server_copy
    ]


async def is_off(settings: Settings, target: Target) -> bool:
    """Return whether it is known that no guest with the MAC addresses of ``target`` runs."""
    observed = await read_cluster.read_site(settings, None)
    return observed.complete and all(
        {nic.mac for nic in guest.config.value.nics.values()}.isdisjoint(target.macs)
        if isinstance(guest.config, Known)
        else False
        for guest in observed.guests.values()
        if guest.power is not Power.STOPPED
    )
