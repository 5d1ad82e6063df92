"""The daemon: wait for the lease, run cycles, serve requests, handle signals."""

import asyncio
import contextlib
import signal
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cached_property, partial
from typing import TYPE_CHECKING

import structlog

from qlop.adapters.journal import orderbook
from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.secrets.rotation import Rotation
from qlop.adapters.settings.reporting import UptimeKumaSettings
from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.store import StateStore
from qlop.adapters.system import progress
from qlop.cycle.command_rules import guest_forms, order_check
from qlop.cycle.controller import restore_orders
from qlop.cycle.controller.background import RESTART_PAUSE_S, Hangs, Task, Tasks
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.cycle_without_plan import unwatched
from qlop.cycle.controller.git.git_watch import GitWatch
from qlop.cycle.controller.git.pull_requests import PullRequestComments
from qlop.cycle.controller.lease.cluster_lease import KEEPING, ClusterLease
from qlop.cycle.controller.lease.file_lease import FileLease
from qlop.cycle.controller.lease.standby_setup import StandbySetup
from qlop.cycle.controller.loop import DEFAULT_INTERVAL
from qlop.cycle.controller.manifests.active import KnownManifests
from qlop.cycle.controller.manifests.reader_process import ManifestProcess
from qlop.cycle.controller.open_problems import OpenProblems
from qlop.cycle.controller.own_files import OwnFiles
from qlop.cycle.controller.prediction import foresight, missing_privileges, order_preview, preview
from qlop.cycle.controller.status.comparison import comparison
from qlop.cycle.controller.uptime_file import UptimeFile
from qlop.daemon.web import (
    cycle_requests,
    health,
    refresh_requests,
    secret_requests,
    server,
    standby_requests,
)
from qlop.daemon.web.listening import Listener, LocalSocket, Port, listening, warnings_of
from qlop.daemon.web.secure_page import SecurePage
from qlop.daemon.web.tokens import Tokens
from qlop.daemon.web.uptime_kuma import UptimeKuma
from qlop.daemon.wiring import (
    after_cycle,
    assembly,
    cluster_access,
    features,
    incidents,
    manifest_sources,
    reading,
    watcher,
)
from qlop.daemon.wiring.components import Components
from qlop.daemon.wiring.keep_requests import ownership_for, requests_for
from qlop.daemon.wiring.keeping import keeper_for
from qlop.daemon.wiring.pull_requests import comments_for
from qlop.model import bugs
from qlop.model.bugs import Hides, attempt, contained, judgement
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.history.records import JournalRecord
from qlop.model.history.selection import (
    EVERYTHING,
    Selection,
    following_renames,
)
from qlop.model.ids import GuestName
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.observed.usage import Usage, UsageSeries
from qlop.model.orders import limits
from qlop.model.orders.orders import Head, Order
from qlop.model.plan.plan import Plan
from qlop.model.plan.preview import Preview, Review
from qlop.model.reading import Known, Unknown
from qlop.model.secrets.masking import Masker
from qlop.model.status.event import Event, EventKind
from qlop.model.status.green_words import unknown_where_unproven
from qlop.model.status.ordered_guests import with_guests
from qlop.model.status.problem import Problem
from qlop.model.status.service_uptime import ServiceUptime
from qlop.model.status.status import BEFORE_FIRST_CYCLE, Status
from qlop.model.status.view import OfferedRestore, View
from qlop.ports import ErrorKind, PortError
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.notify.notifier import Notifier
from qlop.reporting.render.event import is_warning
from qlop.reporting.telemetry import log as logs
from qlop.reporting.telemetry import systemd
from qlop.reporting.telemetry.bug_log import BugLog
from qlop.reporting.telemetry.clock import SystemClock, SystemIds
from qlop.reporting.telemetry.metrics import CycleOutcome, Metrics
from qlop.sources import git_tree
from qlop.sources.git_mirror import GitMirror
from qlop.version import full_version
from qlop.watch.oversight.run.incident_log import IncidentLog

if TYPE_CHECKING:
    from qlop.cycle.controller.fleet_member import FleetMember
    from qlop.model.features.discovery import Discovery

STANDBY_POLL = timedelta(seconds=2)
"""How often a qlop without the lease tries to get it."""

LEASE = "the lease, which another qlop holds"

EVENTS_KEPT = 200
"""The number of events on the page. The log has all of them."""

