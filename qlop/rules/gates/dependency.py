"""Start a service after the services that it depends on, and stop it before them."""

from collections.abc import Mapping

from qlop.model.action.action import ResumeGuest, ShutdownGuest, StartGuest
from qlop.model.desired.state import DesiredGuest, DesiredService
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.ids import ServiceName
from qlop.model.messages.text import not_ready_text, sentence, with_name
from qlop.model.plan.plan import PlannedAction
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.dead_node import moved_guest
from qlop.rules.gates.rollout import is_visible, keeps_order, not_ready_reason
from qlop.rules.preconditions.readiness import readiness_of


def hold_dependents(builder: PlanBuilder) -> None:
    """Hold starts, changes and stops that have to wait for another service.

    A start waits until enough guests of each required service are healthy. A change waits until
    all of them are healthy and match their manifests. A stop waits until all guests that need
    this one, and that have to stop, are stopped.
    """
    desired = builder.source.desired
    if not any(service.depends_on for service in desired.services.values()):
        return
    dependents = _dependents(desired.services)
    for subject in sorted(builder.actions):
        want = desired.guests.get(subject)
        if want is None or not keeps_order(builder, subject):
            continue
        for planned in builder.actions[subject]:
            held = _awaited_service(builder, want, planned, dependents)
            if held is not None:
                builder.hold_from(subject, planned.id, held)
                break


def _dependents(
    services: Mapping[ServiceName, DesiredService],
) -> Mapping[ServiceName, frozenset[ServiceName]]:
    """Return the services that depend directly on each service."""
    found: dict[ServiceName, set[ServiceName]] = {}
    for service in services.values():
        for needed in service.depends_on:
            found.setdefault(needed, set()).add(service.name)
    return {name: frozenset(others) for name, others in found.items()}


def _awaited_service(
    builder: PlanBuilder,
    want: DesiredGuest,
    planned: PlannedAction,
    dependents: Mapping[ServiceName, frozenset[ServiceName]],
) -> Held | None:
    if isinstance(planned.action, ShutdownGuest):
        return _stop_hold(builder, dependents.get(want.service, frozenset()))
    if isinstance(planned.action, StartGuest | ResumeGuest):
        hold_for = start_hold
    elif is_visible(planned) and not moved_guest.is_down(builder, want.replica):
        hold_for = _change_hold
    else:
        return None
    needed = sorted(builder.source.desired.services[want.service].depends_on)
    return next((held for name in needed if (held := hold_for(builder, name))), None)


def start_hold(builder: PlanBuilder, needed: ServiceName) -> Held | None:
    """Return why a guest that depends on ``needed`` can't start now, None if it can."""
    service = builder.source.desired.services[needed]
    wants = [builder.source.desired.guests[name] for name in service.guests]
    running = [want for want in wants if want.power is Power.RUNNING]
    if not running:
        return Held(
            reason=Hold.DEPENDENCY,
            message=f"The guest depends on {needed}, whose manifest says power: stopped.",
            remedy=f"Write power: running for {needed}, or remove it from dependsOn.",
            is_stuck=True,
        )
    not_ready = {
        want.name: message
        for want in running
        for condition, message in (readiness_of(builder, want),)
        if condition is not Condition.HEALTHY
    }
    if len(not_ready) < len(running) and len(not_ready) <= service.update.max_unavailable:
        return None
    name, why = next(iter(not_ready.items()))
    named = with_name(name, why)
    cause = named if named != why else f"{name} is not healthy: {why}"
    return Held(
        reason=Hold.DEPENDENCY,
        message=sentence(f"The guest waits for {needed}, because {cause}"),
        remedy=f"qlop starts this guest when {needed} is healthy. To see what qlop does with"
        f" {name}: `qlop explain {name}`.",
        waits_for=(name,),
    )


def _change_hold(builder: PlanBuilder, needed: ServiceName) -> Held | None:
    service = builder.source.desired.services[needed]
    for name in service.guests:
        why = not_ready_reason(builder, builder.source.desired.guests[name])
        if why:
            return Held(
                reason=Hold.DEPENDENCY,
                message=sentence(
                    f"The change waits for {needed}, because {not_ready_text(name, why)}"
                ),
                remedy=f"The change continues when {needed} is healthy and matches its manifest."
                f" For details: `qlop explain {name}`.",
                waits_for=(name,),
            )
    return None


def _stop_hold(builder: PlanBuilder, dependents: frozenset[ServiceName]) -> Held | None:
    for service in sorted(dependents):
        for name in builder.source.desired.services[service].guests:
            want = builder.source.desired.guests[name]
            guest = builder.ownership.owned.get(want.replica)
            may_run = guest is not None and guest.power is not Power.STOPPED
            if want.power is Power.STOPPED and may_run:
                return Held(
                    reason=Hold.DEPENDENCY,
                    message=f"{name} depends on this guest and has to be stopped first.",
                    remedy=f"The shutdown continues when {name} is stopped.",
                    waits_for=(name,),
                )
    return None
