"""Decide which nodes are down."""

from dataclasses import replace

from qlop.model.features.drain import DrainState
from qlop.model.ids import NodeName
from qlop.model.messages.remedy import Remedy
from qlop.model.status.outage import Cause, Outage, if_dead
from qlop.model.status.status import Status
from qlop.model.subject import Subject, SubjectKind


def node_outages(status: Status) -> list[Outage]:
    """Return the offline nodes. A drained node may be off."""
    drained = {
        one.node for one in status.drains if one.state is DrainState.DRAINED or one.has_left
    }
    offline = [node.name for node in status.nodes if not node.online]
    return [_of_node(name, status) for name in offline if name not in drained]


def _of_node(name: NodeName, status: Status) -> Outage:
    found = Outage(
        subject=str(Subject(SubjectKind.NODE, name)),
        cause=Cause.NODE_OFFLINE,
        message=f"Node {name} is offline.",
        remedy="Check the power and the network of the node.",
        node=name,
    )
    if any(one.node == name and not (one.orphan or one.is_kept) for one in status.subjects):
        return replace(found, remedy=Remedy(found.remedy, if_dead(name)))
    return found
