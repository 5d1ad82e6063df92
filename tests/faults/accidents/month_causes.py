"""Name the cause for which a guest of the simulated month does not answer."""

from enum import Enum

from pvesim.core.engine import World


class Cause(Enum):
    """Why a guest does not answer."""

    DEAD_NODE = "a node is dead, and the guest is not in PVE HA"
    FAILOVER = "a node is dead, and PVE HA moves the guest"
    COMEBACK = "qlop brings a guest back from a dead node"
    DELETED = "a guest was deleted"
    NO_QLOP = "a guest fails while qlop is stopped"
    NO_API = "a guest fails while the API does not answer"
    LOCKED = "a guest fails while it is locked"
    STOPPED = "a guest is stopped, or boots"
    KERNEL = "a kernel hangs"
    APPLICATION = "an application hangs"


FOR_A_PERSON = {
    Cause.DEAD_NODE: "Repair the node, or run `qlop restore --node`, which can lose data.",
    Cause.DELETED: "Order the restore. The deletion may be intended, and the backup has old data.",
    Cause.NO_QLOP: "Start qlop. Nothing else checks the guest.",
    Cause.NO_API: "Repair the API. qlop changes nothing without fresh facts.",
    Cause.LOCKED: "Remove a lock that a task has left. The task may have left other damage.",
}
"""What a person must do, and why. qlop or PVE should end the other causes."""


def cause_of(world: World, vmid: int, *, is_qlop_stopped: bool) -> Cause:
    """Return why a guest does not answer. Whatever prevents the repair counts before the fault."""
    guest = world.guests.get(vmid)
    if guest is None or guest.lock == "create":
        return Cause.DELETED
    if not world.nodes[guest.node].up:
        return Cause.DEAD_NODE if world.ha.of(vmid) is None else Cause.FAILOVER
    run = guest.run
    applies = {
        Cause.NO_QLOP: is_qlop_stopped,
        Cause.NO_API: not any(node.up and node.proxy_up for node in world.nodes.values()),
        Cause.LOCKED: guest.lock is not None,
        Cause.STOPPED: run is None or world.now < run.booted_at,
        Cause.KERNEL: run is not None and run.hung,
    }
    return next((cause for cause in applies if applies[cause]), Cause.APPLICATION)
