"""A person learns what a rollback loses, or why it is refused, before confirming it."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.command_rules import rolling_back
from qlop.cycle.command_rules.managed_guest import Target
from qlop.model.guest.guest import Power
from qlop.model.messages.command_error import CommandError
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.orders import Freeze
from qlop.model.reading import Known, Unknown
from qlop.reporting.descriptions.rollback import sentences
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b
from tests.cycle.command_rules.sites import head

GOOD = ObservedSnapshot(name="good", taken_at=b.NOW - timedelta(1), ours=False, with_memory=False)
CEPH = [replace(store, plugin="rbd") for store in b.storages()]
DISK = b.disk()
SAVED = Known(b.config(b.mark(), disks=[DISK]))
WITH_DEVICE = b.config(b.mark(), disks=[b.disk(volume="/dev/sdb")])


def web(snapshots=(GOOD,), *, config=SAVED, wanted=Power.RUNNING, orders=(), ahead=0, **more):
    listed = snapshots if isinstance(snapshots, Unknown) else Known(snapshots)
    guest = b.guest(config=config, snapshots=listed, **more)
    want = b.desired_guest(power=wanted)
    inputs = b.plan_input(b.desired(want), b.observed(guest, stores=CEPH), orders=orders)
    return Target(PlanBuilder(replace(inputs, cluster_ahead=timedelta(hours=ahead))), want, guest)


def told(target, **changes):
    return " ".join(sentences(replace(rolling_back.preview(target, SAVED, ""), **changes)))


def orders_for(target):
    shown = rolling_back.preview(target, SAVED, "")
    return rolling_back.orders_for(target, shown, head(), head() | {"id": "keep"}, "UTC")


@pytest.mark.parametrize(
    ("target", "saved", "why", "remedy"),
    [
        (web(Unknown(reason="timeout")), SAVED, "snapshots can't be read: timeout", "node pve1"),
        (web(()), SAVED, "no snapshot good.", "`qlop backups web`"),
        (web((replace(GOOD, name="old"),)), SAVED, "no snapshot good.", "one of these: old."),
        (web(), Unknown(reason="timeout"), "snapshot good can't be read: timeout", "node pve1"),
        (web(), Known(b.config(hardware_id="uuid:1")), "another hardware id", "in PVE"),
        (web(ahead=1), SAVED, "clocks", "Correct the wrong clock."),
        (web((replace(GOOD, stage="prepare"),)), SAVED, "incomplete", "Name another snapshot."),
        (web(lock="backup"), SAVED, "backup", "again"),
        (web(orders=[Freeze(**head())]), SAVED, "siti", "Then try again."),
    ],
)
def test_refusal_says_why_and_what_to_do(target, saved, why, remedy):
    with pytest.raises(CommandError, match=r"^web stays as it is") as caught:
        rolling_back.refuse(rolling_back.preview(target, saved, "good"))

    assert why in str(caught.value)
    assert remedy in caught.value.remedy


def test_second_rollback_is_refused_while_the_first_is_due():
    orders = orders_for(web())

    shown = rolling_back.preview(web(orders=orders), SAVED, "")

    assert "has ordered a rollback already" in shown.refusal
    assert f"`qlop revoke {orders[0].id}`" in shown.remedy


def test_default_is_the_newest_snapshot_that_no_rollback_has_kept():
    kept = replace(GOOD, name="before-rollback-1")
    guest = web((replace(GOOD, name="old"), GOOD, kept)).guest

    assert rolling_back.chosen(guest, "") == GOOD
    assert rolling_back.chosen(guest, kept.name) == kept


def test_loss_is_told_first_and_the_present_is_kept_for_three_days():
    text = told(web())
    rollback, keep = orders_for(web())

    assert text.startswith("web goes back to snapshot good. All data written since")
    assert "for 3 days, so the rollback can be taken back. No setting goes back." in text
    assert text.endswith("ignores that for 120 seconds. qlop starts it afterwards.")
    assert (rollback.snapshot, rollback.keeps) == ("good", keep.id)
    assert keep.ends_at - rollback.at == timedelta(days=3)
    rolling_back.check(web(), SAVED, rollback, [rollback, keep])


def test_guest_that_takes_no_snapshot_loses_its_present():
    target = web(config=WITH_DEVICE)
    [rollback] = orders_for(target)

    assert "Nothing of the present is kept, because scsi0 is not a storage volume" in told(target)
    assert "taken back" not in told(target)
    assert rollback.keeps is None
    rolling_back.check(target, SAVED, rollback, [rollback])


def test_present_is_not_kept_on_a_storage_that_is_not_seen():
    config = b.config(b.mark(), disks=[b.disk(volume="gone:vm-10000-disk-0")])

    assert "Nothing of the present is kept, because storage gone" in told(web(config=config))


def test_settings_newer_disks_and_devices_of_the_node_are_named():
    newer = b.disk("scsi1", volume="nas:vm-10000-disk-1")
    disks = [DISK, newer, b.disk("scsi2", volume="/dev/sdb")]
    options = {"cores": "4", "cipassword": "***", "virtiofs0": "share"}

    text = told(web(config=b.config(b.mark(), options=options, disks=disks, nics=[b.nic()])))

    assert "These settings go back:" in text
    assert "cores" in text
    assert "password" not in text
    assert f"become unused, and keep their data: scsi1 ({newer.volume})." in text
    assert "does not cover: scsi2 (/dev/sdb), virtiofs0." in text


def test_guest_that_is_meant_to_be_off_stays_off():
    text = told(web(power=Power.STOPPED, wanted=Power.STOPPED))

    assert "It stays off afterwards. Its manifest says power: stopped." in text
    assert "shut down" not in text


def test_memory_replica_and_updates_are_mentioned():
    assert "continues with the RAM" in told(web((replace(GOOD, with_memory=True),)))
    assert "Its replica has the newer data" in told(web(), is_replicated=True)
    assert "installs its updates again" in told(web(), updates_return=True)


@pytest.mark.parametrize(
    ("target", "changes", "why"),
    [
        (web(), {"hardware_id": "uuid:1"}, "web was replaced by another guest"),
        (web(), {"taken_at": b.NOW}, "Snapshot good was replaced"),
        (web(config=WITH_DEVICE), {}, "The present can't be kept"),
        (web(), {"keeps": "other"}, "snapshot of the present is missing"),
    ],
)
def test_order_that_no_longer_fits_its_preview_is_refused(target, changes, why):
    rollback, keep = orders_for(web())
    rollback = replace(rollback, **changes)

    with pytest.raises(CommandError, match=why) as caught:
        rolling_back.check(target, SAVED, rollback, [rollback, keep])

    assert caught.value.remedy.startswith("Nothing was changed.")
