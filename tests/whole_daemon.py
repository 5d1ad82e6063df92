"""Put the parts of the daemon together, to run it in virtual time."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta

from qlop.adapters.journal.ledger import Ledger
from qlop.adapters.pve.reads.booting_agents import BootingAgents
from qlop.adapters.secrets.secret_file import FoundSecret
from qlop.adapters.secrets.store import SecretStore
from qlop.cycle.controller.cycle import CycleResult, CycleRunner
from qlop.cycle.controller.input_builder import InputBuilder
from qlop.cycle.controller.loop import Loop, Triggers
from qlop.cycle.controller.manifests.active import ManifestSource
from qlop.cycle.controller.order_watch import OrderWatch
from qlop.cycle.executor.executor import Executor
from qlop.cycle.executor.sender import Channels
from qlop.cycle.observer.health.checked_guest import CheckedGuest
from qlop.cycle.observer.health.monitor import HealthMonitor
from qlop.cycle.observer.observer import Observer
from qlop.features.firewall.run import proof
from qlop.features.images.run.transfers import Transfers
from qlop.features.load_tests.run.runner import LoadTestRunner, Measure
from qlop.model.history.records import AnyIntended, Finished
from qlop.model.observed.own_machine import OwnMachine
from qlop.model.status.event import Event
from qlop.ports import Clock, Journal, Prober, PveApi, RemoteShell
from qlop.reporting.telemetry.clock import SystemIds
from qlop.upkeep.lease.cluster_lease import ClusterLease
from tests.adapters.journal.memory_order_book import MemoryOrderBook
from tests.simulated.mirrors import unpacker
from tests.simulated.prober import SimSiteProber


class _Stopped(Exception):  # noqa: N818 - no error: ends the task group
    pass


@dataclass(slots=True, kw_only=True)
class WholeDaemon:
    """A daemon with the given API, prober, journal, manifests and clock."""

    api: PveApi
    prober: Prober
    journal: Journal
    manifests: ManifestSource
    clock: Clock
    caller: str
    on_cycle: Callable[[CycleResult], None]
    on_error: Callable[[Exception], None]
    on_event: Callable[[Event], None] = lambda _: None
    is_leading: Callable[[], bool] = lambda: True
    shell: RemoteShell | None = None
    node_shell: RemoteShell | None = None
    book: MemoryOrderBook = field(default_factory=MemoryOrderBook)
    machine: OwnMachine = field(default_factory=OwnMachine)
    copy_prober: Callable[[CheckedGuest], Prober] | None = None
    triggers: Triggers = field(default_factory=Triggers)
    measure: Measure | None = None
    seed: int = 1
    lease: ClusterLease | None = None
    reads_usage: bool = False
    executor: Executor = field(init=False)
    cycle_runner: CycleRunner = field(init=False)
    loop: Loop = field(init=False)
    _agents: BootingAgents = field(init=False)
    _observer: Observer = field(init=False)
    _paths: SimSiteProber = field(init=False)
    _monitor: HealthMonitor = field(init=False)

    def __post_init__(self) -> None:
        ledger = Ledger(self.journal, self.clock.now())
        self._agents = BootingAgents(self.api, self.clock, ledger.history, self._read_again)
        self._observer = Observer(self._agents, self.clock, shell=self.shell)
        self._monitor = HealthMonitor(
            self.api,
            self.prober,
            self.clock,
            on_change=self.triggers.request_cycle,
            find_cause=self._observer.files_have_changed,
            copy_prober=self.copy_prober,
        )
        self._monitor.allow_programs(None)
        secrets = SecretStore()
        secrets.local = dict.fromkeys(
            ("vpn-key", "db"), FoundSecret(text="simulated guests accept any key")
        )
        self._paths = SimSiteProber(api=self.api, clock=self.clock, own=self.prober)
        mirrors = getattr(self.prober, "mirrors", None)
        transfers = mirrors and Transfers(self.api, self.clock, unpacker(mirrors))
        self.executor = Executor(
            secrets=secrets,
            api=self.api,
            ledger=ledger,
            clock=self.clock,
            on_event=self.on_event,
            on_end=self._note_end,
            may_dispatch=self.is_leading,
            confirm_lease=self.lease.confirm if self.lease is not None else None,
            channels=Channels(
                path_prober=self._paths, transfers=transfers, node_shell=self.node_shell
            ),
        )
        self.cycle_runner = CycleRunner(
            manifests=self.manifests,
            observer=self._observer,
            executor=self.executor,
            history=ledger.history,
            clock=self.clock,
            ids=SystemIds(self.seed),
            is_leading=self.is_leading,
            on_event=self.on_event,
            order_watch=OrderWatch(
                self.book.orders, lambda renames: ledger.follow(renames, self.clock.now())
            ),
            input_builder=InputBuilder(
                caller=self.caller,
                machine=self.machine,
                has_node_ssh=self.node_shell is not None,
                health_monitor=self._monitor,
            ),
        )
        if self.measure is not None:
            self.cycle_runner.features.load_tests = LoadTestRunner(
                measure=self.measure,
                note=lambda record: self.executor.note([record]),
                history=ledger.history,
                clock=self.clock,
                request_cycle=self.triggers.request_cycle,
            )
        self.loop = Loop(
            cycle_runner=self.cycle_runner,
            triggers=self.triggers,
            clock=self.clock,
            ids=SystemIds(self.seed + 1),
            on_cycle=lambda result, _: self.on_cycle(result),
            on_error=self.on_error,
        )

    async def run(self) -> None:
        """Run until ``loop.stop`` is called."""
        try:
            async with asyncio.TaskGroup() as group:
                self.cycle_runner.begin()
                self.executor.resume(group)
                group.create_task(self._observer.refresh_forever())
                group.create_task(self._monitor.run())
                group.create_task(self._agents.run())
                group.create_task(
                    proof.run_probes(
                        self._access,
                        self.cycle_runner.history,
                        self._paths,
                        self.clock,
                        self._note,
                    )
                )
                if self.cycle_runner.features.load_tests is not None:
                    group.create_task(self.cycle_runner.features.load_tests.run())
                if self.reads_usage:
                    group.create_task(self._observer.usage.run())
                await self.loop.run()
                await self.executor.await_sent(timedelta(seconds=6))
                raise _Stopped  # noqa: TRY301 - out of the group, not out of the function
        except* _Stopped:
            pass

    def _access(self):
        last = self.cycle_runner.last
        return last.status.access if last and self.cycle_runner.is_leading() else ()

    def _note(self, record) -> None:
        self.executor.note([record])
        self.triggers.request_cycle()

    def _read_again(self, vmid) -> None:
        self._observer.touch(vmid)
        self.triggers.request_cycle()

    def _note_end(self, intended: AnyIntended, finished: Finished) -> None:
        self._agents.note_end(intended)
        self._observer.note_end(intended)
        self._monitor.note_end(intended, finished.outcome)
        self.triggers.request_cycle()
