"""Describe the laboratories of the recordings: nodes, storages and speed."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from pvesim.cluster_spec import GIB, StorageSpec, Timing
from pvesim.core.engine import World
from pvesim.core.software import Os, Software

TIMING = Timing(
    start_s=1.0,
    stop_s=0.3,
    boot_s=9.0,
    guest_shutdown_s=1.3,
    lxc_start_s=1.0,
    lxc_shutdown_s=1.2,
    create_s=0.02,
    destroy_s=0.1,
    config_s=0.02,
    snapshot_s=0.1,
    allocate_s=0.02,
    copy_s_per_gib=0.2,
    linked_clone_s=0.1,
    unpack_s=0.2,
    lxc_resize_s=21.0,
    migrate_s=4.0,
    migrate_s_per_gib_memory=40.0,
    migrate_s_per_gib_disk=4.0,
)
"""The speed of the first laboratories: little to copy, no operating system to boot."""

BUSY_TIMING = replace(
    TIMING,
    backup_s_per_gib=15.0,
    linked_clone_s=0.5,
    create_s=1.0,
    destroy_s=1.5,
    start_s=3.0,
    stop_s=1.0,
    copy_s_per_gib=15.0,
    unpack_s=1.5,
    agent_s_per_mib=16.5,
    guest_s_per_mib=0.12,
)
"""The speed of the three-node laboratory, where seven recordings ran at the same time."""

_LOCAL = StorageSpec(
    name="local",
    type="dir",
    content=("images", "rootdir", "iso", "vztmpl", "backup", "snippets"),
    total_gib=270553174016 / GIB,
    options={"path": "/var/lib/vz", "prune-backups": "keep-all=1"},
)
_SHARED = StorageSpec(
    name="shared",
    type="dir",
    content=("vztmpl", "snippets", "rootdir", "images", "backup"),
    total_gib=270553174016 / GIB,
    shared=True,
    options={"path": "/mnt/shared"},
)
_BTR = StorageSpec(
    name="btr",
    type="btrfs",
    content=("images", "rootdir"),
    total_gib=270553174016 / GIB,
    options={"path": "/mnt/btr"},
)
_NAS = StorageSpec(
    name="nas",
    type="dir",
    content=("backup", "iso", "snippets", "import", "images", "vztmpl", "rootdir"),
    total_gib=270553174016 / GIB,
    shared=True,
    options={"path": "/mnt/nas"},
)
_VMDATA = StorageSpec(
    name="vmdata",
    type="btrfs",
    content=("rootdir", "images"),
    total_gib=20,
    options={"path": "/mnt/vmdata"},
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Laboratory:
    """The cluster of some recordings. ``nodes`` maps names to addresses."""

    nodes: Mapping[str, str]
    storages: tuple[StorageSpec, ...]
    memory_bytes: int = 25276514304
    timing: Timing = TIMING
    tokens: tuple[str, ...] = ("test",)
    has_kvm: bool = False
    version: str = "9.1.5"


_OLD_STORAGES = (_LOCAL, _SHARED, _BTR)

_ONE_NODE = Laboratory(nodes={"pve1": "127.0.0.21"}, storages=_OLD_STORAGES)
_TWO_NODES = Laboratory(nodes={"cl1": "127.0.0.21", "cl2": "127.0.0.22"}, storages=_OLD_STORAGES)
_THREE_NODES = Laboratory(
    nodes={"pve1": "10.99.0.11", "pve2": "10.99.0.12", "pve3": "10.99.0.13"},
    storages=(
        replace(_LOCAL, content=(*_LOCAL.content, "import"), options={"path": "/var/lib/vz"}),
        _NAS,
        _VMDATA,
    ),
    memory_bytes=25275940864,
    timing=BUSY_TIMING,
    tokens=("test", "lab"),
    has_kvm=True,
    version="9.2.11",
)


_TINY = Software(
    os=Os.AGENT,
    release={
        "id": "tiny",
        "name": "Tiny Test Linux",
        "pretty-name": "Tiny Test Linux 1.0",
        "version": "1.0",
        "version-id": "1.0",
    },
    hostname="tinyguest",
    mounts=("/mnt",),
    missing=frozenset({"chpasswd"}),
    files={"/mnt/vmlinuz": b"", "/mnt/initrd.img": b""},
)
_IN_MEMORY = Software(
    os=Os.AGENT,
    agent="10.0.2",
    release={},
    kernel=("6.1.0-58-cloud-amd64", "#1 SMP PREEMPT_DYNAMIC Debian 6.1.194-1 (2026-12-07)"),
    hostname="labvm",
    mounts=(),
    missing=frozenset({"chpasswd", "echo", "true"}),
)


def software_in(world: World) -> Software:
    """Return what ran in the guests of a laboratory, which is known by its number of nodes."""
    return _IN_MEMORY if len(world.nodes) > 2 else _TINY


def of_calls(urls: str) -> Laboratory:
    """Return the laboratory in which these URLs were called."""
    if "/nodes/cl" in urls:
        return _TWO_NODES
    return _THREE_NODES if re.search("/nodes/pve[23]", urls) else _ONE_NODE
