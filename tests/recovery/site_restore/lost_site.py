"""Lose a simulated site, and restore it on an empty cluster, in virtual time."""

import asyncio
import itertools
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta

from pvesim.accidents import commands
from pvesim.cluster import Cluster
from pvesim.storage import volumes
from qlop.adapters.journal.memory import MemoryJournal
from qlop.cycle.command_rules.answers import is_answered
from qlop.cycle.controller.cycle import CycleRunner
from qlop.cycle.controller.input_builder import InputBuilder
from qlop.cycle.controller.order_watch import OrderWatch
from qlop.cycle.observer.observer import Observer
from qlop.model.action.action_id import approval_key
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.history.folds.fold import fold
from qlop.model.orders.orders import Approve
from qlop.ports import Method, PveCall
from qlop.recovery.site_restore import refusals, site_orders
from qlop.recovery.site_restore.site_plan import SitePlan
from qlop.reporting.render import site_progress
from qlop.reporting.telemetry.clock import SystemIds
from tests.adapters.journal.memory_order_book import MemoryOrderBook
from tests.faults.daemon_run import Killed
from tests.local_manifests import Manifests
from tests.scenarios import setup_token
from tests.scenarios.stage import _HAND_TOKEN, _with_hand_token
from tests.simulated.api import InProcessApi
from tests.simulated.prober import SimProber
from tests.virtual_time import BEGAN, VirtualClock, now_s
from tests.whole_daemon import WholeDaemon

CALLER = setup_token.TOKEN.partition("=")[0]
APPROVED = ("access/", "ha")
"""The subjects whose changes a person approves."""
LIMIT_S = 48 * 3600
_NUMBERS = itertools.count(1)


@dataclass
class Process:
    """The journal and the API of a daemon that dies when ``kills`` says so."""

    site: Site
    is_dead: bool = False

    def append(self, record):
        self._reach("before", record)
        self.site.journal.append(record)
        self._reach("after", record)

    def records(self):
        return self.site.journal.records()

    def __getattr__(self, name):
        if self.is_dead:
            raise Killed
        return getattr(self.site.api, name)

    def _reach(self, moment, record):
        step = moment, type(record).__name__, getattr(record, "action", "")
        if step not in self.site.steps and not self.is_dead:
            self.site.steps.add(step)
            self.is_dead = self.site.kills()
        if self.is_dead:
            raise Killed


