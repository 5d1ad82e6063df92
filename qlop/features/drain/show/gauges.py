"""The gauges of nodes in maintenance, and of the room for a failure."""

from collections.abc import Callable

from qlop.model.plan.drain import DrainState, MoveState, NodeDrain
from qlop.model.status import Status
from qlop.text.gauge import Series, StatusGauge


def _states(status: Status) -> Series:
    for drain in status.drains:
        for state in DrainState:
            yield (drain.node, state.value), drain.state is state


def _guests(status: Status) -> Series:
    for drain in status.drains:
        for state in MoveState:
            yield (drain.node, state.value), sum(guest.state is state for guest in drain.guests)


def _of_drains(name: str, text: str, value: Callable[[NodeDrain], float]) -> StatusGauge:
    return StatusGauge(
        name, text, ("node",), lambda status: (((one.node,), value(one)) for one in status.drains)
    )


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
        "drain_remaining_bytes", "Data of these guests to copy.", lambda one: one.copy_bytes
    ),
    _of_drains(
        "drain_remaining_seconds",
        "Expected time until they have moved.",
        lambda one: one.expected_s,
    ),
)
