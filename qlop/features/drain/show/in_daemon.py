"""What the daemon shows of nodes in maintenance, and of the room for a failure."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

from qlop.features.drain.show.drain import guest_text, summary_text
from qlop.model.features.drain import DrainState, MoveState, NodeDrain
from qlop.model.messages.remedy import Remedy, command
from qlop.model.orders.orders import Drain
from qlop.model.status.needs import Need, need_of
from qlop.model.status.problem import Problem, Problems, Proof
from qlop.model.status.status import Status
from qlop.model.status.topic import Topic
from qlop.model.text.gauge import Series, StatusGauge, of_each
from qlop.model.verdict import Hold

REMINDER_AFTER = timedelta(days=1)
Holds = set[tuple[str, Hold | None]]
"""The guests whose hold is a problem of its own, with its message and its remedy."""


def problems(status: Status, others: Sequence[Problem]) -> list[Problem]:
    """Return the nodes in maintenance, and their blocked guests unless a request names them."""
    if not status.drains:
        return []
    told = {one.subject for one in others if one.request or one.hold is Hold.DRAIN}
    holds = {(other.subject, other.hold) for other in others if other.is_shown}
    own = (found for drain in status.drains for found in _of_drain(drain, told, holds))
    return [*own, *_forgotten(status)]


def _forgotten(status: Status) -> Problems:
    """Yield a reminder of each old drain. Only a person knows whether the work is done."""
    ordered = {one.node: one for one in status.orders if isinstance(one, Drain)}
    for drain in status.drains:
        order = ordered.get(drain.node)
        if order is None or drain.is_declared or status.at - order.at < REMINDER_AFTER:
            continue
        yield Problem(
            key=f"old-drain/{drain.node}",
            code="drain",
            subjects=(drain.node,),
            need=Need.PERSON,
            proof=Proof.DRAIN,
            title=f"Node {drain.node} is still in maintenance.",
            message=f"{order.by} drained it over a day ago, and it gets no guests.",
            remedy=Remedy(
                "If the work is done: ",
                command("qlop", "revoke", drain.node),
                ". For longer work, list the node under `maintenance` in the Cluster document.",
            ),
        )


def _of_drain(drain: NodeDrain, told: set[str], holds: Holds) -> Problems:
    cause = f" ({drain.cause})" if drain.cause else ""
    remedy: str = Remedy("To end it: ", command("qlop", "revoke", drain.node), ".")
    if drain.is_declared or drain.state is DrainState.RETURNING:
        remedy = "To end it, change the Cluster document." if drain.is_declared else ""
    need = need_of(DrainState.DRAINED if drain.has_left else drain.state)
    node = Problem(
        key=f"drain/{drain.node}",
        code="drain",
        subjects=(drain.node,),
        need=need,
        proof=Proof.DRAIN,
        title=f"The drain of node {drain.node} is blocked." if need is Need.PERSON else "",
        message=summary_text(drain, is_beside_name=True) + cause,
        remedy=remedy,
        details=tuple(f"{one.name}: {one.message}" for one in drain.guests[:3]),
    )
    yield node
    for guest in drain.guests:
        if guest.state is MoveState.BLOCKED and guest.name not in told:
            message = guest_text(guest)
            remedy = guest.remedy
            if guest.hold and (guest.name, guest.hold) in holds:
                message = f"has not moved for the drain of {drain.node}."
                remedy = ""
            yield replace(
                node, subjects=(guest.name,), message=message, remedy=remedy, part_of=(node.key,)
            )


def node_failures(status: Status) -> Problems:
    """Yield the guests that PVE HA could start on a node without their disks."""
    for failure in status.node_failures:
        for guest in failure.without_ha_rule:
            yield Problem(
                key=f"ha-rule/{guest.vmid}",
                code="spare",
                subjects=(failure.node,),
                cause=str(guest.vmid),
                other_names=(guest.name, str(guest.vmid)),
                title=f"{guest.name} needs a rule of PVE HA.",
                message=guest.message,
                remedy=guest.remedy,
                topic=Topic.BACKUPS,
                proof=Proof.HA_RULE,
                risk="no-ha-rule",
            )


def _states(status: Status) -> Series:
    for drain in status.drains:
        for state in DrainState:
            yield (drain.node, state.value), drain.state is state


def _guests(status: Status) -> Series:
    for drain in status.drains:
        for state in MoveState:
            yield (drain.node, state.value), sum(guest.state is state for guest in drain.guests)


_of_drains = of_each("drain", ("node",), lambda now: (((one.node,), one) for one in now.drains))

GAUGES = (
    StatusGauge(
        "node_failure_unplaced_guests",
        "Guests that would have no place if the node failed.",
        ("node",),
        lambda status: (((one.node,), len(one.unplaced)) for one in status.node_failures),
    ),
    StatusGauge(
        "node_failure_local_disk_guests",
        "Guests that would need a replica or a restore if the node failed.",
        ("node",),
        lambda status: (((one.node,), len(one.with_local_disks)) for one in status.node_failures),
    ),
    StatusGauge(
        "drain_state",
        "1 for the state of a node in maintenance; no series for other nodes.",
        ("node", "state"),
        _states,
    ),
    StatusGauge(
        "drain_guests",
        "Guests that still have to leave the node, or to return.",
        ("node", "state"),
        _guests,
    ),
    _of_drains(
        "remaining_bytes",
        "Data that must still be copied for the drain of the node, or for the"
        " return of its guests.",
        lambda one: one.copy_bytes,
    ),
    _of_drains(
        "remaining_seconds",
        "Expected time until all guests have left the node, or have returned to it.",
        lambda one: one.expected_s,
    ),
)
