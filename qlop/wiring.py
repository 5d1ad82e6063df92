"""Create the components and connect them."""

import asyncio
import contextlib
import tempfile
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from qlop import __version__
from qlop.controller.cluster_clock import ClusterClock
from qlop.controller.cycle import CycleResult, CycleRunner
from qlop.controller.dumps.runner import DumpAccess, DumpRunner
from qlop.controller.git.git_watch import GitWatch
from qlop.controller.git.pull_requests import PullRequestComments
from qlop.controller.guest_shells import GuestShellOpener, logins_for_runs
from qlop.controller.lease import lease_setup
from qlop.controller.lease.cluster_lease import ClusterLease, LeaseState
from qlop.controller.lease.file_lease import FileLease
from qlop.controller.lease.quorate_api import QuorateApi
from qlop.controller.load_tests.k6 import K6
from qlop.controller.load_tests.runner import LoadTestRunner
from qlop.controller.loop import Loop
from qlop.controller.manifests.active import ManifestSource
from qlop.controller.manifests.reader_process import COMMAND_DEADLINE_S, ManifestProcess
from qlop.controller.order_watch import OrderWatch
from qlop.controller.traffic import access_proofs
from qlop.controller.traffic.gateway_trail import GatewayTrail
from qlop.controller.traffic.gateway_watch import GatewayWatch
from qlop.controller.triggers import Triggers
from qlop.executor.executor import Executor, GuestShells
from qlop.journal import run_output, sqlite
from qlop.journal.ledger import Ledger
from qlop.journal.memory import MemoryJournal
from qlop.journal.orderbook import SqliteOrderBook
from qlop.journal.sqlite import SqliteJournal
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.event import Event
from qlop.model.finding import Finding
from qlop.model.history.load_tests import LoadTested
from qlop.model.history.records import AnyIntended, Finished, JournalRecord
from qlop.model.plan.questions import Questions
from qlop.observer.health.monitor import HealthMonitor
from qlop.observer.health.network import NetworkProber
from qlop.observer.health.path_prober import SiteProber
from qlop.observer.observer import Observer
from qlop.ports import ErrorKind, Method, PortError, PveApi
from qlop.pve.http.client import ProxmoxerApi
from qlop.remote.node_shell import NodeShell
from qlop.remote.ssh import SshShell
from qlop.render.formats.json_value import json_value
from qlop.secrets.store import SecretStore
from qlop.settings import GitSettings, GuestSshSettings, Settings
from qlop.sources import git_tree
from qlop.sources.git_command import GitError
from qlop.sources.git_mirror import GitMirror
from qlop.sources.git_tree import GitSource
from qlop.telemetry.clock import SystemClock, SystemIds
from qlop.telemetry.machine import own_machine
from qlop.telemetry.metrics import Metrics
from qlop.trail.decisions import DecisionTrail
from qlop.trail.recorded_api import RecordedApi
from qlop.trail.writer import Trail

if TYPE_CHECKING:
    from qlop.controller.fleet.member import FleetMember

SEND_PATIENCE = timedelta(seconds=6)
"""How long a stopping daemon waits for answers to its last calls. The whole stop takes less than
ten seconds, so that systemd does not kill the daemon."""

JOURNAL_KEPT = timedelta(days=180)
"""The period of `qlop history`. Records that qlop still needs are kept longer."""


class _Stopped(Exception):  # noqa: N818 - not an error
    """Ends the task group and cancels its tasks. Tasks in PVE continue."""


