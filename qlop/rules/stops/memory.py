"""Remember the facts about a stop that the cluster no longer shows afterwards.

They are stored with the values of a guest (``Watched.values``), under names that no field has.
"""

from datetime import timedelta

from qlop.model.desired.change_policy import POWER
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.history.by_hand import HandChange
from qlop.model.ids import NodeName
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.users import may_be_script
from qlop.rules.builder import power_tasks
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts

OUTLIVED = "power.outlived"
"""The task of ``power_tasks.outlived_stop``."""
FAILING = "power.failing"
"""Since when the health checks had failed when the guest last ran."""
HA_ERROR = "power.ha-error"
"""PVE HA has given the guest up, so qlop has asked a person to disable it."""
BEFORE_NODE, IN_BULK = "power.before-node", "power.in-bulk"
"""The node whose shutdown may follow that of the guest: soon, or at any time."""

NODE_FOLLOWS_WITHIN = timedelta(minutes=15)
"""A UPS script shuts the guests down, and then their node."""


def recalled(facts: PlanFacts, guest: ObservedGuest, name: str) -> str:
    """Return a stored fact, empty if there is none."""
    watched = facts.inputs.history.watched.get(guest.vmid)
    return (watched.values or {}).get(name, "") if watched is not None else ""


def stop_by_hand(facts: PlanFacts, guest: ObservedGuest) -> HandChange | None:
    """Return the stop of a person that the journal has, as long as the guest has not run since."""
    watched = facts.inputs.history.watched.get(guest.vmid)
    change = next((one for one in watched.open if one.field == POWER), None) if watched else None
    if change is None or change.after == Power.RUNNING.value:
        return None
    if guest.power is not Power.UNKNOWN and guest.power.value != change.after:
        return None
    task = power_tasks.newest(power_tasks.recent(facts, guest), power_tasks.SWITCHES)
    was_started = (
        task is not None
        and guest.power is Power.STOPPED
        and task.verb in power_tasks.STARTS
        and task.started_at - facts.inputs.cluster_ahead > change.at
        and power_tasks.is_person(facts, task.user)
    )
    return None if was_started or was_undone_unseen(facts, guest, change) else change


def was_undone_unseen(facts: PlanFacts, guest: ObservedGuest, stop: HandChange) -> bool:
    """Return whether qlop has started a guest after a stop, and another stop has followed."""
    tasks = power_tasks.recent(facts, guest)
    start = power_tasks.newest(tasks, power_tasks.STARTS)
    if start is None or start is power_tasks.newest(tasks, power_tasks.SWITCHES):
        return False
    is_own = power_tasks.has_succeeded(start) and not power_tasks.is_person(facts, start.user)
    return is_own and start.started_at - facts.inputs.cluster_ahead > stop.at


def to_remember(
    builder: PlanBuilder, guest: ObservedGuest, change: HandChange | None
) -> dict[str, str]:
    """Return the facts to store. ``change`` is the last change of the guest's power by hand."""
    stop = power_tasks.outlived_stop(builder, guest)
    is_given_up = guest.ha_state == "error" or (
        guest.ha_state in {"disabled", "request_stop", "stopped"}
        and recalled(builder, guest, HA_ERROR)
    )
    found = {
        OUTLIVED: stop.upid if stop else recalled(builder, guest, OUTLIVED),
        FAILING: _failing_since(builder, guest),
        HA_ERROR: "1" if is_given_up else "",
    }
    if change is not None and change.ended_at is None and change.after == Power.STOPPED.value:
        found |= _following_node(builder, guest, change)
    return {name: value for name, value in found.items() if value}


def _failing_since(builder: PlanBuilder, guest: ObservedGuest) -> str:
    health, before = (
        builder.inputs.observed.health.get(guest.vmid),
        recalled(builder, guest, FAILING),
    )
    if guest.power is not Power.RUNNING or (health and health.condition is Condition.UNKNOWN):
        return before
    if health is None or health.condition is Condition.HEALTHY:
        return ""
    return before or health.since.isoformat()


def _following_node(
    builder: PlanBuilder, guest: ObservedGuest, change: HandChange
) -> dict[str, str]:
    order = builder.orders.relocations.get(guest.vmid)
    if order is not None and not order.is_noticed:
        return {}  # A person has confirmed that its node has died, and that the guest stays off.
    found = {name: recalled(builder, guest, name) for name in (BEFORE_NODE, IN_BULK)}
    if stop_by_hand(builder, guest) is None:  # The stop is new.
        stops = [
            task
            for task in power_tasks.known(builder, guest)
            if task.verb in power_tasks.POWER_AFTER
            and task.started_at - builder.inputs.cluster_ahead == change.at
        ]
        where = stops[0].node if stops else guest.node  # PVE HA may have moved the guest since.
        found[IN_BULK] = where if any(power_tasks.bulk_of(builder, task) for task in stops) else ""
        found[BEFORE_NODE] = where if may_be_script(change.by) else ""
    if node := NodeName(found[BEFORE_NODE] or found[IN_BULK]):
        inputs, until = builder.inputs, change.at + NODE_FOLLOWS_WITHIN
        has_booted = builder.inputs.has_booted_since(node, change.at + inputs.cluster_ahead)
        if has_booted is not False and inputs.observed.is_online(node):
            builder.replan_at(inputs.now)
        elif inputs.now < until:
            builder.replan_at(until)
        elif has_booted is False:
            del found[BEFORE_NODE]
    return found
