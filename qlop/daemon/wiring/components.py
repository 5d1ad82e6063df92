"""Run the components of qlop together, until they are stopped."""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING

from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.reads.booting_agents import BootingAgents
from qlop.adapters.secrets.store import SecretStore
from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.store import StateStore
from qlop.cycle.controller import ended_acceptance
from qlop.cycle.controller.cycle import CycleResult, CycleRunner
from qlop.cycle.controller.loop import Loop, Triggers
from qlop.cycle.controller.orders import states
from qlop.cycle.observer.cluster.crash_watch import CrashWatch
from qlop.cycle.observer.health.confined import ConfinedProber
from qlop.cycle.observer.health.monitor import HealthMonitor
from qlop.cycle.observer.observer import Observer
from qlop.model.bugs import Hides, contained, judgement
from qlop.model.desired.state import Desired
from qlop.model.features.dumps import DumpWork
from qlop.model.history import long_over
from qlop.model.history.folds.fold import HistoryFold
from qlop.model.history.past import Past
from qlop.model.history.selection import Records
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding
from qlop.model.orders.orders import Order
from qlop.model.plan import relocation
from qlop.model.plan.plan import PlanInput
from qlop.model.status import ordered_guests
from qlop.model.status.status import Status
from qlop.ports import PathProber, PortError
from qlop.reporting.telemetry.clock import SystemClock, SystemIds
from qlop.rules.failback import home_orders
from qlop.upkeep.background import Task, Tasks
from qlop.watch.protections.plan import noticed_failovers

if TYPE_CHECKING:
    from qlop.adapters.remote.ssh import SshShell
    from qlop.cycle.controller.git.git_watch import GitWatch
    from qlop.cycle.executor.executor import Executor
    from qlop.reporting.audit_trail.recorded_api import RecordedApi

SEND_TIMEOUT = timedelta(seconds=6)
"""How long a stopping daemon waits for answers to its last calls. The whole stop takes less than
ten seconds, so that systemd does not kill the daemon."""


class _Stopped(Exception):  # noqa: N818 - not an error
    """Ends the task group and cancels its tasks. Tasks in PVE continue."""


