"""Find the orders that a person has left on, or that have failed. Others end when they are done."""

from collections.abc import Iterable
from typing import assert_never

from qlop.model.messages.remedy import Remedy, command, has_warning
from qlop.model.orders.endless import written_end
from qlop.model.orders.orders import Approve, BreakGlass, Freeze, ScopeKind, Silence, Suspend
from qlop.model.orders.silence import command_to_end, given_with, suspended_scope
from qlop.model.status.needs import Need
from qlop.model.status.problem import Batch, Delay, Problem, Problems, Proof
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.status.topic import Topic
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import held_in
from qlop.reporting.descriptions.order import silence_subject, subject_of, what_text

FAILED = "order-failed/"
"""The beginning of the key of a failure. A person can end it, and that has resolved nothing."""

_Lasting = Freeze | Suspend | Silence | BreakGlass | Approve


def problems(status: Status, others: Iterable[Problem]) -> list[Problem]:
    """Return the orders. A refusal or an approval for later is left out if a hold tells of it.

    A suspension tells of the silence that ends with it.
    """
    paired = given_with(status.listed_orders, status.listed_orders)
    lasting = (order for order in status.listed_orders if isinstance(order, _Lasting))
    paired_ids = {silence.id for silence in paired}
    found = [order for order in lasting if order.id not in paired_ids]
    told = {one.subject for one in others if one.hold and one.is_shown} if found else ()
    return [
        _problem(order, status, has_silence=bool(given_with([order], paired)))
        for order in found
        if not isinstance(order, Approve) or (order.since and subject_of(order) not in told)
    ]


def failures(status: Status) -> Problems:
    """Yield the orders whose job is not done, and that qlop does not try again."""
    for failed in status.failed_orders:
        order = failed.order
        title = f'The order "{what_text(order)}" by {order.by} has failed'
        why = f"{failed.why} qlop does not try again."
        remedy = Remedy("Give it again, or end it: ", command_to_end([order.id]), ".")
        if failed.approval:  # The status shows the request in the same item.
            approve = command("qlop", "approve", failed.approval)
            remedy = Remedy(
                "To allow the request: ",
                approve,
                ". Or end the order: ",
                command_to_end([order.id]),
                ".",
            )
        yield Problem(
            key=FAILED + order.id,
            code="order-failed",
            subjects=(failed.guest,),
            title=f"{title}.",
            message=f"{title} at {utc_text(failed.at)}. {why}",
            below_title=f"It failed at {utc_text(failed.at)}. {why}",
            remedy=remedy,
            proof=Proof.CLUSTER,
            order=order.id,
        )


def _problem(order: _Lasting, status: Status, *, has_silence: bool) -> Problem:
    name = subject_of(order)
    until = f"until {utc_text(written_end(order.until))}"
    title = ""
    shared = ""
    kept_off = []
    text = f"{what_text(order)} {until}"
    outages = " and all outages are silenced" if has_silence else ""
    match order:
        case Freeze() | Suspend() | Silence() if order.is_planned(status.at):
            name = (
                silence_subject(order)
                if isinstance(order, Silence)
                else suspended_scope(order).name
            )
            noun = "silence" if isinstance(order, Silence) else "suspension"
            plan = f"planned {noun}{' and silence' if has_silence else ''}"
            times = f"from {utc_text(order.starts_at)} {until}"
            text = shared = (
                f"has a {plan} {times}" if name else f"The cluster has a {plan} {times}"
            )
        case Freeze() if order.is_leaving:
            name, text = "", "qlop was told to release all guests, and changes nothing else"
        case Freeze():
            name = ""
            text = f"All changes are frozen{outages} {until}"
            kept_off = [guest for guest in status.subjects if _has_risky_start(guest)]
        case Suspend(scope=scope) if scope.kind is not ScopeKind.ALL:
            guests = [one for one in status.subjects if name in {one.name, one.service}]
            kept_off = [guest for guest in guests if guest.off_until is not None]
            is_off = guests and len(kept_off) == len(guests)
            shared = f"is suspended{' and silenced' if has_silence else ''} {until}"
            off = f"stays off{' and is silenced' if has_silence else ''} {until}"
            text = off if is_off else shared
        case Suspend():
            name = ""
        case Silence():
            name = silence_subject(order)
            text = f"is silenced {until}" if name else f"All outages are silenced {until}"
            shared = text
        case BreakGlass(scope=scope):
            name, title = scope.name, f"{order.by} has declared an emergency for {scope.text()}."
        case Approve():
            pass
        case _ as never:
            assert_never(never)
    why = f": {order.reason}" if order.reason else ""
    remedy: str = Remedy("To end it: ", command_to_end([order.id]), ".")
    for guest in kept_off:
        if (checked := status.start_remedy(guest.vmid, remedy)) != remedy:
            remedy = Remedy(f"Its end starts {guest.name}. ", checked)
            shared = ""
    if isinstance(order, Suspend) and order.is_for_restore:  # Its end would create an empty guest.
        holds = (held_in(one.verdict) for one in status.subjects if one.name == name)
        remedy = next((one.remedy for one in holds if one and one.remedy), remedy)
        shared = ""
    return Problem(
        key=f"order/{order.id}",
        code="order",
        subjects=(name,) if name else (),
        need=Need.PERSON if isinstance(order, BreakGlass) else Need.INTENDED,
        title=title,
        message=f"{text}, by {order.by}{why}",
        remedy=remedy,
        topic=Topic.APPROVALS,
        delay=Delay.NONE,
        proof=Proof.CLUSTER,
        order=order.id,
        batch=Batch(order.at, f"{shared}, by {order.by}{why}") if shared else None,
    )


def _has_risky_start(guest: SubjectStatus) -> bool:
    held = held_in(guest.verdict)
    return held is not None and has_warning(held.remedy)
