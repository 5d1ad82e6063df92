"""A guest is loaded from the text of its configuration file."""

import json
from typing import Any

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab

VM = """\
#  Ask the office%3A 112
boot: order=scsi0
cdrom: local:iso/tools.iso
cores:2
memory: 2048
name: erp
net0: virtio=BC:24:11:00:00:01,bridge=vmbr7
onboot: yes
parent: before
scsi0: tank:100/vm-100-disk-0.qcow2,size=32G
scsi1: /dev/disk/by-id/ata-X,size=500G
sockets: many
unused0: local-lvm:vm-100-disk-1

[PENDING]
delete: onboot
memory: 4096

[special:cloudinit]
name: old

[before]
memory: 1024
scsi0: tank:100/vm-100-disk-0.qcow2,size=32G
snaptime: 1700000000
"""
CONTAINER = """\
arch: amd64
hostname: files
mp0: /srv/share,mp=/share
rootfs: rpool:subvol-101-disk-0,size=8G
lxc.mount.entry: /dev/net/tun dev/net/tun none bind,create=file
lxc.mount.entry = /dev/dri dev/dri none bind,create=dir

[pve:pending]
cores: 2
"""


def lab_with(text: str, vmid: int = 100, **more: object) -> Lab:
    guest = {"vmid": vmid, "node": "pve1", "text": text, **more}
    return Lab(cluster_spec.load(json.dumps({"base": "hospital", "guests": [guest]})))


def test_vm_has_all_sections_of_its_file() -> None:
    lab = lab_with(VM, running=True)

    config = lab.get("/nodes/pve1/qemu/100/config", current=1)

    assert (config["description"], config["cores"]) == ("  Ask the office: 112", 2)
    assert (config["onboot"], config["ide2"]) == (1, "local:iso/tools.iso,media=cdrom")
    assert not {"sockets", "smbios1", "cdrom"} & config.keys()
    pending = {row["key"]: row for row in lab.get("/nodes/pve1/qemu/100/pending")}
    assert (pending["memory"]["pending"], pending["onboot"]["delete"]) == ("4096", 1)
    assert {row["name"] for row in lab.get("/nodes/pve1/qemu/100/snapshot")} == {
        "before",
        "current",
    }


def test_volumes_storages_and_bridges_of_the_file_exist() -> None:
    lab = lab_with(VM)

    (disk,) = lab.get("/nodes/pve1/storage/tank/content")
    assert (disk["format"], disk["size"], disk["vmid"]) == ("qcow2", 32 * 1024**3, 100)
    assert "vmbr7" in {row["iface"] for row in lab.get("/nodes/pve1/network")}
    for path in ("status/start", "status/stop", "snapshot/before/rollback"):
        assert lab.exit_of(str(lab.call("POST", f"/nodes/pve1/qemu/100/{path}").value())) == "OK"
    assert lab.get("/nodes/pve1/qemu/100/config")["memory"] == "1024"


def test_container_keeps_repeated_lxc_lines() -> None:
    lab = lab_with(CONTAINER, 101)

    config = lab.get("/nodes/pve1/lxc/101/config")

    assert config["cores"] == 2
    assert config["lxc"] == [
        ["lxc.mount.entry", "/dev/net/tun dev/net/tun none bind,create=file"],
        ["lxc.mount.entry", "/dev/dri dev/dri none bind,create=dir"],
    ]
    assert lab.cluster.world.guests[101].text().count("lxc.mount.entry: ") == 2
    assert lab.cluster.world.storages["rpool"].type == "zfspool"


@pytest.mark.parametrize(
    ("text", "more", "message"),
    [
        ("100.conf", {}, "has no line like"),
        ("scsi0: nas:vm-100-disk-0,size=big", {}, "invalid size 'big'"),
        (VM, {"config": {"cores": 1}}, "either config or text"),
    ],
)
def test_invalid_text_is_refused(text: str, more: dict[str, Any], message: str) -> None:
    with pytest.raises(cluster_spec.SpecError, match=message):
        lab_with(text, **more)


@pytest.mark.parametrize(
    ("text", "path", "reason"),
    [
        (CONTAINER, "lxc", "unable to clone mountpoint 'mp0' (type bind)"),
        ("rootfs: nas:100/base-100-disk-0.raw", "lxc", "Linked clone feature for"),
        ("scsi0: /dev/sdb", "qemu", "unable to parse volume ID '/dev/sdb'"),
    ],
)
def test_clone_of_what_only_the_node_has_is_refused(text: str, path: str, reason: str) -> None:
    lab = lab_with(f"template: 1\n{text}")

    answer = lab.call("POST", f"/nodes/pve1/{path}/100/clone", newid=102, full=int("mp0" in text))

    assert reason in answer.reason
