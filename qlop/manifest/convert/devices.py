"""Convert disks and networks to PVE's slots and properties."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from qlop.manifest.convert import option_map
from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.guest.hardware import Disk, MountPoint, Network
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.values import pve_limits
from qlop.manifest.schema.values.placeholder import fill
from qlop.manifest.yaml.positions import Path
from qlop.model.desired.state import DesiredDisk, DesiredNic
from qlop.model.guest import manifest_keys
from qlop.model.guest.device import ANY_MEDIUM, CLOUD_INIT_VOLUME, NO_MEDIUM
from qlop.model.guest.guest import GuestKind, Properties
from qlop.model.ids import StorageId

CLOUD_INIT_SLOT = "ide2"
"""The slot of the cloud-init drive in PVE's documentation, and of an ISO."""


def slot_of(disk: Disk) -> str:
    """Return the slot of a disk, or an empty text if the manifest has none."""
    if disk.slot is not None:
        return disk.slot
    return f"{disk.bus}{disk.index}" if disk.bus is not None and disk.index is not None else ""


def mount_slot(mount: MountPoint, position: int) -> str:
    """Return the slot of a mount point."""
    return mount.slot or f"mp{position}"


def nic_slot(network: Network, position: int) -> str:
    """Return the slot of a network interface."""
    return network.slot or f"net{position}"


def cloud_init_slot(spec: ServiceSpec) -> str:
    """Return the slot of the cloud-init drive."""
    return (spec.cloud_init.slot if spec.cloud_init else None) or CLOUD_INIT_SLOT


def main_storage(spec: ServiceSpec) -> str | None:
    """Return the storage of the first disk, the default for the EFI, TPM and cloud-init disks."""
    new = (disk for disk in spec.disks or () if not (disk.volume or disk.host_path))
    return next((disk.storage for disk in new), None)


def comes_with_disks(spec: ServiceSpec) -> bool:
    """Return whether the guest has disks from its source: a template, a backup, or itself."""
    source = spec.source
    return source is not None and any((source.clone, source.backup, source.existing))


def vm_disks(spec: ServiceSpec) -> tuple[DesiredDisk, ...]:
    """Return the disks of a VM, with its CD drives and those for EFI, TPM and cloud-init."""
    found = [
        replace(
            _disk(slot_of(disk), disk, manifest_keys.DISK, disk.storage, disk.size),
            format=disk.format,
            volume=disk.volume or disk.host_path,
            persistent=bool(disk.persistent),
            path=disk.path or "",
            file_system=(disk.filesystem or "ext4") if disk.path else "",
        )
        for disk in spec.disks or ()
    ]
    found += [
        DesiredDisk(
            slot=drive.slot,
            size_bytes=None,
            volume=drive.iso or (NO_MEDIUM if "iso" in drive.model_fields_set else ANY_MEDIUM),
            properties={"media": "cdrom"},
        )
        for drive in spec.cd_drives or ()
    ]
    default_storage = None if comes_with_disks(spec) else main_storage(spec)
    efi, tpm, drive = spec.efi_disk, spec.tpm, spec.cloud_init
    if efi is not None:
        storage = efi.storage or default_storage
        disk = _disk("efidisk0", efi, manifest_keys.EFI_DISK, storage)
        found.append(replace(disk, format=efi.format))
    if tpm is not None:
        found.append(_disk("tpmstate0", tpm, manifest_keys.TPM, tpm.storage or default_storage))
    if drive is not None and (drive.storage or default_storage):
        disk = _disk(cloud_init_slot(spec), drive, {}, drive.storage or default_storage)
        found.append(replace(disk, volume=CLOUD_INIT_VOLUME, any_slot=drive.slot is None))
    return tuple(found)


def container_disks(
    spec: ServiceSpec, *, index: int, name: str, service: str
) -> tuple[DesiredDisk, ...]:
    """Return a container's root file system and mount points."""
    root, found = spec.rootfs, []
    if root is not None:
        found.append(_disk("rootfs", root, manifest_keys.ROOTFS, root.storage, root.size))
    for position, mount in enumerate(spec.mount_points or ()):
        slot, path = mount_slot(mount, position), mount.host_path
        disk = _disk(slot, mount, manifest_keys.MOUNT_POINT, mount.storage, mount.size)
        volume = fill(path, index=index, name=name, service=service) if path else mount.volume
        found.append(replace(disk, volume=volume, persistent=bool(mount.persistent)))
    return tuple(found)


def device_lists(spec: ServiceSpec) -> dict[str, list[dict[str, Any]]]:
    """Return the lists of devices that a manifest has, by the name of their options."""
    lists = {
        "hostpci": spec.pci_devices,
        "usb": spec.usb_devices,
        "virtiofs": spec.virtiofs,
        "dev": spec.container.devices if spec.container else None,
    }
    return {base: [*map(values_of, items)] for base, items in lists.items() if items is not None}


