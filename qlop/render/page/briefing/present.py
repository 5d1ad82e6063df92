"""Find what is down, what needs a person and what only waits."""

from collections.abc import Collection, Iterator
from typing import assert_never

from qlop.features.drain.show.drain import guest_text, summary_text
from qlop.model.features.drain import DrainState, MoveState, NodeDrain
from qlop.model.finding import Severity
from qlop.model.local_time import utc_text
from qlop.model.needs import Need, need_of
from qlop.model.orders import Approve, BreakGlass, Freeze, Order, ScopeKind, Suspend
from qlop.model.outage import CLUSTER, with_guests
from qlop.model.status import Status
from qlop.model.text import names_text, sentence
from qlop.model.verdict import Act, Hold, held_in
from qlop.render import by_hand
from qlop.render.order import subject_of, what_text
from qlop.render.page import attention
from qlop.render.page.attention import Item
from qlop.render.page.briefing.requests import request_entries
from qlop.render.page.briefing.rows import Entry, Note, Row, about, rows_by_part
from qlop.render.page.situation import Situation
from qlop.text.duration import age_text

_PLACED = frozenset(one.value for one in Severity)
"""The topics of findings, which have a file and a line."""


def present_rows(situation: Situation) -> list[tuple[Row, ...]]:
    """Return the rows of what is down, of what needs a person, and of what waits."""
    status = situation.status
    items = [one for one in attention.matters(situation) if one.need is not Need.INFO]
    down = [*_outages(situation)]
    needed = [entry for one in items if one.needs_person for entry in _of_item(one, situation)]
    needed += request_entries(status)
    for watched, text in by_hand.unasked(status):
        needed += about([watched.name], Note(topic="by-hand", message=text))
    waiting: list[Entry] = []
    told = {name for one in items for name in one.subjects} | {name for name, _ in needed}
    for order in status.orders:
        part = needed if isinstance(order, BreakGlass) else waiting
        part += _of_order(order, status, told)
    for drain in status.drains:
        part = needed if need_of(drain.state) is Need.PERSON else waiting
        part += _of_drain(drain, needed)
    waiting += _deletions(situation)
    for item in sorted(items, key=lambda one: one.need is not Need.INTENDED):
        if not item.needs_person and item.hold is not Hold.TOMBSTONED:
            waiting += _of_item(item, situation)
    told |= {*situation.outages}
    waiting += (
        (one.name, Note(topic="changing", message="a change is planned", remedy="`qlop plan`"))
        for one in status.everything
        if isinstance(one.verdict, Act) and one.name not in told and situation.is_current
    )
    return rows_by_part(down, needed, waiting)


def _of_item(item: Item, situation: Situation) -> list[Entry]:
    message = item.message
    if item.topic in _PLACED and len(item.subjects) < 2:
        place = item.names.removeprefix("".join(item.subjects)).strip()
        message = f"{place}: {message}" if place else message
    elif item.topic == "health" and not item.needs_person:
        guest = situation.status.guest_named(item.subjects[0])
        age = age_text(situation.now - (item.since or situation.now))
        state = f"not healthy for {age}" if guest and guest.is_unhealthy else "health unknown"
        message = f"{state}: {message}"
    elif item.since and item.needs_person and item.hold and need_of(item.hold) is Need.WAITS:
        message = f"{message} (since {utc_text(item.since)})"
    note = Note(topic=item.topic, message=message, remedy=item.remedy, hold=item.hold)
    return about(item.subjects, note)


