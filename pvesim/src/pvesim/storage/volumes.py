"""Create, rename, copy, resize and delete volumes, within the abilities of each storage type.

Names and abilities are those of ``PVE/Storage/*Plugin.pm``.
"""

from collections.abc import Iterator

from pvesim.core.engine import World
from pvesim.core.software import NOTHING, Software
from pvesim.core.state import Storage, Task, Volume, Worker
from pvesim.messages import ApiError, TaskError

_THIN = {"lvmthin", "zfspool", "rbd", "btrfs"}
_SNAPSHOTS = {"lvmthin", "zfspool", "rbd", "btrfs", "cephfs"}
_LINKED = {"lvmthin", "zfspool", "rbd", "btrfs"}

_CLUSTER_LOCK_S = 10
"""How long PVE waits for a cluster-wide lock (``cfs_lock`` in ``PVE/Cluster.pm``)."""

WRITTEN_BYTES_PER_S = 1024
"""How much a running guest writes to its disks, as its ``diskwrite`` shows."""


def config_of(world: World, name: str) -> Storage:
    """Return a storage.

    Raises:
        ApiError: 500, it does not exist.
    """
    storage = world.storages.get(name)
    if storage is None:
        raise ApiError(f"storage '{name}' does not exist")
    return storage


def on_node(world: World, name: str, node: str) -> Storage:
    """Return a storage that is enabled and available on ``node``.

    Raises:
        ApiError: 500, it does not exist, is disabled, is not available there, or its server is down.
    """
    storage = config_of(world, name)
    if storage.disabled:
        raise ApiError(f"storage '{name}' is disabled")
    if storage.nodes and node not in storage.nodes:
        raise ApiError(f"storage '{name}' is not available on node '{node}'")
    if storage.server.is_down:
        raise ApiError(f"{name}: error fetching datastores - {no_connection(storage)}")
    return storage


def no_connection(storage: Storage) -> str:
    """Return the error of PVE's client for a Proxmox Backup Server that is down."""
    server = storage.options.get("server", storage.name)
    return f"500 Can't connect to {server}:8007 (Connection refused)"


def is_on_node(storage: Storage, node: str) -> bool:
    """Return whether ``node`` has the storage."""
    return not storage.nodes or node in storage.nodes


def place(storage: Storage, node: str) -> str:
    """Return the node in the keys of the storage's volumes. It is empty for a shared storage."""
    return "" if storage.shared else node


def find(world: World, volid: str, node: str) -> Volume | None:
    """Return a volume as ``node`` sees it, if it exists."""
    return world.volumes.get((volid, node)) or world.volumes.get((volid, ""))


def need(world: World, volid: str, node: str) -> Volume:
    """Return a volume as ``node`` sees it.

    Raises:
        ApiError: 500, the volume or its storage does not exist.
    """
    on_node(world, volid.partition(":")[0], node)
    volume = find(world, volid, node)
    if volume is None:
        raise ApiError(f"volume '{volid}' does not exist")
    return volume


def of_guest(world: World, vmid: int) -> Iterator[Volume]:
    """Yield all images of a guest, attached or not."""
    return (
        volume
        for volume in world.volumes.values()
        if volume.vmid == vmid and volume.content in {"images", "rootdir"}
    )


def used_bytes(storage: Storage, node: str) -> int:
    """Return the used space of the storage, including data from outside the cluster."""
    at = place(storage, node)
    return storage.own_bytes.get(at, 0) + storage.fill_bytes.get(at, 0)


def lock(world: World, task: Task, name: str) -> Worker:
    """Wait for a storage's lock. For a shared storage it is a lock of the cluster.

    Raises:
        TaskError: there is no quorum, so the cluster grants no lock.
    """
    if not world.storages[name].shared or world.is_quorate():
        return
    for _ in range(_CLUSTER_LOCK_S - 1):
        yield 1.0
        task.say(f"trying to acquire cfs lock 'storage-{name}' ...")
    yield 1.0
    raise TaskError(_no_quorum(name))


def _no_quorum(name: str) -> str:
    return f"cfs-lock 'storage-{name}' error: no quorum!"


def free_bytes(storage: Storage, node: str) -> int:
    """Return the free space of the storage."""
    return max(0, storage.total_bytes - used_bytes(storage, node))


def add(world: World, volume: Volume) -> Volume:
    """Add a volume to its storage."""
    storage = world.storages[volume.storage]
    world.volumes[(volume.volid, volume.node)] = volume
    storage.own_bytes[volume.node] = storage.own_bytes.get(volume.node, 0) + volume.used_bytes
    stem = _stem(volume.name)
    if stem:
        world.stems.add((volume.storage, volume.node, stem))
    return volume


