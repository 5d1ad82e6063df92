"""Check whether a guest can be changed now: its node, its lock, the tasks of PVE, and PVE HA."""

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.changes import power
from qlop.guests.ownership.marks import config_of
from qlop.guests.ownership.ownership import needs_hardware_id
from qlop.guests.preconditions import ha_state, locked, node_tasks
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.outage import offline_remedy
from qlop.model.verdict import Held, Hold


def hold(builder: PlanBuilder, name: GuestName, guest: ObservedGuest) -> Held | None:
    """Return why a managed guest can't be changed now, None if it can."""
    node = guest.node
    if builder.source.observed.is_online(node):
        return (
            locked.hold(builder, name, guest)
            or node_tasks.hold(builder, guest)
            or ha_state.ha_busy_hold(builder, guest)
        )
    return Held(
        reason=Hold.NODE_OFFLINE,
        message=f"Node {node} is offline. The guest may still be running there, so qlop"
        " does not change it or start it on another node.",
        remedy=power.ha_remedy(guest, builder.source.observed) or offline_remedy(node),
    )


def new_clone_hold(builder: PlanBuilder, guest: ObservedGuest, who: str) -> Held | None:
    """Return the hold of a new clone that PVE lists as a template, else None.

    For some seconds, the list of PVE has the data of the last guest with this VMID.
    """
    have = config_of(guest)
    if not (guest.template and needs_hardware_id(have)) or have.options.get("template") == "1":
        return None
    builder.replan_at(builder.source.now)
    message = f"{who} is new, and PVE does not report its state yet."
    return Held(reason=Hold.POWER_UNKNOWN, message=message, remedy="No action needed.")
