"""With a wrong clock, freezes do not end early and approvals do not last longer."""

from datetime import timedelta

import pytest

from qlop.cycle.controller.order_watch import with_true_ends
from qlop.model.history.uptime import Heartbeat, Run
from qlop.model.ids import ActionId, OrderId
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.orders import Approve, Freeze
from tests import builders as b

HOUR, DAY = timedelta(hours=1), timedelta(days=1)
FREEZE = Freeze(id=OrderId("f"), at=b.NOW, by="siti", reason="", until=b.NOW + 2 * HOUR)
APPROVAL = Approve(
    id=OrderId("a"), at=b.NOW, by="siti", reason="", until=b.NOW + DAY, action=ActionId("web/reboot/1")
)  # fmt: skip
ORDERS = Orders(freezes=(FREEZE,), approvals={APPROVAL.action: APPROVAL})


def ran(begin: timedelta, uptime: timedelta) -> Run:
    beat = Heartbeat(at=b.NOW + begin, uptime=uptime)
    return Run(first=beat, last=beat)


def ends(runs: tuple[Run, ...], ahead: timedelta | None = None) -> tuple[timedelta, timedelta]:
    """Return the durations of the freeze and the approval."""
    found = with_true_ends(ORDERS, runs, ahead)
    return found.freezes[0].until - b.NOW, found.approvals[APPROVAL.action].until - b.NOW


def test_orders_are_unchanged_with_correct_clocks() -> None:
    assert with_true_ends(ORDERS, (ran(timedelta(), timedelta()),), timedelta()) is ORDERS


def test_freeze_does_not_end_when_the_clock_is_set_ahead() -> None:
    assert ends((ran(timedelta(), timedelta()), ran(8 * DAY, HOUR))) == (8 * DAY + HOUR, DAY)


@pytest.mark.parametrize(
    ("ahead", "end"),
    [
        pytest.param(timedelta(), 2 * HOUR, id="qlop-was-off"),
        pytest.param(-8 * DAY + HOUR, 8 * DAY + HOUR, id="its-clock-has-jumped"),
        pytest.param(-HOUR, 3 * HOUR, id="it-was-off-and-its-clock-is-ahead"),
        pytest.param(-400 * DAY, 8 * DAY + HOUR, id="the-cluster-is-a-year-behind"),
    ],
)
def test_freeze_ends_when_a_second_clock_confirms_it(ahead: timedelta, end: timedelta) -> None:
    assert ends((ran(timedelta(), timedelta()), ran(8 * DAY, HOUR)), ahead)[0] == end


def test_approval_does_not_last_longer_when_the_clock_is_set_back() -> None:
    assert ends((ran(timedelta(), timedelta()), ran(-2 * DAY, HOUR))) == (2 * HOUR, -DAY - HOUR)


def test_approval_ends_when_the_clock_of_the_cluster_says_so() -> None:
    """The clock of this machine may have stopped while the machine was off."""
    assert ends((), ahead=3 * DAY) == (2 * HOUR, -2 * DAY)