def drop(world: World, volume: Volume) -> None:
    """Delete a volume."""
    if world.volumes.pop((volume.volid, volume.node), None) is None:
        return
    storage = world.storages[volume.storage]
    storage.own_bytes[volume.node] = storage.own_bytes.get(volume.node, 0) - volume.used_bytes
    world.stems.discard((volume.storage, volume.node, _stem(volume.name)))


def rename(world: World, volume: Volume, volid: str, vmid: int | None = None) -> None:
    """Give a volume another name, and another owner if ``vmid`` is given."""
    drop(world, volume)
    volume.volid = volid
    volume.vmid = volume.vmid if vmid is None else vmid
    add(world, volume)


def resize(world: World, volume: Volume, size: int) -> None:
    """Change a volume's size. A thick volume takes the space at once."""
    grown = 0 if _is_thin(world.storages[volume.storage], volume) else size - volume.size_bytes
    volume.size_bytes = size
    take(world, volume, grown)


def take(world: World, volume: Volume, more: int) -> None:
    """Increase the space that a volume uses by ``more`` bytes."""
    volume.used_bytes += more
    storage = world.storages[volume.storage]
    storage.own_bytes[volume.node] = storage.own_bytes.get(volume.node, 0) + more


def _stem(name: str) -> str:
    last = name.rpartition("/")[2].partition(".")[0]
    kind, _, rest = last.partition("-")
    return rest if kind in {"vm", "base", "subvol", "basevol"} else ""


def _is_thin(storage: Storage, volume: Volume) -> bool:
    return storage.type in _THIN or storage.has_files or volume.format == "qcow2"


def free_name(world: World, storage: Storage, node: str, vmid: int) -> str:
    """Return the next free ``disk-N`` of a guest on a storage."""
    number = 0
    while (storage.name, place(storage, node), f"{vmid}-disk-{number}") in world.stems:
        number += 1
    return f"disk-{number}"


def volid_for(storage: Storage, vmid: int, name: str, format_: str, prefix: str = "vm") -> str:
    """Return the volume id of an image called ``name``."""
    if storage.has_files:
        if format_ == "subvol":
            prefix = "subvol" if prefix == "vm" else prefix
        return f"{storage.name}:{vmid}/{prefix}-{vmid}-{name}.{format_}"
    if format_ == "subvol" and storage.type == "zfspool" and prefix == "vm":
        prefix = "subvol"
    return f"{storage.name}:{prefix}-{vmid}-{name}"


def image_format(storage: Storage, wanted: str, kind: str) -> str:
    """Return the format of a new image. Only directories support ``wanted``."""
    if storage.has_files:
        return wanted or "raw"
    if storage.type == "zfspool" and kind == "rootdir":
        return "subvol"
    return "raw"


def copy_format(storage: Storage, hint: str) -> str:
    """Return the format of a cloned or imported disk (``resolve_format_hint``)."""
    return hint if storage.has_files and storage.type != "btrfs" else "raw"


def allocate(
    world: World,
    *,
    storage: Storage,
    node: str,
    vmid: int,
    size: int,
    format_: str = "",
    name: str = "",
    content: str = "images",
    parent: str | None = None,
) -> Volume:
    """Create an empty image.

    Raises:
        TaskError: the storage is full.
        ApiError: the storage is shared, and there is no quorum.
    """
    if storage.shared and not world.is_quorate():
        raise ApiError(_no_quorum(storage.name), delay_s=_CLUSTER_LOCK_S)
    format_ = image_format(storage, format_, content)
    name = name or free_name(world, storage, node, vmid)
    volid = volid_for(storage, vmid, name, format_)
    if free_bytes(storage, node) <= 0:
        raise TaskError(no_space(storage, volid))
    thick = storage.type in {"lvm", "iscsidirect"}
    used = size if thick else int(min(size, 200 * 1024))
    if thick and free_bytes(storage, node) < size:
        raise TaskError(no_space(storage, volid))
    return add(
        world,
        Volume(
            volid=volid,
            node=place(storage, node),
            size_bytes=size,
            used_bytes=used,
            format=format_,
            content=content,
            ctime=world.stamp(),
            vmid=vmid,
            parent=parent,
        ),
    )


def no_space(storage: Storage, volid: str) -> str:
    """Return the error text of a full storage."""
    name = volid.partition(":")[2]
    if storage.type == "lvmthin":
        group = storage.options.get("vgname", "pve")
        pool = storage.options.get("thinpool", "data")
        return (
            f"lvcreate '{group}/{name}' error:   Cannot create new thin volume, free space in "
            f"thin pool {group}/{pool} reached threshold."
        )
    return f"unable to create image: '{name}' - No space left on device"


