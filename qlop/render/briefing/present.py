"""Find what is down, what needs a person and what only waits."""

from collections.abc import Iterator

from qlop.features.drain.show.drain import guest_text, summary_text
from qlop.model.features.drain import DrainState, MoveState, NodeDrain
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.local_time import utc_text
from qlop.model.orders import Approve, BreakGlass, Freeze, Order, ScopeKind, Suspend
from qlop.model.outage import CLUSTER, with_guests
from qlop.model.status import ObjectStatus, Status, SubjectStatus
from qlop.model.text import names_text, sentence
from qlop.model.verdict import Act, Hold, held_in
from qlop.render import by_hand
from qlop.render.briefing.requests import request_entries
from qlop.render.briefing.rows import Entry, Note, Row, about, rows_by_part
from qlop.render.order import subject_of, what_text
from qlop.render.page import attention
from qlop.render.page.attention import Item
from qlop.render.page.situation import Situation
from qlop.text.duration import age_text

_WAITING = frozenset({
    Hold.AMBIGUOUS, Hold.DEPENDENCY, Hold.HEALING, Hold.POWER_UNKNOWN, Hold.REMOVAL_UNCONFIRMED,
    Hold.TOMBSTONED, Hold.WINDOW,
})  # fmt: skip
_ATTENDED_DRAINS = frozenset({DrainState.BLOCKED, DrainState.UNKNOWN})


def present_rows(situation: Situation) -> list[tuple[Row, ...]]:
    """Return the rows of what is down, of what needs a person, and of what waits."""
    status = situation.status
    items = [one for one in attention.items(situation) if one.hold is not Hold.TOMBSTONED]
    down = [*_outages(situation)]
    needed = [
        *_stalled(situation, is_leading=True),
        *_health(situation, is_overdue=True),
        *(entry for one in items if one.hold not in _WAITING for entry in _of_item(one)),
        *request_entries(status),
        *_differences(situation),
    ]
    for drain in status.drains:
        needed += _of_drain(drain, needed) if drain.state in _ATTENDED_DRAINS else []
    waiting = [
        *_stalled(situation, is_leading=False),
        *(entry for one in status.orders for entry in _of_order(one, status)),
        *(
            entry
            for one in status.drains
            if one.state not in _ATTENDED_DRAINS
            for entry in _of_drain(one, needed)
        ),
        *_deletions(situation),
        *(entry for one in items if one.hold in _WAITING for entry in _of_item(one)),
    ]
    told = {name for name, _ in (*down, *needed, *waiting)} | {*situation.outages}
    if situation.is_current:
        waiting += (
            e for one in status.everything if one.name not in told for e in _of_change(one)
        )
        told |= {name for name, _ in waiting}
        waiting += (one for one in _health(situation, is_overdue=False) if one[0] not in told)
    return rows_by_part(down, needed, waiting)


def _of_item(item: Item) -> list[Entry]:
    note = Note(topic=item.topic, message=item.message, remedy=item.remedy, hold=item.hold)
    return about([item.names], note)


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


def _stalled(situation: Situation, *, is_leading: bool) -> Iterator[Entry]:
    """Yield why qlop changes nothing. For a standby, that is the usual state."""
    status = situation.status
    if status.stalled and situation.is_current and status.leading == is_leading:
        yield "", Note(topic="stalled", message=f"Stalled: {status.stalled}")


def _health(situation: Situation, *, is_overdue: bool) -> Iterator[Entry]:
    """Yield the guests that are not down, and not known to be healthy either."""
    for guest in situation.status.subjects:
        health = guest.health
        if health is None or health.condition is Condition.HEALTHY:
            continue
        needs_person = guest.is_unhealthy or guest.name in situation.status.unseen
        if guest.name in situation.outages or needs_person != is_overdue:
            continue
        message = f"health unknown: {health.message}"
        if health.condition is Condition.UNHEALTHY:
            message = f"not healthy for {age_text(situation.now - health.since)}: {health.message}"
        remedy = f"`qlop explain {guest.name}`" if guest.is_unhealthy else ""
        yield guest.name, Note(topic="health", message=message, remedy=remedy)


def _differences(situation: Situation) -> Iterator[Entry]:
    """Yield what qlop only reports, and the parts of the cluster that it could not read."""
    status = situation.status
    for guest in status.subjects:
        if guest.warnings:
            yield guest.name, Note(topic="drift", message="; ".join(guest.warnings))
    for watched, text in by_hand.unasked(status):
        yield from about([watched.name], Note(topic="by-hand", message=text))
    if not situation.is_current and (cluster := situation.outages.get(CLUSTER)):
        gaps = (gap for gap in status.gaps if gap not in cluster.detail)
        yield from (("", Note(topic="unreadable", message=gap)) for gap in gaps)


def _of_drain(drain: NodeDrain, needed: list[Entry]) -> list[Entry]:
    """Return a node in maintenance, and its blocked guests unless a request names them."""
    cause = f" ({drain.cause})" if drain.cause else ""
    remedy = f"To end it: `qlop revoke {drain.node}`."
    if drain.is_declared or drain.state is DrainState.RETURNING:
        remedy = "To end it, change the Cluster document." if drain.is_declared else ""
    note = Note(topic="drain", message=summary_text(drain) + cause, remedy=remedy)
    told = {name for name, one in needed if one.request or one.hold is Hold.DRAIN}
    return [
        (drain.node, note),
        *(
            (one.name, Note(topic="drain", message=guest_text(one), remedy=one.remedy))
            for one in drain.guests
            if one.state is MoveState.BLOCKED and one.name not in told
        ),
    ]


def _of_order(order: Order, status: Status) -> Iterator[Entry]:
    """Yield an order that a person has left on. Other orders end when they are carried out."""
    name, until = subject_of(order), f"until {utc_text(order.until)}"
    match order:
        case Freeze():
            name, text = "", f"All changes are frozen {until}"
        case Suspend(scope=scope) if scope.kind is not ScopeKind.ALL:
            guests = [one for one in status.subjects if name in {one.name, one.service}]
            is_off = guests and all(one.power is Power.STOPPED for one in guests)
            text = f"stays off {until}" if is_off else f"is suspended {until}"
        case Suspend() | BreakGlass():
            name, text = order.scope.name, f"{what_text(order)} {until}"
        case Approve(since=since) if since is not None:
            text = f"{what_text(order)} {until}"
        case _:
            return
    why = f": {order.reason}" if order.reason else ""
    remedy = f"To end it: `qlop revoke {order.id}`."
    yield name, Note(topic="order", message=f"{text}, by {order.by}{why}", remedy=remedy)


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


def _of_change(subject: SubjectStatus | ObjectStatus) -> Iterator[Entry]:
    """Yield a change that is under way, or a hold that no other note explains."""
    held = held_in(subject.verdict)
    if subject.inflight is not None or isinstance(subject.verdict, Act):
        text = "a change is under way" if subject.inflight else "a change is planned"
        yield subject.name, Note(topic="changing", message=text, remedy="`qlop plan`")
    elif held is not None and held.reason not in {Hold.FUSE, Hold.SUSPENDED, Hold.FROZEN}:
        note = Note(topic="held", message=held.message, remedy=held.remedy, hold=held.reason)
        yield subject.name, note
