"""What a migration leaves if one of its nodes fails, and what later tasks do with it."""

import pytest

from pvesim.lab import Lab

VM, CT = "/nodes/pve1/qemu/101", "/nodes/pve1/lxc/101"
ARCHIVE = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
DRIVE, FIRST, SECOND = (f"local-lvm:vm-101-{name}" for name in ("cloudinit", "disk-0", "disk-1"))
LIVE = {"target": "pve2", "online": 1, "with-local-disks": 1}


def cut(node: str, guest: str = VM, *, runs: bool = True) -> tuple[Lab, str]:
    """Return a cluster in which a node has failed while the disks were copied, and the task."""
    lab = Lab()
    if guest == VM:
        form = {"scsi0": "local-lvm:8", "scsi1": "local-lvm:8", "ide2": "local-lvm:cloudinit"}
    else:
        form = {"ostemplate": ARCHIVE, "rootfs": "local-lvm:8"}
    assert lab.do("POST", guest.removesuffix("/101"), vmid=101, **form) == "OK"
    lab.by_hand("backup 101 nas")
    for volume in lab.cluster.world.volumes.values():
        if volume.volid in {FIRST, SECOND}:
            volume.used_bytes = volume.size_bytes
    if runs:
        assert lab.do("POST", f"{guest}/status/start") == "OK"
        lab.later(60)
    how = LIVE if guest == VM else {"target": "pve2", "restart": 1}
    upid = lab.must("POST", f"{guest}/migrate", **how)
    while FIRST not in on(lab, "pve2"):
        lab.later(0.1)
    lab.by_hand(f"node {node} down")
    lab.later(600)
    return lab, upid


def on(lab: Lab, node: str) -> list[str]:
    found = lab.cluster.world.volumes.values()
    return sorted(one.volid for one in found if one.vmid == 101 and one.node == node)


def test_dead_source_leaves_the_lock_and_all_disks_of_a_live_migration() -> None:
    lab, _ = cut("pve1")

    assert on(lab, "pve2") == on(lab, "pve1") == [DRIVE, FIRST, SECOND]
    assert lab.cluster.world.guests[101].lock == "migrate"


def test_only_the_cloud_init_drive_blocks_the_next_migration() -> None:
    lab, _ = cut("pve1")
    lab.by_hand("node pve1 up")
    lab.later(120)
    lab.by_hand("unlock 101")

    assert lab.do("POST", f"{VM}/migrate", **LIVE) == "migration aborted"
    assert on(lab, "pve2") == [DRIVE, FIRST, SECOND]
    assert lab.do("DELETE", f"/nodes/pve2/storage/local-lvm/content/{DRIVE}") == "OK"
    assert lab.do("POST", f"{VM}/migrate", **LIVE) == "OK"
    assert lab.get("/nodes/pve2/qemu/101/config")["scsi0"].startswith("local-lvm:vm-101-disk-2")


def test_mirror_hangs_until_its_target_is_back_and_the_vm_keeps_running() -> None:
    lab, upid = cut("pve2")
    task, guest = lab.cluster.world.tasks[upid], lab.cluster.world.guests[101]
    assert (task.end_at, guest.is_running, guest.lock) == (None, True, "migrate")

    lab.by_hand("node pve2 up")
    lab.later(60)

    assert task.exit == "migration problems"
    assert (guest.node, guest.is_running, guest.lock) == ("pve1", True, None)
    assert on(lab, "pve2") == []


@pytest.mark.parametrize(("path", "runs"), [(CT, True), (VM, False)])
def test_offline_copy_hangs_until_its_target_is_back(path: str, *, runs: bool) -> None:
    lab, upid = cut("pve2", path, runs=runs)
    task, guest = lab.cluster.world.tasks[upid], lab.cluster.world.guests[101]
    assert (task.end_at, guest.is_running, guest.lock) == (None, False, "migrate")

    lab.by_hand("node pve2 up")
    lab.later(60)

    assert task.exit == "migration aborted"
    assert (guest.node, guest.is_running, guest.lock) == ("pve1", runs, None)
    assert on(lab, "pve2") == [FIRST]


def test_restore_fails_at_an_old_cloud_init_drive_and_lists_other_leftovers_as_unused() -> None:
    lab, _ = cut("pve1")
    lab.by_hand("node pve1 up")
    lab.by_hand("guest 101 forget")
    backup = lab.get("/nodes/pve2/storage/nas/content", content="backup")[0]["volid"]
    form = {"vmid": 101, "archive": backup, "force": 1}

    assert "vm is running" in lab.do("POST", "/nodes/pve2/qemu", **form)  # The waiting process.
    assert lab.get("/nodes/pve2/qemu/101/status/current")["qmpstatus"] == "inmigrate"
    assert lab.do("POST", "/nodes/pve2/qemu/101/status/stop") == "OK"
    assert "already exists" in lab.do("POST", "/nodes/pve2/qemu", **form)
    assert lab.do("DELETE", f"/nodes/pve2/storage/local-lvm/content/{DRIVE}") == "OK"
    assert lab.do("POST", "/nodes/pve2/qemu", **form) == "OK"
    config = lab.get("/nodes/pve2/qemu/101/config")
    assert (config["unused0"], config["unused1"]) == (FIRST, SECOND)
