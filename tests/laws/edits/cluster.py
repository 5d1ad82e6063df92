"""A small, quick cluster that has everything which the drawn manifests name.

A site also gets a NAS and a thin pool, because the edits need files and a second storage. In its
edits, ``storage: nas`` means the site's own storage. The service has hourly backups, and must get
one at the end. On ``zfs`` it must also get a copy of each disk, unless qlop holds its replication.
On ``two-nodes``, the server refuses its retention.
"""

import re
from collections.abc import Callable
from dataclasses import replace
from functools import cache

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from pvesim.cluster_spec import ClusterSpec, GuestSpec, NodeSpec, Timing, VolumeSpec
from pvesim.schema.params import ARRAY_SEPARATOR
from pvesim.storage import volumes
from tests.virtual_time import BEGAN

SITES = ("zfs", "two-nodes")
NODE = "pve1"
FIRST = 10000
"""Guests with a lower VMID belong to others."""
POOLS = ("wards", "labs")
SNIPPETS = ("nas:snippets/a.yaml", "nas:snippets/b.yaml")
ISOS = ("nas:iso/a.iso", "nas:iso/b.iso")
ARCHIVES = tuple(f"nas:vztmpl/debian-{one}-standard_{one}.1-1_amd64.tar.zst" for one in (12, 13))
SPARE_DISK = "local-lvm:vm-999-disk-0"
RENAMED_DISK = "local-lvm:vm-998-disk-0"
FOREIGN_DISK = "local-lvm:vm-200-disk-0"

_BRIDGES = ("vmbr0", "vmbr1", "vmbr2")
_VM = {
    "cores": "2",
    "memory": "2048",
    "ostype": "l26",
    "agent": "1",
    "scsihw": "virtio-scsi-single",
    "scsi0": "nas:3,format=qcow2",
    "ide2": "nas:cloudinit",
    "net0": "virtio,bridge=vmbr0",
    "boot": "order=scsi0",
}
_CONTAINER = {"arch": "amd64", "ostype": "debian", "memory": "2048", "unprivileged": "1"}


def site_of(start: str) -> str:
    """Return the site of pvesim that the words of a start name. Empty: one node with a NAS."""
    return next((word for word in start.split() if word in SITES), "")


@cache
def disks_of(site: str) -> str:
    """Return the storage on which the guests begin."""
    storages = cluster_spec.site(site).storages if site else ()
    return next((one.name for one in storages if "rootdir" in one.content), "nas")


def moved(text: str, site: str) -> str:
    """Return a manifest or a step for a site: the NAS and the site's storage exchange their disks."""
    other = {"nas": disks_of(site), disks_of(site): "nas"}
    return re.sub(r"(storage:? )([\w-]+)", lambda one: one[1] + other.get(one[2], one[2]), text)


def _guest(vmid: int, config: dict[str, str], storage: str) -> GuestSpec:
    if storage != "nas":
        config = {
            key: text.replace("nas:", f"{storage}:").removesuffix(",format=qcow2")
            for key, text in config.items()
        }
    kind = "lxc" if "rootfs" in config else "qemu"
    runs = "template" not in config
    return GuestSpec(vmid=vmid, node=NODE, kind=kind, running=runs, config=config)


_OF_OTHERS = {
    200: {"name": "neighbour", "scsi0": "local-lvm:3"},
    9000: _VM | {"name": "old", "template": "1"},
    9001: _VM | {"name": "new", "template": "1"},
}
TO_IMPORT = {
    "imported-vm": _VM
    | {
        "name": "web",
        "description": "Made by hand",
        "onboot": "1",
        "cpu": "host",
        "scsi1": "nas:3,discard=on",
        "net1": "e1000,bridge=vmbr1,tag=21,rate=110",
        "net2": "virtio,bridge=vmbr1",
        "ipconfig0": "ip=10.0.0.11/16,gw=10.0.0.1",
        "usb0": "mapping=usb0",
    },
    "imported-container": _CONTAINER
    | {
        "hostname": "web",
        "cores": "2",
        "features": "nesting=1",
        "rootfs": "nas:3",
        "mp0": "nas:3,mp=/srv/a,backup=1",
        "mp1": "nas:3,mp=/srv/b",
        "net0": "name=eth0,bridge=vmbr0,ip=10.0.0.11/16,gw=10.0.0.1",
        "net1": "name=eth1,bridge=vmbr1,tag=21",
        "dev0": "/dev/net/tun",
        "dev1": "/dev/fuse,gid=5",
    },
}
"""The guests that exist before qlop, by the name of the start."""
_HAND_MADE = TO_IMPORT | {
    "installed-vm": {
        key: text
        for key, text in TO_IMPORT["imported-vm"].items()
        if key not in {"ide2", "ipconfig0"}
    }
}
"""Also a VM without cloud-init, which only the law of outcomes starts with."""


def build(start: str, change: Callable[[ClusterSpec], ClusterSpec] = lambda spec: spec) -> Cluster:
    """Return the cluster at the start of a sequence. A site gives its nodes, votes and storages."""
    name, site = start.split(maxsplit=1)[0], site_of(start)
    base = cluster_spec.site(site) if site else ClusterSpec()
    guests = _OF_OTHERS | ({FIRST: _HAND_MADE[name]} if name in _HAND_MADE else {})
    nas = replace(cluster_spec.NAS, content=(*cluster_spec.NAS.content, "snippets", "rootdir"))
    node = NodeSpec(name=NODE, cores=32, memory_gib=256, bridges=_BRIDGES, vlan_aware=_BRIDGES)
    spec = replace(
        base,
        nodes=[replace(node, name=one.name) for one in base.nodes],
        storages=[
            *{one.name: one for one in (cluster_spec.LOCAL_LVM, nas, *base.storages)}.values()
        ],
        volumes=[VolumeSpec(volid=one) for one in (*SNIPPETS, *ISOS, *ARCHIVES)],
        guests=[_guest(vmid, config, disks_of(site)) for vmid, config in guests.items()],
        pools=POOLS,
        users=(cluster_spec.root(),),
        timing=replace(Timing().faster(400), push_s=10, replication_round_s=60, ha_factor=1),
    )
    cluster = Cluster(change(spec), seed=1, now=BEGAN.timestamp())
    world = cluster.world
    for vmid in (998, 999):
        volumes.allocate(
            world, storage=world.storages["local-lvm"], node=NODE, vmid=vmid, size=2**30
        )
    devices = {"pci": "id=10de:220#,path=0000:1#:00", "usb": "id=046d:c52#", "dir": "path=/srv/#"}
    for kind, device in devices.items():
        entries = ARRAY_SEPARATOR.join(f"node={one},{device}" for one in world.nodes)
        if kind == "pci":  # Each replica needs a device.
            entries += ARRAY_SEPARATOR + entries.replace("0000:1", "0000:2")
        world.mappings[kind] = {
            f"{kind}{number}": {"map": entries.replace("#", number)} for number in "01234"
        }
    return cluster
