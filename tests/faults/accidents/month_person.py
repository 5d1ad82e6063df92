"""Add a person to the simulated month, who runs ``qlop restore --node`` and ``qlop failback``.

The plan, the orders, the blocks and the chores are those of qlop. Only the dialogue is left out,
with its search for signs of life: the nodes of this month really have no power.
"""

import asyncio
import itertools
import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any, override

from qlop.cli.client import check_results
from qlop.cli.recovery.follow_site import ORDERED_FOR
from qlop.cycle.command_rules.answers import is_answered
from qlop.cycle.controller import ended_acceptance
from qlop.cycle.controller.cycle import CycleResult, CycleRunner
from qlop.cycle.controller.input_builder import InputBuilder
from qlop.cycle.controller.order_watch import OrderWatch
from qlop.cycle.observer.health.monitor import HealthMonitor
from qlop.cycle.observer.observer import Observer
from qlop.model.action.action_id import approval_key
from qlop.model.history.folds.fold import fold
from qlop.model.ids import NodeName, OrderId
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import Approve, Head, approval_id
from qlop.model.plan import relocation
from qlop.model.plan.failback import Failback
from qlop.model.plan.questions import Questions
from qlop.prediction.preview import problem_of
from qlop.recovery.failback import failback_plan
from qlop.recovery.site_restore import refusals, review, root_work, site_orders
from qlop.recovery.site_restore.node_plan import NodePlan
from qlop.recovery.site_restore.shown_work import ShownWork
from qlop.recovery.site_restore.site_plan import Wishes
from qlop.reporting.render import failback_block, move_block, site_progress
from qlop.reporting.telemetry.clock import SystemIds
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.failback import home_orders
from qlop.rules.new_vmid import chores
from qlop.sources import files
from tests.local_manifests import Manifests
from tests.scenarios.daemon_run import DaemonRun
from tests.scenarios.stage import StoryRun
from tests.scenarios.story import Step
from tests.simulated import node_commands
from tests.simulated.pasted_block import paste
from tests.virtual_time import now_s, pause_process

REACTS_S = 1800.0
"""The person runs the command so long after the death, and again while a guest is not back."""
LOOKS_S = 300.0
"""The person reads the status so long after the restore, and after the return of the node."""

_TYPING_S = 10.0


