"""The answers to a check determine whether the guest is healthy."""

from datetime import UTC, datetime, timedelta

import pytest

from qlop.cycle.observer.health import check_state
from qlop.model.guest.health import GOOD, AgentCheck, Answer, Condition, Reply, TcpCheck

NOW = datetime(2026, 11, 24, 8, 0, tzinfo=UTC)
CHECK = TcpCheck(
    port=80,
    interval=timedelta(seconds=10),
    timeout=timedelta(seconds=5),
    failures=3,
    successes=2,
    start_period=timedelta(seconds=60),
)
WRONG = Answer(reply=Reply.WRONG, text="500")
SILENT = Answer(reply=Reply.SILENT, text="refused")
UNASKED = Answer(reply=Reply.NOT_SENT, text="PVE does not answer")


def after(*answers: tuple[float, Answer]) -> check_state.CheckProgress:
    progress = check_state.begin(NOW)
    for second, answer in answers:
        progress = check_state.fold(CHECK, progress, answer, NOW + timedelta(seconds=second))
    return progress


@pytest.mark.parametrize(
    ("answers", "condition", "message"),
    [
        pytest.param([], Condition.UNKNOWN, check_state.STARTING, id="no-answer-yet"),
        pytest.param(
            [(0, GOOD)], Condition.UNKNOWN, check_state.STARTING, id="one-success-of-two"
        ),
        pytest.param([(0, GOOD), (10, GOOD)], Condition.HEALTHY, "", id="two-successes"),
        pytest.param(
            [(0, GOOD), (10, WRONG), (20, GOOD)],
            Condition.UNKNOWN,
            "starting: 500",
            id="two-successes-not-in-a-row",
        ),
        pytest.param(
            [(n * 10, SILENT) for n in range(6)],
            Condition.UNKNOWN,
            "starting: refused",
            id="failures-during-the-start-do-not-count",
        ),
        pytest.param(
            [(n * 10, SILENT) for n in range(7)],
            Condition.UNHEALTHY,
            "refused",
            id="failures-after-the-start-period-count",
        ),
        pytest.param(
            [(0, GOOD), (10, GOOD), (20, WRONG), (30, WRONG)],
            Condition.HEALTHY,
            "",
            id="two-failures-of-three",
        ),
        pytest.param(
            [(0, GOOD), (10, GOOD), (20, WRONG), (30, WRONG), (40, SILENT)],
            Condition.UNHEALTHY,
            "refused",
            id="three-failures-after-a-success-in-the-start-period",
        ),
        pytest.param(
            [(0, GOOD), (10, GOOD), (20, UNASKED), (50, UNASKED)],
            Condition.HEALTHY,
            "",
            id="last-answer-stays-valid-for-some-time",
        ),
        pytest.param(
            [(0, GOOD), (10, GOOD), (20, UNASKED), (60, UNASKED)],
            Condition.UNKNOWN,
            "PVE does not answer",
            id="last-answer-is-too-old",
        ),
        pytest.param(
            [(n * 10, UNASKED) for n in range(20)],
            Condition.UNKNOWN,
            "PVE does not answer",
            id="pve-does-not-answer",
        ),
        pytest.param(
            [(0, SILENT), (10, UNASKED)],
            Condition.UNKNOWN,
            "PVE does not answer",
            id="newest-reason-of-an-unknown-check",
        ),
        pytest.param(
            [(60, SILENT), (70, SILENT), (80, SILENT), (90, WRONG)],
            Condition.UNHEALTHY,
            "500",
            id="newest-reason-of-a-failed-check",
        ),
    ],
)
def test_condition_of_a_check(
    answers: list[tuple[float, Answer]], condition: Condition, message: str
) -> None:
    progress = after(*answers)

    assert (progress.condition, progress.message) == (condition, message)


def test_since_is_the_start_of_the_condition() -> None:
    progress = after((0, GOOD), (10, GOOD), (20, GOOD), (30, GOOD))

    assert check_state.state_of(CHECK, progress).since == NOW + timedelta(seconds=10)


@pytest.mark.parametrize(
    ("acted_at_s", "condition"),
    [
        pytest.param(None, Condition.UNHEALTHY, id="no-action"),
        pytest.param(25, Condition.UNHEALTHY, id="unhealthy-before-the-action"),
        pytest.param(15, Condition.UNKNOWN, id="unhealthy-during-the-action"),
    ],
)
def test_failures_since_the_start_of_an_action_do_not_count(
    acted_at_s: float | None, condition: Condition
) -> None:
    before = after((0, GOOD), (1, GOOD), (3, SILENT), (12, SILENT), (22, SILENT))
    acted_at = None if acted_at_s is None else NOW + timedelta(seconds=acted_at_s)

    reset = check_state.begin(NOW + timedelta(seconds=40), before, acted_at)

    assert before.condition is Condition.UNHEALTHY
    assert (
        check_state.fold(CHECK, reset, SILENT, NOW + timedelta(seconds=50)).condition is condition
    )


@pytest.mark.parametrize(
    ("check", "answers", "pause_s"),
    [
        pytest.param(AgentCheck(), [SILENT], 0.5, id="boots"),
        pytest.param(AgentCheck(), [SILENT] * 9, 10, id="boots-for-long"),
        pytest.param(AgentCheck(), [GOOD, SILENT], 10, id="was-healthy"),
        pytest.param(AgentCheck(start_period=timedelta(seconds=20)), [SILENT], 10, id="no-time"),
    ],
)
def test_only_the_agent_of_a_starting_guest_is_asked_sooner(check, answers, pause_s) -> None:
    progress = check_state.begin(NOW)
    for answer in answers:
        progress = check_state.fold(check, progress, answer, NOW)

    assert check_state.pause_after(check, progress) == timedelta(seconds=pause_s)


def test_declined_answer_expires_like_any_other() -> None:
    answers = [(0, GOOD), (10, GOOD), (20, Answer(reply=Reply.DECLINED, text="busy"))]

    assert check_state.state_of(CHECK, after(*answers, (30, UNASKED))).is_declined
    assert not check_state.state_of(CHECK, after(*answers, (70, UNASKED))).is_declined


@pytest.mark.parametrize("last", [GOOD, UNASKED])
def test_failure_is_in_doubt_until_the_last_answer_is_a_failure(last) -> None:
    answers = [(60, WRONG), (70, WRONG), (80, WRONG), (90, last), (100, WRONG)]
    states = [check_state.state_of(CHECK, after(*answers[:count])) for count in (3, 4, 5)]

    assert {one.condition for one in states} == {Condition.UNHEALTHY}
    assert [one.is_in_doubt for one in states] == [False, True, False]
