"""Describe something that is down. Each outage is an entry in the list of problems."""

from collections.abc import Collection
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.ids import NodeName
from qlop.model.messages.remedy import Command, Remedy, command
from qlop.model.value_class import value_class

CLUSTER = "cluster"
HA_RECOVERS = (
    "No action needed: PVE HA fences the node and starts this guest on"
    " another one, which takes two to four minutes. To follow the recovery:"
    " `ha-manager status`."
)


class Cause(Enum):
    """Why something counts as down."""

    CLUSTER_UNREADABLE = "cluster-unreadable"
    NO_QUORUM = "no-quorum"
    NO_GUEST_ANSWERS = "no-guest-answers"
    NODE_OFFLINE = "node-offline"
    ON_OFFLINE_NODE = "on-offline-node"
    MISSING = "missing"
    NOT_RUNNING = "not-running"
    UNHEALTHY = "unhealthy"
    ROUTE_DOWN = "route-down"
    THIN_METADATA = "thin-metadata"
    HUNG = "hung"
    NODE_SERVICE = "node-service"
    TWIN = "twin"
    NETWORK_LOST = "network-lost"

    @property
    def noun(self) -> str:
        """Return what a headline counts for this cause."""
        return _NOUNS.get(self, "guest")


_NOUNS = {
    Cause.NODE_OFFLINE: "node",
    Cause.NODE_SERVICE: "PVE service",
    Cause.ROUTE_DOWN: "route",
    Cause.NETWORK_LOST: "network",
    Cause.THIN_METADATA: "storage",
}

HIDES_OTHERS = frozenset({Cause.CLUSTER_UNREADABLE, Cause.NO_QUORUM, Cause.NO_GUEST_ANSWERS})
"""With these causes, other outages may be unknown. One that is not listed may not have ended."""


@value_class
class Outage:
    """Something that is down. ``subject`` is a guest, a node, a route or ``cluster``, as in events.

    ``message`` is one sentence that names the subject. ``detail`` has further facts and ``remedy``
    says what a person can do; both may be empty. ``since`` is None if the beginning is unknown.
    """

    subject: str
    cause: Cause
    message: str
    detail: str = ""
    remedy: str = ""
    advice: str = ""
    """The part of ``remedy`` that is about the silence of a guest. No hold says that."""
    node: NodeName | None = None
    since: datetime | None = None
    failed_for: timedelta = timedelta()
    """For so long its checks have failed at least. This is part of the delay of its message."""
    follows_plan: bool = False
    """The remedy is that of the guest's hold, or says what qlop is about to do."""


def with_guests(found: Collection[Outage]) -> list[tuple[Outage, list[str]]]:
    """Return the outages for people: the guests of an offline node are only named with it."""
    nodes: dict[NodeName | None, list[str]] = {}
    groups = []
    for outage in found:
        if outage.cause is Cause.NODE_OFFLINE:
            groups.append((outage, nodes.setdefault(outage.node, [])))
        elif outage.cause is Cause.ON_OFFLINE_NODE and outage.node in nodes:
            nodes[outage.node].append(outage.subject)
        else:
            groups.append((outage, []))
    return groups


def restore_command(node: NodeName) -> Command:
    """Return the command that brings the managed guests of a dead node back."""
    return command("qlop", "restore", "--node", node)


def if_dead(node: NodeName) -> Remedy:
    """Return the sentence that names the command for a dead node."""
    return Remedy(" If it is dead, ", restore_command(node), " starts its guests on other nodes.")


IF_MISSING_WITH_BUG = "If the guest is needed now, restore its backup in PVE."
IF_DEAD_WITH_BUG = (
    "If it is dead, qlop can restore its guests only after the bug in qlop has ended. For the"
    " steps in PVE, see docs/emergencies/bug-in-qlop.md."
)


def offline_remedy(node: NodeName) -> Remedy:
    """Return what a person can do for the guests of an offline node."""
    return Remedy(f"Bring node {node} back.", if_dead(node))
