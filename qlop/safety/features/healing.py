"""Check that guests are only restarted if a manifest or a person asks for it."""

from collections.abc import Iterator
from datetime import timedelta

from qlop.model.action import expect
from qlop.model.action.action import ResetGuest, RestartGuest, RestartUnit
from qlop.model.features.healing import HealingMode
from qlop.model.guest.health import AgentCheck, Condition, Health, ProgramCheck, check_text
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.active_orders import in_force
from qlop.model.plan import urgent_reset
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.safety.changes.ha_guests import has_own_resource
from qlop.safety.finding import refused

STEPS_MAX = 3
SILENCE_S = 120


def check_healing(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the restarts that nobody allows, and all but the first that are not ordered."""
    healed = 0
    for planned in plan.on_guests:
        if not isinstance(planned.action, RestartUnit | RestartGuest | ResetGuest):
            continue
        if _is_ordered(source, planned):
            continue
        healed += 1
        why = _objection(source, planned)
        if why:
            yield refused(planned, "healing", why)
        elif healed > 1:
            yield refused(planned, "healing", "would heal a second guest at the same time")


def _is_ordered(source: PlanInput, planned: PlannedAction) -> bool:
    action = planned.action
    return any(
        order.id == getattr(action, "order", None)
        and order.vmid == action.vmid
        and order.reset is isinstance(action, ResetGuest)
        and order.id not in source.history.restarted
        and not urgent_reset.why_lapsed(order, source)
        for order in in_force(source.orders, source.now).restarts.values()
    )


def _objection(source: PlanInput, planned: PlannedAction) -> str:
    """Return why a guest must not be healed in this way, empty if it may be."""
    action, replica = planned.action, (planned.service, planned.index)
    service = source.desired.services.get(planned.service)
    rules = service.healing if service is not None else ()
    step, check = expect.HEALING.get(planned), expect.CHECK.get(planned)
    if not any(
        rule.mode is HealingMode.ACT
        and rule.check == check
        and step in {one.text() for one in rule.steps}
        for rule in rules
    ):
        return "heals a guest in a way that its manifest does not allow"
    health, guest = (
        source.observed.health.get(action.vmid),
        source.observed.guests.get(action.vmid),
    )
    if (
        health is None
        or health.condition is not Condition.UNHEALTHY
        or any(
            one.is_declined or one.is_awaited or (one.is_in_doubt and one.check == check)
            for one in health.checks
        )
    ):
        return "heals a guest that is not known to be unhealthy"
    if guest is None or not _ha_allows(source, planned, guest, health):
        return "heals a guest that PVE HA controls"
    if source.observed.silent_s.get(action.vmid, 0) < SILENCE_S:
        if isinstance(action, ResetGuest):
            return "resets a guest that may still be working"
        if any(one.is_silent and one.check == check for one in health.checks):
            return "restarts a guest of which only the agent may have stopped"
    case = source.history.healing.get(replica)
    steps = case.steps if case is not None else ()
    recent = [
        one for one in steps if not one.is_observed and one.at > source.now - timedelta(hours=1)
    ]
    return "heals a guest more than three times in an hour" if len(recent) >= STEPS_MAX else ""


def _ha_allows(
    source: PlanInput, planned: PlannedAction, guest: ObservedGuest, health: Health
) -> bool:
    """Return whether HA is qlop's, or rests while a check without the network has failed."""
    if guest.ha_state in {"", "ignored"} or has_own_resource(source, guest):
        return True
    failed = {one.check for one in health.checks if one.condition is Condition.UNHEALTHY}
    return guest.ha_state == "started" and any(
        isinstance(check, ProgramCheck | AgentCheck) and check_text(check) in failed
        for check in source.desired.services[planned.service].checks
    )
