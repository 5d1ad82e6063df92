"""List what is down. Each outage is an entry in the list of problems."""

from qlop.model.messages.text import first_names
from qlop.model.status.fleet_report import COMMIT_WAITING
from qlop.model.status.guest_outage import failing_since
from qlop.model.status.guest_record import GuestRecord, GuestRecords, State
from qlop.model.status.node_outage import node_outages
from qlop.model.status.outage import CLUSTER, HIDES_OTHERS, Cause, Outage
from qlop.model.status.status import ObjectStatus, Status
from qlop.model.verdict import held_in


def outages(status: Status) -> tuple[Outage, ...]:
    """Return what is down: the cluster, nodes, the guests of the manifests, then routes.

    Each subject is listed once. Planned interruptions are left out.
    The caller checks whether the status itself is too old.
    """
    found = cluster_outages(status)
    if status.is_read:
        found += node_outages(status)
        found += network_outages(status)
        for guest in GuestRecords(status).unusual:
            if guest.declared and guest.outage and guest.state is State.DOWN:
                found.append(guest.outage)
        found += route_outages(status)
    return tuple(found)


def cluster_outages(status: Status) -> list[Outage]:
    """Return the outage that hides the state of all guests, if there is one."""
    if (unknown := _of_cluster(status)) is not None:
        return [unknown]
    return [_no_answers()] if status.is_unreachable else []


def network_subject(network: str) -> str:
    """Return the subject of the outage of a network."""
    return f"network {network}"


def network_outages(status: Status) -> list[Outage]:
    """Return the networks in which all checked guests are silent."""
    if not any(health.lost_network for health in status.healths):
        return []
    guests: dict[str, list[GuestRecord]] = {}
    for guest in GuestRecords(status).unusual:
        if guest.health is not None and guest.health.lost_network:
            guests.setdefault(guest.health.lost_network, []).append(guest)
    return [
        Outage(
            subject=network_subject(network),
            cause=Cause.NETWORK_LOST,
            message=f"No checked guest in the network {network} answers.",
            detail=f"PVE shows them as running: {first_names([one.label for one in silent], 5)}."
            " Their users may be cut off, or only qlop.",
            remedy="Check the switch, the router and the firewall of this network.",
            since=min(
                failing_since(status, guest.vmid, guest.health) for guest in silent if guest.health
            ),
            failed_for=max(one.health.failed_for for one in silent if one.health),
        )
        for network, silent in sorted(guests.items())
    ]


def route_outages(status: Status) -> list[Outage]:
    """Return the routes of load balancers that do not work."""
    return [*filter(None, map(_of_route, status.objects))]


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
        is_reported = guest.name in down or (health is not None and health.is_cut_off)
        if guest.name in status.unseen and not is_reported:
            reason = health or held
            found[guest.name] = reason.message if reason else ""
    return found
