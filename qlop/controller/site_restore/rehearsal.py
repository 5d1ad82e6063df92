"""Make the plan of ``qlop restore --node`` for each node while it still works."""

from collections.abc import Mapping
from dataclasses import replace
from itertools import product
from math import prod
from typing import Final

from qlop.controller.site_restore import new_home, without_node
from qlop.controller.site_restore.node_plan import NodePlan
from qlop.controller.site_restore.site_plan import Wishes
from qlop.model.ids import NodeName, VmId
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.site_restore import Comeback, Rehearsal, Way

HA_OUTCOMES_MAX: Final = 16
"""Each costs a plan. With more, the memory of a guest is reserved on each node that PVE HA may take."""


def rehearse(source: PlanInput, cycle: Plan | None) -> Rehearsal:
    """Return the plan for each guest of a working node, from the data that the status has."""
    source = without_node.with_answers(source, cycle)
    nodes = {guest.node for guest in source.observed.guests.values()}
    rows: dict[VmId, Comeback] = {}
    for node in sorted(filter(source.observed.is_online, nodes)):
        rows |= _of_node(without_node.after_failure(source, node), cycle, node)
    return rows


def _of_node(source: PlanInput, cycle: Plan | None, node: NodeName) -> dict[VmId, Comeback]:
    """Return the worst row of each guest, whichever nodes PVE HA chooses."""
    plans = [NodePlan(source, cycle, Wishes(node=node))]
    if outcomes := _ha_outcomes(plans[0]):
        plans = [NodePlan(source, cycle, Wishes(node=node), choices) for choices in outcomes]
    rows: dict[VmId, Comeback] = {}
    for plan in plans:
        for row, stranded in plan.rows():
            if not stranded.has_left:
                vmid = stranded.guest.vmid
                rows[vmid] = _worse(rows.get(vmid, row), row)
    return rows


def _ha_outcomes(plan: NodePlan) -> list[Mapping[VmId, NodeName]]:
    """Return each way in which PVE HA may spread its guests, if memory is short enough to matter."""
    guests, observed = plan.stranded.values(), plan.source.observed
    choices = {guest.guest.vmid: plan.ha_nodes(guest) for guest in guests if plan.ha_nodes(guest)}
    if not 1 < prod(map(len, choices.values())) <= HA_OUTCOMES_MAX:
        return []
    needed = sum(map(new_home.memory_of, guests))
    online = filter(observed.is_online, observed.nodes)
    if all(plan.builder.capacity.memory_free(node) >= needed for node in online):
        return []
    return [dict(zip(choices, nodes, strict=True)) for nodes in product(*choices.values())]


def _worse(first: Comeback, second: Comeback) -> Comeback:
    """Return the row that needs more of a person, with the copy that loses more."""
    row = max(first, second, key=lambda row: (row.stays, bool(row.chore), row.way is not Way.HA))
    if first.copy is None or second.copy is None:
        return replace(row, copy=None)
    return replace(row, copy=first.copy.or_worse(second.copy))
