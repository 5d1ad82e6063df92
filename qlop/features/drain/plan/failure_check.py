"""Keep the result of ``node_failures`` until the cluster changes."""

from datetime import datetime, timedelta

from qlop.features.drain.plan.node_failures import node_failures
from qlop.model.features.drain import NodeFailure
from qlop.model.observed.replication import without_times
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import PlanInput

PAUSE_PER_GUEST = timedelta(milliseconds=20)
"""A cluster that keeps changing is checked less often if it is large: every minute at 3,000."""

SPACE_STEPS = 50
"""The free space of a storage counts as changed after about 2 % of its size."""


class FailureCheck:
    """The last result, and the state of the cluster for which it is valid."""

    def __init__(
        self, inputs: PlanInput | None = None, found: tuple[NodeFailure, ...] = ()
    ) -> None:
        """Begin with the result that another check has ``found`` for ``inputs``."""
        self._state = _state_of(inputs) if inputs is not None else ()
        self._checked_at: datetime | None = None
        self._found = found

    def current(self, inputs: PlanInput) -> tuple[NodeFailure, ...]:
        """Return what would happen if each node failed."""
        observed = inputs.observed
        if not observed.complete:
            return ()
        pause = PAUSE_PER_GUEST * len(observed.guests)
        if (
            self._found
            and self._checked_at is not None
            and abs(inputs.now - self._checked_at) < pause
        ):
            return self._found
        state = _state_of(inputs)
        if state != self._state:
            self._checked_at, self._found = inputs.now, node_failures(inputs)
        self._state = state
        return self._found


def _state_of(inputs: PlanInput) -> tuple[object, ...]:
    observed = inputs.observed
    return (
        inputs.desired.revision,
        inputs.orders.drains,
        in_force(inputs.orders, inputs.now).suspensions,
        observed.guests,
        observed.node_limits,
        observed.offers,
        observed.ha_services,
        observed.votes,
        observed.ceph,
        without_times(observed.replication),
        {
            name: (one.online, one.maintenance, one.memory_bytes, one.cores)
            for name, one in observed.nodes.items()
        },
        {
            key: (
                one.active,
                one.content,
                one.shared,
                SPACE_STEPS * one.free_bytes // max(1, one.total_bytes),
            )
            for key, one in observed.storages.items()
        },
    )
