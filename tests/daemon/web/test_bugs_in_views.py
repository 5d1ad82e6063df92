"""A bug in one part of an answer leaves the other parts, and no green word."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.daemon.web import bug_query, history_query, journal_threads, status_query
from qlop.daemon.wiring import features
from qlop.model import bugs
from qlop.model.bugs import Part, PartKind
from qlop.model.orders import active_orders
from qlop.model.text import gauge, line
from qlop.model.text.route import NoAnswerError
from qlop.reporting.render.page import overview
from qlop.reporting.render.status.briefing import present, safe
from qlop.reporting.render.status.situation import situation_of
from qlop.reporting.telemetry.bug_log import BugLog
from qlop.reporting.telemetry.metrics import NEED_PLAN, Metrics
from tests.daemon.web.views import VIEW
from tests.page.fixed_daemon import QUIET
from tests.page.test_parts import monday
from tests.planted_bugs import PlantedBugError, planted
from tests.reporting.render import worlds

CALM = replace(VIEW, status=QUIET)


@pytest.fixture
def log():
    return BugLog(lambda: worlds.NOW, lambda _: None)


def test_gauge_that_fails_halfway_has_no_series(log):
    def series(_status):
        yield ("web",), 1
        raise PlantedBugError

    gauges = [gauge.StatusGauge("bad", "", ("guest",), series), gauge.single("good", "", bool)]

    with bugs.handled_by(log):
        text = gauge.render(gauges, QUIET).decode()

    assert "qlop_bad" not in text
    assert "qlop_good 1.0" in text


def test_gauges_that_need_a_plan_exist_and_are_left_out_before_the_first_one():
    metrics = Metrics(version="1", gauges=features.GAUGES)
    metrics.publish(replace(QUIET, lacks_plan_since=QUIET.at), queued=0)

    text = metrics.render().decode()

    assert {f"qlop_{name}" for name in NEED_PLAN} <= {known.name for known in metrics.families()}
    assert [name for name in NEED_PLAN if f"qlop_{name} " in text] == []
    assert "qlop_guests_wanted 1.0" in text


def test_gauges_keep_the_last_plan_but_no_outdated_green_word():
    metrics = Metrics(version="1", gauges=features.GAUGES)
    planned = monday().status
    metrics.publish(planned, queued=0)
    before = metrics.render(planned.at).decode().splitlines()
    later = planned.at + timedelta(hours=1)
    metrics.publish(replace(QUIET, at=later, lacks_plan_since=later), queued=0)

    after = metrics.render(later).decode().splitlines()

    assert "qlop_approvals_wanted 1.0" in after
    assert "qlop_guests_ready 0.0" not in before
    assert "qlop_guests_ready 0.0" in after


def test_headline_after_a_bug_has_all_keys():
    situation = situation_of(QUIET, now=QUIET.at, is_old=False)

    assert overview.unknown_headline(situation).keys() == overview.headline(situation).keys()


@pytest.mark.parametrize(
    ("kind", "is_doubt"), [(PartKind.JUDGEMENT, True), (PartKind.GAUGE, False)]
)
def test_status_names_a_failing_check_instead_of_a_green_word(log, kind, is_doubt):
    log.failed(Part(kind, "free space"), PlantedBugError())
    view = replace(CALM, status=replace(QUIET, bugs=log.bugs()))

    text = line.plain(status_query.briefing(view)[1])

    assert text.startswith("Not checked because of a bug: free space.") == is_doubt
    assert ("Nothing is down" in text) != is_doubt
    assert ("1/1" in text) != is_doubt


@pytest.mark.parametrize("function", [present.awaiting_boot, safe.safety_of])
def test_status_keeps_the_types_of_its_keys_after_a_bug(log, function):
    before = status_query.briefing(CALM)[0]()

    with bugs.handled_by(log), planted(function):
        after = status_query.briefing(CALM)[0]()

    assert after["not_shown"]
    assert after["briefing"]["tone"] == "bad"
    assert [key for key in before if type(after[key]) is not type(before[key])] == []


def test_error_of_a_user_is_no_bug(log):
    with bugs.handled_by(log), pytest.raises(NoAnswerError, match="400"):
        history_query.changes(VIEW, None, "soon")

    assert log.bugs() == ()


def test_command_without_a_handler_still_fails_at_a_bug():
    with planted(safe.safety_of), pytest.raises(PlantedBugError):
        status_query.briefing(CALM)


def test_daemon_without_any_status_lists_the_orders(log):
    view = replace(VIEW, status=None, cycle_error="KeyError")
    newest = bug_query.newest_orders(view.active_orders, view.orders, view.now)[0]

    with bugs.handled_by(log), planted(active_orders.fold), pytest.raises(NoAnswerError) as raised:
        status_query.briefing(view)

    assert newest.id in raised.value.text


async def test_thread_of_the_journal_has_the_handler(log):
    with bugs.handled_by(log):
        is_contained = await journal_threads.run(
            lambda: bugs.failed(bugs.CYCLE, PlantedBugError())
        )

    assert is_contained
