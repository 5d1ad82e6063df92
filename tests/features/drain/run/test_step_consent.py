"""``qlop maintain`` approves each move that the person has seen, for one attempt."""

from datetime import UTC, datetime

import pytest

from qlop.features.drain.run.step_consent import StepConsent
from qlop.model.features.drain import DrainState, GuestMove, MaintenanceStep, MoveState, NodeDrain
from qlop.model.guest.guest import MigrationMode
from qlop.model.orders.orders import approval_id

HEAD = {
    "id": "1",
    "at": datetime(2026, 1, 1, tzinfo=UTC),
    "by": "siti",
    "reason": "",
    "until": None,
}
FIRST, OTHER_TARGET = "web/migrate/aaaaaaaaaaaa", "web/migrate/bbbbbbbbbbbb"


def waiting_for(action: str) -> list[NodeDrain]:
    move = GuestMove(
        name="web",
        vmid=100,
        is_managed=True,
        state=MoveState.BLOCKED,
        mode=MigrationMode.RESTART,
        approval=approval_id(action),
    )
    return [NodeDrain(node="pve1", state=DrainState.BLOCKED, guests=(move,))]


@pytest.mark.parametrize(
    ("asked", "unused", "approved"),
    [
        pytest.param(OTHER_TARGET, {"1"}, [OTHER_TARGET], id="target-has-changed"),
        pytest.param(FIRST, {"1"}, [], id="approved-already"),
        pytest.param(FIRST, set(), [], id="move-has-failed"),
        pytest.param(OTHER_TARGET, set(), [], id="other-target-after-a-failure"),
        pytest.param("web/shutdown/cccccccccccc", set(), [], id="forced-stop-after-a-failure"),
    ],
)
def test_later_request_is_approved_only_before_the_first_attempt(asked, unused, approved):
    (drain,) = waiting_for(FIRST)
    step = MaintenanceStep(
        node="pve1",
        guests=drain.guests,
        expected_s=0,
        runs_qlop=False,
        obstacles=(),
        without_spare=(),
    )
    consent = StepConsent(step, lambda: HEAD, "drain")
    assert [order.action for order in consent.new_approvals([drain], [FIRST], ())] == [FIRST]

    later = consent.new_approvals(waiting_for(asked), [asked], unused)

    assert [order.action for order in later] == approved
