"""Read the silences that release 1.6 has stored, and pair a silence with its suspension."""

from collections.abc import Iterable
from typing import Final

from qlop.model.ids import OrderId, VmId
from qlop.model.messages.remedy import Command, command
from qlop.model.orders.base import BaseOrder
from qlop.model.orders.orders import (
    EVERYTHING,
    Accept,
    Freeze,
    Head,
    Order,
    Scope,
    ScopeKind,
    Silence,
    Suspend,
)

_RISK: Final = "silence"
_KINDS: Final = {kind.value: kind for kind in ScopeKind}


def from_acceptance(order: Accept) -> Accept | Silence:
    """Return the silence that release 1.6 has stored as an acceptance, or else the acceptance.

    Its subject is ``KIND/NAME``, and its other name is the VMID. One without an end silences nothing.
    """
    kind, _, name = order.subject.partition("/")
    if order.risk != _RISK or kind not in _KINDS or order.until is None:
        return order
    vmids = (VmId(int(text)) for text in order.other_names if text.isdecimal())
    scope = Scope(kind=_KINDS[kind], name=name)
    return Silence(**_head(order), scope=scope, vmid=next(vmids, None))


def _head(order: BaseOrder) -> Head:
    return Head(id=order.id, at=order.at, by=order.by, reason=order.reason, until=order.until)


def suspended_scope(order: Suspend | Freeze) -> Scope:
    """Return what a suspension or a freeze applies to."""
    return order.scope if isinstance(order, Suspend) else EVERYTHING


def command_to_end(ids: Iterable[OrderId]) -> Command:
    """Return the one command that ends orders, and the silences that were given with them."""
    return command("qlop", "revoke", *ids)


def given_with(orders: Iterable[Order], active: Iterable[Order]) -> list[Silence]:
    """Return the silences that were given together with these orders, and end with them."""
    suspended = {
        (order.at, suspended_scope(order))
        for order in orders
        if isinstance(order, Suspend | Freeze)
    }
    silences = (order for order in active if isinstance(order, Silence))
    return [silence for silence in silences if (silence.at, silence.scope) in suspended]
