"""Create the components, with or without those that change the cluster."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta

from qlop.audit_trail.decisions import DecisionTrail
from qlop.audit_trail.recorded_api import RecordedApi
from qlop.audit_trail.writer import Trail
from qlop.controller.cluster_clock import ClusterClock
from qlop.controller.cycle import CycleRunner
from qlop.controller.guest_shells import GuestShellOpener, logins_for_runs
from qlop.controller.lease.cluster_lease import ClusterLease, LeaseState
from qlop.controller.manifests.active import ManifestSource
from qlop.controller.order_watch import OrderWatch
from qlop.controller.triggers import Triggers
from qlop.executor.executor import Executor
from qlop.executor.sender import GuestShells
from qlop.features.drain.run.maintenance_file import MaintenanceFile
from qlop.features.dumps.run.runner import DumpAccess, DumpRunner
from qlop.features.firewall.run.path_prober import SiteProber
from qlop.features.gateways.run.gateway_trail import GatewayTrail
from qlop.features.gateways.run.gateway_watch import GatewayWatch
from qlop.features.load_tests.run.k6 import K6
from qlop.features.load_tests.run.runner import LoadTestRunner
from qlop.journal import run_output, sqlite
from qlop.journal.ledger import Ledger
from qlop.journal.memory import MemoryJournal
from qlop.journal.orderbook import SqliteOrderBook
from qlop.journal.sqlite import SqliteJournal
from qlop.model.event import Event
from qlop.model.history.load_tests import LoadTested
from qlop.model.history.records import AnyIntended, Finished, JournalRecord
from qlop.model.history.renamed_records import renamed_records
from qlop.model.plan.questions import Questions
from qlop.observer.health.monitor import HealthMonitor
from qlop.observer.health.network import NetworkProber
from qlop.observer.observer import Observer
from qlop.ports import PveApi
from qlop.pve.http.client import ProxmoxerApi
from qlop.secrets.store import SecretStore
from qlop.settings.connections import GuestSshSettings
from qlop.settings.settings import Settings
from qlop.telemetry.clock import SystemClock, SystemIds
from qlop.telemetry.machine import own_machine
from qlop.telemetry.metrics import Metrics
from qlop.text.json_value import json_value
from qlop.wiring.cluster_access import api_for_changes, node_shell, open_api, read_only_shell
from qlop.wiring.components import Components

JOURNAL_KEPT = timedelta(days=180)
"""The period of `qlop history`. Records that qlop still needs are kept longer."""


@contextmanager
def read_write_components(
    settings: Settings,
    metrics: Metrics,
    lease: ClusterLease,
    on_event: Callable[[Event], None],
    *,
    act: bool = True,
    manifests: ManifestSource,
    clock: SystemClock | None = None,
    trail: Trail | None = None,
) -> Iterator[Components]:
    """Yield components that can change the cluster while ``lease`` is held, but only if ``act``.

    Raises:
        PortError: if the journal can't be opened.
    """
    clock = clock or SystemClock()
    if not act:
        with read_only_components(
            settings, metrics, on_event, manifests=manifests, clock=clock
        ) as parts:
            yield parts
        return
    with contextlib.closing(SqliteJournal(settings.journal)) as journal:

        def tidy() -> int:
            return journal.forget(SystemClock().now() - JOURNAL_KEPT)

        tidy()
        ledger = Ledger(journal, clock.now(), problem=journal.problem)
        with (
            open_api(settings, metrics) as api,
            api_for_changes(api, settings, metrics, lease) as acting,
        ):
            parts = _assemble(settings, api, ledger, on_event, manifests=manifests, clock=clock)
            parts.records = _with_new_names(journal.records, parts.cycle_runner.order_watch)
            parts.tidy = tidy
            trail = trail or Trail(settings.log.audit_socket)
            parts.cycle_runner.trail = DecisionTrail(trail, ledger.history)
            parts.gateways.trail = GatewayTrail(
                trail.write, settings.journal.with_name("gateways.json")
            )
            recorded = RecordedApi(api=acting, trail=trail, token_id=settings.api.token_id)
            _add_executor(parts, recorded, ledger, metrics, lease, settings=settings)
            parts.cycle_runner.load_tests = _load_tests(parts, api, recorded)
            parts.dumps = _dumps(settings, parts, api)
            parts.cycle_runner.guest_tasks = parts.dumps.guest_tasks
            parts.cycle_runner.dumps = parts.dumps.stored
            yield parts


@contextmanager
def read_only_components(
    settings: Settings,
    metrics: Metrics,
    on_event: Callable[[Event], None],
    *,
    manifests: ManifestSource,
    clock: SystemClock,
) -> Iterator[Components]:
    """Yield components that read and plan, with a copy of the journal in memory."""
    ledger = Ledger(MemoryJournal(_records(settings)))
    with open_api(settings, metrics) as api:
        yield _assemble(settings, api, ledger, on_event, manifests=manifests, clock=clock)


def _assemble(
    settings: Settings,
    api: ProxmoxerApi,
    ledger: Ledger,
    on_event: Callable[[Event], None],
    *,
    manifests: ManifestSource,
    clock: SystemClock,
) -> Components:
    """Return components that read and plan."""
    ids, triggers, cluster_clock = SystemIds(), Triggers(), ClusterClock(clock)
    api.on_date = cluster_clock.note
    shell = read_only_shell(settings)
    observer = Observer(api, clock, shell=shell, logins=logins_for_runs(api, settings.guest_ssh))
    prober = NetworkProber(settings.simulated_network)
    secrets = SecretStore(settings.secrets)
    health_monitor = HealthMonitor(
        api, prober, clock, on_change=triggers.request_cycle, secrets=secrets
    )
    book = SqliteOrderBook(settings.orders_file)
    cycle_runner = CycleRunner(
        manifests=manifests,
        observer=observer,
        executor=None,
        history=ledger.history,
        clock=clock,
        ids=ids,
        is_leading=lambda: True,
        on_event=on_event,
        order_watch=OrderWatch(book.orders, lambda renames: ledger.follow(renames, clock.now())),
        caller=settings.api.token_id,
        cluster_clock=cluster_clock,
        use_secrets=secrets.use,
        also_read=Questions(node_limits=True),
        maintenance=MaintenanceFile(settings.maintenance_file),
        has_node_ssh=settings.node_ssh is not None,
        machine=own_machine(settings.own_guest),
        health_monitor=health_monitor,
    )
    return Components(
        cycle_runner=cycle_runner,
        observer=observer,
        triggers=triggers,
        clock=clock,
        ids=ids,
        interval=settings.interval,
        records=_with_new_names(lambda: _records(settings), cycle_runner.order_watch),
        endpoints=api.endpoints.answering,
        shell=shell,
        prober=prober,
        health_monitor=health_monitor,
        gateways=GatewayWatch(api, clock, settings.interval),
        book=book,
        secrets=secrets,
    )


def _add_executor(
    parts: Components,
    api: PveApi,
    ledger: Ledger,
    metrics: Metrics,
    lease: ClusterLease,
    *,
    settings: Settings,
) -> None:
    """Add an executor, which changes the cluster only while ``lease`` is held."""

    def on_end(intended: AnyIntended, finished: Finished) -> None:
        seconds = (finished.at - intended.at).total_seconds()
        metrics.action_finished(intended.verb, finished.outcome, seconds)
        if parts.cycle_runner.trail is not None:
            parts.cycle_runner.trail.note_end(intended, finished)
        parts.observer.note_end(intended)
        parts.health_monitor.note_end(intended)
        parts.triggers.request_cycle()

    parts.path_prober = SiteProber(
        api=api,
        clock=parts.clock,
        own=parts.prober,
        ssh=settings.probe_ssh,
        simulated=settings.simulated_network,
    )
    parts.executor = parts.cycle_runner.executor = Executor(
        api=api,
        ledger=ledger,
        clock=parts.clock,
        on_event=parts.cycle_runner.on_event,
        on_end=on_end,
        path_prober=parts.path_prober,
        secrets=parts.secrets,
        guest_shells=_guest_shells(parts, api, settings.guest_ssh),
        node_shell=node_shell(settings),
        logins=logins_for_runs(api, settings.guest_ssh),
        run_outputs=run_output.folder_of(settings.journal),
        may_dispatch=lambda: not lease.obstacle(),
        confirm_lease=lease.confirm,
    )
    parts.cycle_runner.is_leading = lambda: lease.state is not LeaseState.OTHERS
    parts.cycle_runner.lease_obstacle = lease.obstacle
    parts.lease_findings = lease.findings
    lease.on_change = parts.triggers.request_cycle


def _guest_shells(
    parts: Components, api: PveApi, settings: GuestSshSettings | None
) -> GuestShells | None:
    if settings is None:
        return None
    opener = GuestShellOpener(
        api=api,
        settings=settings,
        source=lambda: (
            parts.cycle_runner.last.source if parts.cycle_runner.last is not None else None
        ),
    )
    return opener.open


def _load_tests(parts: Components, api: PveApi, recorded: RecordedApi) -> LoadTestRunner:
    def note(record: LoadTested) -> None:
        assert parts.executor is not None, "only a daemon that acts runs load tests"
        parts.executor.note([record])
        recorded.trail.write("load-test", {"measurement": json_value(record)})

    return LoadTestRunner(
        measure=K6(api=api, recorded=recorded, clock=parts.clock).measure,
        note=note,
        history=parts.cycle_runner.history,
        clock=parts.clock,
        request_cycle=parts.triggers.request_cycle,
    )


def _dumps(settings: Settings, parts: Components, api: ProxmoxerApi) -> DumpRunner:
    access = None
    if settings.guest_ssh is not None and settings.dumps is not None:
        locks = settings.journal.parent
        access = DumpAccess(guests=settings.guest_ssh, dumps=settings.dumps, locks=locks)
    return DumpRunner(
        source=lambda: (
            parts.cycle_runner.last.source if parts.cycle_runner.last is not None else None
        ),
        api=api,
        access=access,
        clock=parts.clock,
        ids=parts.ids,
        on_event=parts.cycle_runner.on_event,
        request_cycle=parts.triggers.request_cycle,
    )


def _with_new_names(
    read: Callable[[], Sequence[JournalRecord]], orders: OrderWatch
) -> Callable[[], Sequence[JournalRecord]]:
    return lambda: renamed_records(read(), orders.read().renames)


def _records(settings: Settings) -> Sequence[JournalRecord]:
    return sqlite.read(settings.journal) if settings.journal.exists() else ()
