"""A bug in any function of the daemon silences nothing and harms nothing, and its end is enough."""

import random

import pytest

from qlop.adapters.pve.parsers import parse
from qlop.cycle.controller import order_watch
from qlop.cycle.observer.health import check_state
from qlop.cycle.planner import planner
from qlop.features.backups.run import read_archives
from qlop.watch.oversight.run.agents import AgentWatch
from tests.laws.bugs import story

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.

DRAWS = 100
SINGLE_DRAWS = 30

TO_READ = {
    "qlop.ports",
    "qlop.adapters.pve.calls.read_calls",
    "qlop.adapters.pve.reads.api_reads",
    "qlop.adapters.pve.reads.booting_agents",
    "qlop.adapters.pve.parsers.parse_resources",
    "qlop.adapters.pve.parsers.payload",
}
TO_RUN = {
    "qlop.daemon.main",
    "qlop.daemon.control",
    "qlop.daemon.leases",
    "qlop.daemon.shared",
    "qlop.daemon.signals",
    "qlop.cycle.controller.loop",
    "qlop.reporting.telemetry.clock",
    "qlop.model.bugs",
    "qlop.adapters.system.progress",
    "qlop.reporting.telemetry.bug_log",
}
TO_SEND = {
    "qlop.cycle.controller.open_problems",
    "qlop.model.status.status",
    "qlop.model.status.problem",
    "qlop.reporting.notify.notifier",
    "qlop.reporting.notify.bare",
    "qlop.reporting.notify.outbox",
    "qlop.reporting.notify.destination",
}
INDISPENSABLE = TO_READ | TO_RUN | TO_SEND
"""Without some functions of these modules, qlop can't read or send at all."""
CONTAINS_ACTIONS = "qlop.cycle.executor.executor:Executor._run_contained"
"""It contains the errors of actions, so nothing contains its own."""


@pytest.fixture(scope="module")
def functions(tmp_path_factory):
    return story.called_functions(tmp_path_factory.mktemp("calls"))


def judge(played, function):
    assert not played.harm, played.report()
    assert not played.repetitions(), played.report()
    is_indispensable = function.__module__ in INDISPENSABLE or played.function == CONTAINS_ACTIONS
    if silences := played.silences():
        assert is_indispensable, f"{silences} not told\n{played.report()}"
        assert 200 not in played.probes.values(), played.report()
    if not (is_indispensable and played.left_over == [story.ENDED]):
        assert not played.left_over, played.report()


def test_story_without_a_bug_has_the_outages_that_the_law_needs(tmp_path):
    played = story.play(tmp_path, None)

    assert (played.silences(), played.harm, played.left_over) == ([], [], [])
    assert played.probes == {"/readyz": 200, "/cluster-ok": 503}
    assert not any("A bug " in text for _, text in played.messages)


@pytest.mark.parametrize(
    ("function", "restarts"),
    [
        (planner.plan, False),
        (order_watch.with_true_ends, True),
        (check_state.state_of, False),
        (parse.newest_lines, False),
    ],
)
def test_pinned_bugs_keep_the_law(tmp_path, function, restarts):
    played = story.play(tmp_path, function, restarts=restarts)

    assert played.strikes
    judge(played, function)


@pytest.mark.parametrize("function", [read_archives._joined, AgentWatch._check])  # noqa: SLF001
def test_pinned_single_errors_keep_the_law(tmp_path, function):
    played = story.play(tmp_path, function, once=True)

    assert played.strikes
    judge(played, function)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")  # The bug has dropped it.
@pytest.mark.filterwarnings("ignore:unclosed <socket")  # The same for a new connection.
@pytest.mark.parametrize("draw", range(DRAWS + SINGLE_DRAWS))
def test_drawn_bug_keeps_the_law(tmp_path, functions, pytestconfig, record_property, draw):
    function = random.Random(f"{pytestconfig.option.hypothesis_seed}/{draw}").choice(functions)

    played = story.play(tmp_path, function, once=draw >= DRAWS)

    record_property("function", story.name_of(function))
    record_property("strikes", len(played.strikes))
    record_property("indispensable", function.__module__ in INDISPENSABLE)
    record_property("not told", played.silences())
    judge(played, function)