def _outages(situation: Situation) -> Iterator[Entry]:
    """Yield each node, guest or route that is down, with the reason. The message has its name."""
    down = situation.outages
    holds = {
        str(one.name): held_in(one.verdict)
        for one in situation.status.subjects
        if one.name in down
    }
    if (cluster := down.get(CLUSTER)) is not None:  # The headline has its message.
        yield "", Note(topic=cluster.cause.value, message=cluster.detail, remedy=cluster.remedy)
    for outage, guests in with_guests([one for one in down.values() if one.subject != CLUSTER]):
        detail = f"Its guests: {names_text(guests)}." if guests else outage.detail
        if (held := holds.get(outage.subject)) is not None:  # It says why qlop does not heal.
            detail = (
                held.message if detail in held.message else f"{sentence(detail)} {held.message}"
            )
        since = f"(since {utc_text(outage.since)})" if outage.since else ""
        message = " ".join(filter(None, (outage.message, detail, since)))
        groups = situation.by_remedy(guests)
        remedies = (
            f"{names_text(names)}: {text}" if text and len(groups) > 1 else text
            for text, names in groups.items()
        )
        remedy = "\n".join(filter(None, (outage.remedy, *remedies)))
        yield outage.subject, Note(topic=outage.cause.value, message=message, remedy=remedy)


def _of_drain(drain: NodeDrain, needed: list[Entry]) -> list[Entry]:
    """Return a node in maintenance, and its blocked guests unless a request names them."""
    cause = f" ({drain.cause})" if drain.cause else ""
    remedy = f"To end it: `qlop revoke {drain.node}`."
    if drain.is_declared or drain.state is DrainState.RETURNING:
        remedy = "To end it, change the Cluster document." if drain.is_declared else ""
    message = summary_text(drain).removeprefix(f"Node {drain.node} ") + cause
    note = Note(topic="drain", message=message, remedy=remedy)
    told = {name for name, one in needed if one.request or one.hold is Hold.DRAIN}
    return [
        (drain.node, note),
        *(
            (one.name, Note(topic="drain", message=guest_text(one), remedy=one.remedy))
            for one in drain.guests
            if one.state is MoveState.BLOCKED and one.name not in told
        ),
    ]


def _of_order(order: Order, status: Status, told: Collection[str]) -> Iterator[Entry]:
    """Yield an order that a person has left on. Other orders end when they are carried out."""
    if not isinstance(order, Freeze | Suspend | BreakGlass | Approve):
        return
    if isinstance(order, Approve) and (order.since is None or subject_of(order) in told):
        return  # Only a refusal, or an approval for later, is left on.
    name, until = subject_of(order), f"until {utc_text(order.until)}"
    text = f"{what_text(order)} {until}"
    match order:
        case Freeze():
            name, text = "", f"All changes are frozen {until}"
        case Suspend(scope=scope) if scope.kind is not ScopeKind.ALL:
            guests = [one for one in status.subjects if name in {one.name, one.service}]
            is_off = guests and all(one.off_until is not None for one in guests)
            text = f"stays off {until}" if is_off else f"is suspended {until}"
        case Suspend() | BreakGlass():
            name = order.scope.name
        case Approve():
            pass
        case _ as never:
            assert_never(never)
    why = f": {order.reason}" if order.reason else ""
    remedy = f"To end it: `qlop revoke {order.id}`."
    if isinstance(order, Suspend) and order.is_for_restore:  # Its end would create an empty guest.
        holds = (held_in(one.verdict) for one in status.subjects if one.name == name)
        remedy = next((one.remedy for one in holds if one and one.remedy), remedy)
    message = f"{text}, by {order.by}{why}"
    yield name, Note(topic="order", message=message, remedy=remedy, order=order.id)


def _deletions(situation: Situation) -> Iterator[Entry]:
    """Yield each guest that will be destroyed, and when, the next one first."""
    now = situation.now
    kept = [
        (held.until or now, guest, held)
        for guest in situation.status.subjects
        if (held := held_in(guest.verdict)) is not None and held.reason is Hold.TOMBSTONED
    ]
    for until, guest, held in sorted(kept, key=lambda row: row[0]):
        when = f"is deleted in {age_text(until - now)}, at {utc_text(until)}"
        message = f"guest {guest.vmid} {when}" if held.until else held.message
        yield guest.name, Note(topic="deletion", message=message, remedy=held.remedy)