@dataclass(slots=True, kw_only=True)
class Components:
    """The components of qlop. ``executor`` is None if qlop must not change anything."""

    engine: CycleRunner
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
            engine=self.engine,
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
                group.create_task(self.observer.refresh_forever(), name="audit")
                group.create_task(self.observer.usage.run(), name="usage")
                group.create_task(self.gateways.run(), name="gateways")
                group.create_task(self.health_monitor.run(), name="rounds")
                watching = self.engine.ordering.watch(self.triggers.request_cycle, self.clock)
                group.create_task(watching, name="orders")
                if self.path_prober is not None:
                    proofs = access_proofs.run(
                        self.engine, self.path_prober, self.triggers.request_cycle
                    )
                    group.create_task(proofs, name="probes")
                if self.dumps is not None:
                    group.create_task(self.dumps.run(), name="dumps")
                if self.engine.load_tests is not None:
                    group.create_task(self.engine.load_tests.run(), name="load tests")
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
                    await self.executor.await_sent(SEND_PATIENCE)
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


@asynccontextmanager
async def read_only(
    settings: Settings, tree: SourceTree | None = None
) -> AsyncIterator[Components]:
    """Yield components that read and plan. They change neither the cluster nor a file.

    With ``tree``, they use these manifests instead of those in the settings.

    Raises:
        PortError: if the journal exists and can't be read.
    """
    metrics = Metrics(version=__version__)
    async with manifests_for_command(settings, tree) as manifests:
        with _read_only_components(
            settings, metrics, lambda _: None, manifests=manifests, clock=SystemClock()
        ) as parts:
            try:
                yield parts
            finally:
                await parts.close()


@asynccontextmanager
async def read_write(
    settings: Settings, on_event: Callable[[Event], None]
) -> AsyncIterator[Components]:
    """Yield components that can change the cluster. They hold the lease until the context ends.

    Raises:
        PortError: ``CONFLICT`` if another qlop holds the lease. Other kinds if the journal can't
            be opened.
    """
    lease = FileLease(settings.lease_file)
    if not acquire(lease, settings):
        raise PortError(
            ErrorKind.CONFLICT,
            f"another qlop is running: it holds the lease {settings.lease_file}."
            " Stop it first, or ask it: `qlop status`",
        )
    metrics = Metrics(version=__version__)
    try:
        if settings.fleet is not None and settings.fleet.after:
            message = (
                "Only the daemon waits for the rings in fleet.after. Start the daemon instead."
            )
            raise PortError(ErrorKind.DENIED, message)
        async with (
            manifests_for_command(settings) as manifests,
            cluster_lease(settings, metrics) as shared,
            lease_setup.for_command(shared),
        ):
            with read_write_components(
                settings, metrics, shared, on_event, manifests=manifests
            ) as parts:
                parts.engine.load_tests = None  # They take too long for a command.
                yield parts
    finally:
        lease.release()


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
        with _read_only_components(
            settings, metrics, on_event, manifests=manifests, clock=clock
        ) as parts:
            yield parts
        return
    with contextlib.closing(SqliteJournal(settings.journal)) as journal:

        def tidy() -> int:
            return journal.forget(SystemClock().now() - JOURNAL_KEPT)

        tidy()
        ledger = Ledger(journal, clock.now(), problem=journal.problem)
        with _api(settings, metrics) as api, _for_changes(api, settings, metrics, lease) as acting:
            parts = _assemble(settings, api, ledger, on_event, manifests=manifests, clock=clock)
            parts.records, parts.tidy = journal.records, tidy
            trail = trail or Trail(settings.log.audit_socket)
            parts.engine.trail = DecisionTrail(trail, ledger.history)
            parts.gateways.trail = GatewayTrail(trail, settings.journal.with_name("gateways.json"))
            recorded = RecordedApi(api=acting, trail=trail, token_id=settings.api.token_id)
            _add_executor(parts, recorded, ledger, metrics, lease, settings=settings)
            parts.engine.load_tests = _load_tests(parts, api, recorded)
            parts.dumps = _dumps(settings, parts, api)
            parts.engine.guest_tasks = parts.dumps.guest_tasks
            yield parts


