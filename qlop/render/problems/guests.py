"""Find what is down, the guests that may not work, and those that differ from their manifests."""

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime

from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.guest.value_record import checksum
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import sentence, title_of
from qlop.model.status.needs import Need, need_of
from qlop.model.status.outage import HIDES_OTHERS, Cause, outages, unseen_guests
from qlop.model.status.problem import DOWN, Delay, Doubt, Problem, Problems, Proof
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.status.topic import Topic
from qlop.model.status.waits import Unseen, backup_keys, key_of, need_in
from qlop.model.verdict import Hold, held_in
from qlop.render.status_tables import is_unseen
from qlop.text.duration import age_text

_BEFORE_START = frozenset({Hold.TASK_RUNNING, Hold.DEPENDENCY, Hold.IN_FLIGHT})
"""After the boot of a node, its guests wait with these holds for their turn in the start order."""


def down(status: Status) -> Problems:
    """Yield what is down. If the cause changes, it stays the same problem of a guest."""
    found = outages(status)
    holds = {str(one.name): held_in(one.verdict) for one in status.subjects} if found else {}
    booted = {one.name for one in status.nodes if one.has_just_booted}
    for outage in found:
        cause = f"/{outage.cause.value}" if outage.cause in HIDES_OTHERS else ""
        message, held = outage.detail, holds.get(outage.subject)
        if held is not None and outage.cause is Cause.UNHEALTHY:  # It says why qlop does not heal.
            names_check = held.reason in {Hold.UNHEALTHY, Hold.HEALING}
            message = held.message if names_check else f"{sentence(message)} {held.message}"
        awaits_turn = (
            outage.cause is Cause.NOT_RUNNING
            and outage.node in booted
            and (held is None or held.reason in _BEFORE_START)
        )
        yield Problem(
            key=f"{DOWN}{outage.subject}{cause}",
            code=outage.cause.value,
            subjects=(outage.subject,),
            title=outage.message,
            message=message,
            remedy=outage.remedy,
            since=outage.since,
            topic=Topic.OUTAGES,
            delay=Delay.SLOW if awaits_turn else Delay.SHORT,
            proof=Proof.ROUTE if outage.cause is Cause.ROUTE_DOWN else Proof.WORKING,
            outage=outage,
            fails_probe=True,
        )


def doubts(status: Status, are_down: Collection[str], now: datetime) -> Problems:
    """Yield the guests that are not down, and were not seen working either."""
    unseen = unseen_guests(status)
    for guest in status.subjects:
        name, health = guest.name, guest.health
        doubt = _doubt(guest) or (Doubt.STATE if name in unseen else None)
        if doubt is None or name in are_down:
            continue
        found = Problem(
            key=f"doubt/{name}", code="health", subjects=(name,), need=Need.INFO, doubt=doubt
        )
        if name in unseen:
            yield replace(
                found,
                key=key_of(Unseen(name)),
                need=need_in(status, Unseen(name)),
                title=f"qlop can't see whether guest {name} works.",
                message=f"qlop can't see whether the guest works. {unseen[name]}".strip(),
                remedy=Remedy("See ", command("qlop", "explain", name), "."),
                topic=Topic.OUTAGES,
                proof=Proof.WORKING,
                is_unknown=True,
                fails_probe=True,
            )
        elif health is not None and health.condition is not Condition.HEALTHY:
            age = age_text(now - health.since)
            state = f"not healthy for {age}" if guest.is_unhealthy else "health unknown"
            need, message = need_of(health.condition), f"{state}: {health.message}"
            yield replace(found, need=need, message=message, since=health.since)
        else:  # Its hold or its request has the row.
            yield replace(found, message=doubt.value)


def _doubt(guest: SubjectStatus) -> Doubt | None:
    if guest.is_left_off and guest.off_until is None:
        return Doubt.LEFT_OFF
    if guest.power is Power.UNKNOWN or (guest.power is None and is_unseen(guest)):
        return Doubt.STATE
    if guest.health is None or guest.health.condition is Condition.HEALTHY:
        return None
    return Doubt.HEALTH if guest.health.condition is Condition.UNKNOWN else Doubt.NOT_HEALTHY


def differences(status: Status) -> Problems:
    """Yield the differences that qlop only reports, and the pending values of no manifest."""
    for guest in status.subjects:
        if not (guest.warnings or guest.stray_changes):
            continue
        name, stray = guest.name, guest.stray_changes
        found = Problem(key=f"drift/{name}", code="drift", subjects=(name,), proof=Proof.VERDICT)
        if texts := dict.fromkeys(text for text in guest.warnings if text != stray):
            message = "; ".join(texts)
            yield replace(
                found,
                title=title_of(f"{name}: {message}"),
                message=message,
                part_of=(f"{DOWN}{name}", key_of(guest), *backup_keys(name)),
                risk=f"warning-{checksum(message)[:4]}",  # Another warning is another risk.
            )
        if stray:
            title = f"{name} has pending changes that are in no manifest."
            yield replace(found, key=f"pending/{name}", title=title, message=stray)
