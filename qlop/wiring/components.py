"""Run the components of qlop together, until they are stopped."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import TYPE_CHECKING

from qlop.controller import firewall_probes
from qlop.controller.cycle import CycleResult, CycleRunner
from qlop.controller.git.git_watch import GitWatch
from qlop.controller.git.pull_requests import PullRequestComments
from qlop.controller.loop import Loop
from qlop.controller.triggers import Triggers
from qlop.executor.executor import Executor
from qlop.features.dumps.run.runner import DumpRunner
from qlop.features.firewall.run.path_prober import SiteProber
from qlop.features.gateways.run.gateway_watch import GatewayWatch
from qlop.journal.orderbook import SqliteOrderBook
from qlop.model.finding import Finding
from qlop.model.history.records import JournalRecord
from qlop.observer.health.monitor import HealthMonitor
from qlop.observer.health.network import NetworkProber
from qlop.observer.observer import Observer
from qlop.remote.ssh import SshShell
from qlop.secrets.store import SecretStore
from qlop.telemetry.clock import SystemClock, SystemIds

if TYPE_CHECKING:
    from qlop.controller.fleet.member import FleetMember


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
    triggers: Triggers
    clock: SystemClock
    ids: SystemIds
    interval: timedelta | None
    records: Callable[[], Sequence[JournalRecord]]
    """Reads the journal, oldest record first."""
    endpoints: Callable[[], Mapping[str, bool]]
    """Returns for each endpoint of the API (``host:port``) whether it answers."""
    shell: SshShell | None
    prober: NetworkProber
    health_monitor: HealthMonitor
    gateways: GatewayWatch
    book: SqliteOrderBook
    secrets: SecretStore
    executor: Executor | None = None
    path_prober: SiteProber | None = None
    dumps: DumpRunner | None = None
    """None if qlop must not change anything."""
    git: GitWatch | None = None
    """None if the manifests are in a directory, or if this is a command."""
    comments: PullRequestComments | None = None
    """None if qlop does not comment on pull requests."""
    fleet: "FleetMember | None" = None
    tidy: Callable[[], object] = field(default=tuple)
    """Removes old records from the journal."""
    lease_findings: Callable[[], tuple[Finding, ...]] = field(default=tuple)
    loop: Loop | None = field(default=None)

    async def run(
        self,
        *,
        on_cycle: Callable[[CycleResult, float], None],
        on_error: Callable[[Exception], None],
    ) -> None:
        """Run cycles until ``stop`` is called. Then wait for answers to calls that were sent."""
        self.loop = Loop(
            cycle_runner=self.cycle_runner,
            triggers=self.triggers,
            clock=self.clock,
            ids=self.ids,
            on_cycle=on_cycle,
            on_error=on_error,
            act=self.executor is not None,
            interval=self.interval,
        )
        try:
            async with asyncio.TaskGroup() as group:
                if self.executor is not None:
                    self.executor.resume(group)
                group.create_task(self.observer.refresh_forever(), name="refresh")
                group.create_task(self.observer.usage.run(), name="usage")
                group.create_task(self.gateways.run(), name="gateways")
                group.create_task(self.health_monitor.run(), name="rounds")
                watching = self.cycle_runner.order_watch.watch(
                    self.triggers.request_cycle, self.clock
                )
                group.create_task(watching, name="orders")
                if self.path_prober is not None:
                    proofs = firewall_probes.run(
                        self.cycle_runner, self.path_prober, self.triggers.request_cycle
                    )
                    group.create_task(proofs, name="probes")
                if self.dumps is not None:
                    group.create_task(self.dumps.run(), name="dumps")
                if self.cycle_runner.load_tests is not None:
                    group.create_task(self.cycle_runner.load_tests.run(), name="load tests")
                if self.fleet is not None:
                    group.create_task(self.fleet.run(), name="fleet")
                if self.git is not None:
                    group.create_task(self.git.run(), name="git")
                    await self.git.await_first()
                if self.comments is not None:
                    group.create_task(self.comments.run(), name="comments")
                await self.loop.run()
                if self.executor is not None:
                    self.executor.stop()
                    await self.executor.await_sent(SEND_TIMEOUT)
                raise _Stopped  # noqa: TRY301 - it leaves only the task group
        except* _Stopped:
            pass
        finally:
            await self.close()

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
