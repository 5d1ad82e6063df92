"""What the input of a plan says about times without records, boots, and changes by hand."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.guest.guest import GuestKind
from qlop.model.history.absence import Absence
from qlop.model.history.by_hand import HandChange, Watched
from qlop.model.history.by_hand_text import command_to_keep
from qlop.model.history.folds.fold import fold
from qlop.model.history.uptime import Heartbeat
from qlop.model.messages.remedy import command
from qlop.model.orders.orders import Acknowledge
from tests import builders as b
from tests.cycle.planner.planning import ORDER

QUIET = Absence(since=b.NOW, until=b.NOW)
WORKED = replace(QUIET, signs=("a task of qlop",))


@pytest.mark.parametrize(
    ("absence", "confirmed", "checks_journal", "is_open"),
    [
        pytest.param(QUIET, "other", False, False, id="no-sign"),
        pytest.param(QUIET, "other", True, True, id="first-cycle"),
        pytest.param(replace(QUIET, unread=(b.PVE1,)), "other", False, True, id="unread-node"),
        pytest.param(WORKED, "other", False, True, id="sign-of-work"),
        pytest.param(WORKED, WORKED.fingerprint, True, False, id="confirmed"),
    ],
)
def test_absence_is_open_until_it_is_checked_or_confirmed(
    absence, confirmed, checks_journal, is_open
):
    beat = Heartbeat(at=b.NOW, uptime=timedelta(), absence=absence)
    order = Acknowledge(**ORDER, fuse=confirmed)
    source = b.plan_input(b.desired(), b.observed(), fold([beat]), orders=[order])

    source = replace(source, checks_journal=checks_journal)

    assert source.absence == (absence if is_open else None)


@pytest.mark.parametrize(("uptime_s", "has_booted"), [(0, None), (59, True), (60, False)])
def test_uptime_shows_a_boot_in_the_last_minute(uptime_s, has_booted):
    node = replace(b.node(b.PVE1), uptime_s=uptime_s)
    source = b.plan_input(b.desired(), b.observed(nodes=[node]))

    assert source.has_booted_since(b.PVE1, b.NOW - timedelta(minutes=1)) is has_booted


@pytest.mark.parametrize(
    ("is_certain", "words"), [(True, ["keep", "web"]), (False, ["keep", "web", "--force"])]
)
def test_change_in_doubt_is_kept_only_by_force(is_certain, words):
    change = HandChange(
        field="cores", before="1", after="2", at=b.NOW, noticed_at=b.NOW, is_certain=is_certain
    )
    guest = Watched(
        vmid=b.WEB_VMID, kind=GuestKind.VM, name="web", service=b.WEB, at=b.NOW, changes=(change,)
    )

    assert command_to_keep(guest) == command("qlop", *words)
