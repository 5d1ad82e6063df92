"""Decide which orders ``qlop revoke`` ends."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Protocol

from qlop.model.messages.command_error import CommandError
from qlop.model.orders import orders as kind
from qlop.model.orders.base import ReplicaOrder
from qlop.model.orders.orders import Order, OrderKind, ScopeKind, kind_of
from qlop.model.orders.timed_snapshot import KeepSnapshot
from qlop.model.subject import parse_subject
from qlop.reporting.descriptions.order import names_of, subject_of, what_text

_ONLY_BY_ID = (
    kind.Rename
    | kind.Adopt
    | kind.Claim
    | kind.CancelReturn
    | kind.Relocate
    | kind.ReturnHome
    | KeepSnapshot
)
"""Orders that stay in force after their work is done. Nobody means them by a name."""


class State(Protocol):
    """The part of the status that shows which orders a name means."""

    def guests_of(self, service: str) -> list[str]:
        """Return the guests of a service."""

    def has_finished(self, order: Order) -> bool:
        """Return whether nothing is left to do for an order."""


def only_freezes(active: Sequence[Order], state: State) -> Sequence[Order]:
    """Return the freezes. If a person means all orders, approved changes must not begin instead."""
    found = [
        one
        for one in active
        if not (
            isinstance(one, _ONLY_BY_ID | kind.Accept | kind.Silence) or state.has_finished(one)
        )
    ]
    if others := [one for one in found if not isinstance(one, kind.Freeze)]:
        raise CommandError(
            f"Nothing was ended, because other orders are {in_force_text(others)}",
            "To end only `qlop suspend --all`: `qlop revoke freeze`",
        )
    return found


def for_unmanaged(typed: str, vmid: str, active: Iterable[Order]) -> str:
    """Return the VMID if an acceptance or a silence has it or the name, which may be from before a rename."""
    for order in active:
        is_of_guest = isinstance(order, kind.Accept | kind.Silence) and subject_of(order).endswith(
            ")"
        )
        if is_of_guest and {typed, vmid} & _names(order):
            return vmid
    return typed


def is_lasting_decision(order: Order) -> bool:
    """Return whether an order outlasts an evening of work, so that its end would be a surprise."""
    return isinstance(order, kind.Accept) or (isinstance(order, kind.Approve) and order.is_refusal)


def is_named(text: str, active: Iterable[Order]) -> bool:
    """Return whether an order has exactly this name."""
    return any(text in _names(order) for order in active)


@dataclass(frozen=True, slots=True)
class Wanted:
    """A typed name. ``prefix`` is ``guest``, ``service`` or ``node`` if the person wrote it."""

    name: str
    prefix: str = ""

    @classmethod
    def named(cls, text: str) -> Wanted:
        """Return the parts of a name such as ``node/pve1``."""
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
    if isinstance(order, kind.Silence):
        return _silence_names(order)
    if isinstance(order, kind.Accept):
        return {order.subject, *order.other_names}
    return names_of(order) if isinstance(order, ReplicaOrder) else names_of(order) - {"cluster"}


def _silence_names(order: kind.Silence) -> set[str]:
    if order.scope.kind is ScopeKind.ALL:
        return {OrderKind.SILENCE.value}
    if order.vmid is None:
        return {order.scope.name}
    return {order.scope.name, order.scope.name.removesuffix(f" ({order.vmid})"), str(order.vmid)}


def _is_for_node(order: Order) -> bool:
    if isinstance(order, kind.Suspend | kind.BreakGlass | kind.Silence):
        return order.scope.kind is ScopeKind.NODE
    return isinstance(order, kind.Drain)


def in_force_text(orders: Iterable[Order]) -> str:
    """Return the orders as a list for people."""
    listed = ", ".join(f"{order.id} ({what_text(order)})" for order in orders) or "none"
    return f"in force: {listed}"


def with_confirmation(order: Order, active: Sequence[Order]) -> list[Order]:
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
