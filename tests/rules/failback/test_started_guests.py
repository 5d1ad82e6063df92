"""A failback waits for the checks of the guests that it has started, and of no others."""

import pytest

from qlop.model.guest.guest import Power
from qlop.model.plan.failback import Failback, GuestReturn
from qlop.recovery.failback import progress
from tests import builders as b
from tests.cycle.planner import planning


@pytest.mark.parametrize(
    ("guests", "starts", "expected"),
    [
        pytest.param([b.guest()], True, ["web"], id="runs"),
        pytest.param([b.guest(power=Power.STOPPED)], True, [], id="is-off"),
        pytest.param([b.guest()], False, [], id="was-not-moved"),
        pytest.param([], True, [], id="is-gone"),
    ],
)
def test_only_a_running_guest_of_the_plan_is_asked(guests, starts, expected):
    inputs = planning.source_of(b.desired(), b.observed(*guests), (), ())
    row = GuestReturn(name="web", vmid=b.WEB_VMID, starts=starts)

    assert [*progress.started(inputs, Failback(node=b.PVE1, guests=(row,)))] == expected
