"""ZFS, Ceph and LVM differ in what takes space, and in what a linked clone needs."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.cluster_spec import GIB, StorageSpec
from pvesim.lab import Lab

DISKS = ("images", "rootdir")
VM, ARCHIVE = "/nodes/pve1/qemu/101", "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
STORAGES = (
    StorageSpec(name="thin", type="zfspool", content=DISKS, total_gib=100),
    StorageSpec(
        name="tank", type="zfspool", content=DISKS, total_gib=100, options={"sparse": "0"}
    ),
    StorageSpec(name="ceph", type="rbd", content=DISKS, total_gib=100, shared=True),
    StorageSpec(
        name="san",
        type="lvm",
        content=DISKS,
        total_gib=100,
        options={"snapshot-as-volume-chain": "1"},
    ),
)


def with_vm(version="9.1.5", **drives):
    base = cluster_spec.hospital()
    nodes = tuple(replace(one, version=version) for one in base.nodes)
    lab = Lab(replace(base, nodes=nodes, storages=(*base.storages, *STORAGES)))
    assert lab.do("POST", "/nodes/pve1/qemu", vmid=101, **drives) == "OK"
    return lab


def used_gib(lab, storage, node="pve1"):
    return round(lab.get(f"/nodes/{node}/storage/{storage}/status")["used"] / GIB)


def replicate(lab, vmid=101):
    """Add a job to pve2, and return the error of its first run."""
    lab.must("POST", "/cluster/replication", id=f"{vmid}-0", type="local", target="pve2")
    lab.later(600)
    return lab.get(f"/nodes/pve1/replication/{vmid}-0/status").get("error", "")


def linked_clone(lab):
    assert lab.do("POST", f"{VM}/template") == "OK"
    assert lab.do("POST", f"{VM}/clone", newid=102) == "OK"
    return lab.get("/nodes/pve1/qemu/102/config")["scsi0"].partition(",")[0]


def test_zfs_reserves_the_disks_of_vms_unless_it_is_sparse():
    lab = with_vm(scsi0="tank:60", scsi1="thin:600")
    create = {"vmid": 102, "ostemplate": ARCHIVE, "rootfs": "tank:600"}

    settings = {one["storage"]: one.get("sparse") for one in lab.get("/storage", type="zfspool")}
    assert settings == {"thin": 1, "tank": None}
    assert (used_gib(lab, "tank"), used_gib(lab, "thin")) == (60, 0)
    assert "out of space" in lab.do("POST", f"{VM}/config", scsi2="tank:50")
    assert "greater than available" in lab.do("PUT", f"{VM}/resize", disk="scsi0", size="110G")
    assert lab.do("POST", "/nodes/pve1/lxc", **create) == "OK"


def test_disk_keeps_its_reservation_when_the_storage_becomes_sparse():
    lab = with_vm(scsi0="tank:60")
    lab.must("PUT", "/storage/tank", sparse=1)

    assert lab.do("POST", f"{VM}/config", scsi1="tank:500") == "OK"
    assert lab.do("PUT", f"{VM}/resize", disk="scsi0", size="70G") == "OK"
    assert used_gib(lab, "tank") == 70


def test_snapshot_on_thick_zfs_needs_space_for_the_data_that_no_snapshot_has():
    lab = with_vm(scsi0="tank:60")
    lab.by_hand("volume tank:vm-101-disk-0 write 30G")

    assert [lab.do("POST", f"{VM}/snapshot", snapname=one) for one in ("s1", "s2")] == ["OK"] * 2
    assert used_gib(lab, "tank") == 90
    lab.by_hand("volume tank:vm-101-disk-0 write 20G")
    assert "out of space" in lab.do("POST", f"{VM}/snapshot", snapname="s3")
    assert [lab.do("DELETE", f"{VM}/snapshot/{one}") for one in ("s1", "s2")] == ["OK"] * 2
    assert used_gib(lab, "tank") == 60


@pytest.mark.parametrize(
    ("accident", "error", "used"),
    [
        ("storage tank@pve2 fill 0%", "", [70, 70]),
        ("storage tank@pve2 fill 35%", "exit code 1", [60, 35]),
        ("storage tank@pve1 fill 95%", "out of space", [95, 0]),
    ],
)
def test_replication_on_thick_zfs_needs_the_size_and_the_data_on_both_nodes(accident, error, used):
    lab = with_vm(scsi0="tank:60")
    lab.by_hand("volume tank:vm-101-disk-0 write 10G"), lab.by_hand(accident)

    found = replicate(lab)

    assert (error in found, bool(found)) == (True, bool(error))
    assert [used_gib(lab, "tank", node) for node in ("pve1", "pve2")] == used


@pytest.mark.parametrize("has_origin", [False, True])
def test_linked_clone_is_replicated_only_after_its_template(has_origin):
    lab = with_vm(scsi0="tank:8")
    assert linked_clone(lab) == "tank:base-101-disk-0/vm-102-disk-0"
    assert used_gib(lab, "tank") == 8
    assert not (has_origin and replicate(lab))

    assert bool(replicate(lab, 102)) is not has_origin


def test_linked_container_on_zfs_has_a_basevol_and_does_not_migrate():
    lab, template = with_vm(), "/nodes/pve1/lxc/102"
    lab.do("POST", "/nodes/pve1/lxc", vmid=102, ostemplate=ARCHIVE, rootfs="tank:2")
    lab.must("POST", f"{template}/template"), lab.later(10)
    assert lab.do("POST", f"{template}/clone", newid=103) == "OK"

    rootfs = lab.get("/nodes/pve1/lxc/103/config")["rootfs"]
    assert rootfs.startswith("tank:basevol-102-disk-0/subvol-103-disk-0,")
    assert lab.do("POST", "/nodes/pve1/lxc/103/migrate", target="pve2") == "migration aborted"


@pytest.mark.parametrize(
    ("version", "result", "node", "drive"),
    [("8.4.5", "OK", "pve2", "disk-0"), ("9.1.5", "migration aborted", "pve1", "cloudinit")],
)
def test_old_pve_renames_a_cloud_init_drive_that_the_target_has(version, result, node, drive):
    lab = with_vm(version, ide2="tank:cloudinit")
    old = {"vmid": 101, "filename": "vm-101-cloudinit", "size": "4M"}
    lab.must("POST", "/nodes/pve2/storage/tank/content", **old)

    assert lab.do("POST", f"{VM}/migrate", target="pve2") == result
    assert lab.get(f"/nodes/{node}/qemu/101/config")["ide2"] == f"tank:vm-101-{drive},media=cdrom"


def test_linked_clone_on_ceph_protects_its_template_and_migrates():
    lab = with_vm(scsi0="ceph:8")

    assert linked_clone(lab) == "ceph:base-101-disk-0/vm-102-disk-0"
    assert lab.do("POST", "/nodes/pve1/qemu/102/migrate", target="pve2") == "OK"
    assert "still in use by linked clone" in lab.do("DELETE", VM)


def test_total_of_ceph_is_used_plus_available():
    lab = with_vm(scsi0="ceph:80")
    lab.by_hand("volume ceph:vm-101-disk-0 write 30G"), lab.by_hand("storage ceph available 5G")

    status = lab.get("/nodes/pve2/storage/ceph/status")
    assert [round(status[key] / GIB) for key in ("total", "used", "avail")] == [35, 30, 5]


def test_write_to_a_full_thin_pool_halts_the_vm_until_there_is_space():
    lab = with_vm(scsi0="local-lvm:800")
    lab.do("POST", f"{VM}/status/start")
    lab.by_hand("storage local-lvm@pve1 fill 99%")

    def after_resume():
        lab.do("POST", f"{VM}/status/resume")
        return lab.get(f"{VM}/status/current")["qmpstatus"]

    assert "the write has failed" in lab.by_hand("volume local-lvm:vm-101-disk-0 write 50G")
    assert after_resume() == "io-error"
    lab.by_hand("storage local-lvm@pve1 fill 50%")
    assert after_resume() == "running"


def test_each_snapshot_on_thick_lvm_takes_the_size_of_the_disk():
    lab = with_vm(scsi0="san:30")
    assert lab.get(f"{VM}/config")["scsi0"] == "san:vm-101-disk-0.qcow2,size=30G"

    *taken, third = (lab.do("POST", f"{VM}/snapshot", snapname=one) for one in ("s1", "s2", "s3"))

    assert (taken, used_gib(lab, "san")) == (["OK", "OK"], 90)
    assert "not enough free space" in third
    assert "not most recent snapshot" in lab.do("POST", f"{VM}/snapshot/s1/rollback")
    assert lab.do("POST", f"{VM}/migrate", target="pve2") == "migration aborted"
    assert (lab.do("DELETE", f"{VM}/snapshot/s1"), used_gib(lab, "san")) == ("OK", 60)