@contextmanager
def _read_only_components(
    settings: Settings,
    metrics: Metrics,
    on_event: Callable[[Event], None],
    *,
    manifests: ManifestSource,
    clock: SystemClock,
) -> Iterator[Components]:
    ledger = Ledger(MemoryJournal(_records(settings)))
    with _api(settings, metrics) as api:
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
    shell = _shell(settings)
    observer = Observer(api, clock, shell=shell, logins=logins_for_runs(api, settings.guest_ssh))
    prober = NetworkProber(settings.simulated_network)
    secrets = SecretStore(settings.secrets)
    health_monitor = HealthMonitor(
        api, prober, clock, on_change=triggers.request_cycle, secrets=secrets
    )
    book = SqliteOrderBook(settings.orders_file)
    engine = CycleRunner(
        manifests=manifests,
        observer=observer,
        executor=None,
        history=ledger.history,
        clock=clock,
        ids=ids,
        is_leading=lambda: True,
        on_event=on_event,
        ordering=OrderWatch(book.orders),
        caller=settings.api.token_id,
        cluster_clock=cluster_clock,
        use_secrets=secrets.use,
        also_read=Questions(node_limits=True),
        has_node_ssh=settings.node_ssh is not None,
        machine=own_machine(settings.own_guest),
        health_monitor=health_monitor,
    )
    return Components(
        engine=engine,
        observer=observer,
        triggers=triggers,
        clock=clock,
        ids=ids,
        interval=settings.interval,
        records=lambda: _records(settings),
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
        metrics.action_finished(intended.verb, finished.ending, seconds)
        if parts.engine.trail is not None:
            parts.engine.trail.note_end(intended, finished)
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
    parts.executor = parts.engine.executor = Executor(
        api=api,
        ledger=ledger,
        clock=parts.clock,
        on_event=parts.engine.on_event,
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
    parts.engine.is_leading = lambda: lease.state is not LeaseState.OTHERS
    parts.engine.lease_obstacle = lease.obstacle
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
        source=lambda: parts.engine.last.source if parts.engine.last is not None else None,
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
        history=parts.engine.history,
        clock=parts.clock,
        request_cycle=parts.triggers.request_cycle,
    )


def _dumps(settings: Settings, parts: Components, api: ProxmoxerApi) -> DumpRunner:
    access = None
    if settings.guest_ssh is not None and settings.dumps is not None:
        locks = settings.journal.parent
        access = DumpAccess(guests=settings.guest_ssh, dumps=settings.dumps, locks=locks)
    return DumpRunner(
        source=lambda: parts.engine.last.source if parts.engine.last is not None else None,
        api=api,
        access=access,
        clock=parts.clock,
        ids=parts.ids,
        on_event=parts.engine.on_event,
        request_cycle=parts.triggers.request_cycle,
    )


@contextmanager
def _api(settings: Settings, metrics: Metrics) -> Iterator[ProxmoxerApi]:
    def on_call(route: str, method: Method, status: int, seconds: float) -> None:
        metrics.call_finished(method.value, route, status or None, seconds)

    try:
        api = ProxmoxerApi(settings.api, on_call=on_call)
    except OSError as error:
        raise PortError(
            ErrorKind.INVALID,
            f"api.ca_file {settings.api.ca_file}: {error.strerror or error}: it has to be a file"
            " with the certificate of the cluster's CA (/etc/pve/pve-root-ca.pem on a node)",
        ) from error
    with contextlib.closing(api):
        yield api


@contextmanager
def _for_changes(
    api: PveApi, settings: Settings, metrics: Metrics, lease: ClusterLease
) -> Iterator[PveApi]:
    """Yield the API for the executor. With a standby, it chooses the node for each change."""
    with contextlib.ExitStack() as stack:
        each = (
            stack.enter_context(_api(one, metrics)) for one in lease_setup.per_endpoint(settings)
        )
        yield api if lease.fence is None else QuorateApi(api, each, lease.obstacle)


def node_shell(settings: Settings) -> NodeShell | None:
    """Return the shell for the maintenance of nodes, None if it is not configured."""
    if settings.node_ssh is None:
        return None
    hosts = settings.node_ssh.hosts or tuple(endpoint.host for endpoint in settings.api.endpoints)
    return NodeShell(settings.node_ssh, hosts)


def _shell(settings: Settings) -> SshShell | None:
    if settings.ssh is None:
        return None
    hosts = settings.ssh.hosts or tuple(endpoint.host for endpoint in settings.api.endpoints)
    return SshShell(settings.ssh, hosts)


@asynccontextmanager
async def manifests_for_command(
    settings: Settings, tree: SourceTree | None = None
) -> AsyncIterator[ManifestProcess]:
    """Yield a reader for the manifests that ends soon if they can't be read.

    A command has its own copy of a git repository. It may run as another user than the daemon.

    Raises:
        PortError: if the repository can't be fetched.
    """
    with tempfile.TemporaryDirectory(prefix="qlop-") as directory:
        source: Path | GitSource | SourceTree = tree or settings.desired_state
        if settings.git is not None and tree is None:
            mirror = GitMirror(settings.git, Path(directory))
            try:
                await mirror.fetch()
            except GitError as error:
                message = f"{settings.git.url} can't be used: {error}"
                text = f"{message} {error.hint}" if error.hint else message
                raise PortError(ErrorKind.TRANSIENT, text) from error
            source = mirror.source
        with contextlib.closing(ManifestProcess(source, deadline_s=COMMAND_DEADLINE_S)) as found:
            yield found


async def fetched_manifests(settings: GitSettings, revision: str) -> SourceTree:
    """Return the manifests of a branch, tag or commit, for a command."""
    with tempfile.TemporaryDirectory(prefix="qlop-") as directory:
        return await manifests_at(GitMirror(settings, Path(directory)), revision)


async def manifests_at(mirror: GitMirror, revision: str) -> SourceTree:
    """Return the manifests of a branch, tag or commit. ``mirror`` must not be that of the daemon."""
    try:
        source = await mirror.ask(revision)
    except GitError as error:
        return git_tree.refused(mirror.source, error)
    return await asyncio.to_thread(git_tree.load, source)


def git_watch(settings: Settings, clock: SystemClock) -> GitWatch | None:
    """Return what fetches the manifests for the daemon, None if they are in a directory."""
    if settings.git is None:
        return None
    return GitWatch(mirror=GitMirror(settings.git, settings.git_directory), clock=clock)


def fleet_member(settings: Settings, watch: GitWatch) -> "FleetMember | None":
    """Return what exchanges reports with other clusters, None without a fleet."""
    if settings.fleet is None:
        return None
    from qlop.controller.fleet.member import FleetMember  # noqa: PLC0415 - few sites use it

    return FleetMember(settings, watch)


def add_git(parts: Components, watch: GitWatch, comments: PullRequestComments | None) -> None:
    """Let ``watch`` request cycles, and show the problems with the repository."""

    def findings() -> tuple[Finding, ...]:
        return (*watch.findings(), *(comments.findings() if comments is not None else ()))

    parts.git, parts.comments = watch, comments
    parts.engine.source_findings = findings
    watch.on_commit = parts.triggers.request_read
    watch.on_problem = parts.triggers.request_cycle


def _records(settings: Settings) -> Sequence[JournalRecord]:
    return sqlite.read(settings.journal) if settings.journal.exists() else ()


@asynccontextmanager
async def cluster_lease(settings: Settings, metrics: Metrics) -> AsyncIterator[ClusterLease]:
    """Yield the lease in the cluster. Nothing is read or written yet."""
    with _api(lease_setup.api_settings(settings), metrics) as api:
        yield lease_setup.lease_for(settings, api)


def acquire(lease: FileLease, settings: Settings) -> bool:
    """Return whether this process gets the lease.

    Raises:
        PortError: if the file of the lease can't be opened.
    """
    try:
        settings.lease_file.parent.mkdir(parents=True, exist_ok=True)
        return lease.acquire()
    except OSError as error:
        raise PortError(
            ErrorKind.DENIED, f"the lease {settings.lease_file} can't be taken: {error.strerror}"
        ) from error
