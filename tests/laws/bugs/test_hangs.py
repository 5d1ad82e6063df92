"""A hang, an endless loop or an error at the start silences nothing, and a delay is no hang."""

import contextlib
import inspect
import os
import random
import signal
import threading
from dataclasses import dataclass
from datetime import timedelta

import pytest

from qlop.adapters.system import workers
from qlop.cycle.controller import cycle_records
from qlop.cycle.controller.cycle import CycleRunner
from qlop.cycle.controller.git.git_watch import GitWatch
from qlop.cycle.controller.open_problems import OpenProblems
from qlop.cycle.controller.uptime_file import UptimeFile
from qlop.cycle.executor.sender import Sender
from qlop.cycle.observer.health.ask import CheckRunner
from qlop.cycle.observer.observer import Observer
from qlop.cycle.planner import planner
from qlop.reporting.notify import destination
from qlop.reporting.notify.notifier import Notifier
from qlop.reporting.telemetry.bug_log import BugLog
from qlop.upkeep.lease.cluster_lease import ClusterLease
from qlop.watch.oversight.run.agents import AgentWatch
from tests.guides.desk import _without_time
from tests.laws.bugs import story
from tests.laws.bugs.service import as_service
from tests.planted_bugs import loops, planted, raises, returns_none, waits

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.

DRAWS = 30
TOLD_WITHIN = timedelta(minutes=10)
NODE = f"Node {story.DEAD_NODE} is offline"
RESTART = "has failed, and starts again"


@dataclass
class Day:
    """``told`` has the messages of the first ten minutes. The bug and the node begin together."""

    told: list[str]
    probes: dict[str, int]
    restarts: int
    restart_messages: int

    def has(self, text: str) -> bool:
        return any(text in message for message in self.told)


def in_daemon(*_, **__) -> bool:
    return threading.current_thread() is not threading.main_thread()


@pytest.fixture(autouse=True)
def errors_count_as_planted(monkeypatch, contained_errors):
    """A wrong result or a dead process causes errors in other places than that of the bug."""
    failed = BugLog.failed

    def note(self, part, error):
        self._is_logged = False
        is_contained = failed(self, part, error)
        contained_errors.clear()
        return is_contained

    monkeypatch.setattr(BugLog, "failed", note)


def play(
    root, bug, *, at_start: bool = False, must_strike: bool = True, first=lambda _: None
) -> Day:
    """Let an edit, a crash and a dead node meet a bug. Check that its end repairs everything."""
    played = story.Play()
    with story.prepared_site(root) as site, as_service(site) as service, story.audited(played):
        data = story.data_of(site)
        service.run_for(30)
        if at_start:
            site.stop_daemon()
        site.forget_messages()
        with bug as plant:
            began_at = site.now()
            first(site)
            service.run_for(20)
            if site.daemon is not None:
                site.daemon.control.fetch()
            site.do("guest 114 crash")
            service.run_for(20)
            site.do(f"node {story.DEAD_NODE} down")
            service.run_for(TOLD_WITHIN.total_seconds() - 40)
            probes = story.probes_of(site)
        sent = zip(site.sent_at, site.sent, strict=True)
        told = [f"{one.title} {one.body}" for at, one in sent if at <= began_at + TOLD_WITHIN]
        restarts = service.starts - 1 - at_start
        site.do(f"node {story.DEAD_NODE} up")
        service.run_for(660)
        played.messages = [*zip(site.sent_at, site.messages, strict=True)]
        assert plant.strikes or not must_strike
        assert not played.harm
        assert not played.repetitions(), played.report()
        assert data <= story.data_of(site)
        assert set(story.left_over_of(site)) <= {"the edit is not applied"}, played.report()
        return Day(told, probes, restarts, len(site.titles(RESTART)))


def dying(module: str):
    """Let each process of a module end at once."""
    correct = workers.command(module)
    return planted(
        workers.command,
        when=lambda name, *_: name == module,
        effect=lambda *_: [correct[0], "-c", "raise SystemExit(1)"],
    )


async def polls(plant, args, kwargs):
    """Hang in a loop that sleeps."""
    while not plant.has_ended.is_set():
        await args[0].clock.sleep(timedelta(seconds=1))
    return await plant.correct(*args, **kwargs)


def check_told(day: Day, bug: str, *, restarts: bool) -> None:
    assert day.has(NODE), day
    assert day.has(bug), day
    assert bool(day.restarts) == restarts, day
    assert day.restart_messages == int(restarts), day