_LOGGED_BY_EXECUTOR = frozenset(
    {EventKind.ACTION_STARTED, EventKind.ACTION_FINISHED, EventKind.ACTION_FAILED}
)

log = structlog.get_logger(__name__)


class Daemon:
    """Runs the components, the web server, and the handlers for signals and systemd."""

    def __init__(self, settings: Settings, *, act: bool, watch: bool = False) -> None:
        """Prepare a daemon. Without ``act`` and ``watch``, it plans and tells nobody."""
        self._settings = settings = watcher.settings_for(settings) if watch else settings
        self._act, self._watch = act, watch
        self._secrets = Rotation(settings, self._on_new_secret)
        self._state = StateStore(settings.journal.parent, watches=watch, saves=act or watch)
        self._own_files = OwnFiles(settings, manages=act)
        self._has_broken_files = False
        self._notifier: Notifier | None = None
        self._uptime: UptimeFile | None = None
        self._trail = Trail(settings.log.audit_socket)
        self._standby = StandbySetup(settings, self._trail, self._state)
        self._metrics = Metrics(
            version=full_version(),
            endpoints=[endpoint.authority for endpoint in settings.api.endpoints],
            gauges=features.GAUGES,
        )
        self._tasks = Tasks()
        """The tasks that continue when the components are created again."""
        self._parts: Components | None = None
        self._book = SqliteOrderBook(settings.orders_file)
        self._order_ends = after_cycle.OrderEnds(self._book, self._trail)
        self._clock = SystemClock()
        self._bugs = BugLog(self._clock.now, self._metrics.bug_contained)
        self._hangs = Hangs()
        self._problems = OpenProblems(self._bugs.bugs)
        self._manifests = ManifestProcess(settings.desired_state, self._clock)
        self._git: GitWatch | None = None
        self._fleet: FleetMember | None = None
        self._asked: GitMirror | None = None
        """The copy of the repository for revisions that are only planned."""
        if settings.git is not None:
            self._asked = GitMirror(settings.git, settings.git_directory / "asked")
        self._comments: PullRequestComments | None = None
        self._listeners = (Listener(name="socket"), Listener(name="port"))
        self._secure_page = SecurePage(settings.web, self._clock.now)
        monitors = settings.uptime_kuma if act or watch else UptimeKumaSettings()
        self._uptime_kuma = UptimeKuma(monitors, self.view)
        self._stopping = asyncio.Event()
        self.keeper = keeper_for(
            settings,
            self._trail,
            lambda: self._last,
            self.manifests_at,
            partial(self.trigger, "keeping a change by hand"),
        )
        self.edits = requests_for(self._trail, self.keeper, lambda: self._parts)
        self.ownership = ownership_for(self.edits, lambda: self._parts, self.give, self._clock)
        self._planning = asyncio.Lock()
        self._giving = asyncio.Lock()
        """Of two approvals at the same moment, the second must see the first."""
        self._last: CycleResult | None = None
        self._events: deque[Event] = deque(maxlen=EVENTS_KEPT)
        self._started_at = self._clock.now()
        self._waits_for = self._cycle_error = ""
        self._is_past_file_lease = False
        self._incidents = IncidentLog((), caller="")
        self._relieved_until: datetime | None = None

    async def run(self) -> None:
        """Run until SIGTERM or SIGINT. Raises ``PortError`` if the journal is newer, or in use."""
        self._set_up_log()
        self._handle_signals()
        progress.WATCHES.set(self._hangs.watches)
        with bugs.handled_by(self._bugs):
            await self._serve_and_run()
        self._trail.write("daemon-stopped", {})
        log.info("daemon stopped")

    async def _serve_and_run(self) -> None:
        page = self._secure_page
        kuma = self._uptime_kuma
        async with (
            self._tasks.running(Task("hangs of qlop", partial(self._hangs.run, self._on_round))),
            self._tasks.running(Task("HTTPS", page.run, page.findings)),
            self._listening() as self._listeners,
            self._tasks.running(Task("the secrets", self._secrets.run, self._secrets.findings)),
            self._tasks.running(Task("Uptime Kuma", kuma.run, kuma.findings)),
        ):
            ports = [listener.port for listener in self._listeners if listener.port]
            log.info("daemon started", version=full_version(), ports=ports, acting=self._act)
            with contained(judgement("the audit trail", Hides.NOTHING)):
                self._trail.write(
                    "daemon-started", {"qlop_version": full_version(), "acting": self._act}
                )
            await self._run_with_own_files()

    async def _run_with_own_files(self) -> None:
        """Run, except while the disk or the journal is broken. A standby gets the lease then."""
        if not self._state.saves:
            await self._run_with_file_lease()
            return
        while not self._stopping.is_set() and await self._own_files.await_repair(self._wait_for):
            self._has_broken_files = False
            try:
                await self._run_with_file_lease()
            except PortError:
                if not self._own_files.are_broken():
                    raise

    async def _run_with_file_lease(self) -> None:
        lease = FileLease(self._settings.lease_file)
        other = watcher.OTHER_WATCHER if self._watch else LEASE
        if self._state.saves and not await self._wait_for(
            lambda: "" if cluster_access.acquire(lease, self._settings) else other
        ):
            return
        self._is_past_file_lease = True
        try:
            await (self._run_watcher() if self._watch else self._run_with_cluster_lease())
        finally:
            lease.release()

    @asynccontextmanager
    async def _active(self) -> AsyncIterator[None]:
        """Send messages and count the uptime. Another daemon may have written their files before."""
        async with self._standby.active() as takes_over:
            self._order_ends = after_cycle.OrderEnds(self._book, self._trail)
            self._problems = OpenProblems(self._bugs.bugs)
            self._notifier = Notifier(self._settings.notify, self._state, takes_over=takes_over)
            self._uptime = UptimeFile(self._state)
            sending = Task("messages", self._notifier.run, self._notifier.findings, Hides.OUTAGES)
            counting = Task("the uptime of services", self._uptime.run, hides=Hides.NOTHING)
            async with self._tasks.running(sending), self._tasks.running(counting):
                yield

    async def _run_watcher(self) -> None:
        """Run cycles that only read. Begin again if somebody sets the machine's clock."""
        async with self._active():
            while not self._stopping.is_set():
                await self._outlast_bug(self._watch_cluster)

    async def _watch_cluster(self) -> None:
        self._clock.follow()
        with watcher.components(
            self._settings, self._metrics, self._on_event, self._clock, self._state
        ) as parts:
            await self._run_parts(parts)

    async def _outlast_bug(self, run: Callable[[], Awaitable[None]]) -> None:
        """Create and run the components. If a bug ends that, tell people, and pause."""
        try:
            await run()
        except PortError, OSError:
            raise
        except Exception as error:
            if not bugs.failed(bugs.CYCLE, error):
                raise
            self._on_error(error)
        else:
            return
        self._parts = None
        self._tell_without_cycle()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._stopping.wait(), RESTART_PAUSE_S)

    def _tell_without_cycle(self) -> None:
        last = self._last.status if self._last is not None else None
        status = replace(unwatched(self._clock.now(), last), only_watches=self._watch)
        self._tell(CycleResult(status=status, plan=None, inputs=None))
        self._notify_systemd(status.stalled)

    def _on_round(self) -> None:
        """Tell people of a cycle that hangs, and systemd of one that is only slow."""
        if bugs.CYCLE in self._hangs.overdue:
            self._cycle_error = progress.HangError.__name__
            self._tell_without_cycle()
        elif self._hangs.is_slow(bugs.CYCLE) and not self._needs_restart():
            systemd.notify(systemd.WATCHDOG, systemd.MORE_TIME)

    def _needs_restart(self) -> bool:
        return not self._hangs.overdue.isdisjoint({bugs.CYCLE, KEEPING})

    async def _run_with_cluster_lease(self) -> None:
        """Run cycles, except while a qlop on another machine holds the lease."""
        async with (
            cluster_access.cluster_lease(self._settings, self._metrics) as lease,
            self._standby.running(lease, self._tasks) if self._act else contextlib.nullcontext(),
            lease.kept() if self._act else contextlib.nullcontext(),
        ):
            awaited: Callable[[], str] = partial(self._awaited, lease) if self._act else str
            while self._may_go_on() and await self._wait_for(awaited):
                async with self._active():
                    while self._may_go_on() and not awaited():
                        await self._outlast_bug(partial(self._run_cycles, lease))

    def _may_go_on(self) -> bool:
        return not (self._stopping.is_set() or self._has_broken_files)

    def _awaited(self, lease: ClusterLease) -> str:
        awaited = lease.awaited()
        if awaited and lease.is_standby:  # Another qlop works, so this time is no gap.
            self._relieved_until = self._clock.now()
        return awaited

    async def _run_cycles(self, lease: ClusterLease) -> None:
        """Run cycles until a signal stops the daemon, or until somebody sets the machine's clock.

        In the second case all components are created again, because they have stored times.
        """
        self._clock.follow()
        self._started_at = self._clock.now()
        if (git := self._settings.git) is not None:
            mirror = GitMirror(git, self._settings.git_directory)
            self._git = GitWatch(mirror=mirror, clock=self._clock)
            self.keeper.was_rewritten = self._git.was_rewritten
        source = self._git.mirror.source if self._git is not None else self._settings.desired_state
        self._manifests = ManifestProcess(source, self._clock)
        with assembly.components(
            self._settings,
            self._metrics,
            lease if self._act else None,
            self._on_event,
            manifests=self._manifests,
            clock=self._clock,
            trail=self._trail,
            state=self._state,
        ) as parts:
            parts.watch_crashes()
            name = "changes in PVE to keep"
            parts.sources.append(
                Task(
                    name, self.keeper.run, self.keeper.findings, hides=Hides.NOTHING, changes=True
                )
            )
            parts.cycle_runner.input_builder.background.writing = self.keeper.writing
            lease.on_loss = parts.stop
            parts.secrets.local = self._secrets.local
            self._manifests.on_end = partial(
                parts.triggers.request_read, "reader of manifests ended"
            )
            self._manifests.on_result = partial(parts.triggers.request_cycle, "manifests read")
            if self._git is not None:
                self._comments = comments_for(
                    parts, self.manifests_at, self.preview, lambda: self._last
                )
                self._fleet = manifest_sources.add_git(parts, self._git, self._comments)
            await self._run_parts(parts)

    async def _run_parts(self, parts: Components) -> None:
        self._parts = parts
        features.add_tasks(parts)
        with contained(bugs.until_restart("the services of nodes", Hides.OUTAGES)):
            self._incidents = incidents.follow(parts, self._relieved_until)
        with contained(bugs.until_restart("the end of the token", Hides.PROBLEMS)):
            parts.warn_early()
        parts.cycle_runner.features.lists_backups = True
        parts.cycle_runner.features.report_risks()
        parts.tasks.append(parts.cycle_runner.features.rehearsals(parts.triggers.request_cycle))
        try:
            await parts.run(on_cycle=partial(self._on_cycle, parts), on_error=self._on_error)
        finally:
            if self._stopping.is_set():
                systemd.notify(systemd.STOPPING)
            self._manifests.close()

    @asynccontextmanager
    async def _listening(self) -> AsyncIterator[tuple[Listener, Listener]]:
        """Answer requests on the Unix socket and the ports until the context ends."""
        settings, loop = self._settings, asyncio.get_running_loop()
        tokens = Tokens(directory=settings.web.tokens, common=settings.web.token, now=loop.time)
        local = server.local_application(
            self, features.ROUTES, {"take-over": self._standby.take_over, "promote": self._promote}
        )
        self._secure_page.add_route(local)
        secret_requests.add_route(local, self._secrets)
        refresh_requests.add_route(local, lambda: manifest_sources.load_newest(self._parts))
        cycle_requests.add_route(
            local,
            lambda: manifest_sources.load_newest(self._parts),
            lambda: self._parts.observer.read_config if self._parts is not None else None,
        )
        secret = settings.git.webhook_secret if settings.git is not None else None
        remote = server.network_application(
            self, features.ROUTES, listen=settings.web.listen, tokens=tokens, webhook_secret=secret
        )
        if settings.standby is not None:
            standby_requests.add_route(remote, self._standby.answer)
        socket = LocalSocket(path=settings.socket_file, group=settings.socket_group)
        port = Port(address=settings.web.listen)
        with contextlib.closing(self._book):
            async with (
                listening(socket, local) as first,
                listening(port, remote) as second,
                self._secure_page.serving(self, features.ROUTES, tokens),
            ):
                yield first, second

    async def _wait_for(self, awaited: Callable[[], str]) -> bool:
        """Wait until ``awaited`` returns nothing. Return False if a signal stops the daemon before."""
        while text := awaited():
            if text != self._waits_for:
                log.warning("standby", waiting_for=text)
            self._started_at, self._waits_for = self._clock.now(), text
            self._last = self._parts = self._fleet = None
            self._cycle_error = ""
            self._metrics.publish(BEFORE_FIRST_CYCLE, queued=0)
            self._notify_systemd(f"waiting for {text}")
            try:
                async with asyncio.timeout(STANDBY_POLL.total_seconds()):
                    await self._stopping.wait()
            except TimeoutError:
                continue
            return False
        self._started_at, self._waits_for = self._clock.now(), ""
        return not self._stopping.is_set()

    def _set_up_log(self) -> None:
        chosen = self._settings.log
        logs.set_up(form=chosen.format, level=chosen.level, secrets=self._secrets.to_mask())
        self._trail.masker = Masker(self._secrets.to_mask())

    def _on_new_secret(self, name: str) -> None:
        self._set_up_log()
        log.info("secret replaced", name=name)
        self._trail.write("secret-replaced", {"name": name})
        self.trigger("secret replaced")

    def _handle_signals(self) -> None:
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._stop)
        loop.add_signal_handler(signal.SIGHUP, self.trigger, "reload")

    def _stop(self) -> None:
        self._stopping.set()
        self._manifests.close()
        if self._parts is not None:
            self._parts.stop()

    def view(self) -> View:
        """Return the current state of the daemon."""
        last, parts, now = self._last, self._parts, self._clock.now()
        inputs = last.inputs if last is not None else None
        interval = inputs.desired.cluster.interval if inputs is not None else DEFAULT_INTERVAL
        work = parts.dumps if parts is not None else None
        return View(
            now=now,
            started_at=self._started_at,
            waits_for=self._waits_for,
            interval=self._settings.interval or interval,
            status=_shown(last.status, now) if last is not None else None,
            inputs=inputs,
            plan=last.plan if last is not None else None,
            dumps=attempt(judgement("the dumps"), work.statuses, ()) if work is not None else (),
            dump_work=work,
            events=tuple(self._events),
            journal_error=attempt(judgement("the journal's disk"), self._journal_error, ""),
            records=parts.records if parts is not None else self._stored_records,
            incidents=lambda: self._incidents.incidents,
            orders=self._book.records,
            active_orders=self._book.orders,
            order_book=lambda: orderbook.identity(self._settings.orders_file),
            metrics=partial(self._metrics.render, now),
            cycle_error=self._cycle_error,
            needs_restart=self._needs_restart(),
            bugs=self._bugs.bugs(),
            fleet=self._fleet.status if self._fleet is not None else None,
            uptime=self._uptime.counted if self._uptime else ServiceUptime(),
            pve_url=attempt(judgement("the link to PVE", Hides.NOTHING), self._pve_url, ""),
            compare=comparison,
            foresee=foresight.foresee,
        )

    @cached_property
    def discovery(self) -> Discovery:
        """Return what finds health checks for guests."""
        from qlop.daemon.wiring import discover  # noqa: PLC0415 - it imports the slow schemas

        return discover.in_daemon(self._settings, self._trail, self.edits, lambda: self._parts)

    def _pve_url(self) -> str:
        answers = self._parts.api.endpoints.answering() if self._parts is not None else {}
        return min(
            self._settings.api.endpoints, key=lambda one: not answers.get(one.authority)
        ).url

    def trigger(self, reason: str = "request over HTTP") -> None:
        """Request a cycle that reads the manifests. Do not wait for it."""
        self.fetch()
        if self._parts is not None:
            self._parts.triggers.request_read(reason)

    def fetch(self) -> None:
        """Fetch the git repository of the manifests soon, if there is one."""
        if self._git is not None:
            self._git.request()
        if self._comments is not None:
            self._comments.request()

    async def give(self, orders: Sequence[Order]) -> None:
        """Check and store all ``orders``, and request a cycle."""
        if self._watch:
            watcher.check_orders(orders, self._book)
        if self._waits_for and (self._is_past_file_lease or self._settings.standby):
            # The active daemon is on another machine, and would not see them.
            message = f"Send orders to the active daemon. This one waits for {self._waits_for}"
            raise PortError(ErrorKind.CONFLICT, message)
        limits.check(orders, self._clock.now())
        if self._last is not None:
            orders = with_guests(orders, self._last.status)
        async with self._giving:
            view = self.view()
            await asyncio.to_thread(order_check.check_names, view, orders)
            if limits.needs_plan(orders):
                inputs = await asyncio.to_thread(view.with_stored_orders)
                order_check.check(inputs, view.plan, orders)
            await asyncio.to_thread(self._book.extend, orders)
        self._trail.write_orders(orders)
        if self._parts is not None:
            self._parts.triggers.request_cycle("new order")
        await self._standby.confirm_orders()

    def guest_orders(
        self, form: Mapping[str, str], new_head: Callable[[], Head]
    ) -> tuple[Order, ...]:
        """Return the orders for a snapshot or a reset."""
        return guest_forms.orders_of(self.view(), form, new_head)

    def offer_restore(self, head: Head, name: GuestName) -> OfferedRestore:
        """Return the order that would restore a missing guest."""
        if self._last is None:
            raise CommandError("qlop has not read the cluster yet.")
        return restore_orders.offer(head, self._last, name)

    def _promote(self, by: str, commit: str) -> str:
        if self._fleet is None:
            raise PortError(
                ErrorKind.INVALID, "This daemon is not active, or not part of a fleet."
            )
        commit = self._fleet.promote(commit)
        self._trail.write("commit-promoted", {"commit": commit, "by": by})
        return f"Commit {commit:.10} is being fetched. `qlop status` shows when it is in force."

    def _stored_records(self, wanted: Selection = EVERYTHING) -> Sequence[JournalRecord]:
        """Return the journal while the daemon waits for the lease, as a command would read it."""
        read = partial(reading.stored_records, self._settings)
        return following_renames(read, self._book.orders().renames, wanted)

    def _journal_error(self) -> str:
        executor = self._parts.executor if self._parts is not None else None
        error = executor.journal_error if executor is not None else ""
        return error or self._state.why_read_only()

    async def manifests_at(self, revision: str) -> SourceTree:
        """Return the manifests of a branch, tag or commit. Empty means the newest commit."""
        if self._git is None or self._asked is None:
            raise PortError(ErrorKind.INVALID, "The daemon reads its manifests from a directory")
        if not revision:
            return await asyncio.to_thread(git_tree.load, self._git.mirror.source)
        return await manifest_sources.manifests_at(self._asked, revision)

    async def preview(self, tree: SourceTree, review: Review) -> Preview:
        """Return the plan for other manifests, with the last observation of the cluster."""
        if self._watch:
            raise PortError(ErrorKind.NOT_FOUND, "the daemon only watches")
        last = self._parts.cycle_runner.last if self._parts is not None else None
        if self._parts is None or last is None:
            raise PortError(ErrorKind.NOT_FOUND, "the daemon has not read the cluster yet")
        parts = self._parts
        async with self._planning:
            manifests = KnownManifests(await self._manifests.preview(tree))
            base = None
            # The server may have a merge that is not in force yet. It is not part of this request.
            if tree.base and last.status.commit and tree.base != last.status.commit.id:
                base = (await self._manifests.preview(await self.manifests_at(tree.base))).desired
            runner = parts.cycle_runner
            cycle = partial(parts.triggers.request_cycle, "preview of a plan")
            found = await preview.beside_cycles(
                runner,
                manifests,
                parts.past,
                SystemIds(),
                review=review,
                request_cycle=cycle,
                base=base,
            )
            token = parts.settings.api.token_id
            return await missing_privileges.with_warnings(found, parts.api, token, token)

    async def plan_with(self, orders: Sequence[Order]) -> Plan:
        """Return the plan that more orders would give."""
        assert self._parts is not None, "the cluster was observed"
        cycle = partial(self._parts.triggers.request_cycle, "preview of an order")
        async with self._planning:
            return await order_preview.beside_cycles(self._parts.cycle_runner, orders, cycle)

    async def usage_series(
        self, guest: ObservedGuest, period: str
    ) -> Known[UsageSeries] | Unknown:
        """Read the statistics of a guest from PVE."""
        assert self._parts is not None, "a guest was observed"
        return await self._parts.observer.usage_series(guest, period)

    async def addresses_now(self, observed: Observed) -> Usage:
        """Ask all guests for their addresses."""
        assert self._parts is not None, "the cluster was observed"
        return await self._parts.observer.addresses_now(observed)

    def _on_event(self, event: Event) -> None:
        self._events.append(event)
        with contained(judgement("the log of events", Hides.NOTHING)):
            self._metrics.event_seen(event.kind)
            self._trail.note_event(event)
            if event.kind not in _LOGGED_BY_EXECUTOR:
                write = log.warning if is_warning(event) else log.info
                write(event.kind.value, subject=event.subject, message=event.message)

    def _on_cycle(self, parts: Components, result: CycleResult, seconds: float) -> None:
        """Finish the status of a cycle, and hand it to all that follow it."""
        with contained(judgement("the state files", Hides.NOTHING)):
            self._state.flush()
        with contained(judgement("the commit in force")):
            self._standby.note_active(result.status.commit)  # Its findings depend on the commit.
            if self._git is not None:
                self._git.note_active(result.status.commit)
        not_listening: Sequence[Finding] = ()
        with contained(judgement("the ports of qlop")):
            not_listening = self._note_listeners()
        with contained(judgement("what the tasks of qlop know")):
            findings = (*not_listening, *self._tasks.findings())
            result = replace(result, status=after_cycle.with_additions(parts, result, findings))
        self._bugs.end_cycle()
        result, problems = self._tell(result)
        status = result.status

        followers: dict[str, Callable[[], None]] = {
            "changes in PVE to keep": self.keeper.note_cycle,
            "the uptime of services": partial(self._count_uptime, result),
            "the metrics of cycles": lambda: after_cycle.publish_metrics(
                self._metrics, parts, result, seconds, self._journal_error()
            ),
            "qlop's own disk and clock": partial(self._stop_if_needed, parts),
            # Also without a plan: a restart by the watchdog would end no bug, and lose the lease.
            "the state for systemd": lambda: self._notify_systemd(
                after_cycle.systemd_text(status, not_listening)
            ),
        }
        if self._act or self._watch:
            followers["the ends of acceptances"] = partial(self._order_ends.note, status, problems)
        if self._act and self._fleet is not None:
            followers["the report to the fleet"] = partial(self._fleet.note, status)
        for topic, follow in followers.items():
            with contained(judgement(topic, Hides.NOTHING)):
                follow()

    def _tell(self, result: CycleResult) -> tuple[CycleResult, Sequence[Problem]]:
        """Add the bugs to a result, show it, and send its new problems."""
        assert self._notifier is not None, "only an active daemon has cycles"
        status, problems = self._problems.judged(result.status)
        result = self._last = replace(result, status=status)
        if not status.lacks_plan:
            self._cycle_error = ""
        if self._act or self._watch:
            name = (status.desired and status.desired.cluster.name) or "qlop"
            with contained(judgement("new messages", Hides.OUTAGES)):
                self._notifier.note(status, name, result.inputs, problems)
        return result, problems

    def _note_listeners(self) -> tuple[Finding, ...]:
        socket, port = self._listeners
        self._metrics.listening(socket=not socket.error, port=not port.error)
        return warnings_of(self._listeners)

    def _count_uptime(self, result: CycleResult) -> None:
        assert self._uptime is not None, "only an active daemon has cycles"
        self._uptime.note(result, gap_max=health.stale_after(self.view()))

    def _stop_if_needed(self, parts: Components) -> None:
        if self._journal_error() and self._standby.can_relieve and self._own_files.are_broken():
            self._has_broken_files = True
            parts.stop()
        if jump := self._clock.jump:
            log.warning("clock was set; starting again", by_s=round(jump.total_seconds()))
            parts.stop()

    def _on_error(self, error: Exception) -> None:
        self._cycle_error = type(error).__name__
        with contained(judgement("the metrics of cycles", Hides.NOTHING)):
            self._metrics.cycle_finished(CycleOutcome.FAILED)

    def _notify_systemd(self, text: str) -> None:
        """Report that the daemon is ready and makes progress, with ``text`` as its status."""
        pings = () if self._needs_restart() else (systemd.WATCHDOG,)
        systemd.notify(systemd.READY, *pings, systemd.status_assignment(text))


def _shown(status: Status, now: datetime) -> Status:
    """Return the status without the green words that are too old by ``now``."""
    with contained(judgement("the age of the status", Hides.OUTAGES)):
        return unknown_where_unproven(status, now)
    return status
