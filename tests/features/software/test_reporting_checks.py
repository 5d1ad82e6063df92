"""A check that only reports can make an update fail, but causes no rollback."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.guest.health import CheckState, Condition, HttpCheck, health_of
from qlop.model.history.trial import TrialResult
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning
from tests.features.software.updated_site import (
    alone,
    installed,
    judged,
    later,
    outdated,
    update_verdict,
    with_first,
    with_service,
)

PASSING = CheckState(
    check="http :80/",
    condition=Condition.HEALTHY,
    since=b.NOW,
    only_reports=True,
    is_of_web_server=False,
)
FAILING = replace(PASSING, condition=Condition.UNHEALTHY, message="HTTP 500", failing_since=b.NOW)
UNKNOWN = replace(PASSING, condition=Condition.UNKNOWN)
GOOD, FAILED = [TrialResult.GOOD], [TrialResult.BAD, TrialResult.LOST]
SERVICE = with_service(outdated(rolls_back=True), checks=(), reported_checks=(HttpCheck(port=80),))


def reporting(source, state):
    return with_first(source, reported_health=health_of((state,)))


def plan_after(state, minutes, before=PASSING, service=SERVICE):
    source, _ = installed(reporting(service, before))
    return planning.audited(later(reporting(source, state), minutes=minutes))


def results(plan):
    return [result.result for result in plan.trial_results]


def after_failure(service):
    source, journal = installed(reporting(service, PASSING))
    return judged(later(reporting(source, FAILING), minutes=2), journal)


def test_update_waits_for_the_first_result_of_a_check():
    plan = planning.audited(reporting(alone(SERVICE), UNKNOWN))

    assert plan.actions == ()
    assert update_verdict(plan).reason is Hold.HEALTH_UNKNOWN
    assert "http :80/" in update_verdict(plan).message


def test_check_that_fails_since_the_update_makes_it_fail_without_a_rollback():
    plan = plan_after(FAILING, minutes=2)

    assert results(plan) == FAILED
    assert "http :80/: HTTP 500" in plan.trial_results[0].reason
    assert (plan.actions, plan.awaiting_approval) == ((), ())
    assert results(plan_after(PASSING, minutes=6)) == GOOD


def test_check_that_failed_before_is_no_failure_of_the_update():
    assert results(plan_after(FAILING, minutes=6, before=FAILING)) == GOOD


def test_failing_check_gets_its_start_period():
    slow = HttpCheck(port=80, start_period=timedelta(minutes=20))
    service = with_service(SERVICE, reported_checks=(slow,))

    waiting = plan_after(FAILING, minutes=19, service=service)

    assert results(waiting) == []
    assert "must pass again: http :80/" in planning.held(waiting, "web-1").message
    assert results(plan_after(FAILING, minutes=20, service=service)) == FAILED


def test_short_failure_of_a_check_decides_nothing():
    assert results(plan_after(replace(FAILING, failing_since=None), minutes=6)) == []


def test_failure_waits_for_the_checks_that_can_cause_a_rollback():
    service = with_service(SERVICE, checks=outdated().desired.services[b.WEB].checks)

    assert results(plan_after(FAILING, minutes=4, service=service)) == []
    assert results(plan_after(FAILING, minutes=5, service=service)) == FAILED


def test_update_fails_if_only_the_web_server_still_answers():
    static = replace(PASSING, is_of_web_server=True)

    assert results(plan_after(static, minutes=6)) == FAILED
    assert results(plan_after(static, minutes=6, before=static)) == GOOD


def test_check_must_pass_again_for_a_whole_watch():
    returned = replace(PASSING, since=b.NOW + timedelta(minutes=3))

    assert results(plan_after(returned, minutes=7)) == []
    assert results(plan_after(returned, minutes=8)) == GOOD


def test_check_that_cannot_be_asked_delays_the_result_for_ten_minutes():
    unasked = replace(UNKNOWN, is_unasked=True)

    assert results(plan_after(unasked, minutes=9)) == []
    assert results(plan_after(unasked, minutes=10)) == GOOD


@pytest.mark.parametrize(
    ("service", "state", "hours", "expected"),
    [
        pytest.param(alone(SERVICE), PASSING, 3, GOOD, id="recovered"),
        pytest.param(alone(SERVICE), FAILING, 3, [], id="still-failing"),
        pytest.param(alone(SERVICE), PASSING, 1, [], id="window-is-open"),
        pytest.param(SERVICE, PASSING, 3, [], id="several-replicas"),
    ],
)
def test_failure_of_a_single_guest_ends_after_the_window(service, state, hours, expected):
    source = reporting(after_failure(service), state)

    plan = planning.audited(later(source, hours=hours))

    assert results(plan) == expected


def test_failed_update_keeps_its_snapshot_and_holds_the_other_replicas():
    source = after_failure(SERVICE)

    plan = planning.audited(source)

    held = update_verdict(plan)
    assert plan.actions == ()
    assert held.reason is Hold.RUN_FAILED
    assert "The guest was not repaired. Snapshot qlop-" in held.message
    assert update_verdict(plan, "web-2").reason is Hold.ROLLOUT_STALLED
