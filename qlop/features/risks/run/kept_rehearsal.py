"""Keep the plans for the failure of each node, until their inputs change."""

from collections.abc import Callable
from datetime import datetime, timedelta

from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.site_restore import Rehearsal
from qlop.model.units import GIB

Rehearse = Callable[[PlanInput, Plan | None], Rehearsal]
"""The planner of ``qlop restore --node``, which features may not import."""

PAUSE_PER_GUEST = timedelta(milliseconds=100)
SMALL_SITE = 100
"""On a site with more guests, something changes in each cycle. So the plans get a pause."""


class KeptRehearsal:
    """The last plans, and the inputs for which they are valid."""

    def __init__(self, rehearse: Rehearse) -> None:
        self._rehearse = rehearse
        self._inputs: tuple[object, ...] = ()
        self._paused_at: datetime | None = None
        self._rows: Rehearsal = {}

    def current(self, source: PlanInput, cycle: Plan | None) -> Rehearsal:
        """Return the plan for each guest. It is the same object while nothing changes."""
        observed = source.observed
        pause = PAUSE_PER_GUEST * max(0, len(observed.guests) - SMALL_SITE)
        if self._paused_at is not None and abs(source.now - self._paused_at) < pause:
            return self._rows
        inputs = _inputs_of(source, cycle)
        if inputs != self._inputs:
            self._inputs, self._rows = inputs, self._rehearse(source, cycle)
            self._paused_at = source.now if observed.listed_backups is not None else None
        return self._rows


def _inputs_of(source: PlanInput, cycle: Plan | None) -> tuple[object, ...]:
    observed = source.observed
    return (
        source.desired.revision,
        in_force(source.orders, source.now),
        source.history.last_known,
        cycle.left_off if cycle is not None else None,
        observed.guests,
        [(node.online, node.maintenance, node.memory_bytes) for node in observed.nodes.values()],
        {
            place: (seen.active, seen.free_bytes // GIB)
            for place, seen in observed.storages.items()
        },
        observed.listed_backups,
        observed.opened_backups,
        observed.hidden_backups,
        observed.disabled_storages,
        observed.storage_servers,
        observed.reused_vmids,
        observed.replication,
        observed.offers,
        observed.own_rights,
        observed.node_limits,
        observed.ha_services,
    )
