"""Check the volumes of a container."""

from collections.abc import Iterator

from qlop.manifest.convert import devices
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.guest.hardware import MountPoint
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.messages.finding import Finding


def check_container(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the errors in the root file system and the mount points of a container."""
    has_archive = spec.source is not None and spec.source.archive is not None
    if has_archive and origins.complete:
        if spec.rootfs is None:
            message = "a container made from an archive needs a rootfs"
            hint = "add rootfs: {storage: …, size: 8GiB}"
            yield origins.error(("source", "archive"), "missing", message, hint)
        elif spec.rootfs.storage is None or spec.rootfs.size is None:
            yield origins.error(("rootfs",), "missing", "the rootfs needs a storage and a size")
    slots: dict[str, int] = {}
    paths: dict[str, int] = {}
    for position, mount in enumerate(spec.mount_points or ()):
        yield from _check_mount_point(origins, mount, position, is_new=has_archive)
        slot, inside = devices.mount_slot(mount, position), mount.path.rstrip("/")
        path: Path = ("mountPoints", position)
        if slots.setdefault(slot, position) != position:
            message = f"{slot} is already used by mountPoints[{slots[slot]}]"
            yield origins.error(path, "slot-collision", message, "use another slot")
        if paths.setdefault(inside, position) != position:
            message = f"{mount.path} is already used by mountPoints[{paths[inside]}]"
            yield origins.error((*path, "path"), "duplicate", message)


def _check_mount_point(
    origins: ValueOrigins, mount: MountPoint, position: int, *, is_new: bool
) -> Iterator[Finding]:
    path: Path = ("mountPoints", position)
    if mount.host_path is not None:
        if mount.storage is not None or mount.size is not None:
            message = "a mount point has either a hostPath, or a storage and a size"
            yield origins.error(path, "either-or", message, "remove one of them")
        return
    if is_new and mount.volume is None and (mount.storage is None or mount.size is None):
        message = "a mount point needs a storage and a size, a volume, or a hostPath"
        yield origins.error(path, "missing", message)
    if mount.shared is not None:
        message = "shared is valid only with a hostPath; PVE detects shared volumes"
        yield origins.error((*path, "shared"), "no-effect", message, "remove it")
