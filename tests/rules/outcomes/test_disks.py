"""Outcomes and holds follow from the disks that a guest has, or gets from its template."""

from dataclasses import replace

import pytest

from qlop.model.desired.state import (
    ArchiveSource,
    BackupSource,
    DesiredDisk,
    ImageSource,
    Snapshots,
)
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.observed.node_offers import ResourceMapping
from qlop.model.reading import Known
from qlop.model.times.schedule import parse_schedule
from qlop.model.units import GIB, MIB
from qlop.rules.outcomes import all_guests
from qlop.rules.outcomes import disks as planned_disks
from tests import builders as b
from tests.cycle.planner import planning

CT = GuestKind.CONTAINER
HOURLY = Snapshots(schedule=parse_schedule("hourly"))
THIN = b.disk(volume="local-lvm:vm-10000-disk-0")


def outcomes(want, *guests, old=None, **observed):
    """Return the outcome of each key, if the manifests had ``old`` before, or no such guest."""
    source = planning.source_of(b.desired(want), b.observed(*guests, **observed))
    base = b.desired(old) if old else b.desired()
    return {one.key: one for one in all_guests.outcomes(source, planning.audited(source), base)}


def entry(slot="scsi0", size_bytes=None, **more):
    return DesiredDisk(slot=slot, size_bytes=size_bytes, **more)


def with_disks(*disks, **more):
    return b.guest(config=b.config(b.mark(), disks=disks), **more)


@pytest.mark.parametrize(
    ("present_gib", "size_bytes", "expected"),
    [
        pytest.param(3, 2 * GIB, "no-effect", id="below-the-template"),
        pytest.param(3, 3 * GIB - MIB, "now", id="rounded-up"),
        pytest.param(3, 4 * GIB, "now", id="grows"),
        pytest.param(5, 2 * GIB, "waits-for-person", id="has-grown-since"),
    ],
)
def test_outcome_of_a_size(present_gib, size_bytes, expected):
    old, new = (b.desired_guest(disks=(entry(size_bytes=size),)) for size in (GIB, size_bytes))

    found = outcomes(new, with_disks(b.disk(size_gib=present_gib)), old=old)

    assert found["disks.scsi0.size"].outcome.value == expected


@pytest.mark.parametrize(
    ("disks", "is_told"),
    [
        pytest.param([entry("virtio0", GIB, storage=b.LOCAL)], True, id="first-of-another-bus"),
        pytest.param([entry("scsi1", GIB, storage=b.LOCAL)], False, id="second-disk"),
        pytest.param([entry(), entry("virtio0", GIB, storage=b.LOCAL)], False, id="names-both"),
        pytest.param([entry("virtio0", GIB, storage=b.LOCAL, path="/srv")], False, id="mounted"),
        pytest.param([entry("virtio0", GIB, storage=b.LOCAL, persistent=True)], False, id="kept"),
        pytest.param(
            [entry("sata0", volume="none", properties={"media": "cdrom"})], False, id="cd-drive"
        ),
    ],
)
def test_new_first_disk_of_a_clone_names_the_disk_of_the_template(disks, is_told):
    found = outcomes(b.desired_guest(disks=tuple(disks)))

    assert any("its data on scsi0 (3GiB)" in one.reason for one in found.values()) is is_told


@pytest.mark.parametrize(
    ("disks", "is_named"),
    [
        pytest.param([entry("virtio0", GIB)], True, id="other-bus"),
        pytest.param([entry(), entry("virtio0", GIB)], False, id="present-disk-has-an-entry"),
        pytest.param([entry("efidisk0")], False, id="firmware"),
    ],
)
def test_hold_of_an_entry_without_storage_names_the_present_disk(disks, is_named):
    held = planning.held(planning.plan_one(b.desired_guest(disks=tuple(disks)), with_disks(THIN)))

    assert ("The guest has scsi0 (3GiB)." in held.message) is is_named
    assert ("write slot: scsi0" in held.remedy) is is_named


@pytest.mark.parametrize(
    ("present", "declared", "expected"),
    [
        pytest.param(THIN, (), "now", id="thin"),
        pytest.param(b.disk(volume="nas:10000/a.qcow2"), (), "now", id="qcow2"),
        pytest.param(b.disk(volume="nas:10000/a.raw"), (), "no-effect", id="raw-file"),
        pytest.param(
            b.disk(volume="nas:10000/a.raw"), (entry(storage=b.NAS),), "no-effect", id="stays"
        ),
        pytest.param(
            b.disk(volume="nas:10000/a.raw"), (entry(storage=b.LOCAL),), "now", id="moves"
        ),
        pytest.param(b.disk(volume="/dev/sdb"), (), "no-effect", id="disk-of-the-node"),
        pytest.param(THIN, (entry("scsi1", volume="/dev/sdb"),), "no-effect", id="gets-one"),
        pytest.param(b.disk(volume="gone:vm-10000-disk-0"), (), "now", id="storage-is-down"),
    ],
)
def test_outcome_of_a_snapshot_schedule(present, declared, expected):
    old = b.desired_guest(disks=declared)

    found = outcomes(replace(old, snapshots=HOURLY), with_disks(present), old=old)

    assert found["snapshots"].outcome.value == expected


