"""Make the plan that more orders would give. No order is stored."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace

from qlop.cycle.controller.cycle import CycleRunner
from qlop.cycle.planner import planner
from qlop.model.orders.active_orders import not_revoked, orders_of
from qlop.model.orders.orders import Order
from qlop.model.plan.plan import Plan
from qlop.model.plan.questions import Questions
from qlop.ports import ErrorKind, PortError
from qlop.prediction import preview


async def beside_cycles(
    runner: CycleRunner, more: Sequence[Order], request_cycle: Callable[[], None]
) -> Plan:
    """Return the plan with ``more`` orders. The cycles of ``runner`` read what it needs.

    Raises:
        PortError: if the cluster can't be read completely, or the manifests have errors.
    """

    async def plan(also_read: Questions) -> Plan:
        last = runner.last
        assert last is not None, "the daemon takes orders only after its first cycle"
        if (problem := preview.problem_of(last)) or last.inputs is None or last.plan is None:
            raise PortError(ErrorKind.NOT_FOUND, problem)
        orders = orders_of(not_revoked([*last.inputs.orders, *more]))
        made = await asyncio.to_thread(planner.what_if, replace(last.inputs, orders=orders))
        if not made.questions.is_answered_by(last.plan.questions.joined(also_read)):
            raise preview.UnreadError(made.questions)
        return made

    return await preview.with_reads(runner, plan, request_cycle, preview.READ_ROUNDS)
