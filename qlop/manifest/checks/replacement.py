"""Check the settings for replacements: persistent disks and ``update.order``."""

from collections.abc import Iterator

from qlop.manifest.convert import devices
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path, path_text
from qlop.model.guest.node_device import is_raw
from qlop.model.messages.finding import Finding


def check_replacement(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the errors in persistent disks and in ``order: start-first``."""
    yield from _check_disks(origins, spec)
    if spec.update is not None and spec.update.order == "start-first":
        yield from _check_start_first(origins, spec)


def _persistent_disks(spec: ServiceSpec) -> Iterator[tuple[Path, str]]:
    """Yield the path of each ``persistent: true``, and the slot of the disk."""
    for position, disk in enumerate(spec.disks or ()):
        if disk.persistent:
            yield ("disks", position, "persistent"), devices.slot_of(disk)
    for position, mount in enumerate(spec.mount_points or ()):
        if mount.persistent:
            yield ("mountPoints", position, "persistent"), devices.mount_slot(mount, position)


def _check_disks(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    system_slot = _system_slot(spec)
    for path, slot in _persistent_disks(spec):
        if path[0] == "mountPoints":
            position = path[1]
            assert isinstance(position, int), "the path of a mount point has its position"
            if (spec.mount_points or ())[position].host_path is not None:
                message = "a hostPath can't be persistent: it is a directory of the node"
                yield origins.error(path, "not-a-volume", message, "remove persistent")
        elif slot == system_slot:
            message = (
                f"{slot} can't be persistent: the guest boots from it, and a replacement renews it"
            )
            hint = "put the data on a second disk, and make that one persistent"
            yield origins.error(path, "system-disk", message, hint)


def _system_slot(spec: ServiceSpec) -> str:
    """Return the slot of a VM's system disk: the first boot device, or else the first disk."""
    slots = [devices.slot_of(disk) for disk in spec.disks or ()]
    boot = [slot for slot in spec.boot_order or () if slot in slots]
    if boot:
        return boot[0]
    is_from_template = devices.comes_with_disks(spec) and "scsi0" not in slots
    return "" if is_from_template or not slots else min(slots)


def _check_start_first(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    path: Path = ("update", "order")
    reason = "with order: start-first the old and the new guest run at the same time"
    for place, _ in _persistent_disks(spec):
        message = f"{reason}, but a persistent disk can be in one guest only"
        yield origins.error(place, "start-first", message, "write order: stop-first")
    listed = devices.listed_devices(spec)
    raw = [place for place, slot, properties in listed if is_raw(slot, properties)]
    physical = [("disks", at) for at, disk in enumerate(spec.disks or ()) if disk.host_path]
    for place in (*raw, *physical, *(place for place, _ in devices.existing_volumes(spec))):
        message = f"{reason}, but only one of them can use {path_text(place)}"
        yield origins.error(place, "start-first", message, "write order: stop-first")
    if spec.vmid is not None:
        message = f"{reason}, but both would have VMID {spec.vmid}"
        yield origins.error(("vmid",), "start-first", message, "leave vmid out")
    for position, nic in enumerate(spec.networks or ()):
        where: Path = ("networks", position)
        for key, values in (("address", nic.address), ("address6", nic.address6)):
            if any("/" in value for value in values or ()):
                message = f"{reason}, but both would have this address"
                hint = "write address: dhcp, or order: stop-first"
                yield origins.error((*where, key), "start-first", message, hint)
        if nic.mac:
            message = f"{reason}, but both would have this MAC address"
            yield origins.error((*where, "mac"), "start-first", message, "leave mac out")
    only_reports = bool(spec.health) and all(check.report_only for check in spec.health or ())
    if (spec.health is None or only_reports) and origins.complete:
        message = "without health checks, the old guest is shut down as soon as the new one runs"
        yield origins.warning(path, "no-health", message, "add a check to health")