def test_pinned_cycle_that_waits_is_cancelled_and_told(tmp_path):
    day = play(tmp_path, planted(CycleRunner._observe_and_plan, in_daemon, waits))  # noqa: SLF001

    check_told(day, "A bug in qlop stops all changes", restarts=False)
    assert day.has("HangError")


def test_pinned_planner_that_loops_is_told_once(tmp_path):
    check_told(play(tmp_path, planted(planner.plan, in_daemon, loops)), RESTART, restarts=True)


@pytest.mark.parametrize(
    ("function", "effect", "text", "restarts"),
    [
        (CheckRunner.ask, waits, "A bug has stopped a part", False),
        (AgentWatch.read_next, waits, "Not checked: hung guests", False),
        (GitWatch.fetch, waits, "Not checked: new commits", False),
        (Observer.observe, waits, "A bug in qlop stops all changes", False),
        (Sender.carry_out, waits, "A bug has stopped a part of qlop: the actions on", False),
        (CycleRunner._observe_and_plan, polls, "A bug in qlop stops all changes", False),  # noqa: SLF001
        (ClusterLease.refresh, waits, "Not checked: the lease", True),
        (cycle_records.stop_overruled, waits, "A bug in qlop stops all changes", True),
        (planner.plan, returns_none, "A bug in qlop stops all changes", False),
        (OpenProblems.judged, returns_none, RESTART, True),
    ],
    ids=lambda value: getattr(value, "__qualname__", ""),
)
def test_bug_and_dead_node_are_told(tmp_path, function, effect, text, restarts):
    check_told(play(tmp_path, planted(function, in_daemon, effect)), text, restarts=restarts)


def test_error_at_the_start_is_told_once_and_so_is_a_later_dead_node(tmp_path):
    day = play(tmp_path, planted(UptimeFile.__init__, in_daemon, raises), at_start=True)

    check_told(day, RESTART, restarts=True)
    assert day.restarts > 3
    assert RESTART in day.told[0]


def test_dead_node_is_told_although_the_reader_of_manifests_dies(tmp_path):
    def kill_reader(site):
        os.kill(site.daemon.shared.manifests.pid, signal.SIGKILL)

    day = play(tmp_path, dying("qlop.cycle.controller.manifests.reader_worker"), first=kill_reader)

    assert day.has(NODE), day


def test_delivery_that_waits_fails_the_probe(tmp_path):
    day = play(tmp_path, planted(Notifier._deliver, in_daemon, waits))  # noqa: SLF001

    assert day.probes["/readyz"] == 503


@pytest.mark.parametrize(("dies", "answer"), [(True, 503), (False, 200)])
def test_dying_sender_fails_the_probe_and_a_receiver_that_is_down_does_not(tmp_path, dies, answer):
    bug = dying("qlop.reporting.notify.worker") if dies else contextlib.nullcontext()
    with story.prepared_site(tmp_path) as site, pytest.MonkeyPatch.context() as patch, bug:
        patch.setattr(Notifier.__init__, "__defaults__", (_without_time(destination.send),))
        site.stop_daemon()
        site.start_daemon()
        site.do(f"node {story.DEAD_NODE} down", wait_s=180)

        assert any("Notifications to" in one.message for one in site.view().status.findings)
        assert story.probes_of(site)["/readyz"] == answer


@pytest.fixture(scope="module")
def functions(tmp_path_factory):
    return story.called_functions(tmp_path_factory.mktemp("calls"))


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")  # The bug has dropped it.
@pytest.mark.parametrize("effect", [waits, loops])
@pytest.mark.parametrize("draw", range(DRAWS))
def test_drawn_hang_keeps_the_law(tmp_path, functions, pytestconfig, draw, effect):
    if effect is waits:
        functions = [*filter(inspect.iscoroutinefunction, functions)]
    function = random.Random(f"{pytestconfig.option.hypothesis_seed}/{draw}").choice(functions)

    day = play(tmp_path, planted(function, in_daemon, effect), must_strike=False)

    is_told = day.has(NODE) or day.has("A bug ") or day.has(RESTART)
    is_sending = function.__module__.startswith("qlop.reporting.notify.")
    assert is_told or (is_sending and day.probes["/readyz"] != 200), (story.name_of(function), day)
    assert day.restart_messages <= 1
