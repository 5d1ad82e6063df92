"""``qlop revoke``: end orders."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Annotated

import typer

from qlop.cli import arguments, options, order_options, terminal
from qlop.cli.commands.features.drain import drain
from qlop.cli.order_options import OrderOptions, State
from qlop.cli.terminal import CommandError
from qlop.model import orders as kind
from qlop.model.orders import REVOKED_FOR, Order, OrderKind, Revoke, ScopeKind, kind_of
from qlop.model.subject import parse_subject
from qlop.render.order import names_of, order_text, subject_of, what_text
from qlop.text.line import line

Name = Annotated[
    str | None,
    typer.Argument(
        help="The id of the order, as `qlop status --all` lists it, or the guest,"
        " service or node that the order is about. The word `freeze` ends `qlop suspend --all`."
    ),
]
All = Annotated[
    bool, typer.Option("--all", help="End `qlop suspend --all`, if no other order is in force.")
]
Suspension = Annotated[
    str | None,
    typer.Argument(help="The id of the order, or what it applies to.", show_default=False),
]

_ONLY_BY_ID = kind.Rename | kind.Adopt | kind.Claim | kind.CancelReturn | kind.Relocate
"""Orders that stay in force after their work is done. Nobody means them by a name."""


def revoke(
    name: Name = None,
    *,
    everything: All = False,
    stay: drain.Stay = False,
    no_wait: drain.NoWait = False,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """End an order now, such as an approval, a suspension or a drain.

    If the name matches orders of different kinds, the command ends none of them. It lists their
    ids, so that you can choose one.

    With the name of a drained node, the command ends the drain or maintenance, and waits until the
    guests have returned to the node.

    Exit codes: 0 done, 3 some guests can't return, 1 error.
    """
    if everything == (name is not None) or (everything and stay):
        raise typer.BadParameter("give either NAME or --all: `qlop status --all` lists the orders")
    active = [*order_options.active_orders(given)]
    if name is None:
        return _revoke(_only_freezes(active, given), given, as_json=as_json)
    if chosen := [order for order in active if order.id == name]:
        if stay:
            raise typer.BadParameter("--stay needs the name of a node, not the id of an order")
        return _revoke(_with_confirmation(chosen[0], active), given, as_json=as_json)
    state = order_options.state_if_possible(given)
    wanted = _Wanted.named(name, active, state)
    chosen = [] if stay else wanted.chosen(active, state)
    is_node = wanted.prefix in {"", "node"} and wanted.name in state.nodes
    if stay or (isinstance(chosen[0], kind.Drain) if chosen else is_node):
        return drain.end_maintenance(
            wanted.name, stay=stay, no_wait=no_wait, given=given, as_json=as_json
        )
    if not chosen:
        raise CommandError(f"no order {name} is in force", _in_force(active))
    return _revoke(chosen, given, as_json=as_json)


def _only_freezes(active: Sequence[Order], given: OrderOptions) -> Sequence[Order]:
    """Return the freezes. If a person means all orders, approved changes must not begin instead."""
    if not any(isinstance(one, kind.Freeze) for one in active):
        raise CommandError("`qlop suspend --all` is not in force", _in_force(active))
    state = order_options.state_if_possible(given)
    found = [
        one
        for one in active
        if not (isinstance(one, _ONLY_BY_ID | kind.Accept) or state.has_finished(one))
    ]
    if others := [one for one in found if not isinstance(one, kind.Freeze)]:
        raise CommandError(
            f"Nothing was ended, because other orders are {_in_force(others)}",
            "To end only `qlop suspend --all`: `qlop revoke freeze`",
        )
    return found


@dataclass(frozen=True, slots=True)
class _Wanted:
    """A typed name. ``prefix`` is ``guest``, ``service`` or ``node`` if the person wrote it."""

    name: str
    prefix: str = ""

    @classmethod
    def named(cls, text: str, active: Sequence[Order], state: State) -> "_Wanted":
        if text not in {*state.nodes, *(name for order in active for name in _names(order))}:
            text = state.name_of(text)
        subject = parse_subject(text)
        if subject is None or subject.kind.value not in {"guest", "service", "node"}:
            return cls(text)
        return cls(subject.name, subject.kind.value)

    def chosen(self, active: Sequence[Order], state: State) -> list[Order]:
        """Return the orders for this name. Those for a service come before those for its guests.

        Raises:
            CommandError: if they are of different kinds.
        """
        names = {self.name, *(() if self.prefix == "guest" else state.guests_of(self.name))}
        found: list[Order] = [
            order
            for order in active
            if names & _names(order)
            and not (isinstance(order, _ONLY_BY_ID) or state.has_finished(order))
            and (not self.prefix or _is_for_node(order) == (self.prefix == "node"))
        ]
        found = [one for one in found if not isinstance(one, kind.Accept)] or found
        if len({(kind_of(order), _is_for_node(order)) for order in found}) > 1:
            remedy = [f"qlop revoke {order.id}  # {what_text(order)}" for order in found]
            raise CommandError(
                f"{self.name} has orders of different kinds. Nothing was ended. Choose one:",
                "\n".join(remedy),
            )
        return [order for order in found if subject_of(order) == self.name] or found


def _names(order: Order) -> set[str]:
    """Return the names that mean an order. Other orders for the whole cluster have only an id."""
    if isinstance(order, kind.Freeze):
        return {OrderKind.FREEZE.value}
    if isinstance(order, kind.Suspend | kind.BreakGlass):
        return {order.scope.name} - {""}
    if isinstance(order, kind.Accept):
        return {order.subject, *order.other_names}
    return (
        names_of(order) if isinstance(order, kind.ReplicaOrder) else names_of(order) - {"cluster"}
    )


def _is_for_node(order: Order) -> bool:
    if isinstance(order, kind.Suspend | kind.BreakGlass):
        return order.scope.kind is ScopeKind.NODE
    return isinstance(order, kind.Drain)


def resume(which: Suspension = None, *, given: OrderOptions, as_json: options.Json = False) -> int:
    """End a suspension now. The name can be omitted if there is only one."""
    active = order_options.active_orders(given).suspensions
    if which and not any(which in {order.id, order.scope.name} for order in active):
        which = arguments.if_possible(which, given.config, given.overrides)
    chosen = [order for order in active if which in {None, order.id, order.scope.name}]
    if not chosen or (which is None and len(chosen) > 1):
        raise CommandError(f"which suspension? {which or ''}".rstrip(), _in_force(active))
    return _revoke(chosen, given, as_json=as_json)


def thaw(*, given: OrderOptions, as_json: options.Json = False) -> int:
    """End all freezes now."""
    freezes = order_options.active_orders(given).freezes
    if not freezes:
        raise CommandError("nothing is frozen")
    return _revoke(freezes, given, as_json=as_json)


def _in_force(orders: Iterable[Order]) -> str:
    listed = ", ".join(f"{order.id} ({what_text(order)})" for order in orders) or "none"
    return f"in force: {listed}"


def _with_confirmation(order: Order, active: Sequence[Order]) -> list[Order]:
    """Return an order. A drain is given again with its confirmation, and both end together."""
    if not isinstance(order, kind.Drain):
        return [order]
    same = [
        one
        for one in active
        if isinstance(one, kind.Drain)
        and replace(one, id=order.id, at=order.at, confirmed=order.confirmed) == order
    ]
    return [*same] if any(one.confirmed for one in same) else [order]


def _revoke(orders: Sequence[Order], given: OrderOptions, *, as_json: bool) -> int:
    """Cancel orders, print that, and return the exit code."""
    revocations = [
        Revoke(**order_options.head(given, default=REVOKED_FOR), order=order.id)
        for order in orders
    ]
    if as_json:
        return order_options.give(revocations, given, as_json=True)
    order_options.deliver(revocations, given)
    terminal.show(line(f"Ended: {order_text(order)}") for order in orders)
    return 0
