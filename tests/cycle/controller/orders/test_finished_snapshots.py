"""The order of a snapshot is finished only when the snapshot is known to be gone."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.controller.orders import states
from qlop.model.history.records import History, KnownGuest, VanishedGuest
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.timed_snapshot import KeepSnapshot, SnapshotState, TimedSnapshot
from qlop.model.reading import Known, Unknown
from qlop.model.status.status import BEFORE_FIRST_CYCLE
from tests import builders as b
from tests.cycle.safety.cases import order

VM = b.guest()
YESTERDAY = b.NOW - timedelta(days=1)
ORDER = order(
    KeepSnapshot, id="s2", first="s1", at=YESTERDAY, first_at=YESTERDAY, name="web", vmid=VM.vmid,
    hardware_id=b.mark().hardware_id, snapshot="monday", ends_at=b.NOW,
)  # fmt: skip
KNOWN = KnownGuest(
    vmid=VM.vmid, kind=VM.kind, name="web", node=VM.node, replica=ORDER.replica, hardware_id="",
    has_run=True,
)  # fmt: skip


def with_snapshot(name):
    snapshot = ObservedSnapshot(name=name, taken_at=YESTERDAY, ours=False, with_memory=False)
    return b.observed(replace(VM, snapshots=Known((snapshot,))))


def missing(guest):
    return History(vanished={guest.replica: VanishedGuest(guest=guest, since=YESTERDAY)})


def finished_in(observed, history=None, given=ORDER, shown=()):
    inputs = b.plan_input(b.desired(), observed, history, orders=[given])
    status = states.with_states(replace(BEFORE_FIRST_CYCLE, timed_snapshots=shown), inputs)
    return [*states.ended_snapshots(status, inputs)]


@pytest.mark.parametrize(
    ("observed", "history"),
    [
        (b.observed(VM), None),
        (with_snapshot("tuesday"), None),
        (b.observed(), None),
        (b.observed(), missing(replace(KNOWN, vmid=4711))),
    ],
    ids=["no-snapshot", "another-snapshot", "destroyed-guest", "another-guest-is-missing"],
)
def test_gone_snapshot_is_finished(observed, history):
    assert finished_in(observed, history) == ["s1"]


@pytest.mark.parametrize(
    ("observed", "history"),
    [
        (with_snapshot("monday"), None),
        (b.observed(replace(VM, snapshots=Unknown("timeout"))), None),
        (b.observed(VM, nodes=[b.node(VM.node, online=False)]), None),
        (b.observed(replace(VM, lock="create")), None),
        (b.observed(VM, complete=False), None),
        (b.observed(), History(last_known={VM.vmid: KNOWN})),
        (b.observed(), missing(KNOWN)),
    ],
    ids=["listed", "failed-read", "offline", "restore", "no-quorum", "just-vanished", "missing"],
)
def test_snapshot_that_may_exist_is_not_finished(observed, history):
    assert finished_in(observed, history) == []


def test_order_stays_while_a_command_may_wait_for_it():
    deletion = replace(ORDER, at=b.NOW - timedelta(minutes=59), deletes=True)

    assert finished_in(b.observed(VM), given=deletion) == []


def test_order_stays_while_the_status_shows_it():
    running = TimedSnapshot(order=ORDER, guest="web", state=SnapshotState.TAKING, message="")

    assert finished_in(b.observed(VM), shown=(running,)) == []
