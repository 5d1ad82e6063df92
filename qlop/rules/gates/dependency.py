"""Start a service after the services that it depends on, and stop it before them."""

from collections.abc import Mapping
from dataclasses import replace

from qlop.model.action.action import ResumeGuest, ShutdownGuest, StartGuest
from qlop.model.desired.state import DesiredGuest, DesiredService
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.ids import GuestName, ServiceName
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import not_ready_text, sentence, with_name
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlannedAction
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.dead_node import moved_guest
from qlop.rules.gates.rollout import is_visible, keeps_order, not_ready_reason
from qlop.rules.preconditions.readiness import readiness_for_dependents


def hold_dependents(builder: PlanBuilder) -> None:
    """Hold changes and stops that have to wait for another service. ``start_gate`` holds starts.

    A change waits until all guests of each required service are healthy and match their manifests.
    A stop waits until all guests that need this one, and that have to stop, are stopped.
    """
    desired = builder.inputs.desired
    if not is_used(builder):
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


@once_per_plan
def is_used(facts: PlanFacts) -> bool:
    """Return whether any service depends on another one."""
    return any(service.depends_on for service in facts.inputs.desired.services.values())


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
        return None
    if not is_visible(planned) or moved_guest.is_down(builder, want.replica):
        return None
    for needed in sorted(builder.inputs.desired.services[want.service].depends_on):
        if held := _change_hold(builder, needed):
            return held
    return None


def hold_of(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest | None) -> Held | None:
    """Return why the start of a guest waits for another service, None if it does not.

    ``qlop restart`` ends that wait. It reaches no new guest, and no successor.
    """
    needed = sorted(builder.inputs.desired.services[want.service].depends_on)
    held = next(filter(None, (start_hold(builder, name) for name in needed)), None)
    is_in_use = guest is not None and guest is builder.ownership.owned.get(want.replica)
    if held is None or guest is None or not is_in_use or guest.power is Power.RUNNING:
        return held
    restart = command("qlop", "restart", want.name)
    start = builder.start_remedy(guest, Remedy("To start it anyway, run ", restart, "."))
    return replace(held, remedy=Remedy(held.remedy, " ", start))


def before_shutdown(builder: PlanBuilder, held: Held) -> Held:
    """Return a hold of ``hold_of`` with the remedy for a guest that still runs."""
    if not held.waits_for:
        return held
    name = held.waits_for[0]
    needed = builder.inputs.desired.guests[GuestName(name)].service
    remedy = (
        f"qlop continues when {needed} is healthy. For details: `qlop explain {name}`."
        f" To continue now, remove {needed} from dependsOn."
    )
    return replace(held, remedy=remedy)


def start_hold(builder: PlanBuilder, needed: ServiceName) -> Held | None:
    """Return why a guest that depends on ``needed`` can't start now, None if it can."""
    service = builder.inputs.desired.services[needed]
    wants = [builder.inputs.desired.guests[name] for name in service.guests]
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
        for condition, message in (readiness_for_dependents(builder, want),)
        if condition is not Condition.HEALTHY
    }
    if len(not_ready) < len(running) and len(not_ready) <= service.update.max_unavailable:
        return None
    name, why = next(iter(not_ready.items()))
    cause = _cause(builder, builder.inputs.desired.guests[name], why)
    return Held(
        reason=Hold.DEPENDENCY,
        message=sentence(f"The guest waits for {needed}, because {cause}"),
        remedy=f"qlop starts this guest when {needed} is healthy. To see what qlop does with"
        f" {name}: `qlop explain {name}`.",
        waits_for=(name,),
    )


def _cause(builder: PlanBuilder, needed: DesiredGuest, why: str) -> str:
    """Return why a required guest is not healthy, as a clause that begins with its name."""
    observed, verdict = builder.inputs.observed, builder.verdicts.get(needed.name)
    guest = observed.guests.get(verdict.vmid) if verdict and verdict.vmid else None
    if guest is not None and not observed.is_online(guest.node):
        return f"{needed.name} is on node {guest.node}, which is offline"
    held = held_in(verdict.verdict) if verdict else None
    if held is not None and needed.replica not in builder.ownership.owned:
        # A guest that is unreadable, or not adopted yet, has no health. But it may well exist.
        may_exist = guest is not None or held.reason in {Hold.CONFIG_UNREAD, Hold.NODE_OFFLINE}
        if may_exist:
            return not_ready_text(needed.name, held.message)
    named = with_name(needed.name, why)
    return named if named != why else f"{needed.name} is not healthy: {why}"


def _change_hold(builder: PlanBuilder, needed: ServiceName) -> Held | None:
    service = builder.inputs.desired.services[needed]
    for name in service.guests:
        why = not_ready_reason(builder, builder.inputs.desired.guests[name])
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
        for name in builder.inputs.desired.services[service].guests:
            want = builder.inputs.desired.guests[name]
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