def format_line(storage: Storage, volume: Volume, backing: str = "") -> str:
    """Return the line that ``qemu-img`` or ``lvcreate`` writes into the task log."""
    if not storage.has_files:
        return f'  Logical volume "{volume.name}" created.'
    path = f"{storage.options.get('path', '/mnt/pve/' + storage.name)}/images/"
    path += f"{volume.vmid}/{volume.name.rpartition('/')[2]}"
    if volume.format != "qcow2":
        return (
            f"Formatting '{path}', fmt={volume.format} size={volume.size_bytes} preallocation=off"
        )
    cluster, extended = (131072, "on") if backing else (65536, "off")
    base = f" backing_file={backing} backing_fmt=qcow2" if backing else ""
    return (
        f"Formatting '{path}', fmt=qcow2 cluster_size={cluster} extended_l2={extended} "
        f"preallocation=metadata compression_type=zlib size={volume.size_bytes}{base} "
        f"lazy_refcounts=off refcount_bits=16"
    )


def can_snapshot(world: World, volume: Volume) -> bool:
    """Return whether a snapshot of the volume is possible."""
    storage = world.storages[volume.storage]
    if storage.has_files and storage.type != "btrfs":
        return volume.format == "qcow2"
    return storage.type in _SNAPSHOTS


def can_link(world: World, volume: Volume) -> bool:
    """Return whether a linked clone of the volume is possible."""
    storage = world.storages[volume.storage]
    if not _is_base(volume):
        return False
    return storage.has_files or storage.type in _LINKED


def _is_base(volume: Volume) -> bool:
    return volume.name.rpartition("/")[2].startswith(("base-", "basevol-"))


def make_base(world: World, volume: Volume) -> None:
    """Turn an image into the base image of a template."""
    if _is_base(volume):
        return
    head, slash, last = volume.name.rpartition("/")
    prefix, _, rest = last.partition("-")
    renamed = f"{'basevol' if prefix == 'subvol' and head else 'base'}-{rest}"
    rename(world, volume, f"{volume.storage}:{head}{slash}{renamed}")


def children(world: World, volume: Volume) -> list[Volume]:
    """Return the linked clones that need a base image. Those on LVM-thin are independent.

    PVE finds them by their names (``volume_is_base_and_used`` in ``PVE/Storage.pm``).
    """
    clones = (other for other in world.volumes.values() if other.parent == volume.volid)
    return [other for other in clones if "base-" in other.name]


def link(world: World, base: Volume, node: str, vmid: int) -> Volume:
    """Create a linked clone of a base image."""
    storage = world.storages[base.storage]
    name = free_name(world, storage, node, vmid)
    is_snapshot = storage.type == "btrfs" and base.format in {"raw", "subvol"}
    has_overlay = storage.has_files and not is_snapshot
    format_ = "qcow2" if has_overlay else base.format
    plain = volid_for(storage, vmid, name, format_)
    volid = plain
    if has_overlay or storage.type == "zfspool":
        volid = f"{base.volid}/{plain.partition(':')[2]}"
    if free_bytes(storage, node) <= 0:
        raise TaskError(no_space(storage, plain))
    return add(
        world,
        Volume(
            volid=volid,
            node=place(storage, node),
            size_bytes=base.size_bytes,
            used_bytes=200 * 1024,
            format=format_,
            content=base.content,
            ctime=world.stamp(),
            vmid=vmid,
            parent=base.volid,
            software=base.software,
        ),
    )


def data_bytes(world: World, volume: Volume) -> int:
    """Return how much data a volume has, for a linked clone with the data of its base image."""
    base = find(world, volume.parent, volume.node) if volume.parent else None
    return volume.used_bytes + (base.used_bytes if base is not None else 0)


def fill_copy(world: World, source: Volume, copy: Volume) -> None:
    """Copy the content of ``source`` to ``copy``.

    Raises:
        TaskError: the target storage is full.
    """
    storage = world.storages[copy.storage]
    more = max(0, data_bytes(world, source) - copy.used_bytes)
    node = copy.node or next(iter(world.nodes))
    if free_bytes(storage, node) < more:
        raise TaskError(f"copy failed: {no_space(storage, copy.volid)}")
    take(world, copy, more)
    copy.software = source.software


def software_on(volume: Volume | None) -> Software:
    """Return the software on a volume. A missing volume has none."""
    return NOTHING if volume is None else volume.software