class RunWithPerson(StoryRun):
    """A month with this person. Its invariants must have the ``MonthRecord`` as ``month``."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self._numbers = itertools.count(1)

    @override
    async def _do(self, step: Step) -> None:
        # A fault hits the same guest as in the other variants, also under a new VMID.
        present = self._invariants.month.present
        what = re.sub(r"\b\d{5}\b", lambda vmid: str(present(int(vmid[0]))), step.what)
        await super()._do(replace(step, what=what))
        match what.split():
            case ["node", node, "down"]:
                self._commands.append(asyncio.create_task(self._bring_back(NodeName(node))))
            case ["node", node, "up"]:
                self._commands.append(asyncio.create_task(self._bring_home(NodeName(node))))
        for task in filter(asyncio.Task.done, self._commands):
            task.result()  # An error must not wait for the end of the month.

    @override
    def _note_cycle(self, result: CycleResult) -> None:
        self._end_orders(result)
        super()._note_cycle(result)

    def _end_orders(self, result: CycleResult) -> None:
        if (source := result.inputs) is not None:
            reasons = relocation.ended(source) | home_orders.ended(source)
            for order in (
                *home_orders.begun(source),
                *ended_acceptance.ends_of(reasons, source.now),
            ):
                self._environment.book.append(order)

    async def _goes_on_after(self, seconds: float) -> bool:
        """Wait, unless the month ends before."""
        if now_s() + seconds >= self._story.until:
            return False
        await asyncio.sleep(seconds)
        self._cluster.advance(self._world_clock.now().timestamp())
        return True

    async def _bring_back(self, node: NodeName) -> None:
        while await self._goes_on_after(REACTS_S) and not self._cluster.world.nodes[node].up:
            if self._invariants.month.waits_for(node):
                self._script.line("> person", f"qlop restore --node {node}")
                try:
                    await self._carry_out(await self._plan(node))
                    await self._do_chores()
                except CommandError as error:
                    self._script.line("> person", f"is refused: {error}")

    @asynccontextmanager
    async def _reader(self, monitor: HealthMonitor | None) -> AsyncIterator[CycleRunner]:
        """Yield what a command uses to read the cluster."""
        around, history = self._environment, fold(self._disk.records)
        observer = Observer(around.api, around.clock)
        try:
            yield CycleRunner(
                manifests=Manifests(lambda: files.load(around.root)),
                observer=observer,
                executor=None,
                history=lambda: history,
                clock=around.clock,
                ids=SystemIds(1),
                is_leading=lambda: True,
                on_event=lambda _: None,
                order_watch=OrderWatch(around.book.orders),
                input_builder=InputBuilder(caller=around.caller, health_monitor=monitor),
            )
        finally:
            await observer.close()

    async def _read(
        self, questions: Callable[[CycleResult], Questions], monitor: HealthMonitor | None = None
    ) -> CycleResult:
        """Read the cluster until a command knows all that it asks, and the results of its checks."""
        async with self._reader(monitor) as runner:
            if monitor is not None:
                await runner.cycle(read_manifests=True, act=False)
                await monitor.wait_until_known(check_results.WAIT_MAX)
            while True:
                seen = await runner.cycle(read_manifests=True, act=False)
                if problem := problem_of(seen):
                    raise CommandError(problem)
                asked = questions(seen)
                if is_answered(asked, runner.reads.also_read, seen.inputs):
                    return seen
                runner.reads.also_read = runner.reads.also_read.joined(asked)

    async def _plan(self, node: NodeName) -> NodePlan:
        wishes = Wishes(node=node)
        seen = await self._read(
            lambda seen: review.questions(NodePlan(seen.inputs, seen.plan, wishes))
        )
        plan = NodePlan(seen.inputs, seen.plan, wishes)
        refusals.check(plan)
        return plan

    async def _carry_out(self, plan: NodePlan) -> None:
        for row in plan.guests:
            self._script.line("> person", f"reads: {row.name} {row.way.value} {row.note}".strip())
        for order in site_orders.orders(plan, self._sign, fold(self._disk.records)):
            self._environment.book.append(order)
        self._notify()
        moves = root_work.pending(plan)
        if moves and await self._goes_on_after(_TYPING_S):
            block = move_block.block(plan.node, moves, plan.inputs.now + relocation.BLOCK_LASTS)
            pasted = paste(self._cluster, block, self._survivor(), wait=self._await_shell)
            self._script.line("> person", f"pastes the block: {'; '.join(pasted.commands)}")
            if pasted.status == 0:
                self._invariants.month.note_moved([move.vmid for move in moves])
            elif not self._cluster.world.nodes[plan.node].up:
                self._invariants.broken.append(f"the block has failed: {pasted.output}")
        if not self._daemons:
            await self._work_without_daemon(plan)

    def _survivor(self) -> str:
        return next(name for name, node in self._cluster.world.nodes.items() if node.up)

    def _sign(self) -> Head:
        now, name = self._world_clock.now(), OrderId(f"person-{next(self._numbers)}")
        return Head(id=name, at=now, by="ani", reason="", until=now + ORDERED_FOR)

    async def _work_without_daemon(self, plan: NodePlan) -> None:
        """Run cycles as the command does. They do only the work of its plan, and heal nothing."""
        shown, is_over = ShownWork(plan), asyncio.Event()
        end = site_progress.EndWatch([row.name for row in plan.guests if not row.stays])

        def on_cycle(result: CycleResult) -> None:
            self._end_orders(result)
            if result.inputs is not None and result.plan is not None:
                status = shown.without_rest(result.status, result.plan)
                if end.is_over(site_progress.progress(result.inputs, status, ())):
                    is_over.set()

        command = _Command("restore", replace(self._environment, on_cycle=on_cycle))
        await command.start_for(shown)
        while not is_over.is_set() and await self._goes_on_after(1):
            pass
        await command.stop()
        self._stopped.append(command)

    async def _do_chores(self) -> None:
        """Run the commands that make PVE follow the new VMIDs, when the restores have ended."""
        if not await self._goes_on_after(LOOKS_S):
            return
        seen = await self._read(lambda _: chores.QUESTIONS)
        for chore in chores.commands(PlanBuilder(seen.inputs)):
            self._script.line("> person", chore.text)
            node_commands.run(self._cluster, chore.text, self._survivor())

    async def _bring_home(self, node: NodeName) -> None:
        """Run ``qlop failback`` until nothing is left. The person rescues no data."""
        pause_s = LOOKS_S
        while self._has_guests_away(node) and await self._goes_on_after(pause_s):
            if not self._cluster.world.nodes[node].up:
                return
            self._script.line("> person", f"qlop failback {node}")
            try:
                await self._fail_back(failback_plan.Wishes(node=node))
            except CommandError as error:
                self._script.line("> person", f"is refused: {error}")
            pause_s = REACTS_S

    def _has_guests_away(self, node: NodeName) -> bool:
        orders = self._environment.book.orders()
        away = (*orders.relocations.values(), *orders.returns.values())
        return any(order.node == node for order in away)

    async def _fail_back(self, wishes: failback_plan.Wishes) -> None:
        around = self._environment
        monitor = HealthMonitor(around.api, around.prober, around.clock)
        seen = await self._read(lambda seen: failback_plan.questions(seen.inputs, wishes), monitor)
        if refusal := failback_plan.refusal(seen.inputs, wishes):
            raise CommandError(*refusal)
        plan = failback_plan.plan(seen.inputs, wishes)
        for row in plan.guests:
            self._script.line(
                "> person", f"reads: {row.name}: {row.obstacle or '; '.join(row.steps)}"
            )
        for order in failback_plan.orders(seen.inputs, wishes, self._sign):
            self._environment.book.append(order)
        self._notify()
        if block := failback_block.block(plan, seen.inputs.now + relocation.BLOCK_LASTS):
            pasted = paste(self._cluster, block, plan.node, wait=self._await_shell)
            self._script.line("> person", f"pastes the block: {'; '.join(pasted.commands)}")
            if pasted.status != 0:
                self._invariants.broken.append(f"the block has failed: {pasted.output}")
        await self._approve_moves(plan)

    def _await_shell(self, seconds: float) -> None:
        pause_process(seconds)
        self._cluster.advance(self._world_clock.now().timestamp())

    async def _approve_moves(self, plan: Failback) -> None:
        """Approve each move of the plan once, as the waiting command does."""
        moving = {row.vmid for row in plan.ready if row.migration is not None}
        until_s = now_s() + REACTS_S
        while moving and now_s() < until_s and await self._goes_on_after(_TYPING_S):
            status = self._last.status
            keys = [approval_key(planned.action) for planned in status.awaiting_approval]
            asks = {approval_id(key): key for key in keys}
            for move in itertools.chain(*(drain.guests for drain in status.drains)):
                if move.vmid in moving and move.approval in asks:
                    moving.remove(move.vmid)
                    self._environment.book.append(
                        Approve(**self._sign(), action=asks[move.approval])
                    )
                    self._notify()


class _Command(DaemonRun):
    async def start_for(self, shown: ShownWork) -> None:
        self.start()
        await asyncio.sleep(0)  # The parts now exist, and the first cycle has not begun.
        self._daemon.cycle_runner.allow = shown.part_of
