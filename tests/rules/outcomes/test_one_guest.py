"""A plan says how far an edit of a guest's disks, networks, power or source gets."""

from dataclasses import replace

import pytest

from qlop.model.desired.change_policy import POWER, ChangeMode, ChangePolicy
from qlop.model.desired.state import (
    BackupSource,
    CloneSource,
    DesiredDisk,
    DesiredNic,
    ExistingSource,
)
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import Power
from qlop.model.observed.mount_table import MountEntry, MountTable
from qlop.model.reading import Known
from qlop.model.units import GIB
from qlop.rules.outcomes import all_guests
from tests import builders as b
from tests.cycle.planner import planning

AGENT = {"agent": {"enabled": "1"}, "ostype": "l26"}
DATA = DesiredDisk(slot="scsi1", size_bytes=3 * GIB, storage=b.NAS)
MOUNTED = replace(DATA, path="/srv/data", file_system="ext4")
SCSI1 = b.disk("scsi1", volume="nas:10000/vm-10000-disk-1.raw")
DRIVE = DesiredDisk(slot="ide2", size_bytes=None, storage=b.NAS, volume=CLOUD_INIT_VOLUME)
IDE2 = b.disk("ide2", volume="nas:vm-10000-cloudinit", media="cdrom")
ONLY_ROOT = MountTable(entries={"/": MountEntry(device="sda1")})


def vm(*disks, options=AGENT, nics=(), build=""):
    return b.guest(config=b.config(b.mark(build=build), disks=disks, options=options, nics=nics))


def outcomes(old, new, *guests):
    """Return the outcome of each key. Without ``old``, the guest is new in the manifests."""
    observed = replace(
        b.observed(*guests),
        mounts={b.WEB_VMID: Known(ONLY_ROOT)},
        guest_runs={b.WEB_VMID: Known({})},
    )
    source = planning.source_of(b.desired(new), observed)
    base = b.desired(old) if old else b.desired()
    found = all_guests.outcomes(source, planning.audited(source), base)
    return {outcome.key: outcome for outcome in found}


def words(found):
    return {key: outcome.outcome.value for key, outcome in found.items()}


def edited_disk(old, new):
    return outcomes(b.desired_guest(disks=(old,)), b.desired_guest(disks=(new,)), vm(SCSI1))


def test_new_path_is_mounted_only_in_a_vm_with_an_agent():
    old, new = b.desired_guest(disks=(DATA,)), b.desired_guest(disks=(MOUNTED,))

    assert words(outcomes(old, new, vm(SCSI1))) == {"disks.scsi1.path": "now"}
    assert words(outcomes(old, new, vm(SCSI1, options={}))) == {"disks.scsi1.path": "no-effect"}


def test_removed_path_unmounts_nothing():
    found = edited_disk(MOUNTED, DATA)

    assert words(found) == {"disks.scsi1.path": "no-effect"}
    assert "/srv/data" in found["disks.scsi1.path"].remedy


@pytest.mark.parametrize(
    ("old", "new"),
    [
        pytest.param(MOUNTED, replace(MOUNTED, file_system="xfs"), id="file-system"),
        pytest.param(replace(DATA, format="raw"), replace(DATA, format="qcow2"), id="format"),
    ],
)
def test_existing_disk_keeps_its_file_system_and_its_format(old, new):
    (found,) = edited_disk(old, new).values()

    assert found.outcome.value == "new-guest-only"


def test_format_that_the_disk_has_already_is_in_effect():
    assert words(edited_disk(DATA, replace(DATA, format="raw"))) == {"disks.scsi1.format": "now"}


def test_removed_disk_stays_and_its_remedy_names_the_old_path():
    found = outcomes(b.desired_guest(disks=(MOUNTED,)), b.desired_guest(), vm(SCSI1))

    assert words(found) == {"disks.scsi1": "no-effect"}
    assert "/srv/data" in found["disks.scsi1"].remedy


def test_new_disk_is_one_key_and_is_said_to_be_empty():
    found = outcomes(b.desired_guest(), b.desired_guest(disks=(DATA,)), vm())

    assert words(found) == {"disks.scsi1": "now"}
    assert "empty" in found["disks.scsi1"].reason


def test_cloud_init_drive_is_not_moved_to_another_storage():
    on_nas = b.desired_guest(source=ExistingSource(), disks=(DRIVE,))
    on_local = replace(on_nas, disks=(replace(DRIVE, storage=b.LOCAL),))

    assert words(outcomes(on_nas, on_local, vm(IDE2))) == {"cloudInit.storage": "new-guest-only"}
    assert words(outcomes(on_local, on_nas, vm(IDE2))) == {"cloudInit.storage": "now"}


def test_edits_of_an_unmanaged_guest_wait_for_its_adoption():
    old = b.desired_guest(vmid=b.WEB_VMID, source=ExistingSource(), options={"onboot": "1"})
    new = replace(old, options={"cores": "4"})

    found = outcomes(old, new, b.guest(config=b.config()))

    assert words(found) == {"onBoot": "waits-for-person", "cpu.cores": "waits-for-person"}


def test_new_guest_is_told_about_a_key_that_it_will_never_read():
    options = {"cicustom": {"user": "nas:snippets/u.yaml"}, "ciuser": "ani", "cores": "4"}

    found = words(outcomes(None, b.desired_guest(options=options)))

    assert found["cloudInit.user"] == "no-effect"
    assert "cpu.cores" not in found


def with_address(address, **more):
    nic = DesiredNic(slot="net0", mac=None, properties={"bridge": "vmbr0"}, stated={"ip": address})
    return b.desired_guest(nics=(nic,), **more)


def test_copy_of_a_backup_does_not_get_the_stated_address():
    copy = with_address(
        "10.0.0.6/24", source=BackupSource(volume="nas:backup/vzdump-qemu-110.vma")
    )

    assert words(outcomes(None, copy))["networks.net0.address"] == "no-effect"


def test_stated_address_is_used_at_once():
    old, new = with_address("10.0.0.5/24"), with_address("10.0.0.6/24")

    assert words(outcomes(old, new, vm(nics=[b.nic()]))) == {"networks.net0.address": "now"}


@pytest.mark.parametrize(
    ("build", "expected"),
    [
        pytest.param("template:debian-12", "waits-for-person", id="built-by-qlop"),
        pytest.param("", "new-guest-only", id="unknown-source"),
    ],
)
def test_other_template_reaches_only_a_guest_that_qlop_replaces(build, expected):
    old = b.desired_guest(source=CloneSource(template="debian-12"))
    new = b.desired_guest(source=CloneSource(template="debian-12-cloud"))

    assert words(outcomes(old, new, vm(b.disk(), build=build))) == {"source": expected}


def test_other_vmid_range_moves_no_guest():
    new = replace(b.desired_guest(), vmid_range=(20000, 20999))

    assert words(outcomes(b.desired_guest(), new, vm())) == {"vmidRange": "new-guest-only"}


@pytest.mark.parametrize(
    ("mode", "expected"), [(ChangeMode.DO, "now"), (ChangeMode.WARN, "no-effect")]
)
def test_power_that_is_only_reported_has_no_effect(mode, expected):
    old = b.desired_guest(change_policy=ChangePolicy(fields={POWER: mode}))

    assert words(outcomes(old, replace(old, power=Power.STOPPED), vm())) == {"power": expected}


def test_removed_description_stays_and_has_no_default_to_write():
    options = {"description": "The lab's server"}

    found = outcomes(b.desired_guest(options=options), b.desired_guest(), vm(options=options))

    assert words(found) == {"description": "no-effect"}
    assert found["description"].remedy == "Write the key with the value that you want."
