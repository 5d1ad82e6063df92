"""The one answer to whether a guest works."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from qlop.model.guest.health import (
    AgentCheck,
    CheckState,
    Condition,
    Health,
    HttpCheck,
    RunningCheck,
    health_of,
)
from qlop.model.guest.works import Works, result_of, time_to_pass

NOW = datetime(2026, 3, 1, tzinfo=UTC)
CHECKS = (AgentCheck(), HttpCheck(port=80))
AGENT = CheckState(check="agent", condition=Condition.HEALTHY, since=NOW)
PAGE = CheckState(check="http :80/", condition=Condition.HEALTHY, since=NOW, only_reports=True)
DEAD = replace(PAGE, condition=Condition.UNHEALTHY, message="status 500")
STARTING = replace(PAGE, condition=Condition.UNKNOWN)
CUT_OFF = replace(health_of((AGENT, DEAD)), condition=Condition.UNKNOWN, lost_network="vmbr0")


@pytest.mark.parametrize(
    ("health", "works"),
    [
        pytest.param(health_of((AGENT, PAGE)), Works.YES, id="all-pass"),
        pytest.param(health_of((AGENT, DEAD)), Works.NO, id="a-reporting-check-fails"),
        pytest.param(health_of((AGENT, STARTING)), Works.NOT_YET, id="still-starting"),
        pytest.param(None, Works.NOT_YET, id="no-check-has-run"),
        pytest.param(
            health_of((AGENT, replace(STARTING, is_unasked=True))), Works.UNASKED, id="no-address"
        ),
        pytest.param(CUT_OFF, Works.UNASKED, id="lost-network"),
    ],
)
def test_every_check_counts(health: Health | None, works: Works) -> None:
    assert result_of(CHECKS, health).works is works


def test_the_power_alone_is_no_check() -> None:
    assert result_of((RunningCheck(),), None).works is Works.UNCHECKED


def test_the_result_names_the_failing_check() -> None:
    result = result_of(CHECKS, health_of((AGENT, DEAD)))

    assert (result.message, result.not_passing) == ("http :80/: status 500", (DEAD,))


def test_a_pass_from_before_a_restart_proves_nothing() -> None:
    restarted_at = NOW + timedelta(seconds=1)
    health = health_of((replace(AGENT, since=restarted_at), PAGE))

    result = result_of(CHECKS, health, after=restarted_at)

    assert (result.works, result.not_passing) == (Works.NOT_YET, (PAGE,))


def test_the_slowest_check_sets_the_time_to_pass() -> None:
    slow = HttpCheck(port=80, start_period=timedelta(minutes=5), successes=2)

    assert time_to_pass((AgentCheck(), slow)) == timedelta(minutes=5, seconds=20)
