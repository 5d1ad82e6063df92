"""After a failed cycle, each guest keeps its name, its VMID, and the hold that says if it is down."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import planner, unplanned
from qlop.model import bugs
from qlop.model.desired.state import ExistingSource
from qlop.model.guest.guest import Power
from qlop.model.history.folds.fold import fold
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Hold
from qlop.reporting.telemetry.bug_log import BugLog
from qlop.rules.ownership import ownership
from tests import builders as b
from tests.cycle.planner.planning import source_of
from tests.planted_bugs import planted

WEB = b.desired(b.desired_guest())
TO_ADOPT = b.desired(b.desired_guest(source=ExistingSource(), vmid=100))
WITH_DISK = b.guest(config=b.config(b.mark(), disks=[b.disk()]))
HAS_RUN = fold([planner.plan(source_of(WEB, b.observed(WITH_DISK))).seen])
FOREIGN = b.config(hardware_id="uuid:other")


def holds(source):
    plan = unplanned.all_unplanned(source)
    assert (plan.actions, plan.awaiting_approval, plan.seen) == ((), (), None)
    return {name: (found.vmid, found.verdict.reason) for name, found in plan.verdicts.items()}


@pytest.mark.parametrize(
    ("guests", "expected"),
    [
        ([b.guest()], (b.WEB_VMID, Hold.BUG)),
        ([b.guest(power=Power.STOPPED)], (b.WEB_VMID, Hold.BUG)),
        ([b.guest(config=Unknown("no answer"))], (b.WEB_VMID, Hold.BUG)),
        ([], (None, Hold.MISSING)),
    ],
)
def test_guest_that_has_run_is_missing_only_if_it_is_gone(guests, expected):
    assert holds(source_of(WEB, b.observed(*guests), HAS_RUN)) == {"web": expected}


def test_guest_that_was_never_created_is_not_missing():
    assert holds(source_of(WEB, b.observed())) == {"web": (None, Hold.BUG)}


def test_guest_that_has_only_lost_its_mark_is_not_missing():
    unmarked = b.guest(config=b.config(hardware_id=b.mark().hardware_id))

    assert holds(source_of(WEB, b.observed(unmarked), HAS_RUN)) == {"web": (None, Hold.BUG)}


def test_guest_keeps_its_vmid_while_its_creation_runs():
    source = source_of(WEB, b.observed(), [b.intended()])

    assert holds(source) == {"web": (b.WEB_VMID, Hold.BUG)}


@pytest.mark.parametrize(("guests", "vmid"), [([b.guest(100, config=FOREIGN)], 100), ([], None)])
def test_guest_still_awaits_its_adoption(guests, vmid):
    assert holds(source_of(TO_ADOPT, b.observed(*guests))) == {"web": (vmid, Hold.ADOPTION)}


@pytest.mark.parametrize("orders", [[], [b.undelete()]])
def test_removed_guest_keeps_its_name(orders):
    source = source_of(b.desired(), b.observed(b.guest()), HAS_RUN, orders)

    assert holds(source) == {"web": (b.WEB_VMID, Hold.ORPHANED)}


def test_replaced_guest_is_not_taken_for_the_one_in_use():
    line = "0:10000,1:10001@20260101T000000Z"
    old = b.guest(power=Power.STOPPED, config=b.config(b.mark(line=line)))
    new = b.guest(10001, config=b.config(b.mark(vmid=10001, generation=1, line=line)))
    source = source_of(WEB, b.observed(old, new))

    found = holds(source)

    assert found.keys() == planner.plan(source).verdicts.keys()
    assert found.pop("web") == (10001, Hold.BUG)
    assert [*found.values()] == [(b.WEB_VMID, Hold.ORPHANED)]


def test_lost_quorum_holds_each_guest():
    source = source_of(WEB, b.observed(b.guest(), quorate=Known(False)))

    assert holds(source) == {"web": (b.WEB_VMID, Hold.NO_QUORUM)}


def test_unmanaged_guests_stay_listed():
    source = source_of(WEB, b.observed(b.guest(), b.guest(100, name="mail", config=FOREIGN)))

    assert "mail" in {guest.name for guest in unplanned.all_unplanned(source).unmanaged}


def test_journal_gives_the_vmid_if_no_owner_can_be_found():
    log = BugLog(lambda: b.NOW, lambda _: None)

    with bugs.handled_by(log), planted(ownership.identify):
        found = holds(source_of(WEB, b.observed(b.guest()), HAS_RUN))

    assert found == {"web": (b.WEB_VMID, Hold.BUG)}
    assert len(log.bugs()) == 1


def test_template_made_by_hand_keeps_the_hold_of_the_real_plan():
    source = source_of(WEB, b.observed(replace(WITH_DISK, template=True, power=Power.STOPPED)))
    real = planner.plan(source).verdicts["web"]

    assert holds(source) == {"web": (b.WEB_VMID, real.verdict.reason)}
    assert real.verdict.reason is not Hold.BUG
