"""A blocked move has its reason and its remedy, unless the hold of its guest shows them."""

from dataclasses import replace

import pytest

from qlop.features.drain.show import in_daemon
from qlop.model.features.drain import DrainState, GuestMove, MoveState, NodeDrain
from qlop.model.guest.guest import MigrationMode
from qlop.model.status.problem import Problem, Proof
from qlop.model.verdict import Hold
from tests.reporting.render.test_status import GOOD


@pytest.mark.parametrize(
    ("of_move", "of_problem", "has_reason"),
    [
        (Hold.BACKOFF, Hold.BACKOFF, False),
        (Hold.BACKOFF, Hold.LOCKED, True),
        (None, None, True),
    ],
)
def test_reason_of_a_blocked_move_is_shown_once(of_move, of_problem, has_reason):
    move = GuestMove(
        name="web",
        vmid=100,
        is_managed=True,
        state=MoveState.BLOCKED,
        mode=MigrationMode.RESTART,
        hold=of_move,
        message="pve2 has no room.",
        remedy="Make room.",
    )
    drain = NodeDrain(node="pve1", state=DrainState.BLOCKED, guests=(move,))
    other = Problem(
        key="web", code="held", subjects=("web",), hold=of_problem, proof=Proof.VERDICT
    )

    _, of_guest = in_daemon.problems(replace(GOOD, drains=(drain,)), [other])

    assert ("has no room" in of_guest.message) is has_reason
    assert bool(of_guest.remedy) is has_reason
