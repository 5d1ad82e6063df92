"""Run ``qlop maintain --all --patch`` in a story."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.cycle_reads import wanted_reads
from qlop.cycle.observer.observer import Observer
from qlop.cycle.planner import planner
from qlop.features.drain.run.maintain import DaemonView, DeviationError, Maintenance
from qlop.features.drain.run.maintenance_file import MaintenanceFile
from qlop.features.drain.run.read_ceph import CephState, read_ceph
from qlop.features.drain.show.drain import step_lines
from qlop.model.action.action_id import approval_key
from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName
from qlop.model.orders.active_orders import not_revoked, orders_of
from qlop.model.orders.orders import Order
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import Questions
from qlop.reporting.telemetry.clock import SystemIds
from tests.scenarios.daemon_run import DaemonRun, Environment


@dataclass(frozen=True, slots=True)
class SimSite:
    """The daemon and the nodes of a story."""

    environment: Environment
    last: Callable[[], CycleResult | None]
    simulate: Callable[[str], Awaitable[None]]
    daemons: Mapping[str, DaemonRun]
    ids: SystemIds = field(default_factory=lambda: SystemIds(9))

    def maintenance(self, **more) -> Maintenance:
        """Return what a new command has."""
        file = MaintenanceFile(self.environment.root.with_name("maintenance.json"))
        shown = {"say": self._say, "show_progress": self._say}
        given = {"site": self, "file": file, "ids": self.ids, "by": "siti", **shown, **more}
        return Maintenance(clock=self.environment.clock, **given)

    async def maintain_all(self) -> None:
        """Take all steps, until the first deviation."""
        run, (source, _) = self.maintenance(), await self.read([])
        progress = await run.planned([*source.observed.nodes], source, "qlop maintain --all")
        for shown in step_lines(progress.steps):
            self._say("".join(span.text for span in shown))
        try:
            await run.carry_out(progress)
        except DeviationError as error:
            self._say(f"stopped: {error}")

    async def read(self, assumed: Sequence[Order]) -> tuple[PlanInput, Plan]:
        """Read the cluster with an observer of its own."""
        environment, source = self.environment, self._seen().inputs
        assert source is not None
        observer = Observer(environment.api, environment.clock)
        wanted = wanted_reads(source.desired)
        questions = wanted.questions.joined(Questions(votes=True))
        observed = await observer.observe(replace(wanted, questions=questions))
        await observer.close()
        orders = orders_of(not_revoked([*environment.book.orders(), *assumed]))
        source = replace(source, observed=observed, orders=orders, now=observed.taken_at)
        return source, planner.plan(source)

    async def ceph(self, node: NodeName, asked: Sequence[NodeName]) -> CephState | None:
        """Read Ceph with the token of qlop."""
        return await read_ceph(self.environment.api, node, asked)

    def view(self) -> DaemonView:
        """Return the last status."""
        status = self._seen().status
        return DaemonView(
            orders=frozenset(order.id for order in status.orders),
            drains=status.drains,
            asks=[approval_key(ask.action) for ask in status.awaiting_approval],
            working=frozenset(
                one.name
                for one in status.subjects
                if one.power is Power.RUNNING and not one.is_unhealthy
            ),
        )

    def give(self, orders: Sequence[Order]) -> None:
        """Record orders, and wake the daemon."""
        for order in orders:
            self.environment.book.append(order)
        for daemon in self.daemons.values():
            daemon.triggers.request_cycle()

    async def run_on(self, node: NodeName, command: str) -> str:
        """Take a minute, in which a node that reboots is down."""
        if command == "reboot":
            await self.simulate(f"node {node} down")
        await asyncio.sleep(60)
        if command == "reboot":
            await self.simulate(f"node {node} up")
        return ""

    def _seen(self) -> CycleResult:
        last = self.last()
        assert last is not None
        return last

    def _say(self, text: str) -> None:
        code = "move-begins" if text.split(maxsplit=1)[0] == "moving" else "says"
        self.environment.transcript.line("> maintain", text, codes=code, message=text)
