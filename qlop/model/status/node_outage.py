"""Decide which nodes are down."""

from dataclasses import replace
from typing import Final

from qlop.model.features.drain import DrainState
from qlop.model.features.oversight import STAYS_OFF
from qlop.model.ids import NodeName
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed.node import LOST_LINK, OUTSIDE_CLUSTER
from qlop.model.orders.orders import Accept
from qlop.model.status.outage import IF_DEAD_WITH_BUG, Cause, Outage, if_dead
from qlop.model.status.status import NodeStatus, Status
from qlop.model.subject import Subject, SubjectKind
from qlop.model.times.local_time import utc_text

NO_STARTS_OUTSIDE: Final = "PVE starts no guest there until the node is back in the cluster."
JOIN_OR_REMOVE: Final = (
    "Join it in PVE under Datacenter > Cluster, or remove it from `nodes` in the Cluster document."
)
_OTHER_CAUSES: Final = {
    "pvedaemon": "look for a full disk, or a storage that hangs",
    "pveproxy": "check its certificate, and that the other nodes reach its port 8006",
    "pvestatd": "look for a storage that hangs",
    "pve-cluster": "look for a full disk, and check corosync with `systemctl status corosync`",
    "corosync": "see `journalctl -u corosync -u pve-cluster`",
}


def node_subject(name: NodeName) -> str:
    """Return the subject of a node's problems."""
    return str(Subject(SubjectKind.NODE, name))


def node_outages(status: Status) -> list[Outage]:
    """Return the offline nodes that nobody has accepted."""
    accepted = {
        order.subject
        for order in status.orders
        if isinstance(order, Accept) and order.risk == STAYS_OFF
    }
    outages = [offline_outage(node, status) for node in offline_nodes(status)]
    return [outage for outage in outages if outage.subject not in accepted]


def offline_nodes(status: Status) -> list[NodeStatus]:
    """Return the nodes that are missed. A drained node may be off, and one that answers is not."""
    drained = {
        drain.node
        for drain in status.drains
        if drain.state is DrainState.DRAINED or drain.has_left
    }
    absent = [node for node in status.nodes if not (node.online or node.hides_guests)]
    return [node for node in absent if node.name not in drained]


def with_proven_outages(status: Status) -> Status:
    """Return the status for lasting records. A node that was not asked yet may still run."""
    nodes = []
    for node in status.nodes:
        may_run = not (node.online or node.is_judged)
        nodes.append(replace(node, hides_guests=True) if may_run else node)
    return status if tuple(nodes) == status.nodes else replace(status, nodes=tuple(nodes))


def offline_outage(node: NodeStatus, status: Status) -> Outage:
    """Return the outage of an offline node."""
    name = node.name
    outage = Outage(
        subject=node_subject(name),
        cause=Cause.NODE_OFFLINE,
        message=f"Node {name} is offline.",
        remedy="Check the power and the network of the node.",
        node=name,
    )
    if not node.is_member:
        outage = replace(
            outage,
            message=f"Node {name} is not in the cluster.",
            detail="The manifests list it, but it has not joined yet, or was removed.",
            remedy=JOIN_OR_REMOVE,
        )
    elif node.shut_down_at is not None:
        outage = replace(
            outage,
            detail=f"It was shut down at {utc_text(node.shut_down_at)}.",
            remedy="If it is not rebooting, turn it on again.",
        )
    if any(
        guest.node == name and not (guest.orphan or guest.is_kept) for guest in status.subjects
    ):
        next_step = f" {IF_DEAD_WITH_BUG}" if status.lacks_plan else if_dead(name)
        return replace(outage, remedy=Remedy(outage.remedy, next_step))
    return outage


def service_outage(node: NodeStatus) -> Outage:
    """Return the outage of the silent service of a node."""
    service = node.silent_service
    outage = Outage(
        subject=node_subject(node.name),
        cause=Cause.NODE_SERVICE,
        message=f"The service {service} of node {node.name} does not work.",
        detail="The node is online. Its guests may still run, but their state is unknown.",
        since=node.silent_since,
        node=node.name,
    )
    if node.was_off:
        outage = replace(outage, detail=f"The node answers again. {NO_STARTS_OUTSIDE}")
    elif service in OUTSIDE_CLUSTER:
        outage = replace(
            outage,
            detail="The node answers, although PVE shows it as offline. Its guests may still run."
            " If it has guests in PVE HA, it may reset itself.",
        )
    if service == LOST_LINK:
        return replace(
            outage,
            message=f"Node {node.name} has lost its link to the cluster.",
            remedy=f"On {node.name}, run `systemctl status corosync pve-cluster`, and check the"
            " network of the cluster with `corosync-cfgtool -s`.",
        )
    remedy = Remedy(
        "Run ",
        command("systemctl", "restart", service),
        f" on {node.name}, over SSH or at its console. This stops no guest."
        f" If it does not help, {_OTHER_CAUSES[service]}.",
    )
    return replace(outage, remedy=remedy)
