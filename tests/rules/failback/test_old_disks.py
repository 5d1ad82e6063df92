"""The disks on a failed node have the last data, so qlop keeps them and warns about each risk."""

from dataclasses import replace

import pytest

from qlop.model.guest.guest import Power
from qlop.model.guest.means import Means
from qlop.model.history.moved_disk import UnusedDisk
from qlop.model.history.records import History
from qlop.model.messages.finding import NEVER_OFF, OLD_DISKS, OVERWRITES
from qlop.model.observed import listed_volumes
from qlop.model.observed.migration import NodeLimits
from qlop.model.observed.vmid_uses import StoredVolume
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from qlop.rules.failback import old_disks, returning
from tests import builders as b
from tests.rules.failback.returned_node import (
    BOOTED,
    DEAD,
    HOME,
    JOB,
    RELOCATE,
    VOLUME,
    cluster,
    moved,
)

UNUSED = "local-lvm:vm-10000-disk-7"
OFF = moved(power=Power.STOPPED)
ENABLED = replace(JOB, is_enabled=True)


def warnings(builder):
    return {finding.code: finding for finding in old_disks.findings(builder)}


def listing(node, *volumes):
    """Return the answer of a node about the local volumes of the guest."""
    stored = tuple(
        StoredVolume(vmid=b.WEB_VMID, volume=volume, node=node, is_backup=False, taken_at=None)
        for volume in volumes
    )
    return {listed_volumes.place_of(VOLUME, b.WEB_VMID, node): Known(stored)}


def test_guest_is_kept_for_its_old_disks_only_after_it_has_left_them():
    at_home = replace(OFF, node=b.PVE3)

    assert VOLUME in old_disks.kept_hold(cluster(OFF), OFF).message
    assert old_disks.kept_hold(cluster(at_home), at_home) is None


def test_guest_whose_old_disks_are_gone_gets_the_command_for_its_removal():
    held = old_disks.kept_hold(cluster(OFF, target_volumes=listing(b.PVE3)), OFF)

    assert held.message == "The guest stays off. Its disks were on pve3, and are gone."
    assert "rm /etc/pve/nodes/pve2/qemu-server/10000.conf" in held.remedy


@pytest.mark.parametrize(
    ("pve3", "reason"), [(DEAD, Hold.NODE_OFFLINE), (BOOTED, Hold.NODE_RETURNED)]
)
def test_replication_is_held_while_the_failed_node_has_data_of_its_own(pve3, reason):
    assert old_disks.replication_hold(cluster(moved(), pve3=pve3), b.WEB_VMID).reason is reason


def test_replication_is_not_held_if_no_data_has_stayed_behind():
    shared = replace(RELOCATE, means=Means.SHARED, volumes=(), jobs=())
    without_local_disks = cluster(moved(disk=b.disk()), orders=[shared], pve3=DEAD)
    never_moved = cluster(moved(node=b.PVE3))

    assert old_disks.replication_hold(without_local_disks, b.WEB_VMID) is None
    assert old_disks.replication_hold(never_moved, b.WEB_VMID) is None


@pytest.mark.parametrize(("pve3", "when"), [(DEAD, "Before the node boots"), (BOOTED, "at once")])
def test_enabled_job_that_would_overwrite_the_old_disks_must_be_disabled(pve3, when):
    hint = warnings(cluster(moved(), jobs=[ENABLED], pve3=pve3))[OVERWRITES].hint

    assert when in hint
    assert "pvesr disable 10000-0" in hint


def test_disabled_job_is_no_risk():
    assert set(warnings(cluster(moved()))) == {OLD_DISKS}


def test_ha_that_could_move_the_guest_onto_its_old_disks_is_a_risk():
    hint = warnings(cluster(moved(ha_state="started")))[OVERWRITES].hint

    assert "ha-manager set vm:10000 --failback 0" in hint


def test_failover_by_ha_has_no_second_warning_until_somebody_saves_the_disks():
    orders = [replace(RELOCATE, is_noticed=True)]

    assert warnings(cluster(moved(), orders=orders, jobs=[ENABLED])) == {}
    assert set(warnings(cluster(moved(), orders=orders))) == {OLD_DISKS}


def test_nobody_is_asked_to_bring_home_a_guest_that_ha_alone_has_moved():
    guest = moved(disk=b.disk())

    assert warnings(cluster(guest, orders=[replace(HOME, is_noticed=True)])) == {}
    assert set(warnings(cluster(guest, orders=[HOME]))) == {OLD_DISKS}


def test_node_that_was_never_off_must_reboot_before_any_guest_goes_home():
    never_off = replace(BOOTED, uptime_s=30 * 86400)

    assert set(warnings(cluster(moved(), pve3=never_off))) == {NEVER_OFF}


def test_warning_names_what_ha_still_lacks():
    order = replace(RELOCATE, was_in_ha=True, had_ha_failback=True)
    limits = NodeLimits(without_failback=frozenset({b.WEB_VMID}))
    builder = cluster(moved(ha_state="ignored"), orders=[order], node_limits=limits)

    message = warnings(builder)[OLD_DISKS].message

    assert "PVE HA still ignores web." in message
    assert "The failback of PVE HA is still off for web." in message


def unused_since(*, is_source):
    disk = UnusedDisk(vmid=b.WEB_VMID, volume=UNUSED, slot="scsi1", is_source=is_source, at=b.NOW)
    return History(unused_disks={(b.WEB_VMID, UNUSED): disk})


@pytest.mark.parametrize(
    ("history", "words"),
    [
        pytest.param(unused_since(is_source=False), "ONLY COPY of unused0", id="detached"),
        pytest.param(unused_since(is_source=True), "Do not attach it", id="source-of-a-move"),
        pytest.param(History(), "Check it before you free or attach it", id="unknown"),
    ],
)
def test_unused_disk_on_the_failed_node_is_described_by_its_origin(history, words):
    guest = moved(unused={"unused0": UNUSED})

    (entry,) = returning.find(cluster(guest, history=history))

    assert entry.old_data == (VOLUME, UNUSED)
    assert words in old_disks.only_copies(entry)


def test_unused_disk_that_has_come_along_is_no_old_data():
    guest = moved(unused={"unused0": UNUSED, "unused1": "nas:vm-10000-disk-8"})

    (entry,) = returning.find(cluster(guest, target_volumes=listing(b.PVE2, VOLUME, UNUSED)))

    assert (entry.old_data, old_disks.only_copies(entry)) == ((VOLUME,), "")


@pytest.mark.parametrize(("backup", "is_only_copy"), [("0", True), ("1", False)])
def test_disk_that_backups_of_an_unmanaged_guest_skip_is_the_only_copy(backup, is_only_copy):
    config = b.config(disks=[b.disk(volume=VOLUME, backup=backup)], hardware_id=HOME.hardware_id)
    guest = b.guest(node=b.PVE2, power=Power.STOPPED, config=config)
    order = replace(RELOCATE, means=Means.BACKUP, is_unmanaged=True)

    held = old_disks.kept_hold(cluster(guest, orders=[order]), guest)

    assert ("ONLY COPY of scsi0" in held.message) is is_only_copy