def listed_devices(spec: ServiceSpec) -> Iterator[tuple[Path, str, Properties]]:
    """Yield each device with its place in the manifest, its slot and its properties.

    A device has only the properties in the manifest. Otherwise it would get those of the device
    that was in its slot before.
    """
    for base, items in device_lists(spec).items():
        path, table = manifest_keys.DEVICES[base]
        for position, item in enumerate(items):
            properties = dict.fromkeys(table, "") | option_map.to_options(item, table)
            yield (*path, position), item.get("slot", f"{base}{position}"), properties


def by_position(spec: ServiceSpec) -> Iterator[str]:
    """Yield the slots and the names of NICs that the manifest leaves to the position."""
    lists: dict[str, Sequence[Mapping[str, Any]]] = {
        **device_lists(spec),
        "mp": [*map(values_of, spec.mount_points or ())],
        "net": [*map(values_of, spec.networks or ())],
        "serial": [{} for _ in spec.serial_ports or ()],
    }
    for base, items in lists.items():
        for position, item in enumerate(items):
            slot = item.get("slot", f"{base}{position}")
            if "slot" not in item:
                yield slot
            if base == "net" and spec.type == "container" and "name" not in item:
                yield f"{slot}.name"


def drives(spec: ServiceSpec) -> Iterator[tuple[Path, Disk | MountPoint]]:
    """Yield each disk and mount point with its place in the manifest."""
    for position, disk in enumerate(spec.disks or ()):
        yield ("disks", position), disk
    for position, mount in enumerate(spec.mount_points or ()):
        yield ("mountPoints", position), mount


def existing_volumes(spec: ServiceSpec) -> Iterator[tuple[Path, str]]:
    """Return the place and the name of each existing volume."""
    return (((*path, "volume"), part.volume) for path, part in drives(spec) if part.volume)


def nics(spec: ServiceSpec, *, index: int, name: str, service: str) -> tuple[DesiredNic, ...]:
    """Return the network interfaces of the guest with number ``index``."""
    found = []
    for position, network in enumerate(spec.networks or ()):
        mac = value_for(network.mac, index)
        if mac is not None:
            mac = fill(mac, index=index, name=name, service=service).upper()
        addresses = ip_config(network, index=index, name=name, service=service)
        if spec.type == "vm":
            properties = {"model": "virtio"}
            properties |= option_map.to_options(
                values_of(network), manifest_keys.NIC[GuestKind.VM]
            )
        else:
            properties = {"name": f"eth{position}"}
            properties |= option_map.to_options(
                values_of(network), manifest_keys.NIC[GuestKind.CONTAINER]
            )
            properties |= addresses
        stated = addresses if states_address(spec, network) else {}
        slot = nic_slot(network, position)
        found.append(DesiredNic(slot=slot, mac=mac, properties=properties, stated=stated))
    return tuple(found)


def states_address(spec: ServiceSpec, network: Network) -> bool:
    """Return whether an interface has an address that only describes a VM without cloud-init."""
    has_address = bool(network.address or network.address6)
    return has_address and spec.type == "vm" and spec.cloud_init is None


def ip_config(network: Network, *, index: int, name: str, service: str) -> dict[str, str]:
    """Return the addresses of a guest's network interface, as properties of PVE."""
    of_guest = values_of(network)
    for key, values in (("address", network.address), ("address6", network.address6)):
        if values is not None:
            of_guest[key] = value_for(values, index)
    return {
        key: fill(value, index=index, name=name, service=service)
        for key, value in option_map.to_options(of_guest, manifest_keys.ADDRESSES).items()
    }


def value_for(values: list[str] | None, index: int) -> str | None:
    """Return the value for guest ``index``, from a single value or a list with one per guest."""
    if not values:
        return None
    return values[0] if len(values) == 1 else values[index - 1]


def values_of(part: ManifestModel) -> dict[str, Any]:
    """Return the values in a part of a manifest, by key."""
    return part.model_dump(by_alias=True, exclude_none=True)


def _disk(
    slot: str,
    part: ManifestModel,
    table: manifest_keys.Table,
    storage: str | None,
    size_bytes: int | None = None,
) -> DesiredDisk:
    bus = slot.rstrip("0123456789")  # PVE refuses a key that the bus lacks, also as false.
    lacking = {key for key, buses in pve_limits.BUSES_WITHOUT.items() if bus in buses}
    table = {name: row for name, row in table.items() if row[0] not in lacking}
    values = values_of(part)
    # PVE starts a VM with an ISO file as a disk only if this is explicit.
    media = {"media": "disk"} if ":iso/" in values.get("volume", "") else {}
    return DesiredDisk(
        slot=slot,
        size_bytes=size_bytes,
        storage=None if storage is None else StorageId(storage),
        properties=option_map.to_options(values, table) | media,
    )
