"""Convert the disks and networks of a guest to manifest keys."""

import re
from collections.abc import Iterable, Mapping

from qlop.manifest.convert import option_map
from qlop.manifest.convert.devices import CLOUD_INIT_SLOT
from qlop.manifest.export.option_reader import OptionReader
from qlop.manifest.yaml.paths import put
from qlop.manifest.yaml.positions import Yaml
from qlop.model.guest import manifest_keys
from qlop.model.guest.device import NO_MEDIUM, is_cloud_init_drive, is_local_path
from qlop.model.guest.guest import Disk, GuestKind, OptionValue
from qlop.model.guest.manifest_keys import Table
from qlop.model.guest.node_device import owner_of
from qlop.model.guest.option import base_of, merged
from qlop.model.observed.state import GuestConfig
from qlop.model.units import MIB, format_size

_FORMAT: Table = {"format": ("format", manifest_keys.TEXT)}
_UNSTATED = {"efidisk0": {"efitype": "2m"}, "tpmstate0": {"version": "v1.2"}}
"""What a volume has if PVE names nothing. A manifest without these values creates another one."""
_FILE_FORMAT = re.compile(r"\.(qcow2|raw|vmdk)$")


def export_vm_disks(reader: OptionReader, config: GuestConfig) -> None:
    """Add the disks of a VM to its manifest, and its CD drives."""
    disks: list[Yaml] = []
    drives: list[Yaml] = []
    for slot, disk in _sorted(config.disks):
        if slot == "efidisk0":
            reader.spec["efiDisk"] = _values(reader, disk, {**_FORMAT, **manifest_keys.EFI_DISK})
        elif slot == "tpmstate0":
            reader.spec["tpm"] = _values(reader, disk, manifest_keys.TPM)
        elif not disk.is_cdrom and _is_own(reader, disk):
            table = {**_FORMAT, **manifest_keys.DISK}
            disks.append({"slot": slot, **_values(reader, disk, table, _size(reader, disk))})
        elif not disk.is_cdrom and (disk.storage is not None or is_local_path(disk)):
            disks.append({"slot": slot, **_attached(reader, disk, manifest_keys.DISK)})
        elif disk.is_cdrom and (disk.volume == NO_MEDIUM or ":iso/" in disk.volume):
            drives.append({"slot": slot, **({"iso": disk.volume} if disk.storage else {})})
            reader.note(slot, disk.properties, disk.properties.keys() - {"media"})
        elif not is_cloud_init_drive(disk):
            reader.unsupported.append(slot)
    if disks:
        reader.spec["disks"] = disks
    if drives:
        reader.spec["cdDrives"] = drives


def export_devices(reader: OptionReader) -> None:
    """Add the PCI and USB devices, the shared folders and the device files of a guest."""
    for base, (path, table) in manifest_keys.DEVICES.items():
        items: list[Yaml] = []
        for slot, _ in _sorted({key: key for key in reader.left if base_of(key) == base}):
            item: dict[str, Yaml] = {"slot": slot}
            reader.take_option(slot, table, item)
            items.append(item)
        if items:
            put(reader.spec, path, items)


def cloud_init_drive(reader: OptionReader, config: GuestConfig) -> dict[str, Yaml]:
    """Return the manifest keys of a VM's cloud-init drive. Empty if it has none."""
    drives = [disk for _, disk in _sorted(config.disks) if is_cloud_init_drive(disk)]
    if not drives:
        return {}
    drive, *others = drives
    reader.unsupported.extend(other.slot for other in others)
    rest = drive.properties.keys() - {"media", "format"}  # PVE writes the content at each start.
    reader.note(drive.slot, drive.properties, rest)
    is_modern = config.options.get("bios") == "ovmf" or "q35" in str(config.options.get("machine"))
    is_default = drive.slot == CLOUD_INIT_SLOT and not is_modern
    return _storage(drive) | ({} if is_default else {"slot": drive.slot})


