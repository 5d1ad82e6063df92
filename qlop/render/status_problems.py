"""Show what is down, and what needs a person. The problems are the same as on the page."""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime

from qlop.model.action.action_id import approval_key
from qlop.model.finding import Severity
from qlop.model.guest.health import Condition
from qlop.model.local_time import utc_text
from qlop.model.orders import approval_id
from qlop.model.outage import CLUSTER, with_guests
from qlop.model.plan.plan import Planned, PlannedAction
from qlop.model.status import SubjectStatus
from qlop.model.text import names_text, sentence, short
from qlop.model.verdict import Hold, held_in
from qlop.render.action import action_text
from qlop.render.page import attention
from qlop.render.page.attention import Item
from qlop.render.page.situation import Situation
from qlop.render.plan import MESSAGE_LENGTH_MAX, approval_details, impact_span
from qlop.render.status_tables import more_lines
from qlop.text.duration import age_text
from qlop.text.line import Line, Span, Tone, line

_WAITING = frozenset({
    Hold.AMBIGUOUS, Hold.DEPENDENCY, Hold.HEALING, Hold.POWER_UNKNOWN, Hold.REMOVAL_UNCONFIRMED,
    Hold.TOMBSTONED, Hold.WINDOW,
})  # fmt: skip
"""Holds that need nobody."""
_FINDINGS = frozenset(severity.value for severity in Severity)


def problems(situation: Situation) -> tuple[list[Item], list[Item]]:
    """Return what needs a person, and what only waits. Outages and findings are left out."""
    status = situation.status
    found = [item for item in attention.items(situation) if item.topic not in _FINDINGS]
    found += [
        Item(topic="drift", names=guest.name, message="; ".join(guest.warnings))
        for guest in status.subjects
        if guest.warnings
    ]
    if not situation.is_current:
        said = situation.outages[CLUSTER].detail
        found += [Item(topic="gap", message=gap) for gap in status.gaps if gap not in said]
    needed = [item for item in found if item.hold not in _WAITING]
    return needed, [item for item in found if item.hold in _WAITING - {Hold.TOMBSTONED}]


def with_health(situation: Situation, condition: Condition) -> list[Item]:
    """Return the guests in a condition, except those that count as down."""
    return [
        Item(
            topic="health",
            names=guest.name,
            message=f"{health.message}, for {age_text(situation.now - health.since)}",
        )
        for guest in sorted(situation.status.subjects, key=lambda guest: not guest.is_unhealthy)
        if (health := guest.health) is not None
        and health.condition is condition
        and guest.name not in situation.outages
    ]


def deletions(guests: Sequence[SubjectStatus], now: datetime) -> list[Item]:
    """Return each guest that will be destroyed, and when, the next one first."""
    kept = [
        (held.until or now, guest, held)
        for guest in guests
        if (held := held_in(guest.verdict)) is not None and held.reason is Hold.TOMBSTONED
    ]
    return [
        Item(
            topic="deletion",
            names=f"{guest.name} ({guest.vmid})",
            message=f"{age_text(until - now)} left, until {utc_text(until)}"
            if held.until
            else held.message,
            remedy=held.remedy,
        )
        for until, guest, held in sorted(kept, key=lambda row: row[0])
    ]


def outage_items(situation: Situation) -> list[Item]:
    """Return each node, guest or route that is down, with the reason."""
    down = situation.outages
    holds = {
        str(one.name): held_in(one.verdict)
        for one in situation.status.subjects
        if one.name in down
    }
    found = []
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
        found.append(Item(topic=outage.cause.value, message=message, remedy=remedy))
    return found


def item_lines(items: Sequence[Item], limit: int, tone: Tone = Tone.PLAIN) -> list[Line]:
    """Return each problem, and below it the remedy.

    Each kind has at most ``limit`` problems, so that it does not hide the other kinds.
    """
    total = Counter((item.topic, item.hold) for item in items)
    shown = Counter[tuple[str, Hold | None]]()
    lines: list[Line] = []
    for item in items:
        kind = (item.topic, item.hold)
        shown[kind] += 1
        if shown[kind] > limit:
            continue
        names = Span(f"{item.names}: " if item.names else "", Tone.STRONG)
        hold = Span(f" [{item.hold.value}]" if item.hold else "", Tone.DIM)
        lines.append(line("  ", names, Span(short(item.message, MESSAGE_LENGTH_MAX), tone), hold))
        lines += [line("    ", text) for text in item.remedy.splitlines()]
        if shown[kind] == limit:
            lines += more_lines(total[kind] - limit, "more of this kind")
    return lines


def request_lines(waiting: Sequence[Planned], limit: int) -> list[Line]:
    """Return the actions that wait for approval, each with its command."""
    lines: list[Line] = []
    for planned in waiting[:limit]:
        if isinstance(planned, PlannedAction) and planned.is_by_hand:
            lines.append(line("  ", Span(planned.reason, Tone.STRONG), impact_span(planned)))
            lines += [line("    ", hint) for hint in planned.hints]
            continue
        command = f"`qlop approve {approval_id(approval_key(planned.action))}`"
        lines += [
            line("  ", Span(action_text(planned.action), Tone.STRONG), impact_span(planned)),
            line("    ", Span(f"because {planned.reason}", Tone.DIM)),
            *approval_details(planned, indent="    "),
            line("    To allow it: ", command),
        ]
    return lines + more_lines(len(waiting) - limit)
