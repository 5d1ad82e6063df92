"""Tell which disks take their space at once, and which only when data is written."""

from collections.abc import Iterable

from qlop.model.guest.guest import GuestKind
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import Observed

_ALWAYS = frozenset({"lvmthin", "rbd", "dir", "nfs", "cifs", "btrfs", "cephfs"})


def is_thin(observed: Observed, storage: ObservedStorage | None, kind: GuestKind) -> bool:
    """Return whether an empty disk is known to need no space.

    On local ZFS, the volume of a container has only a quota (``zfs_create_subvol`` in
    PVE/Storage/ZFSPoolPlugin.pm).
    """
    return storage is not None and (
        storage.plugin in _ALWAYS
        or observed.is_sparse.get(storage.storage, False)
        or (storage.plugin == "zfspool" and kind is GuestKind.CONTAINER)
    )


def advice(observed: Observed, storages: Iterable[ObservedStorage | None], kind: GuestKind) -> str:
    """Return how new disks need less space, if one of the storages is ZFS that reserves them."""
    thick = (one for one in storages if one and one.is_zfs and not is_thin(observed, one, kind))
    storage = min(thick, key=lambda one: one.storage, default=None)
    if storage is None:
        return ""
    return doubt(observed, storage) or (
        f"On {storage.storage}, ZFS reserves the whole size of each disk. With Thin provision (in PVE:"
        " Datacenter > Storage), new disks take only their data, but can fill the pool later."
    )


def doubt(observed: Observed, storage: ObservedStorage) -> str:
    """Return an addition to a remedy, if ZFS counts as thick only because its setting is unknown."""
    if not storage.is_zfs or storage.storage in observed.is_sparse:
        return ""
    return (
        f"qlop could not read whether {storage.storage} has Thin provision, so each disk needs its"
        " whole size. It reads the setting again by itself."
    )