def export_container_volumes(reader: OptionReader, config: GuestConfig) -> None:
    """Add the root file system and the mount points of a container to its manifest."""
    mounts: list[Yaml] = []
    for slot, disk in _sorted(config.disks):
        if slot == "rootfs":
            reader.spec["rootfs"] = _values(
                reader, disk, manifest_keys.ROOTFS, _size(reader, disk)
            )
            continue
        if _is_own(reader, disk):
            values = _values(reader, disk, manifest_keys.MOUNT_POINT, _size(reader, disk))
        else:
            values = _attached(reader, disk, manifest_keys.MOUNT_POINT)
        mounts.append({"slot": slot, **values})
    if mounts:
        reader.spec["mountPoints"] = mounts


def export_networks(reader: OptionReader, config: GuestConfig, *, has_cloud_init: bool) -> None:
    """Add the networks of a guest to its manifest, with the addresses from cloud-init."""
    found: list[Yaml] = []
    kind = reader.guest.kind
    for slot, nic in _sorted(config.nics):
        network: dict[str, Yaml] = {"slot": slot, **({"mac": nic.mac} if nic.mac else {})}
        table, option = manifest_keys.NIC[kind], slot.replace("net", "ipconfig")
        if kind is GuestKind.CONTAINER and _is_valid(kind, slot, nic.properties):
            table = {**table, **manifest_keys.ADDRESSES}
        reader.note(slot, nic.properties, option_map.from_options(nic.properties, table, network))
        if has_cloud_init and _is_valid(kind, option, reader.left.get(option, {})):
            reader.take_option(option, manifest_keys.ADDRESSES, network)
        found.append(network)
    if found:
        reader.spec["networks"] = found


def _is_valid(kind: GuestKind, option: str, value: OptionValue) -> bool:
    """Return whether addresses fit their gateways. If not, a manifest would correct them."""
    properties = {} if isinstance(value, str) else value
    addresses = {name: properties[name] for name in ("ip", "ip6") if name in properties}
    return merged(kind, option, addresses, properties).keys() >= properties.keys()


def _values(
    reader: OptionReader, disk: Disk, table: Table, more: Mapping[str, Yaml] | None = None
) -> dict[str, Yaml]:
    """Return the manifest keys of a disk, from its properties and from the name of its volume."""
    values = {**_storage(disk), **(more or {})}
    properties = {**_UNSTATED.get(disk.slot, {}), **disk.properties}
    if (ending := _FILE_FORMAT.search(disk.volume)) and disk.storage is not None:
        properties["format"] = ending[1]
    if properties.get("format") == "raw" and not (ending and "format" in table):
        del properties["format"]  # The only format of block storages, and PVE's default.
    if not _is_own(reader, disk):
        properties["volume"] = disk.volume  # A LUN, or the disk of another guest.
    reader.note(disk.slot, properties, option_map.from_options(properties, table, values))
    return values


def _attached(reader: OptionReader, disk: Disk, table: Table) -> dict[str, Yaml]:
    """Return the manifest keys of a path of the node, or of a volume that is not the guest's."""
    values: dict[str, Yaml] = {"hostPath" if disk.storage is None else "volume": disk.volume}
    rest = option_map.from_options(disk.properties, table, values)
    is_raw = disk.properties.get("format") == "raw"
    reader.note(disk.slot, disk.properties, rest - {"format"} if is_raw else rest)
    return values


def _is_own(reader: OptionReader, disk: Disk) -> bool:
    return disk.storage is not None and owner_of(disk.volume) == reader.guest.vmid


def _storage(disk: Disk) -> dict[str, Yaml]:
    return {"storage": disk.storage} if disk.storage is not None else {}


def _size(reader: OptionReader, disk: Disk) -> dict[str, Yaml]:
    if disk.size_bytes or (disk.size_bytes == 0 and reader.guest.kind is GuestKind.CONTAINER):
        return {"size": format_size(disk.size_bytes // MIB * MIB or disk.size_bytes)}
    reader.unsupported.append(f"{disk.slot}: size")
    return {}


def _sorted[Device](devices: Mapping[str, Device]) -> Iterable[tuple[str, Device]]:
    """Return devices sorted by bus and number: ``scsi2`` comes before ``scsi10``."""
    # With the same bus, a longer name has a larger number.
    return sorted(devices.items(), key=lambda item: (base_of(item[0]), len(item[0]), item[0]))
