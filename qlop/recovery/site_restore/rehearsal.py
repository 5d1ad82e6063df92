"""Make the plan of ``qlop restore --node`` for each node while it still works."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import product
from math import prod
from typing import Final, override

from qlop.model.ids import NodeName, VmId
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.plan.site_restore import Comeback, RehearsalSteps, Way
from qlop.recovery.site_restore import new_home, without_node
from qlop.recovery.site_restore.node_plan import NodePlan
from qlop.recovery.site_restore.site_plan import Wishes
from qlop.recovery.site_restore.stranded import Stranded
from qlop.rules.builder.plan_builder import PlanBuilder

HA_OUTCOMES_MAX: Final = 16
"""Each costs a plan. With more, the memory of a guest is reserved on each node that PVE HA may take."""


class _BuilderWithoutQuestions(PlanBuilder):
    @override
    def ask(self, more: Questions) -> None:
        """Collect nothing, because a rehearsal reads nothing."""


class _RehearsedPlan(NodePlan):
    """A plan that is complete only after the caller has run its ``steps``."""

    _builder_class: type[PlanBuilder] = _BuilderWithoutQuestions

    def __init__(
        self,
        inputs: PlanInput,
        cycle: Plan | None,
        node: NodeName,
        ha_choices: Mapping[VmId, NodeName],
        backup_rows: dict[VmId, Comeback],
    ) -> None:
        """Assume that PVE HA takes ``ha_choices``. The plans of a node share ``backup_rows``."""
        self._ha_choices, self._backup_rows = ha_choices, backup_rows
        super().__init__(inputs, cycle, Wishes(node=node))

    @override
    def _take(self, steps: Iterator[None]) -> None:
        self.steps = steps

    @override
    def ha_nodes(self, stranded: Stranded) -> tuple[NodeName, ...]:
        if stranded.guest.vmid in self._ha_choices:
            return (self._ha_choices[stranded.guest.vmid],)
        return super().ha_nodes(stranded)

    @override
    def _backup_row(self, stranded: Stranded) -> Comeback:
        vmid = stranded.guest.vmid
        if vmid not in self._backup_rows:
            self._backup_rows[vmid] = super()._backup_row(stranded)
        return self._backup_rows[vmid]


def rehearse(inputs: PlanInput, cycle: Plan | None) -> RehearsalSteps:
    """Return the plan for each guest of a working node, from the data that the status has."""
    inputs = without_node.with_answers(inputs, cycle)
    nodes = {guest.node for guest in inputs.observed.guests.values()}
    rows: dict[VmId, Comeback] = {}
    for node in sorted(filter(inputs.observed.is_online, nodes)):
        rows |= yield from _of_node(without_node.after_failure(inputs, node), cycle, node)
    return rows if cycle is None else _with_bugs(rows, cycle)


def _with_bugs(rows: dict[VmId, Comeback], cycle: Plan) -> dict[VmId, Comeback]:
    """Return the rows, in which no guest comes back by qlop while a bug holds it."""
    for vmid, row in rows.items():
        if row.name in cycle.unplanned and row.hold is None:
            rows[vmid] = row.needing("A bug in qlop keeps it from planning this guest.")
    return rows


def _of_node(inputs: PlanInput, cycle: Plan | None, node: NodeName) -> RehearsalSteps:
    """Return the worst row of each guest, whichever nodes PVE HA chooses."""
    backup_rows: dict[VmId, Comeback] = {}
    plan = _RehearsedPlan(inputs, cycle, node, {}, backup_rows)
    yield from plan.steps
    outcomes = _ha_outcomes(plan)
    if not outcomes:
        return _rows_of(plan)
    rows: dict[VmId, Comeback] = {}
    for choices in outcomes:
        plan = _RehearsedPlan(inputs, cycle, node, choices, backup_rows)
        yield from plan.steps
        for vmid, row in _rows_of(plan).items():
            rows[vmid] = _worse(rows.get(vmid, row), row)
    return rows


def _rows_of(plan: NodePlan) -> dict[VmId, Comeback]:
    return {stranded.guest.vmid: row for row, stranded in plan.rows() if not stranded.has_left}


def _ha_outcomes(plan: NodePlan) -> list[Mapping[VmId, NodeName]]:
    """Return each way in which PVE HA may spread its guests, if memory is short enough to matter."""
    guests, observed = plan.stranded.values(), plan.inputs.observed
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
