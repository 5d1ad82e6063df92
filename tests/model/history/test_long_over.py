"""An order is finished when it has long been over, and no rule still reads it."""

from datetime import timedelta

import pytest

from qlop.cycle.controller.orders.following import SHOWN_FOR
from qlop.model.history import long_over
from qlop.model.history.uptime import Heartbeat, Run
from qlop.model.orders import orders as kind
from qlop.model.status.silences import REMEMBERED_FOR
from tests import builders as b
from tests.cycle.safety.cases import order
from tests.model.orders.test_renames import rename

REBOOT = {"action": "web/reboot/1"}
ALL = {"scope": kind.EVERYTHING}


def ago(days):
    return b.NOW - timedelta(days=days)


def run(first, last, uptime=0):
    begin = Heartbeat(at=ago(first), uptime=timedelta(days=uptime))
    return Run(first=begin, last=Heartbeat(at=ago(last), uptime=timedelta(uptime + first - last)))


def old(of_kind, name="old", **more):
    return order(of_kind, **{"id": name, "at": ago(30), "until": ago(29)} | more)


def over(*orders, runs=None):
    return long_over.ids(orders, [run(100, 0)] if runs is None else runs, b.NOW)


@pytest.mark.parametrize(
    ("of_kind", "fields"),
    [
        (kind.Suspend, ALL),
        (kind.Freeze, {}),
        (kind.BreakGlass, ALL),
        (kind.Silence, ALL),
        (kind.Restart, {"vmid": 100}),
        (kind.BackUp, {"vmid": 100, "storage": "nas"}),
        (kind.Approve, REBOOT),
    ],
)
def test_daily_order_is_finished_eight_days_after_its_end(of_kind, fields):
    assert over(old(of_kind, until=ago(8), **fields)) == {"old"}
    assert over(old(of_kind, until=ago(7.9), **fields)) == set()
    assert over(old(of_kind, until=None, **fields)) == set()


def test_order_stays_while_the_status_uses_it():
    assert max(SHOWN_FOR, REMEMBERED_FOR) < long_over.KEPT_AFTER_END


@pytest.mark.parametrize(
    "lasting",
    [
        pytest.param(old(kind.Approve, action="web/replace/1"), id="replacement"),
        pytest.param(old(kind.Approve, action="backup-job/web/edit/1"), id="mode-of-backups"),
        pytest.param(old(kind.Acknowledge, fuse="f"), id="lost-time"),
        pytest.param(old(kind.Drain, node=b.PVE1), id="ends-other-orders"),
    ],
)
def test_order_stays_if_a_rule_reads_it_after_its_end(lasting):
    assert over(lasting) == set()
    assert over(lasting, old(kind.Revoke, "end", order="old")) == set()


def test_revoked_order_is_finished_together_with_its_revocation():
    endless = old(kind.Suspend, until=None, **ALL)

    assert over(endless, old(kind.Revoke, "end", order="old", at=ago(8))) == {"old", "end"}
    assert over(endless, old(kind.Revoke, "end", order="old", at=ago(7))) == set()


def test_replaced_order_does_not_come_back():
    refusal = old(kind.Approve, "no", until=ago(-1), since=kind.NEVER, **REBOOT)
    other = old(kind.Approve, "other", action="db/reboot/1")

    assert over(refusal, old(kind.Approve, **REBOOT), other) == {"other"}
    assert over(old(kind.Approve, **REBOOT), refusal) == {"old"}


def test_replaced_order_does_not_come_back_after_a_rename():
    endless = old(kind.Restart, "endless", until=None, service="lab", vmid=100)
    renamed = rename("lab", "web", at=ago(30))
    backup = old(kind.BackUp, "backup", vmid=100, storage="nas")

    assert over(endless, renamed, old(kind.Restart, vmid=100), backup) == {"backup"}


@pytest.mark.parametrize(
    "runs", [[], [run(100, 29.5), run(0, 0, uptime=70.5)]], ids=["unknown", "clock-has-jumped"]
)
def test_clock_alone_finishes_no_order(runs):
    assert over(old(kind.Freeze), runs=runs) == set()
