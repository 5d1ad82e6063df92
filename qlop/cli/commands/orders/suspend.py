"""``qlop suspend``, ``freeze`` and ``break-glass``, and the commands that end them."""

from collections.abc import Iterable
from typing import Annotated

import typer

from qlop.cli.support import options, order_options, typed_name
from qlop.cli.support.order_options import EndOptions, OrderOptions, State
from qlop.cli.support.terminal import CommandError
from qlop.model.order_head import REVOKED_FOR
from qlop.model.orders import (
    EVERYTHING,
    BreakGlass,
    Freeze,
    Order,
    Revoke,
    Scope,
    ScopeKind,
    Suspend,
)
from qlop.model.subject import SubjectKind, parse_subject
from qlop.render.order import what_text

Name = Annotated[
    str | None, typer.Argument(help="A guest, a service, or `node/NAME`.", show_default=False)
]
Service = Annotated[str | None, typer.Option("--service", help="A whole service.")]
Node = Annotated[str | None, typer.Option("--node", help="All guests on a node, or moving to it.")]
All = Annotated[bool, typer.Option("--all", help="Everything.")]
Suspension = Annotated[
    str | None,
    typer.Argument(help="The id of the order, or what it applies to.", show_default=False),
]
OrderName = Annotated[str, typer.Argument(help="The id of the order, as `qlop status` lists it.")]


def suspend(
    name: Name = None,
    *,
    service: Service = None,
    node: Node = None,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Stop all changes to a guest, service or node for some time. Running actions continue."""
    head = order_options.head(given, end)
    scope = scope_of(order_options.read_state(given), name=name, service=service, node=node)
    return order_options.give([Suspend(**head, scope=scope)], given, as_json=as_json)


def resume(which: Suspension = None, *, given: OrderOptions, as_json: options.Json = False) -> int:
    """End a suspension now. The name can be omitted if there is only one."""
    active = order_options.active_orders(given).suspensions
    if which and not any(which in {order.id, order.scope.name} for order in active):
        which = typed_name.if_possible(which, given.config, given.overrides)
    chosen = [order for order in active if which in {None, order.id, order.scope.name}]
    if not chosen or (which is None and len(chosen) > 1):
        raise CommandError(f"which suspension? {which or ''}".rstrip(), _in_force(active))
    return _revoke(chosen, given, as_json=as_json)


def freeze(*, end: EndOptions, given: OrderOptions, as_json: options.Json = False) -> int:
    """Stop all changes for some time. Running actions and monitoring continue."""
    order = Freeze(**order_options.head(given, end))
    return order_options.give([order], given, as_json=as_json)


def thaw(*, given: OrderOptions, as_json: options.Json = False) -> int:
    """End all freezes now."""
    freezes = order_options.active_orders(given).freezes
    if not freezes:
        raise CommandError("nothing is frozen")
    return _revoke(freezes, given, as_json=as_json)


def break_glass(
    name: Name = None,
    *,
    service: Service = None,
    node: Node = None,
    everything: All = False,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Emergency: ignore windows, approvals and fuses for some time.

    A reason is required. It is recorded.
    """
    head = order_options.head(given, end)
    if not given.reason.strip():
        raise typer.BadParameter("--reason is missing: it is recorded")
    if everything and (name or service or node):
        raise typer.BadParameter("--all covers everything: remove the name")
    scope = EVERYTHING
    if not everything:
        state = order_options.read_state(given)
        scope = scope_of(state, name=name, service=service, node=node)
    return order_options.give([BreakGlass(**head, scope=scope)], given, as_json=as_json)


def revoke(order: OrderName, *, given: OrderOptions, as_json: options.Json = False) -> int:
    """Cancel an order."""
    active = [*order_options.active_orders(given)]
    chosen = [known for known in active if known.id == order]
    if not chosen:
        raise CommandError(f"no order {order} is in force", _in_force(active))
    return _revoke(chosen, given, as_json=as_json)


def scope_of(state: State, *, name: str | None, service: str | None, node: str | None) -> Scope:
    """Return the scope that the options of a command choose.

    Raises:
        typer.BadParameter: unless they choose exactly one guest, service or node that exists.
    """
    name, service = name and state.name_of(name), service and state.name_of(service)
    subject = parse_subject(name) if name is not None else None
    if subject is not None:
        name = subject.name if subject.kind is SubjectKind.GUEST else None
        service = subject.name if subject.kind is SubjectKind.SERVICE else service
        node = subject.name if subject.kind is SubjectKind.NODE else node
    chosen = [
        Scope(kind=kind, name=value)
        for kind, value in (
            (ScopeKind.GUEST, name),
            (ScopeKind.SERVICE, service),
            (ScopeKind.NODE, node),
        )
        if value is not None
    ]
    if len(chosen) != 1:
        raise typer.BadParameter("give exactly one of NAME, --service and --node")
    (scope,) = chosen
    services = frozenset(state.guests.values())
    if scope.kind is ScopeKind.GUEST and name in services and name not in state.guests:
        scope = Scope(kind=ScopeKind.SERVICE, name=scope.name)
    known = {
        ScopeKind.GUEST: frozenset(state.guests),
        ScopeKind.SERVICE: services,
        ScopeKind.NODE: state.nodes,
        ScopeKind.ALL: frozenset[str](),
    }[scope.kind]
    if state.known and scope.name not in known:
        listed = ", ".join(sorted(known))
        raise typer.BadParameter(f"there is no {scope.kind.value} {scope.name} (known: {listed})")
    return scope


def _in_force(orders: Iterable[Order]) -> str:
    listed = ", ".join(f"{order.id} ({what_text(order)})" for order in orders) or "none"
    return f"in force: {listed}"


def _revoke(orders: Iterable[Order], given: OrderOptions, *, as_json: bool) -> int:
    """Cancel orders, print that, and return the exit code."""
    revocations = [
        Revoke(**order_options.head(given, default=REVOKED_FOR), order=order.id)
        for order in orders
    ]
    return order_options.give(revocations, given, as_json=as_json)
