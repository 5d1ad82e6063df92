"""What the deletion and the restore of a guest leave, and what PVE shows of it."""

from pvesim.lab import Lab

DISKS = "/nodes/pve1/storage/local-lvm/content"
ARCHIVE = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"


def test_purge_removes_the_guest_from_exclusions():
    lab = Lab()
    lab.must("POST", "/cluster/backup", id="all", all=1, exclude="101,102", schedule="03:00")

    assert lab.do("DELETE", lab.clone(101), purge=1) == "OK"
    assert lab.get("/cluster/backup/all")["exclude"] == "102"


def test_loose_disk_is_listed_only_with_its_container_and_outlasts_a_restore():
    lab = Lab()
    loose = lab.must("POST", DISKS, vmid=101, filename="vm-101-disk-7", size="1G")
    lab.must("PUT", "/storage/local-lvm", content="rootdir")
    assert lab.get(DISKS, vmid=101) == []
    form = {"vmid": 101, "storage": "local-lvm"}
    assert lab.do("POST", "/nodes/pve1/lxc", ostemplate=ARCHIVE, **form) == "OK"
    lab.by_hand("backup 101 nas")
    backup = lab.get("/nodes/pve1/storage/nas/content", content="backup")[0]["volid"]

    assert lab.do("POST", "/nodes/pve1/lxc", ostemplate=backup, restore=1, force=1, **form) == "OK"
    assert {row["volid"] for row in lab.get(DISKS, vmid=101)} == {loose, "local-lvm:vm-101-disk-1"}
