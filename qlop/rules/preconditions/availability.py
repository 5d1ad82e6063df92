"""Check whether a guest can be changed now: its node, its lock, the tasks of PVE, and PVE HA."""

from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.status.outage import offline_remedy
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import leftovers, power
from qlop.rules.dead_node import moved_guest
from qlop.rules.ownership.marks import config_of
from qlop.rules.ownership.ownership import needs_hardware_id
from qlop.rules.preconditions import locked, node_tasks, rebooting


def why_unavailable(builder: PlanBuilder, name: GuestName, guest: ObservedGuest) -> Held | None:
    """Return why a managed guest can't be changed now, None if it can."""
    return why_unwritable(builder, name, guest) or moved_guest.start_hold(builder, guest)


def why_unwritable(builder: PlanBuilder, name: GuestName, guest: ObservedGuest) -> Held | None:
    """Return why not even the configuration of a guest can be changed now, None if it can."""
    node = guest.node
    if builder.inputs.observed.is_online(node):
        return (
            locked.why_locked(builder, name, guest)
            or leftovers.process_hold(guest, builder.inputs.observed)
            or node_tasks.why_node_is_busy(builder, guest)
            or ha_busy_hold(builder, guest)
            or rebooting.hold(builder, guest)
        )
    return Held(
        reason=Hold.NODE_OFFLINE,
        message=f"Node {node} is offline. The guest may still be running there, so qlop"
        " does not change it or start it on another node.",
        remedy=power.ha_remedy(guest, builder.inputs.observed) or offline_remedy(node),
    )


def new_clone_hold(builder: PlanBuilder, guest: ObservedGuest, who: str) -> Held | None:
    """Return the hold of a new clone that PVE lists as a template, else None.

    For some seconds, the list of PVE has the data of the last guest with this VMID.
    """
    have = config_of(guest)
    if not (guest.template and needs_hardware_id(have)) or have.options.get("template") == "1":
        return None
    builder.replan_at(builder.inputs.now)
    message = f"{who} is new, and PVE does not report its state yet."
    return Held(reason=Hold.POWER_UNKNOWN, message=message, remedy="No action needed.")


# Do not change a guest while PVE HA works on it, or has given it up.
#
# This applies to the HA resources that qlop manages. The states are those of
# ``PVE/HA/Manager.pm``.

_RESTING = frozenset({"started", "stopped", "disabled", "error", "freeze"})

_WORK = {
    "started": "starting",
    "request_start": "starting",
    "request_start_balance": "starting",
    "request_stop": "stopping",
    "migrate": "moving",
    "relocate": "moving",
    "fence": "recovering",
    "recovery": "recovering",
}


def ha_busy_hold(builder: PlanBuilder, guest: ObservedGuest) -> Held | None:
    """Return the hold while PVE HA starts, stops, moves or recovers a guest."""
    if not power.obeys_ha(builder, guest):
        return None  # A disarmed HA still lists the last state.
    state = guest.ha_state
    is_restarted = state == "started" and guest.power is Power.STOPPED
    if (state in _RESTING and not is_restarted) or not power.is_in_own_ha(builder, guest):
        return None
    return Held(
        reason=Hold.TASK_RUNNING,
        message=f"PVE HA is {_WORK.get(state, 'changing')} the guest. `ha-manager status` shows"
        " the progress.",
    )


def stuck_hold(builder: PlanBuilder, guest: ObservedGuest) -> Held | None:
    """Return the hold of a start, restart, shutdown or move that PVE HA would not carry out."""
    if guest.ha_state not in {"error", "freeze"} or not power.is_in_own_ha(builder, guest):
        return None
    if not power.obeys_ha(builder, guest):
        return None
    if guest.ha_state == "freeze":
        return Held(
            reason=Hold.LOCKED,
            message="PVE HA has frozen the guest. Its node restarts or is updated, or HA is"
            " disarmed.",
            remedy="qlop continues when `ha-manager status` no longer shows freeze.",
        )
    return Held(
        reason=Hold.LOCKED,
        message="PVE HA could not start or stop the guest, and has given up (state: error).",
        remedy=power.ha_error_remedy(guest, "This stops the guest, and qlop continues."),
        is_stuck=True,
    )
