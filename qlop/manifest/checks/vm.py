"""Check the hardware of a VM."""

from collections import Counter
from collections.abc import Iterator

from qlop.manifest.checks.linux_only import check_linux_only
from qlop.manifest.convert import devices, option_map, options, user_data
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.guest.hardware import CloudInit, Disk
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.values import pve_limits
from qlop.manifest.yaml.positions import Path
from qlop.model.guest import hotplug, manifest_keys
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import excluding, is_windows
from qlop.model.guest.option_table import CPU_FLAGS
from qlop.model.messages.finding import Finding
from qlop.model.units import MIB, format_size


def check_vm(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the errors in the hardware of a VM, except its network interfaces."""
    yield from _check_processor(origins, spec)
    yield from _check_firmware(origins, spec)
    yield from _check_files(origins, spec)
    for position, disk in enumerate(spec.disks or ()):
        yield from _check_disk(origins, spec, disk, position)
    yield from _check_slots(origins, spec)
    yield from _check_new_disks(origins, spec)
    yield from _check_boot_order(origins, spec)
    yield from _check_memory_hotplug(origins, spec)
    yield from check_linux_only(origins, spec)
    if spec.dns is not None and spec.cloud_init is None and "dns" in origins.entry.spec:
        message = "dns of a VM requires cloudInit"
        yield origins.warning(("dns",), "no-effect", message, "add cloudInit, or remove dns")


def _check_processor(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    if spec.balloon is not None and spec.memory is not None and spec.balloon > spec.memory:
        message = (
            f"balloon {format_size(spec.balloon)} is more than memory {format_size(spec.memory)}"
        )
        hint = (
            "balloon is the memory that the VM keeps when its node runs short, so it"
            " must be lower than memory"
        )
        yield origins.error(("balloon",), "balloon-too-large", message, hint)
    cpu = spec.cpu
    if cpu is None:
        return
    if cpu.limit is not None and cpu.limit > pve_limits.VM_CPU_LIMIT_MAX:
        message = f"cpu.limit of a VM must not exceed {pve_limits.VM_CPU_LIMIT_MAX}"
        yield origins.error(("cpu", "limit"), "out-of-range", message)
    if cpu.vcpus is not None and cpu.vcpus > (cpu.sockets or 1) * (cpu.cores or 1):
        message = f"vcpus: {cpu.vcpus} is more than sockets times cores"
        yield origins.error(("cpu", "vcpus"), "out-of-range", message)
    if refused := [one for one in cpu.flags or () if one[1:] not in CPU_FLAGS]:
        message = f"PVE does not allow the flag {', '.join(refused)}"
        hint = f"choose a cpu.type that has it; cpu.flags allows {', '.join(CPU_FLAGS)}"
        yield origins.warning(("cpu", "flags"), "out-of-range", message, hint)


def _check_memory_hotplug(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    if "memory" not in (spec.hotplug or ()) or spec.memory is None:
        return
    numa = spec.cpu.numa if spec.cpu is not None else None
    may_have_numa = devices.comes_with_disks(spec) if numa is None else numa
    options = {"memory": str(spec.memory // MIB), "numa": str(int(may_have_numa))}
    if missing := hotplug.memory_requirements(options):
        message = "PVE can't start a VM with memory hotplug and these values"
        hint = f"write {' and '.join(missing)}"
        yield origins.warning(("hotplug",), "memory-hotplug", message, hint)


def _check_firmware(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    if spec.bios == "ovmf" and spec.efi_disk is None and not devices.comes_with_disks(spec):
        message = (
            "bios: ovmf requires efiDisk: without it the VM loses its boot entries when it stops"
        )
        yield origins.warning(("bios",), "no-efi-disk", message, "add efiDisk: {}")
    if (
        spec.efi_disk is not None
        and spec.efi_disk.pre_enrolled_keys
        and spec.efi_disk.type == "2m"
    ):
        message = "preEnrolledKeys has no effect with type: 2m"
        yield origins.warning(("efiDisk", "preEnrolledKeys"), "no-effect", message, "remove it")
    if spec.efi_disk is not None and spec.bios != "ovmf" and not devices.comes_with_disks(spec):
        message = "efiDisk has no effect without bios: ovmf"
        yield origins.warning(("efiDisk",), "no-effect", message, "add bios: ovmf")
    if spec.rng is not None and spec.rng.source is None and origins.complete:
        message = "rng.source is missing"
        yield origins.error(("rng",), "missing", message, "write source: /dev/urandom")
    size = spec.display.memory if spec.display is not None else None
    low, high = pve_limits.DISPLAY_MEMORY_MIN_MIB, pve_limits.DISPLAY_MEMORY_MAX_MIB
    if size is not None and not low * MIB <= size <= high * MIB:
        message = f"display memory must be between {low}MiB and {high}MiB"
        yield origins.error(("display", "memory"), "out-of-range", message)


def _check_files(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield an error for each file for cloud-init that is not a snippet."""
    values = devices.values_of(spec.cloud_init) if spec.cloud_init is not None else {}
    if user_data.declared(spec):
        del values["userData"]
    for key in ("userData", "vendorData", "networkData", "metaData"):
        if values.get(key) and ":snippets/" not in values[key]:
            message = f"{values[key]} is not a snippet"
            hint = "write STORAGE:snippets/FILE"
            yield origins.error(("cloudInit", key), "malformed", message, hint)


def _check_disk(
    origins: ValueOrigins, spec: ServiceSpec, disk: Disk, position: int
) -> Iterator[Finding]:
    path: Path = ("disks", position)
    slot = devices.slot_of(disk)
    if not slot or (disk.slot is not None and (disk.bus is not None or disk.index is not None)):
        message = "a disk has either a slot, or a bus and an index"
        yield origins.error(path, "no-slot", message, "write slot: scsi0")
        return
    bus = slot.rstrip("0123456789")
    if disk.index is not None and disk.index >= pve_limits.BUS_SLOTS[bus]:
        message = f"{bus} supports {pve_limits.BUS_SLOTS[bus]} disks, numbered from 0"
        yield origins.error((*path, "index"), "out-of-range", message)
    settings = {"iothread": disk.iothread, "readOnly": disk.read_only, "ssd": disk.ssd}
    for key, value in settings.items():
        if value and bus in pve_limits.BUSES_WITHOUT[key]:
            message = f"{key} is not possible for a disk on {bus}"
            hint = "use scsi" if key == "ssd" else "use scsi or virtio"
            yield origins.error((*path, key), "not-on-this-bus", message, hint)
    properties = option_map.to_options(devices.values_of(disk), manifest_keys.DISK)
    if pair := excluding(GuestKind.VM, slot, properties):
        names = [name.partition("=")[0] for name in pair]
        first, second = (f"{manifest_keys.DISK[name][0]}: {properties[name]}" for name in names)
        message = f"a disk can't have both {first} and {second}"
        yield origins.warning(path, "either-or", message, "remove one of them")
    if disk.iothread and bus == "scsi" and _lacks_controller_for_iothread(spec):
        message = "iothread on scsi has no effect without scsiController: virtio-scsi-single"
        hint = "add scsiController: virtio-scsi-single"
        yield origins.warning((*path, "iothread"), "no-effect", message, hint)


def _lacks_controller_for_iothread(spec: ServiceSpec) -> bool:
    """Return whether the controller is known to differ. A source may bring the right one."""
    if spec.scsi_controller is not None:
        return spec.scsi_controller != "virtio-scsi-single"
    image = spec.source.image if spec.source is not None else None
    is_downloaded = image is not None and not (isinstance(image, str) and ":" in image)
    gets_cloud_hardware = is_downloaded and not is_windows(spec.os_type)
    return not (gets_cloud_hardware or devices.comes_with_disks(spec))


def _check_slots(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    used: dict[str, str] = {}
    if spec.source is not None and spec.source.iso is not None:
        used[devices.CLOUD_INIT_SLOT] = "the installation medium"
    if spec.cloud_init is not None and _has_drive(spec, spec.cloud_init):
        slot = devices.cloud_init_slot(spec)
        if slot in used:
            message = (
                f"{slot} is already used by {used[slot]}, so the cloud-init drive can't use it"
            )
            hint = "choose another slot for cloudInit: ide0"
            yield origins.error(("cloudInit",), "slot-collision", message, hint)
        if spec.cloud_init.slot or all(drive.slot != slot for drive in spec.cd_drives or ()):
            used[slot] = "the cloud-init drive"
    for position, disk in enumerate(spec.disks or ()):
        slot, name = devices.slot_of(disk), f"disks[{position}]"
        if slot and used.setdefault(slot, name) != name:
            message = f"{slot} is already used by {used[slot]}"
            yield origins.error(("disks", position), "slot-collision", message, "use another slot")
    for position, drive in enumerate(spec.cd_drives or ()):
        path, name = ("cdDrives", position), f"cdDrives[{position}]"
        if used.setdefault(drive.slot, name) != name:
            message = f"{drive.slot} is already used by {used[drive.slot]}"
            yield origins.error(path, "slot-collision", message, "use another slot")


def _has_drive(spec: ServiceSpec, cloud_init: CloudInit) -> bool:
    """Return whether the VM has a cloud-init drive. qlop adds none to an existing VM."""
    return cloud_init.storage is not None or not options.is_existing(spec)


def _check_new_disks(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Check that all disks that PVE creates have a storage and a size."""
    if spec.source is None or devices.comes_with_disks(spec) or not origins.complete:
        return
    disks = enumerate(spec.disks or ())
    new = [(position, disk) for position, disk in disks if not (disk.volume or disk.host_path)]
    if spec.source.image is not None and not new:
        message = "source.image requires a disk, into which PVE imports the image"
        hint = "add disks: [{slot: scsi0, storage: …}]"
        yield origins.error(("source", "image"), "image-without-disk", message, hint)
    for position, disk in new:
        path: Path = ("disks", position)
        if disk.storage is None:
            yield origins.error(path, "missing", "the disk requires a storage")
        if disk.size is None and (position > new[0][0] or spec.source.image is None):
            yield origins.error(path, "missing", "the disk requires a size", "write size: 20GiB")
    small_disks = (("efiDisk", spec.efi_disk), ("tpm", spec.tpm), ("cloudInit", spec.cloud_init))
    for key, part in small_disks:
        if part is not None and not part.storage and devices.main_storage(spec) is None:
            message = (
                f"{key} requires a storage, because there is no first disk whose"
                " storage it could use"
            )
            yield origins.error((key,), "missing", message, f"write {key}: {{storage: …}}")


def _check_boot_order(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    order = spec.boot_order or []
    counts = Counter(order)
    known = {devices.slot_of(disk) for disk in spec.disks or ()} | {
        devices.nic_slot(network, at) for at, network in enumerate(spec.networks or ())
    }
    if spec.source is not None and spec.source.iso is not None:
        known.add(devices.CLOUD_INIT_SLOT)
    known |= {drive.slot for drive in spec.cd_drives or ()}
    known |= {slot for _, slot, _ in devices.listed_devices(spec)}
    for position, device in enumerate(order):
        path: Path = ("bootOrder", position)
        if counts[device] > 1:
            yield origins.error(path, "duplicate", f"{device} is in bootOrder twice")
        elif (
            device not in known and spec.source is not None and not devices.comes_with_disks(spec)
        ):
            message = f"the guest has no {device} to boot from"
            hint = "add the device, or remove it from bootOrder"
            yield origins.warning(path, "no-such-device", message, hint)
