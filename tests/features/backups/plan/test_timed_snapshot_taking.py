"""An ordered snapshot has one attempt, and a person learns why it is missing."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.features.backups.plan.timed import taking
from qlop.model.orders.timed_snapshot import SnapshotState
from qlop.model.reading import NOT_READ
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b
from tests.cycle.planner import planning
from tests.features.backups.plan.test_timed_snapshots import DAY, GUEST, ORDER
from tests.features.backups.plan.timed_site import (
    after_failure,
    outcome,
    pausing,
    source,
    with_disk,
)

NEW = replace(ORDER, at=b.NOW, first_at=b.NOW, ends_at=b.NOW + DAY)
RAW = with_disk(GUEST, "nas:10000/vm-10000-disk-0.raw")


@pytest.mark.parametrize(
    ("error", "message", "advice"),
    [
        ("transient", "storage is offline", "Correct the cause in PVE."),
        ("transient", "cannot create snapshot 'tank/a': out of space", "Free space on the ZFS"),
        ("denied", "Permission check failed (/vms/10000, VM.Snapshot)", "VM.Snapshot"),
    ],
    ids=["any-error", "full-pool", "missing-privilege"],
)
def test_failed_snapshot_is_shown_with_its_remedy_and_not_repeated(error, message, advice):
    timed, verbs = outcome(after_failure(source(GUEST, [NEW]), NEW, message, error))

    assert (timed.state, verbs) == (SnapshotState.FAILED, ())
    assert message in timed.message
    assert advice in timed.remedy
    assert timed.remedy.endswith("Then order the snapshot again.")


def test_failure_is_shown_for_an_hour():
    failed = after_failure(source(GUEST, [NEW]), NEW, "storage is offline")

    before = planning.audited(replace(failed, now=b.NOW + timedelta(minutes=59)))
    after = planning.audited(replace(failed, now=b.NOW + timedelta(hours=1)))

    assert [timed.state for timed in before.timed_snapshots] == [SnapshotState.FAILED]
    assert after.timed_snapshots == ()


def test_new_order_hides_the_failure_of_the_last_one():
    earlier = b.NOW - timedelta(minutes=10)
    missed = replace(NEW, id="s0", first="s0", snapshot="missed", at=earlier, first_at=earlier)

    alone, _ = outcome(source(GUEST, [missed]))
    timed, verbs = outcome(source(GUEST, [missed, NEW]))

    assert alone.state is SnapshotState.FAILED
    assert (timed.order, verbs) == (NEW, ("snapshot",))


def test_disk_without_snapshots_is_named_and_a_backup_is_advised():
    inputs = source(RAW, [NEW])

    waiting, verbs = outcome(inputs)
    late, _ = outcome(replace(inputs, now=b.NOW + timedelta(minutes=2)))

    assert (waiting.state, verbs) == (SnapshotState.TAKING, ())
    assert "Do not begin. The cause: scsi0" in waiting.message
    assert late.state is SnapshotState.FAILED
    assert "make a backup instead" in late.remedy


def test_person_is_warned_only_of_a_snapshot_that_pauses_the_vm():
    slow, verbs = outcome(source(pausing(GUEST), [NEW]))
    quick, _ = outcome(source(GUEST, [NEW]))

    assert verbs == ("snapshot",)
    assert "can pause the VM for minutes, because scsi0 is qcow2 on nas" in slow.message
    assert "pause" not in quick.message


def test_unread_list_of_snapshots_does_not_prevent_the_first_order():
    guest = replace(GUEST, snapshots=NOT_READ)
    inputs = source(guest, [])

    assert taking.obstacle(PlanBuilder(inputs), inputs.desired.guests["web"], guest) is None
