"""Drives are on the storage that the manifest names, or qlop says what to do."""

from dataclasses import replace

import pytest

from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.node_device import owner_of
from qlop.model.messages.remedy import command, commands_in
from qlop.model.verdict import Hold, held_in
from qlop.rules.config import drives
from qlop.rules.disk_moves import question
from qlop.rules.disk_moves.wanted import Move
from tests import builders as b
from tests.cycle.planner import planning
from tests.rules.config.building import build
from tests.rules.stops.ward import ASK, edit, hold, play, times

pytestmark = pytest.mark.slow(reason="most cases run qlop against the simulated cluster")

DRIVE = {"ide2": "local-lvm:cloudinit"}
VM = "/nodes/pve1/qemu/10000"
DISKS = "disks: [{slot: scsi0, storage: nas, size: 8GiB}, {slot: scsi1, storage: nas, size: 1GiB}]"


@pytest.mark.parametrize(
    ("clone", "storage"),
    [
        ("full: true", "nas"),
        ("full: false", "nas"),
        ("storage: nas", "local-lvm"),
        ("storage: nas", "nas"),
    ],
)
def test_clone_has_its_cloud_init_drive_on_the_declared_storage(clone, storage):
    spec = f"source: {{clone: {{template: golden, {clone}}}}}\ncloudInit: {{storage: {storage}}}"
    config = build(spec, DRIVE).converged()
    assert [one.split(":")[0] for one in config.values() if "-cloudinit" in one] == [storage]


def test_nothing_is_cloned_without_the_storage_of_the_cloud_init_drive():
    spec = "source: {clone: {template: golden}}\ncloudInit: {storage: gone}"
    assert "gone" in build(spec, DRIVE).refusal()


def test_cloud_init_drive_of_an_existing_guest_stays():
    played = play(
        [edit(10, "web", "user: admin", "user: admin, storage: local-lvm")], until=99, web=[]
    )
    assert played.world.guests[10000].config["ide2"].startswith("nas:")
    assert (hold(played, "web"), times(played, "web", "reboot")) == (None, [])
    assert "is on nas, not on local-lvm" in played.last.status.guest_named("web").verdict.note


@pytest.mark.parametrize(
    "calls",
    [
        [f"PUT {VM}/resize disk=scsi0 size=9G"],
        [f"POST {VM}/move_disk disk=scsi{n} storage=local-lvm delete=1" for n in (0, 1)],
    ],
)
def test_disk_that_was_grown_or_moved_in_pve_has_one_advice(calls):
    steps = [(100 * n, "hand", call) for n, call in enumerate(calls, 1)]
    held = held_in(play(steps, until=400, web=[ASK, DISKS]).last.status.guest_named("web").verdict)
    assert held.reason is Hold.UNSUPPORTED_CHANGE
    assert commands_in(held.remedy) == (command("qlop", "keep", "web"),)


def test_commit_that_shrinks_a_disk_is_a_loss_of_data():
    played = play([edit(100, "web", "8GiB", "6GiB")], until=200, web=[ASK, DISKS])
    assert hold(played, "web") == "data-loss"


@pytest.mark.parametrize(
    ("volume", "owner"),
    [
        ("linstor:pm-1a2b3c4d_103", 103),
        ("truenas:vol-vm-103-disk-0-lun1", 103),
        ("nas:103/vm-103-disk-0.qcow2", 103),
        ("nas:iso/vol-vm-103-disk-0.iso", None),
        ("san:0.0.1.scsi-360014_103", None),
    ],
)
def test_owner_of_a_volume_of_a_plugin(volume, owner):
    assert owner_of(volume) == owner


@pytest.mark.parametrize(
    ("volume", "key"), [("san:pm-1a2b3c4d_10000", "storage: san"), ("san:b", "volume: san:b")]
)
def test_first_advice_for_a_renamed_volume_is_to_correct_the_manifest(volume, key):
    want = DesiredDisk(slot="scsi0", size_bytes=None, volume="san:a")
    have = b.config(b.mark(), disks=(b.disk(volume=volume),))
    held = drives.mismatch(b.desired_guest(), want, have, is_template=False)
    assert key in held.remedy.partition("detach")[0]
    name, value = key.split(": ")
    corrected = replace(want, **{"volume": None, name: value})
    assert drives.mismatch(b.desired_guest(), corrected, have, is_template=False) is None


def test_manifest_that_names_the_own_volume_of_a_plugin_still_matches():
    volume = "nas:pm-1a2b3c4d_10000"
    want = b.desired_guest(disks=(DesiredDisk(slot="scsi0", size_bytes=None, volume=volume),))
    plan = planning.plan_one(
        want, b.guest(config=b.config(b.mark(), disks=(b.disk(volume=volume),)))
    )
    assert (planning.verbs(plan), held_in(planning.verdict(plan))) == ((), None)


@pytest.mark.parametrize(("declared", "moves"), [("old", False), ("new", True)])
def test_cloud_init_drive_moves_with_a_disk_only_to_its_declared_storage(declared, moves):
    disk = DesiredDisk(slot="scsi0", size_bytes=None, storage="new")
    drive = DesiredDisk(
        slot="ide2", size_bytes=None, storage=declared, volume=drives.CLOUD_INIT_VOLUME
    )
    present = replace(b.disk(volume="old:vm-10000-disk-0"), storage="old")
    cloud_init = replace(
        present, slot="ide2", volume="old:vm-10000-cloudinit", properties={"media": "cdrom"}
    )
    want = replace(b.desired_guest(), disks=(disk, drive))

    guest = b.guest(config=b.config(b.mark(), disks=(present, cloud_init)))

    hints = question.hints(want, guest, [Move(disk=present, target="new")])

    assert ("qm disk move 10000 ide2 new" in " ".join(hints)) is moves
