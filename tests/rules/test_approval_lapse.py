"""An approval for now lapses after an hour under a hold, but not while it waits for its turn."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.journal import order_json, record_json
from qlop.cycle.planner import planner
from qlop.model.action.action_id import approval_key
from qlop.model.action.verb import Verb
from qlop.model.features.drain import DrainState, GuestMove, MigrationMode, MoveState, NodeDrain
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import GuestsSeen, History, Inflight
from qlop.model.orders.active_orders import orders_of
from qlop.model.orders.orders import EVERYTHING, Approve, Suspend
from qlop.model.verdict import Held, Hold
from qlop.prediction import foresight
from qlop.rules import approval_lapse
from tests import builders as b
from tests.cycle.planner import planning
from tests.rules.gates.test_budgets import needs_reboot

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
WANTS = [b.desired_guest(index=n, name=f"web-{n}", options={"cores": "2"}) for n in (1, 2)]
SOURCE = planning.source_of(
    b.desired(*WANTS, max_unavailable=1),
    b.observed(needs_reboot(1), needs_reboot(2)),
    [GuestsSeen(at=b.NOW)],
)
REQUESTS = planner.plan(SOURCE).awaiting_approval
HEAD = {"at": b.NOW, "by": "siti", "reason": "", "until": b.NOW + DAY}
FIRST, SECOND = (
    Approve(**HEAD, id=one.action.subject, action=approval_key(one.action), lapses=True)
    for one in REQUESTS
)
QUEUE = planner.plan(replace(SOURCE, orders=orders_of([FIRST, SECOND])))


def end_of(approval, history):
    orders = approval_lapse.with_lapses(orders_of([approval]), history, b.NOW + MINUTE)
    return orders.approvals[approval.action].until - b.NOW


def plan_after(time, *orders, source=SOURCE):
    now = b.NOW + time
    given = approval_lapse.with_lapses(orders_of(orders), source.history, now)
    observed = replace(source.observed, taken_at=now)
    return planner.plan(replace(source, orders=given, now=now, observed=observed))


@pytest.mark.parametrize(
    ("approval", "history", "end"),
    [
        pytest.param(FIRST, History(), HOUR, id="for-now"),
        pytest.param(replace(FIRST, lapses=None), History(), DAY, id="typed-or-stored-by-2.0"),
        pytest.param(FIRST, History(tried={FIRST.action: b.NOW}), DAY, id="begun"),
        pytest.param(FIRST, History(in_turn_at={FIRST.id: b.NOW + HOUR}), 2 * HOUR, id="in-turn"),
        pytest.param(FIRST, History(in_turn_at={FIRST.id: b.NOW + DAY}), DAY, id="a-day-at-most"),
    ],
)
def test_end_of_an_approval(approval, history, end):
    assert end_of(order_json.decode(order_json.encode(approval)), history) == end


def test_waiting_for_a_turn_survives_a_restart():
    assert plan_after(MINUTE, FIRST, SECOND).reconsider_at <= b.NOW + 2 * MINUTE
    stored = record_json.encode(plan_after(50 * MINUTE, FIRST, SECOND).seen)

    assert end_of(SECOND, fold([record_json.decode(stored)])) == 110 * MINUTE


def test_wait_is_not_the_first_record_of_a_journal():
    inputs = replace(SOURCE, orders=orders_of([FIRST]), history=History(), now=b.NOW + 9 * MINUTE)

    assert approval_lapse.described(inputs, replace(QUEUE, seen=None)).seen is None


def test_suspension_does_not_renew_the_hour_and_qlop_asks_again():
    suspension = Suspend(**HEAD, id="s", scope=EVERYTHING)

    held, lapsed = (plan_after(time, FIRST, suspension) for time in (59 * MINUTE, HOUR))

    assert held.seen is None or held.seen.in_turn_at is None
    assert held.reconsider_at == b.NOW + HOUR
    assert [one.action.subject for one in held.awaiting_approval] == ["web-2"]
    assert ["has lapsed" in "".join(one.hints) for one in lapsed.awaiting_approval] == [
        True,
        False,
    ]


def test_budget_is_a_hold_only_if_qlop_is_not_changing_the_other_guest():
    off = replace(needs_reboot(1), power=Power.STOPPED)
    broken = replace(SOURCE, observed=b.observed(off, needs_reboot(2)))

    assert QUEUE.verdicts["web-2"].verdict.reason is Hold.BUDGET
    assert foresight.foresee(SOURCE, [FIRST, SECOND]).holds == {}
    assert foresight.foresee(broken, [SECOND]).holds[SECOND.action].reason is Hold.BUDGET


def test_failing_change_is_no_queue():
    failed = History(failures=dict.fromkeys(one.id for one in QUEUE.actions))

    assert approval_lapse.hold_of(replace(SOURCE, history=failed), QUEUE, SECOND) is not None
    assert approval_lapse.hold_of(replace(SOURCE, history=failed), QUEUE, FIRST) is None


@pytest.mark.parametrize(
    ("verb", "impact", "is_held"),
    [
        (Verb.REBOOT, Impact.REBOOT, False),
        (Verb.MOVE_DISK, Impact.HOT, False),
        (Verb.BACK_UP, Impact.HOT, True),
    ],
)
def test_running_action_of_the_other_guest(verb, impact, is_held):
    intended = replace(b.intended(), verb=verb, impact=impact)
    inputs = replace(SOURCE, history=History(inflight={"web-1": Inflight(intended=intended)}))

    assert (approval_lapse.hold_of(inputs, QUEUE, SECOND) is not None) == is_held


def with_hold(reason, *waits_for):
    held = Held(reason=reason, message="", waits_for=waits_for)
    verdict = replace(QUEUE.verdicts["web-2"], verdict=held)
    return replace(QUEUE, verdicts={**QUEUE.verdicts, "web-2": verdict})


@pytest.mark.parametrize(
    ("plan", "is_held"),
    [
        pytest.param(with_hold(Hold.TURN), False, id="turn"),
        pytest.param(with_hold(Hold.ROLLOUT), False, id="rollout"),
        pytest.param(with_hold(Hold.LOCKED, "web-1"), True, id="lock"),
        pytest.param(with_hold(Hold.BUDGET, "web-2"), True, id="waits-for-itself"),
    ],
)
def test_which_holds_count(plan, is_held):
    assert (approval_lapse.hold_of(SOURCE, plan, SECOND) is not None) == is_held


@pytest.mark.parametrize(
    ("first", "second", "is_held"),
    [
        (MoveState.MOVING, MoveState.WAITING, False),
        (MoveState.MOVING, MoveState.BLOCKED, True),
        (MoveState.BLOCKED, MoveState.WAITING, True),
    ],
)
def test_move_waits_for_its_turn_while_the_drain_advances(first, second, is_held):
    moves = tuple(
        GuestMove(name=name, vmid=100, is_managed=True, state=state, mode=MigrationMode.RESTART)
        for name, state in (("web-1", first), ("web-2", second))
    )
    drain = NodeDrain(node="pve1", state=DrainState.DRAINING, guests=moves)
    plan = replace(with_hold(Hold.TASK_RUNNING), drains=(drain,))

    assert (approval_lapse.hold_of(SOURCE, plan, SECOND) is not None) == is_held


def test_planned_suspension_holds_an_approval_for_its_time():
    night = b.NOW + 10 * HOUR
    source = replace(
        SOURCE, orders=orders_of([Suspend(**HEAD, id="s", scope=EVERYTHING, since=night)])
    )

    assert foresight.foresee(source, [FIRST]).holds == {}
    assert [*foresight.foresee(source, [replace(FIRST, since=night)]).holds] == [FIRST.action]


@pytest.mark.parametrize(
    ("other", "span", "is_late"),
    [
        pytest.param(FIRST, 4 * MINUTE, True, id="behind-an-earlier-approval"),
        pytest.param(FIRST, HOUR, False, id="long-enough"),
        pytest.param(replace(FIRST, since=b.NOW + HOUR), MINUTE, False, id="alone-at-its-time"),
    ],
)
def test_turns_may_not_fit_into_the_span(other, span, is_late):
    source = replace(SOURCE, orders=orders_of([other]))

    found = foresight.foresee(source, [replace(SECOND, until=b.NOW + span)])

    assert bool(found.late) == is_late
