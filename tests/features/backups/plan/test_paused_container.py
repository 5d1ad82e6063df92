"""PVE pauses a container for its backup if a saved volume has no snapshots."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.features.backups.plan import paused_container
from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.guest import Disk, GuestKind, Power
from qlop.model.reading import Known
from qlop.model.units import GIB
from tests import builders as b
from tests.cycle.planner.test_existing_guest import task
from tests.features.backups.plan.test_backup_jobs import STORE

HOUR = timedelta(hours=1)


def volume(slot, storage, **properties):
    name = f"{storage}:vm-10000-disk-0"
    return Disk(slot=slot, volume=name, storage=storage, size_bytes=4 * GIB, properties=properties)


def text(*disks, target="pbs", **other):
    config = Known(replace(b.config(b.mark()), disks={disk.slot: disk for disk in disks}))
    guest = replace(b.guest(), **{"kind": GuestKind.CONTAINER, "config": config, **other})
    storages = {
        (plugin, b.PVE1): replace(STORE, storage=plugin, plugin=plugin)
        for plugin in ("lvm", "lvmthin", "nfs", "dir", "pbs")
    }
    observed = replace(b.observed(guest), storages=storages)
    return paused_container.pause_text(observed, guest, target)


def test_only_a_saved_volume_of_a_running_container_causes_a_pause():
    thin, thick = volume("rootfs", "lvmthin"), volume("rootfs", "lvm")

    assert "mp0 on lvm has no snapshots" in text(thin, volume("mp0", "lvm", backup="1"))
    assert not text(thin, volume("mp0", "lvm"))
    assert not text(thick, power=Power.STOPPED)
    assert not text(thick, kind=GuestKind.VM)


@pytest.mark.parametrize(
    ("target", "place"),
    [
        ("pbs", "in /var/tmp of pve1,"),
        ("nfs", "on storage nfs,"),
        ("dir", "on storage dir or in /var/tmp of pve1,"),
    ],
)
def test_space_of_all_saved_volumes_is_named_with_its_place(target, place):
    disks = volume("rootfs", "lvm"), volume("mp0", "lvmthin", backup="1"), volume("mp1", "lvm")

    assert f"needs up to 8GiB {place}" in text(*disks, target=target)


@pytest.mark.parametrize(
    ("hours", "is_on_time"),
    [
        pytest.param([], False, id="qlop-was-off"),
        pytest.param([(5, 0)], True, id="behind-a-long-backup"),
        pytest.param([(5, 4)], False, id="qlop-went-off-after-the-first-backup"),
        pytest.param([(1, 0)], False, id="behind-another-backup-that-was-made-up"),
    ],
)
def test_backup_in_the_queue_of_its_night_is_on_time(hours, is_on_time):
    tasks = tuple(
        replace(task("vzdump"), started_at=b.NOW - start * HOUR, ended_at=b.NOW - end * HOUR)
        for start, end in hours
    )
    observed = replace(b.observed(b.guest()), tasks=tasks)

    assert paused_container.is_on_time(observed, b.guest(), b.NOW - 5 * HOUR, b.NOW) is is_on_time


@pytest.mark.parametrize(
    ("slot", "storage", "properties", "warns"),
    [
        pytest.param("mp1", "nfs", {}, True, id="new-on-nfs"),
        pytest.param("mp1", "nfs", {"backup": "0"}, False, id="in-no-backup"),
        pytest.param("mp1", "lvmthin", {}, False, id="with-snapshots"),
        pytest.param("mp0", "nfs", {}, False, id="existing"),
    ],
)
def test_new_mount_point_without_snapshots_is_named(slot, storage, properties, warns):
    config = Known(replace(b.config(b.mark()), disks={"mp0": volume("mp0", "nfs")}))
    guest = replace(b.guest(), kind=GuestKind.CONTAINER, config=config)
    stores = {(storage, b.PVE1): replace(STORE, storage=storage, plugin=storage)}
    disk = DesiredDisk(slot=slot, size_bytes=GIB, storage=storage, properties=properties)
    want = b.desired_guest(disks=(disk,))

    warning = paused_container.new_volume_text(
        replace(b.observed(guest), storages=stores), want, guest
    )

    assert bool(warning) is warns
