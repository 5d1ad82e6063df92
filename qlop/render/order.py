"""Show orders: what is ordered, by whom, why, and until when."""

from collections.abc import Iterable
from datetime import datetime
from typing import assert_never

from qlop.model.action.action_id import subject_and_verb
from qlop.model.local_time import utc_text
from qlop.model.orders import (
    NO_END,
    Acknowledge,
    Adopt,
    Approve,
    BackUp,
    BreakGlass,
    CancelReturn,
    Claim,
    ConfirmMissing,
    DeleteCopy,
    Drain,
    Freeze,
    MakeCopy,
    NotOurs,
    Order,
    Rebalance,
    Recreate,
    Release,
    Rename,
    RenameCluster,
    ReplicaOrder,
    Restart,
    Restore,
    Revoke,
    RunLoadTest,
    Suspend,
    Undelete,
    UndoRestore,
    approval_id,
    kind_of,
)
from qlop.model.units import counted
from qlop.text.duration import age_text
from qlop.text.json_value import Document, json_value
from qlop.text.line import Line, Span, Tone, table


def subject_of(order: Order) -> str:
    """Return the guest, service or node that an order applies to, else ``cluster``."""
    match order:
        case Approve(action=action):
            return subject_and_verb(action)[0]
        case Suspend(scope=scope) | BreakGlass(scope=scope):
            return scope.name or "cluster"
        case Undelete() | Adopt() | Release() | Recreate() | Restart() | Claim():
            return _guest(order)
        case Restore() | UndoRestore() | MakeCopy() | DeleteCopy() | BackUp():
            return _guest(order)
        case Drain() | CancelReturn():
            return order.node
        case RunLoadTest():
            return order.service
        case Rename():
            return order.new
        case (
            NotOurs()
            | RenameCluster()
            | ConfirmMissing()
            | Freeze()
            | Acknowledge()
            | Revoke()
            | Rebalance()
        ):
            return "cluster"
        case _ as never:
            assert_never(never)


def _guest(order: ReplicaOrder) -> str:
    return order.name or f"{order.service}-{order.index}"


def names_of(order: Order) -> set[str]:
    """Return the subject of an order, and its service. A single guest has the name of its service."""
    return {subject_of(order), *([order.service] if isinstance(order, ReplicaOrder) else [])}


def what_text(order: Order) -> str:  # noqa: C901, PLR0912 - one case for each order
    """Return the content of an order in a few words."""
    match order:
        case Approve(action=action, since=since):
            subject, verb = subject_and_verb(action)
            start = "" if since is None else f" from {utc_text(since)} on"
            return f"approve {verb} of {subject} ({approval_id(action)}){start}"
        case Suspend(scope=scope):
            return f"suspend {scope.text()}"
        case Freeze():
            return "freeze everything"
        case BreakGlass(scope=scope):
            return f"BREAK GLASS for {scope.text()}"
        case Acknowledge(fuse=fuse, actions=actions, services=services):
            parts = [
                counted(len(actions), "action") if actions else "",
                ", ".join(sorted(services)),
            ]
            return f"acknowledge {fuse} ({'; '.join(filter(None, parts))})"
        case Undelete():
            return f"undelete {_guest(order)}"
        case Recreate():
            return f"recreate {_guest(order)}, empty"
        case Restore(volume=volume):
            return f"restore {_guest(order)} from {volume}"
        case MakeCopy(purpose=purpose, volume=volume):
            commit = f", with commit {order.commit.id}" if order.commit is not None else ""
            return f"{purpose.value} of {_guest(order)} from {volume}{commit}"
        case DeleteCopy():
            return f"delete the test copy of {_guest(order)}"
        case RunLoadTest():
            return f"load test of {order.service}"
        case UndoRestore(previous=previous):
            return f"return {_guest(order)} to guest {previous}"
        case Restart(reset=is_reset):
            return f"{'reset' if is_reset else 'restart'} {_guest(order)}"
        case BackUp(storage=storage):
            return f"back up {_guest(order)} to {storage}"
        case Adopt(vmid=vmid):
            return f"adopt {vmid} as {_guest(order)}"
        case Release(vmid=vmid):
            return f"release {vmid}, {_guest(order)}"
        case Claim(vmid=vmid):
            return f"guest {vmid} is {_guest(order)}"
        case NotOurs(vmid=vmid):
            return f"guest {vmid} is not managed by qlop"
        case Rename(old=old, new=new, guests=guests):
            return f"rename service {old} to {new} ({counted(len(guests), 'guest')})"
        case RenameCluster(old=old, new=new, guests=guests):
            return f"rename cluster {old} to {new} ({counted(len(guests), 'guest')})"
        case ConfirmMissing(replicas=replicas):
            names = ", ".join(f"{service}-{index}" for service, index in sorted(replicas))
            return f"confirm the list of missing guests; create {names or 'none'}"
        case Drain(node=node, unmanaged=unmanaged):
            more = f", with {counted(len(unmanaged), 'unmanaged guest')}" if unmanaged else ""
            return f"drain node {node}{more}"
        case Rebalance():
            return "rebalance the nodes"
        case CancelReturn(node=node):
            return f"do not return guests to node {node}"
        case Revoke(order=revoked):
            return f"cancel order {revoked}"
        case _ as never:
            assert_never(never)


def order_text(order: Order) -> str:
    """Return an order on one line: its content, author, end and reason."""
    is_endless = isinstance(order, Revoke) or order.until == NO_END
    until = "" if is_endless else f" until {utc_text(order.until)}"
    return f"{what_text(order)}, {_author_text(order, until)}"


def _author_text(order: Order, until: str = "") -> str:
    return f"by {order.by}{until}" + (f": {order.reason}" if order.reason else "")


def with_end(orders: Iterable[Order]) -> tuple[Order, ...]:
    """Return the orders that end. Endless ones, such as renames, may be many."""
    return tuple(order for order in orders if order.until != NO_END)


def order_lines(orders: Iterable[Order], *, now: datetime) -> list[Line]:
    """Return a row per order: its id, content, remaining time, author and reason."""
    rows = [
        (
            Span(order.id, Tone.DIM),
            Span(what_text(order), _tone(order)),
            Span(f"{age_text(order.until - now)} left"),
            Span(_author_text(order)),
        )
        for order in orders
    ]
    return table(rows, indent="  ")


def order_document(order: Order) -> Document:
    """Return an order for JSON."""
    document = json_value(order)
    assert isinstance(document, dict), "a dataclass becomes an object"
    if isinstance(order, Rename | RenameCluster):
        document["guests"] = len(order.guests)
    return {"kind": kind_of(order).value, "text": what_text(order), **document}


def _tone(order: Order) -> Tone:
    if isinstance(order, BreakGlass):
        return Tone.BAD
    return Tone.WARN if isinstance(order, Freeze | Suspend) else Tone.PLAIN
