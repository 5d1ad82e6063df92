"""A thin pool has metadata and extents, and a full one loses the volume of a rollback."""

import pytest

from pvesim.lab import Lab
from pvesim.messages import ScriptError
from tests.pvesim.storage.test_kinds import VM, with_vm

CONTENT = "/nodes/pve1/storage/local-lvm/content"
REFUSAL = "Cannot create new thin volume, free space in thin pool pve/data reached threshold."
REPAIR = "root pve1 lvcreate -kn -n vm-101-disk-0 -s pve/snap_vm-101-disk-0_before"


@pytest.mark.parametrize(("part", "option"), [("fill", "-L"), ("metadata", "--poolmetadatasize")])
def test_full_pool_refuses_snapshots_and_loses_the_volume_of_a_rollback(part, option):
    lab = with_vm(scsi0="local-lvm:1")
    assert lab.do("POST", f"{VM}/snapshot", snapname="before") == "OK"
    lab.by_hand(f"storage local-lvm@pve1 {part} 100%")

    assert lab.do("POST", f"{VM}/snapshot", snapname="more").endswith(REFUSAL)
    assert lab.do("POST", f"{VM}/snapshot/before/rollback") == (
        f"lvm rollback 'pve/snap_vm-101-disk-0_before' error:   {REFUSAL}"
    )
    assert (lab.get(CONTENT, vmid=101), lab.get(f"{VM}/config")["lock"]) == ([], "rollback")
    with pytest.raises(ScriptError, match="reached threshold"):
        lab.by_hand(REPAIR)

    lab.by_hand(f"root pve1 lvextend {option} +1G pve/data")
    lab.by_hand("unlock 101")
    assert lab.do("POST", f"{VM}/snapshot/before/rollback").startswith("lvremove")
    lab.by_hand(REPAIR)
    assert len(lab.get(CONTENT, vmid=101)) == 1


def test_pool_shows_its_metadata():
    lab = Lab()
    lab.by_hand("storage local-lvm@pve1 metadata 50%")

    (pool,) = lab.get("/nodes/pve1/disks/lvmthin")

    assert (pool["vg"], pool["lv"]) == ("pve", "data")
    assert 2 * pool["metadata_used"] == pool["metadata_size"]


def test_volume_is_listed_with_whole_extents_and_as_lvs_prints_it():
    lab = with_vm(scsi0=f"local-lvm:{33 / 1024}")

    (row,) = lab.get(CONTENT, vmid=101)

    assert (row["size"], type(row["ctime"]), "parent" in row) == (36 * 1024**2, str, False)
    assert "size=33M" in lab.get(f"{VM}/config")["scsi0"]
    assert lab.do("POST", f"{VM}/move_disk", disk="scsi0", storage="thin") == "OK"
    assert "size=36M" in lab.get(f"{VM}/config")["scsi0"]


def test_move_after_a_killed_live_move_fails_once():
    lab = with_vm(scsi0="local-lvm:50")
    lab.by_hand("volume local-lvm:vm-101-disk-0 write 20G")
    assert lab.do("POST", f"{VM}/status/start") == "OK"
    move = {"disk": "scsi0", "storage": "thin"}
    lab.must("POST", f"{VM}/move_disk", **move)
    lab.later(1)
    lab.by_hand("task qmmove 101 kill")

    assert "Job ID 'drive-scsi0' already in use" in lab.do("POST", f"{VM}/move_disk", **move)
    assert lab.do("POST", f"{VM}/move_disk", **move) == "OK"


def test_damaged_data_shows_only_in_the_detail_of_a_zfs_pool():
    lab = with_vm()
    lab.by_hand("zpool pve1 tank errors 1")

    detail = lab.get("/nodes/pve1/disks/zfs/tank")

    assert (detail["state"], detail["errors"]) == ("ONLINE", "1 data errors, use '-v' for a list")
