"""Each order has one state, and the actions of a job name its order."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.controller.orders import states
from qlop.cycle.planner import planner
from qlop.model.action import expect
from qlop.model.action.action_id import action_id
from qlop.model.guest.guest import Power
from qlop.model.history.records import History, Repetition
from qlop.model.ids import VmId
from qlop.model.orders.orders import NEVER, Approve, Freeze, UndoRestore
from qlop.model.status.order_state import OrderState, Stage
from qlop.model.status.status import BEFORE_FIRST_CYCLE
from qlop.model.verdict import Held, Hold
from tests import builders as b
from tests.cycle.controller.orders.test_jobs import BACKUP, GUEST, HEAD, SWAP
from tests.model.history.test_long_over import run

HOUR = timedelta(hours=1)
WANT = b.desired(b.desired_guest())
STOPPED = b.plan_input(WANT, b.observed(b.guest(power=Power.STOPPED)))
PLAN = planner.plan(STOPPED)
(START,) = PLAN.on_guests
FROZEN = replace(GUEST, verdict=Held(reason=Hold.FROZEN, message="Frozen."))


def judged(order, guest=GUEST, history=None, now=b.NOW, **fields):
    inputs = b.plan_input(WANT, b.observed(b.guest()), history, now, [order])
    status = replace(BEFORE_FIRST_CYCLE, at=now, subjects=(guest,), **fields)
    return states.with_states(replace(status, orders=states.open_orders(inputs)), inputs)


@pytest.mark.parametrize(
    ("now", "stage"),
    [(b.NOW, Stage.PLANNED), (b.NOW + HOUR, Stage.WORKING), (HEAD["until"], Stage.ENDED)],
)
def test_freeze_is_planned_then_works_and_ends(now, stage):
    order = Freeze(**HEAD, since=b.NOW + HOUR)

    assert judged(order, now=now).order_states[order.id].stage is stage


@pytest.mark.parametrize(
    "order",
    [
        BACKUP,
        replace(SWAP, replaces=b.WEB_VMID, generation=1),
        UndoRestore(
            **HEAD, service=b.WEB, index=1, vmid=b.WEB_VMID, previous=VmId(9), hardware_id="",
            generation=1,
        ),
    ],
    ids=["backup", "swap", "undo"],
)  # fmt: skip
@pytest.mark.parametrize(
    ("guest", "stalled", "reason"), [(FROZEN, "", "Frozen."), (GUEST, "no quorum", "no quorum.")]
)
def test_expired_job_has_its_time_and_its_last_hold(order, guest, stalled, reason):
    # A swap is not done only because its new guest has been restored.
    restored = {"web/restore/1": Repetition(count=1, at=b.NOW)}
    history = History(runs=(run(100, 0),), repetitions=restored)
    before = judged(order, guest, history, stalled=stalled).order_states

    (failed,) = judged(order, GUEST, history, order.until, order_states=before).failed_orders

    assert failed.at == order.until
    assert failed.why.endswith(f"It was held: {reason}")


APPROVAL = Approve(**HEAD, action="web/reboot/1", since=b.NOW + HOUR)
EDITED = History(revised_at={b.WEB_VMID: b.NOW + timedelta(seconds=1)})


@pytest.mark.parametrize(
    ("order", "guest", "history", "is_ended"),
    [
        pytest.param(APPROVAL, GUEST, EDITED, True, id="reverted"),
        pytest.param(APPROVAL, GUEST, History(revised_at={b.WEB_VMID: b.NOW}), False, id="older"),
        pytest.param(APPROVAL, FROZEN, EDITED, False, id="no-other-request"),
        pytest.param(replace(APPROVAL, since=NEVER), GUEST, EDITED, False, id="refusal"),
        pytest.param(replace(APPROVAL, returns_to=b.PVE1), GUEST, EDITED, False, id="way-back"),
        pytest.param(replace(APPROVAL, action="web/back-up/1"), GUEST, EDITED, False, id="backup"),
    ],
)
def test_only_a_newer_edit_ends_an_approval(order, guest, history, is_ended):
    assert bool(states.ended_early(judged(order, guest, history))) is is_ended


@pytest.mark.parametrize(
    ("order", "stage", "is_named"),
    [
        (SWAP, Stage.WORKING, True),
        (SWAP, Stage.DONE, False),
        (SWAP, Stage.FAILED, False),
        (replace(SWAP, index=2), Stage.WORKING, False),
        (BACKUP, Stage.WORKING, False),
    ],
)
def test_step_of_an_unfinished_job_names_its_order_and_keeps_its_id(order, stage, is_named):
    inputs = b.plan_input(WANT, STOPPED.observed, orders=[order])
    status = replace(BEFORE_FIRST_CYCLE, order_states={order.id: OrderState(stage)})

    (step,) = states.with_orders(PLAN, inputs, status).on_guests

    assert expect.FOR_ORDER.get(step) == (order.id if is_named else None)
    assert step.id == action_id(step.action) == START.id
