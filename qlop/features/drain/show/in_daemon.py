"""What the daemon shows of nodes in maintenance, and of the room for a failure."""

from functools import partial

from qlop.model.features.drain import MAINTENANCE_INTERRUPTED, DrainState, MoveState
from qlop.model.problem import Topic, of_findings
from qlop.model.status import Status
from qlop.text.gauge import Series, StatusGauge, of_each


def _states(status: Status) -> Series:
    for drain in status.drains:
        for state in DrainState:
            yield (drain.node, state.value), drain.state is state


def _guests(status: Status) -> Series:
    for drain in status.drains:
        for state in MoveState:
            yield (drain.node, state.value), sum(guest.state is state for guest in drain.guests)


problems = partial(of_findings, MAINTENANCE_INTERRUPTED, Topic.HOLDS)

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
