"""Decide what is down, and why. Each outage is an entry in the list of problems."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime
from enum import Enum

from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.features.drain import DrainState
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.ids import NodeName
from qlop.model.messages.remedy import Command, Remedy, command
from qlop.model.status.fleet_report import COMMIT_WAITING
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus
from qlop.model.subject import Subject, SubjectKind
from qlop.model.verdict import Act, Held, Hold, held_in

CLUSTER = "cluster"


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
    HUNG = "hung"


HIDES_OTHERS = frozenset({Cause.CLUSTER_UNREADABLE, Cause.NO_QUORUM, Cause.NO_GUEST_ANSWERS})
"""With these causes, other outages may be unknown. One that is not listed may not have ended."""


@dataclass(frozen=True, slots=True, kw_only=True)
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
    node: NodeName | None = None
    since: datetime | None = None


def outages(status: Status) -> tuple[Outage, ...]:
    """Return what is down: the cluster, nodes, guests, then routes. Each subject is listed once.

    Planned interruptions are left out: a reboot by qlop, a backup, a new guest, a drained node,
    a guest that a person has shut down and that qlop leaves off.
    The caller checks whether the status itself is too old.
    """
    if (unknown := _of_cluster(status)) is not None:
        return (unknown,)
    offline = [node.name for node in status.nodes if not node.online]
    found = [_no_answers()] if status.is_unreachable else []
    drained = {
        one.node for one in status.drains if one.state is DrainState.DRAINED or one.has_left
    }
    found += [_of_node(name, status) for name in offline if name not in drained]
    online = {node.name for node in status.nodes if node.online}
    guests = (_of_guest(guest, status, online) for guest in status.subjects)
    return (*found, *filter(None, guests), *filter(None, map(_of_route, status.objects)))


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


def _of_cluster(status: Status) -> Outage | None:
    """Return why the state of the guests is unknown, None if it is known."""
    if status.is_read:
        return None
    if status.has_lost_quorum:
        offline = ", ".join(node.name for node in status.nodes if not node.online)
        return Outage(
            subject=CLUSTER,
            cause=Cause.NO_QUORUM,
            message="The cluster has no quorum.",
            detail=f"These nodes do not answer: {offline}." if offline else "",
            remedy="Run `pvecm status` on a node, and bring the missing nodes back.",
        )
    return Outage(
        subject=CLUSTER,
        cause=Cause.CLUSTER_UNREADABLE,
        message="The state of the cluster is unknown.",
        detail=status.stalled or "; ".join(status.gaps),
        remedy="See `qlop fleet status`."
        if status.commit is None and any(one.code == COMMIT_WAITING for one in status.findings)
        else "Run `qlop doctor`.",
        since=status.observed_at,
    )


def _no_answers() -> Outage:
    return Outage(
        subject=CLUSTER,
        cause=Cause.NO_GUEST_ANSWERS,
        message="No guest answers its health checks.",
        remedy="Check that qlop can reach the networks of the guests.",
    )


def restore_command(node: NodeName) -> Command:
    """Return the command that brings the managed guests of a dead node back."""
    return command("qlop", "restore", "--node", node)


def _if_dead(node: NodeName) -> Remedy:
    return Remedy(" If it is dead, ", restore_command(node), " starts its guests on other nodes.")


def offline_remedy(node: NodeName) -> Remedy:
    """Return what a person can do for the guests of an offline node."""
    return Remedy(f"Bring node {node} back.", _if_dead(node))


def _of_node(name: NodeName, status: Status) -> Outage:
    found = Outage(
        subject=str(Subject(SubjectKind.NODE, name)),
        cause=Cause.NODE_OFFLINE,
        message=f"Node {name} is offline.",
        remedy="Check the power and the network of the node.",
        node=name,
    )
    if any(one.node == name and not (one.orphan or one.is_kept) for one in status.subjects):
        return replace(found, remedy=Remedy(found.remedy, _if_dead(name)))
    return found


def _of_route(route: ObjectStatus) -> Outage | None:
    held = held_in(route.verdict)
    if held is None or not held.is_outage:
        return None
    _, guest, service = route.name.split("/")
    return Outage(
        subject=route.name,
        cause=Cause.ROUTE_DOWN,
        message=f"Service {service} can't be reached through the load balancer {guest}.",
        detail=held.message,
        remedy=held.remedy,
    )


def _of_guest(guest: SubjectStatus, status: Status, online: set[NodeName]) -> Outage | None:
    if not guest.is_in_service:
        return None
    held, since = held_in(guest.verdict), None
    detail = held.message if held is not None else ""
    if (
        status.nodes and guest.node is not None and guest.node not in online
    ):  # It may have been removed.
        cause, state = Cause.ON_OFFLINE_NODE, f"is on node {guest.node}, which is offline"
    elif guest.was_deleted or (held is not None and held.reason is Hold.MISSING):
        cause, state = Cause.MISSING, "is missing"
        if isinstance(guest.verdict, Act) and not detail:
            detail = "It no longer exists in PVE. qlop plans to restore it, or to create it again."
    elif guest.power in {Power.STOPPED, Power.PAUSED, Power.SUSPENDED}:
        if guest.is_interrupted and guest.name not in status.unhealthy:
            return None
        cause, state = Cause.NOT_RUNNING, "is not running"
    elif guest.name in status.unhealthy and guest.health is not None:
        if guest.health.no_guest_answers:
            return None
        cause, state = Cause.UNHEALTHY, "is unhealthy"
        detail, since = guest.health.message, guest.health.since
        if guest.health.condition is Condition.UNKNOWN:
            detail = f"It has failed a check, and its health is now unknown: {detail}"
    else:
        return None
    return Outage(
        subject=guest.name,
        cause=cause,
        message=f"Guest {guest.name} {state}.",
        detail=detail,
        remedy=_remedy(guest, held) if held is not None else _remedy_without_hold(guest, cause),
        node=guest.node,
        since=since,
    )


def _remedy_without_hold(guest: SubjectStatus, cause: Cause) -> str:
    details = f"For details: `qlop explain {guest.name}`."
    actions = guest.verdict.actions if isinstance(guest.verdict, Act) else ()
    if any(does(one, Verb.START, guest.name) for one in actions):
        return f"qlop plans to start it. {details}"
    if cause is Cause.UNHEALTHY:
        return f"Look for the cause in the console of the guest. {details}"
    return details


def _remedy(guest: SubjectStatus, held: Held) -> str:
    """Return the remedy of a hold for a guest that is down. These holds don't repair it."""
    if held.reason not in {Hold.FROZEN, Hold.SUSPENDED, Hold.VERIFYING}:
        return held.remedy
    rest = "" if held.reason is Hold.VERIFYING else held.way_out or held.remedy
    return f"Check the guest: `qlop explain {guest.name}`. {rest}".strip()


def subjects_down(status: Status) -> frozenset[str] | None:
    """Return the subjects of all outages, None if the state of the cluster is unknown."""
    found = [one for one in outages(status) if one.cause is not Cause.NO_GUEST_ANSWERS]
    if any(one.cause in HIDES_OTHERS for one in found):
        return None
    return frozenset(one.subject for one in found)


def unseen_guests(status: Status) -> dict[str, str]:
    """Return why it is unknown whether guests work. Those with a known outage are left out."""
    down = subjects_down(status) if status.unseen else None
    if down is None:
        return {}
    found: dict[str, str] = {}
    for guest in status.subjects:
        health, held = guest.health, held_in(guest.verdict)
        is_reported = guest.name in down or (health is not None and health.no_guest_answers)
        if guest.name in status.unseen and not is_reported:
            found[guest.name] = health.message if health else held.message if held else ""
    return found