@dataclass(slots=True, kw_only=True)
class Components:
    """The components of qlop. ``executor`` is None if qlop must not change anything."""

    cycle_runner: CycleRunner
    observer: Observer
    agents: BootingAgents
    triggers: Triggers
    clock: SystemClock
    ids: SystemIds
    settings: Settings
    api: ProxmoxerApi
    records: Records
    """Reads the journal, oldest record first."""
    copy_of_fold: Callable[[], HistoryFold]
    shell: SshShell | None
    prober: ConfinedProber
    health_monitor: HealthMonitor
    book: SqliteOrderBook
    state: StateStore
    secrets: SecretStore
    executor: Executor | None = None
    recorded: RecordedApi | None = None
    """The API for changes. It and the next two are None if ``executor`` is."""
    path_prober: PathProber | None = None
    dumps: DumpWork | None = None
    git: GitWatch | None = None
    """None if the manifests are in a directory, or if this is a command."""
    tasks: Tasks = field(default_factory=Tasks)
    sources: Tasks = field(default_factory=Tasks)
    """The tasks for the git repository. Their findings are part of each cycle's own status."""
    additions: dict[str, Callable[[Status, Desired | None], Status]] = field(default_factory=dict)
    """Each returns the status of a cycle with what only a task knows, and is named after that."""
    lease_findings: Callable[[], tuple[Finding, ...]] = field(default=tuple)
    loop: Loop | None = field(default=None)

    async def run(
        self,
        *,
        on_cycle: Callable[[CycleResult, float], None],
        on_error: Callable[[Exception], None],
    ) -> None:
        """Run cycles until ``stop`` is called. Then wait for answers to calls that were sent."""

        def after_cycle(result: CycleResult, seconds: float) -> None:
            with contained(judgement("the old disks after a failover")):
                self._give_own_orders(result)
            if self.executor is not None:
                with contained(judgement("the running actions without a task", Hides.NOTHING)):
                    self.executor.resume_lost()
            on_cycle(result, seconds)

        self.loop = Loop(
            cycle_runner=self.cycle_runner,
            triggers=self.triggers,
            clock=self.clock,
            ids=self.ids,
            on_cycle=after_cycle,
            on_error=on_error,
            act=self.executor is not None,
            interval=self.settings.interval,
        )
        try:
            async with asyncio.TaskGroup() as group:
                if self.executor is not None:
                    self.cycle_runner.before_next_plan(self.cycle_runner.begin)
                    self.cycle_runner.before_next_plan(partial(self.executor.resume, group))
                for task in (*self.tasks, *self.sources):
                    group.create_task(task.keep_running())
                    if self.git is not None and task.run == self.git.run:
                        await self.git.await_first()
                await self.loop.run()
                if self.executor is not None:
                    self.executor.stop()
                    await self.executor.await_sent(SEND_TIMEOUT)
                raise _Stopped  # noqa: TRY301 - it leaves only the task group
        except* _Stopped:
            pass
        finally:
            await self.close()

    def _give_own_orders(self, result: CycleResult) -> None:
        """Give the orders that a failover needs, and end the orders whose reason is gone."""
        inputs = result.inputs
        runner = self.cycle_runner
        if inputs is None or result.status.lacks_plan or not runner.is_leading():
            return
        # Beside a managing daemon, a watcher knows too little about the guests of these orders.
        is_only_watcher = runner.watching is not None and not self.settings.journal.exists()
        if self.executor is None and not is_only_watcher:
            return
        reasons = relocation.ended(inputs) | home_orders.ended(inputs)
        reasons |= ordered_guests.ended(runner.order_watch.known, inputs.observed)
        if result.plan is not None:
            reasons |= result.plan.ended_orders
            reasons |= states.ended_early(result.status)
            with contextlib.suppress(PortError):  # The next cycle tries again.
                over = long_over.ids(self.book.unfinished(), inputs.history.runs, inputs.now)
                over |= states.ended_snapshots(result.status, inputs)
                if over:
                    self.book.finish(over)
        ends: list[Order] = [
            *noticed_failovers.orders(inputs, result.status),
            *home_orders.begun(inputs),
            *ended_acceptance.ends_of(reasons, inputs.now),
        ]
        if ends:
            with contextlib.suppress(PortError):  # The next cycle tries again.
                self.book.extend(ends)
                if runner.trail is not None:
                    runner.trail.note_orders(ends)

    def watch_crashes(self) -> None:
        """Add the task that requests a cycle when a guest has stopped. Only a daemon needs it."""

        def read_again(vmid: VmId) -> None:
            self.observer.touch(vmid)
            self.triggers.request_cycle("guest stopped")

        watch = CrashWatch(self.api, self.clock, self.inputs, read_again)
        self.tasks.append(Task("crashes between two cycles", watch.run, hides=Hides.NOTHING))

    def warn_early(self) -> None:
        """Add the task that warns before the daemon loses its access to the cluster."""
        from qlop.upkeep.early_warnings.access_watch import AccessWatch  # noqa: PLC0415

        watch = AccessWatch(
            settings=self.settings,
            api=self.api,
            clock=self.clock,
            store=self.state,
            on_change=partial(self.triggers.request_cycle, "warnings about access changed"),
            answering=self.api.endpoints.answering,
        )
        self.additions["qlop's access to the cluster"] = watch.added_to
        self.tasks.append(Task("qlop's access to the cluster", watch.run))

    @property
    def past(self) -> Past:
        """Return the journal, for a prediction."""
        return Past(copy_of_fold=self.copy_of_fold, records=self.records)

    def has_plan(self) -> bool:
        """Return whether the last cycle has made a plan."""
        return self.cycle_runner.last is not None and self.cycle_runner.last.plan is not None

    def inputs(self) -> PlanInput | None:
        """Return the input of the last cycle."""
        return self.cycle_runner.last.inputs if self.cycle_runner.last is not None else None

    async def close(self) -> None:
        """Close all files and connections."""
        self.book.close()
        await self.prober.close()
        await self.observer.close()
        if self.shell is not None:
            await self.shell.close()

    def stop(self) -> None:
        """Let ``run`` return, and send no more changes. Tasks in PVE continue."""
        if self.executor is not None:
            self.executor.stop()
        if self.git is not None:
            self.git.stop()
        if self.loop is not None:
            self.loop.stop()
