"""A silence holds back the messages about outages, and no other message."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.guest.guest import Power
from qlop.model.orders.orders import EVERYTHING, Scope, ScopeKind, Silence
from qlop.model.status.outage import Cause, Outage
from qlop.model.status.problem import Problem, Proof, problem_of
from qlop.model.verdict import Held, Hold
from qlop.reporting.problems import holds
from qlop.reporting.problems.silenced import marked
from tests import builders as b
from tests.reporting.problems.statuses import STATUS, WEB

SILENCE = Silence(
    id="s1",
    at=b.NOW - timedelta(hours=2),
    by="ani",
    reason="vendor upgrade",
    until=b.NOW + timedelta(hours=1),
    scope=EVERYTHING,
)
OF_WEB = replace(SILENCE, scope=Scope(kind=ScopeKind.GUEST, name="web"))
OF_WIKI = replace(SILENCE, scope=Scope(kind=ScopeKind.GUEST, name="wiki"))
STOPPED = replace(WEB, power=Power.STOPPED)
OUTAGE = Outage(
    subject="web",
    cause=Cause.NOT_RUNNING,
    message="Guest web is not running.",
    detail="It crashed.",
)
DOWN = problem_of(OUTAGE, "down/web", Proof.WORKING)


def silenced(silence, guest=STOPPED):
    return replace(STATUS, subjects=(guest,), silences=(silence,))


def hold_during_outage(reason, silence, *others):
    guest = replace(STOPPED, verdict=Held(reason=reason, message="qlop waits."))
    status = silenced(silence, guest)
    (hold,) = holds.problems(status, b.NOW, {"web"})
    return marked([hold, DOWN, *others], status)[0]


def minutes_ago(minutes):
    return b.NOW - timedelta(minutes=minutes)


def test_silenced_outage_shows_the_end_the_author_and_the_reason():
    (problem,) = marked([DOWN], silenced(SILENCE))

    assert problem.silenced == SILENCE
    assert problem.message.startswith("It crashed. Silenced until 2026-11-24 09:00")
    assert problem.message.endswith("by ani: vendor upgrade.")
    assert problem.outage.detail == problem.message


def test_outage_does_not_repeat_the_silence_in_its_own_row():
    assert marked([DOWN], silenced(OF_WEB)) == [replace(DOWN, silenced=OF_WEB)]


def test_outage_is_sent_during_the_silence_of_another_guest():
    assert marked([DOWN], silenced(OF_WIKI)) == [DOWN]


@pytest.mark.parametrize(("silence", "is_sent"), [(OF_WEB, True), (OF_WIKI, False)])
def test_failing_start_gets_its_own_message_while_the_outage_is_silenced(silence, is_sent):
    assert hold_during_outage(Hold.NO_CAPACITY, silence).is_alarm is is_sent


def test_hold_that_only_repeats_a_silenced_outage_is_not_sent():
    assert hold_during_outage(Hold.UNHEALTHY, OF_WEB).part_of == ("down/web",)


def test_request_for_approval_is_sent_instead_of_its_hold_during_a_silence():
    request = Problem(key="approval/web/start/f00d", code="approval", proof=Proof.VERDICT)

    hold = hold_during_outage(Hold.APPROVAL, OF_WEB, request)

    assert request.code in hold.part_of
    assert DOWN.key not in hold.part_of


@pytest.mark.parametrize(
    ("since", "ended_at", "is_covered"),
    [
        pytest.param(minutes_ago(50), minutes_ago(40), True, id="ended-during-the-silence"),
        pytest.param(minutes_ago(50), minutes_ago(28), True, id="started-soon-after-its-end"),
        pytest.param(minutes_ago(50), minutes_ago(20), False, id="outlasted-it"),
        pytest.param(minutes_ago(29), minutes_ago(28), False, id="began-after-it"),
        pytest.param(minutes_ago(50), None, False, id="end-is-unknown"),
    ],
)
def test_crash_during_a_past_silence_is_never_sent(since, ended_at, is_covered):
    past = replace(SILENCE, until=minutes_ago(30))
    crash = Problem(
        key="crashed/10000",
        code="crashed",
        subjects=("web",),
        proof=Proof.NONE,
        is_news=True,
        since=since,
        ended_at=ended_at,
    )

    (problem,) = marked([crash], silenced(past, WEB))

    assert problem.silenced == (past if is_covered else None)


@pytest.mark.parametrize(("guest", "is_covered"), [(STOPPED, True), (WEB, False)])
def test_held_route_is_silenced_only_if_its_guests_are_down(guest, is_covered):
    route = Problem(
        key="held/route/gate/web",
        code="held",
        subjects=("route/gate/web",),
        proof=Proof.VERDICT,
        hold=Hold.LOAD_BALANCER,
    )

    (problem,) = marked([route], silenced(OF_WEB, guest))

    assert (problem.silenced is not None) is is_covered


@pytest.mark.parametrize(
    ("guest", "is_covered"), [(replace(STOPPED, is_in_service=False), True), (WEB, False)]
)
def test_hold_of_a_guest_in_pve_ha_is_silenced_only_while_the_guest_is_off(guest, is_covered):
    hold = Problem(
        key="held/web", code="held", subjects=("web",), proof=Proof.VERDICT, hold=Hold.HA_MANAGED
    )

    (problem,) = marked([hold], silenced(OF_WEB, guest))

    assert (problem.silenced is not None) is is_covered
