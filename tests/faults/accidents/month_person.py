"""Add a person to the simulated month, who runs ``qlop restore --node`` for each dead node.

The plan, the orders, the block and the remedies are those of qlop. Only the dialogue is left out,
with its search for signs of life: the nodes of this month really have no power.
"""

import asyncio
import itertools
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

from typing_extensions import override

from qlop.cli.recovery.follow_site import ORDERED_FOR
from qlop.command_rules.answers import is_answered
from qlop.controller import ended_acceptance
from qlop.controller.cycle import CycleResult, CycleRunner
from qlop.controller.order_watch import OrderWatch
from qlop.controller.prediction.preview import problem_of
from qlop.controller.site_restore import refusals, review, site_orders
from qlop.controller.site_restore.node_plan import NodePlan
from qlop.controller.site_restore.shown_work import ShownWork
from qlop.controller.site_restore.site_plan import Wishes
from qlop.model.history.folds.fold import fold
from qlop.model.ids import NodeName, OrderId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.remedy import commands_in
from qlop.model.orders.orders import Head
from qlop.model.plan import relocation
from qlop.model.verdict import Hold, held_in
from qlop.observer.observer import Observer
from qlop.render import move_block, site_progress
from qlop.rules.dead_node import old_disks
from qlop.sources import files
from qlop.telemetry.clock import SystemIds
from tests.local_manifests import Manifests
from tests.scenarios.daemon_run import DaemonRun
from tests.scenarios.stage import StoryRun
from tests.scenarios.story import Step
from tests.simulated import node_commands
from tests.simulated.pasted_block import paste
from tests.virtual_time import now_s

REACTS_S = 1800.0
"""The person runs the command so long after the death, and again while a guest is not back."""
LOOKS_S = 300.0
"""After the return of the node, the person reads the status so often."""

_TYPING_S = 10.0
_AFTER_RETURN = frozenset({old_disks.OLD_DISKS, old_disks.REPLICATION_OFF})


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
                self._commands.append(asyncio.create_task(self._clean_up(node)))
        for task in filter(asyncio.Task.done, self._commands):
            task.result()  # An error must not wait for the end of the month.

    @override
    def _note_cycle(self, result: CycleResult) -> None:
        self._end_orders(result)
        super()._note_cycle(result)

    def _end_orders(self, result: CycleResult) -> None:
        if (source := result.source) is not None:
            for order in ended_acceptance.ends_of(relocation.ended(source), source.now):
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
                except CommandError as error:
                    self._script.line("> person", f"is refused: {error}")

    @asynccontextmanager
    async def _reader(self) -> AsyncIterator[CycleRunner]:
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
                caller=around.caller,
            )
        finally:
            await observer.close()

    async def _plan(self, node: NodeName) -> NodePlan:
        async with self._reader() as runner:
            while True:
                seen = await runner.cycle(read_manifests=True, act=False)
                if problem := problem_of(seen):
                    raise CommandError(problem)
                plan = NodePlan(seen, Wishes(node=node))
                if is_answered(asked := review.questions(plan), runner.also_read, seen.source):
                    refusals.check(plan)
                    return plan
                runner.also_read = runner.also_read.joined(asked)

    async def _carry_out(self, plan: NodePlan) -> None:
        for row in plan.guests:
            self._script.line("> person", f"reads: {row.name} {row.way.value} {row.note}".strip())
        for order in site_orders.orders(plan, self._sign, fold(self._disk.records)):
            self._environment.book.append(order)
        self._notify()
        if plan.pending and await self._goes_on_after(_TYPING_S):
            block = move_block.block(plan.pending, plan.source.now + relocation.BLOCK_LASTS)
            pasted = paste(self._cluster, block, plan.pending[0].target)
            self._script.line("> person", f"pastes the block: {'; '.join(pasted.commands)}")
            if pasted.status == 0:
                self._invariants.month.note_moved([one.vmid for one in plan.pending])
            elif not self._cluster.world.nodes[plan.node].up:
                self._invariants.broken.append(f"the block has failed: {pasted.output}")
        if not self._daemons:
            await self._work_without_daemon(plan)

    def _sign(self) -> Head:
        now, name = self._world_clock.now(), OrderId(f"person-{next(self._numbers)}")
        return Head(id=name, at=now, by="ani", reason="", until=now + ORDERED_FOR)

    async def _work_without_daemon(self, plan: NodePlan) -> None:
        """Run cycles as the command does. They do only the work of its plan, and heal nothing."""
        shown, is_over = ShownWork(plan), asyncio.Event()
        end = site_progress.EndWatch([row.name for row in plan.guests if not row.stays])

        def on_cycle(result: CycleResult) -> None:
            self._end_orders(result)
            if result.source is not None and result.plan is not None:
                status = shown.without_rest(result.status, result.plan)
                if end.is_over(site_progress.progress(result.source, status, ())):
                    is_over.set()

        command = _Command("restore", replace(self._environment, on_cycle=on_cycle))
        await command.start_for(shown)
        while not is_over.is_set() and await self._goes_on_after(1):
            pass
        await command.stop()
        self._stopped.append(command)

    async def _clean_up(self, node: str) -> None:
        """Run root's commands in the remedies. They give up the old disks, and rescue no data."""
        orders = self._environment.book.orders
        while any(one.node == node for one in orders().relocations.values()):
            if not await self._goes_on_after(LOOKS_S) or not self._cluster.world.nodes[node].up:
                return
            for one in itertools.chain(*map(commands_in, await self._remedies())):
                if one.words[0] != "qlop" and await self._goes_on_after(_TYPING_S):
                    self._script.line("> person", one.text)
                    node_commands.run(self._cluster, one.text, node)

    async def _remedies(self) -> list[str]:
        """Return what ``qlop status`` recommends after the return of a node."""
        seen = self._last
        if not self._daemons:
            async with self._reader() as runner:
                seen = await runner.cycle(read_manifests=True, act=False)
        if problem_of(seen):
            return []
        holds = filter(None, (held_in(one.verdict) for one in seen.status.subjects))
        return [
            *(one.remedy for one in holds if one.reason is Hold.NODE_RETURNED),
            *(one.hint for one in seen.status.findings if one.code in _AFTER_RETURN),
        ]


class _Command(DaemonRun):
    async def start_for(self, shown: ShownWork) -> None:
        self.start()
        await asyncio.sleep(0)  # The parts now exist, and the first cycle has not begun.
        self._daemon.cycle_runner.allow = shown.part_of