@dataclass
class Site:
    """A cluster without guests, and a qlop without a journal."""

    spec: object
    texts: dict
    days_later: int = 0
    kills: Callable[[], bool] = lambda: False
    journal: MemoryJournal = field(default_factory=MemoryJournal)
    book: MemoryOrderBook = field(default_factory=MemoryOrderBook)
    steps: set = field(default_factory=set)
    deaths: int = 0

    def __post_init__(self):
        self.clock = VirtualClock(BEGAN + timedelta(days=self.days_later))
        spec = replace(self.spec, users=_with_hand_token(self.spec.users))
        self.cluster = Cluster(spec, seed=1 + self.days_later, now=self.clock.now().timestamp())
        self.api = InProcessApi(self.cluster, self.clock, token=setup_token.TOKEN)
        self.prober = SimProber(self.cluster, self.clock)
        files = tuple(
            SourceFile(path=path, content=text.encode(), size_bytes=len(text.encode()))
            for path, text in sorted(self.texts.items())
        )
        self.manifests = Manifests(lambda: SourceTree(root="desired-state", files=files))
        self.manifests.load()
        self.manifests.load = self.manifests.in_force

    def do(self, command):
        return commands.do(self.cluster, command, self.clock.now().timestamp())

    async def enable_firewall(self):
        call = PveCall(
            method=Method.PUT, route="/cluster/firewall/options", params={"enable": "1"}
        )
        await InProcessApi(self.cluster, self.clock, token=_HAND_TOKEN).call(call)

    def backups(self):
        return [one for one in self.cluster.world.volumes.values() if one.content == "backup"]

    def add_backups(self, backups):
        for backup in backups:
            volumes.add(self.cluster.world, replace(backup))

    def names(self):
        """Return the names of the guests, without templates. A name may repeat."""
        guests = [one for one in self.cluster.world.guests.values() if not one.is_template]
        names = (one.config.get("name") or one.config.get("hostname") for one in guests)
        return sorted(name for name in names if name and not name.startswith("qlop-"))

    def signer(self):
        at, until = self.clock.now(), self.clock.now() + timedelta(days=3)
        return lambda: {
            "id": f"o{next(_NUMBERS)}",
            "at": at,
            "by": "ani",
            "reason": "",
            "until": until,
        }

    async def plan(self, wishes):
        """Read the cluster as the command does, and return its plan."""
        history, observer = fold(self.journal.records()), Observer(self.api, self.clock)
        runner = CycleRunner(
            manifests=self.manifests,
            observer=observer,
            executor=None,
            history=lambda: history,
            clock=self.clock,
            ids=SystemIds(1),
            is_leading=lambda: False,
            on_event=lambda _: None,
            order_watch=OrderWatch(self.book.orders),
            input_builder=InputBuilder(caller=CALLER),
        )
        while True:
            seen = await runner.cycle(read_manifests=True, act=False)
            plan = SitePlan(seen.inputs, seen.plan, wishes)
            if is_answered(plan.questions, runner.reads.also_read, seen.inputs):
                await observer.close()
                refusals.check(plan)
                return plan
            runner.reads.also_read = runner.reads.also_read.joined(plan.questions)

    async def run_until(self, is_over, *, after_kill=None):
        """Run the daemon until ``is_over`` is true for a cycle."""
        while await self._dies_before(is_over):
            self.deaths += 1
            await asyncio.sleep(5)
            if after_kill is not None:
                await after_kill()

    async def _dies_before(self, is_over):
        def on_cycle(result):
            self.last = result
            assert now_s() < LIMIT_S, [one for one in result.status.everything if not one.is_ready]
            assert not result.plan.findings
            assert len(self.names()) == len(set(self.names())), self.names()
            for ask in result.plan.awaiting_approval:
                key = approval_key(ask.action)
                if (
                    ask.action.subject.startswith(APPROVED)
                    and key not in result.inputs.orders.approvals
                ):
                    self.book.append(Approve(**self.signer()(), action=key))
            if is_over(result):
                daemon.loop.stop()

        def on_error(error):
            raise error

        process = Process(self)
        daemon = WholeDaemon(
            api=process,
            prober=self.prober,
            journal=process,
            manifests=self.manifests,
            clock=self.clock,
            caller=CALLER,
            book=self.book,
            on_cycle=on_cycle,
            on_error=on_error,
            seed=self.deaths,
        )
        with suppress(Killed):
            try:
                await daemon.run()
            except* Killed:
                assert process.is_dead
        return process.is_dead

    async def converge(self):
        await self.run_until(lambda result: all(one.is_ready for one in result.status.everything))

    async def restore(self, wishes, on_progress=lambda *_: None):
        """Do what ``qlop restore --all`` does. After each kill, the command is run again."""
        first = plan = await self.plan(wishes)
        is_given, end = False, None

        async def again():
            nonlocal plan, is_given, end
            plan, is_given, end = await self.plan(wishes), False, None

        def is_over(result):
            nonlocal is_given, end
            if not is_given:
                history = fold(self.journal.records())
                is_given = site_orders.is_recorded(plan, history)
                for order in site_orders.orders(plan, self.signer(), history) if is_given else ():
                    self.book.append(order)
                return False
            self.progress = site_progress.progress(result.inputs, result.status, ())
            on_progress(first, self.progress)
            end = end or site_progress.EndWatch([row.name for row in plan.guests])
            return end.is_over(self.progress)

        await self.run_until(is_over, after_kill=again)
        return first