@pytest.mark.parametrize(("storage", "is_idle"), [(b.NAS, True), (b.LOCAL, False)])
@pytest.mark.parametrize("is_clone", [True, False])
def test_snapshot_schedule_of_a_new_container_needs_a_storage_with_snapshots(
    storage, is_idle, is_clone
):
    rootfs = b.disk("rootfs", volume=f"{storage}:base-9000-disk-0")
    template = replace(b.template(), kind=CT, config=Known(b.config(disks=[rootfs])))
    want = b.desired_guest(kind=CT, snapshots=HOURLY)
    if not is_clone:
        source = ArchiveSource(volume="nas:vztmpl/debian.tar.zst")
        want = replace(want, source=source, disks=(entry("rootfs", GIB, storage=storage),))

    found = outcomes(want, template, with_template=False)

    assert found["guest"].outcome.value == "now"
    assert ("snapshots" in found) is is_idle


@pytest.mark.parametrize(
    ("source", "declared", "expected"),
    [
        pytest.param(None, None, ["qcow2", "raw"], id="clone-with-an-empty-disk"),
        pytest.param(None, "qcow2", ["qcow2", "qcow2"], id="declared"),
        pytest.param(ImageSource(volume="nas:import/a.qcow2"), None, ["qcow2", "raw"], id="image"),
        pytest.param(BackupSource(volume="nas:backup/a"), None, ["qcow2", "qcow2"], id="backup"),
    ],
)
def test_only_a_copied_disk_may_be_qcow2_without_a_format(source, declared, expected):
    entries = (entry(storage=b.NAS), entry("scsi1", GIB, storage=b.NAS, format=declared))
    have = b.config(disks=[b.disk()]) if source is None else None

    after = planned_disks.after_changes(
        b.desired_guest(source=source, disks=entries), have, is_new=True
    )

    assert [disk.volume.rpartition(".")[2] for disk in after] == expected


def test_schedule_that_can_not_run_is_found_without_earlier_manifests():
    want = b.desired(b.desired_guest(snapshots=HOURLY))
    source = planning.source_of(want, b.observed(with_disks(b.disk(volume="/dev/sdb"))))

    (found,) = all_guests.changed_keys(source, planning.audited(source), None, with_lacking=True)

    assert (found.key, found.reach.value) == ("snapshots", "no-effect")


RAW_DEVICE = {"hostpci0": {"host": "0000:01:00"}}


@pytest.mark.parametrize(
    ("options", "memory", "power", "is_held"),
    [
        pytest.param(RAW_DEVICE, True, Power.RUNNING, True, id="raw-device"),
        pytest.param(RAW_DEVICE, False, Power.RUNNING, False, id="without-memory"),
        pytest.param(RAW_DEVICE, True, Power.STOPPED, False, id="stopped"),
        pytest.param({"hostpci0": {"mapping": "card"}}, True, Power.RUNNING, True, id="mapped"),
        pytest.param({"hostpci0": {"mapping": "vgpu"}}, True, Power.RUNNING, False, id="moves"),
        pytest.param({"hostpci0": {"mapping": "hidden"}}, True, Power.RUNNING, False, id="unseen"),
        pytest.param({"virtiofs0": {"dirid": "scans"}}, True, Power.RUNNING, True, id="virtiofs"),
    ],
)
def test_snapshot_with_memory_waits_for_a_person_if_pve_would_fail(
    options, memory, power, is_held
):
    old = b.desired_guest(power=power)
    want = replace(old, snapshots=Snapshots(keep=("before",), memory=memory))
    guest = b.guest(config=b.config(b.mark(), options=options, disks=[THIN]), power=power)
    card = ResourceMapping(devices={b.PVE1: 1})
    mappings = {"pci": Known({"card": card, "vgpu": replace(card, moves_live=True)})}
    source = planning.source_of(b.desired(want), replace(b.observed(guest), mappings=mappings))
    plan = planning.audited(source)

    (found,) = all_guests.outcomes(source, plan, b.desired(old))

    assert (found.outcome.value == "waits-for-person") is is_held
    assert ("snapshots.memory: false" in found.remedy) is is_held
    assert bool(plan.actions) is not is_held
