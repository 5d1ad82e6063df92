"""Match the drives of a manifest with those of a guest by what they are, not only by their slot."""

from collections.abc import Iterable
from dataclasses import replace

from qlop.model.desired.state import CloneSource, DesiredDisk, DesiredGuest, ImageSource
from qlop.model.guest.device import CLOUD_INIT_VOLUME, is_cloud_init_drive
from qlop.model.guest.guest import Disk, GuestKind, OptionValue
from qlop.model.guest.node_device import owner_of
from qlop.model.guest.option import (
    base_of,
    excluding,
    fixed_differences,
    is_windows,
    property_default,
)
from qlop.model.messages.remedy import Command, command
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.reading import Known
from qlop.model.units import format_size
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.volume_chains import starts_old
from qlop.rules.config import unmount_steps

_IDE_SLOTS = ("ide2", "ide0", "ide3", "ide1", *(f"sata{number}" for number in range(5, -1, -1)))
_SCSI_SLOTS = tuple(f"scsi{number}" for number in range(30, -1, -1))
"""The slots for a cloud-init drive. The low numbers stay free for disks."""

_FIRMWARE = ("efidisk", "tpmstate")


def with_cloud_init_slot(want: DesiredGuest, have: GuestConfig | None) -> DesiredGuest:
    """Return the guest with the slot in which its cloud-init drive is, or in which it is created.

    ``have`` is None for a guest without disks from a source.
    """
    drive = next((disk for disk in want.disks if disk.any_slot), None)
    if drive is None:
        return want
    slot = cloud_init_slot(have) or free_slot(want, have)
    if slot == drive.slot:
        return want
    placed = replace(drive, slot=slot, any_slot=False)
    return replace(want, disks=tuple(placed if disk is drive else disk for disk in want.disks))


def cloud_init_slot(have: GuestConfig | None) -> str:
    """Return the slot of a guest's cloud-init drive, empty if it has none."""
    disks = have.disks.values() if have is not None else ()
    return next((disk.slot for disk in disks if is_cloud_init_drive(disk)), "")


def cloud_init_move(have: GuestConfig, source: str | None, target: str) -> Command | None:
    """Return the command that moves the cloud-init drive, None if it is not on ``source``."""
    drive = have.disks.get(cloud_init_slot(have))
    if drive is None or drive.storage != source or not (vmid := owner_of(drive.volume)):
        return None
    # The copy would stay qcow2, and the target may have volume chains.
    needs_raw = drive.volume.endswith(".qcow2") and starts_old(have.options)
    raw = ("--format", "raw") if needs_raw else ()
    return command("qm", "disk", "move", vmid, drive.slot, target, *raw, "--delete", 1)


def free_slot(want: DesiredGuest, have: GuestConfig | None) -> str:
    """Return a free slot in which the guest's system sees a cloud-init drive.

    With q35, IDE slots are ports of a SATA controller, for which the kernels of cloud images have
    no driver. With OVMF, these images miss IDE drives too. Windows has a driver for both.
    """
    options = {**(have.options if have is not None else {}), **want.options}
    used = {disk.slot for disk in want.disks if not disk.any_slot}
    if have is not None:
        used |= have.disks.keys()
    needs_scsi = (
        (is_q35(options.get("machine")) or options.get("bios") == "ovmf")
        and not is_windows(options.get("ostype"))
        and any(slot.startswith(("scsi", "virtio")) for slot in used)
    )
    slots = _SCSI_SLOTS + _IDE_SLOTS if needs_scsi else _IDE_SLOTS + _SCSI_SLOTS
    return next((slot for slot in slots if slot not in used), slots[0])


def is_q35(machine: OptionValue | None) -> bool:
    """Return whether the option ``machine`` names a version of q35."""
    return not isinstance(machine, str | None) and "q35" in machine.get("type", "")


def image_disk(want: DesiredGuest) -> DesiredDisk | None:
    """Return the disk into which the image of a guest is imported, None without an image."""
    disks = want.disks if isinstance(want.source, ImageSource) else ()
    return next(
        (disk for disk in disks if disk.volume is None and not disk.slot.startswith(_FIRMWARE)),
        None,
    )


def data_disks(have: GuestConfig) -> list[Disk]:
    """Return the disks of a guest, without its CD drives and the volumes of its firmware."""
    disks = (disk for _, disk in sorted(have.disks.items()) if not disk.is_cdrom)
    return [disk for disk in disks if not disk.slot.startswith(_FIRMWARE)]


def unnamed_disks(want: DesiredGuest, have: GuestConfig) -> list[Disk]:
    """Return the disks that an entry could mean with another slot. No entry has their own."""
    named = {"rootfs", *(disk.slot for disk in want.disks)}
    return [disk for disk in data_disks(have) if disk.slot not in named]


def sizes_text(disks: Iterable[Disk]) -> str:
    """Return disks for people: ``virtio0 (3GiB), virtio1 (10GiB)``."""
    return ", ".join(
        f"{disk.slot} ({format_size(disk.size_bytes)})" if disk.size_bytes else disk.slot
        for disk in disks
    )


def missing_key_hold(
    want: DesiredGuest, disk: DesiredDisk, have: GuestConfig, *, is_template: bool
) -> Held:
    """Return the hold of an entry that lacks a key for a new disk. It may mean a present one."""
    slot = disk.slot
    key = disk.missing_key
    message = f"{slot} would be a new disk, and its entry in the manifest has no {key}."
    remedy = f"Add the key {key} to the entry of {slot}."
    unnamed = unnamed_disks(want, have)
    if unnamed and not slot.startswith(_FIRMWARE):
        message += f" The {'template' if is_template else 'guest'} has {sizes_text(unnamed)}."
        remedy = (
            f"If the entry means a present disk, write slot: {unnamed[0].slot}. For a new, empty"
            f" disk, add the key {key} to the entry of {slot}."
        )
    return Held(reason=Hold.UNSUPPORTED_CHANGE, message=message, remedy=remedy, setting=slot)


def with_source_sizes(
    want: DesiredGuest, have: GuestConfig, templates: Iterable[ObservedGuest]
) -> DesiredGuest:
    """Return the guest without the sizes that its template or its image already exceeds.

    A size is a minimum, and nobody has asked to shrink such a disk.
    """
    larger = {
        disk.slot: current.size_bytes
        for disk in want.disks
        if (current := have.disks.get(disk.slot)) is not None
        and 0 < (disk.size_bytes or 0) < (current.size_bytes or 0)
    }
    if not larger:
        return want
    source, image = want.source, image_disk(want)
    given = {image.slot} & larger.keys() if image is not None else set()
    given |= {
        slot
        for template in templates
        if isinstance(source, CloneSource)
        and source.means(template.vmid, template.name)
        and isinstance(template.config, Known)
        for slot, disk in template.config.value.disks.items()
        if slot in larger and larger[slot] == disk.size_bytes
    }
    disks = (replace(disk, size_bytes=None) if disk.slot in given else disk for disk in want.disks)
    return replace(want, disks=tuple(disks))


def mismatch(
    want: DesiredGuest, disk: DesiredDisk, have: GuestConfig, *, is_template: bool
) -> Held | None:
    """Return why no write can give a guest this drive, None if one can."""
    kind = want.kind
    current = have.disks.get(disk.slot)
    found: tuple[str, str] | None = None
    has_pair = current is not None and excluding(kind, disk.slot, current.properties)
    if (is_template or not has_pair) and (held := exclusion_hold(kind, disk)):
        return held
    if disk.volume == CLOUD_INIT_VOLUME:
        found = _cloud_init_mismatch(disk, current, have)
    elif current is not None and disk.is_cd_drive:
        if not current.is_cdrom or is_cloud_init_drive(current):
            remedy = "Write another slot in cdDrives."
            found = f"{disk.slot} is {_noun(current)}, should be a CD drive.", remedy
    elif current is not None:
        found = _volume_mismatch(disk, current, have, is_template=is_template) or _fixed_mismatch(
            kind, disk, current, is_template=is_template
        )
    if found is None:
        return None
    return Held(reason=Hold.UNSUPPORTED_CHANGE, message=found[0], remedy=found[1])


def exclusion_hold(kind: GuestKind, disk: DesiredDisk) -> Held | None:
    """Return the hold of a disk with two properties that exclude each other, else None."""
    pair = excluding(kind, disk.slot, disk.properties)
    if not pair:
        return None
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"{disk.slot} can't have both {' and '.join(pair)}.",
        remedy="Remove one of them from the manifest.",
    )


def _cloud_init_mismatch(
    disk: DesiredDisk, current: Disk | None, have: GuestConfig
) -> tuple[str, str] | None:
    remedy = "Remove cloudInit.slot from the manifest."
    slot = cloud_init_slot(have)
    if slot and slot != disk.slot:
        return f"The cloud-init drive is in {slot}, should be in {disk.slot}.", remedy
    if current is not None and not slot:
        return f"{disk.slot} is {_noun(current)}, should be the cloud-init drive.", remedy
    return None


def _volume_mismatch(
    disk: DesiredDisk, current: Disk, have: GuestConfig, *, is_template: bool
) -> tuple[str, str] | None:
    slot = disk.slot
    if current.is_cdrom:
        return (
            f"{slot} is {_noun(current)}, should be a disk.",
            "Write another slot for the disk in the manifest.",
        )
    if disk.storage is not None and current.storage not in {None, disk.storage}:
        # ``rules.disk_moves`` moves the disks of a guest in use.
        remedy = (
            f"qlop asks to move the disk when it manages the guest. Or write {current.storage}"
        )
        if is_template:
            remedy = (
                f"Write full: true and storage: {disk.storage} in source.clone (for all disks), or"
                f" write {current.storage}"
            )
        message = f"{slot} is on storage {current.storage}, should be on {disk.storage}."
        return message, f"{remedy} in the manifest."
    wanted = f"on {disk.storage}" if disk.storage and current.storage is None else disk.volume
    if wanted is not None and wanted != current.volume:
        key = f"{'volume' if current.storage else 'hostPath'}: {current.volume}"
        if have.mark is not None and owner_of(current.volume) == have.mark.vmid:
            key = f"storage: {current.storage}"
        detach = "To replace it, detach the volume in PVE."
        if disk.path:
            detach = (
                f"To replace it: {unmount_steps.at([disk.path])}. Then detach the volume in PVE."
            )
        return (
            (
                f"{slot} is {current.volume}, should be {wanted}. qlop does not replace a disk by"
                " another volume."
            ),
            (
                f"If the present disk is the right one, as after a restore, write {key} for {slot} in"
                f" the manifest instead. {detach} Revert a pending change of it first."
            ),
        )
    return None


def _fixed_mismatch(
    kind: GuestKind, disk: DesiredDisk, current: Disk, *, is_template: bool
) -> tuple[str, str] | None:
    slot = disk.slot
    names = fixed_differences(kind, slot, disk.properties, current.properties)
    if not names:
        return None
    old, new = (
        ",".join(
            f"{name}={found.get(name) or property_default(kind, slot, name)}" for name in names
        )
        for found in (current.properties, disk.properties)
    )
    key, lost = ("efiDisk", "boot entries") if base_of(slot) == "efidisk" else ("tpm", "keys")
    remedy = f"Or remove {slot} and its volume in PVE: its {lost} are lost."
    if is_template:
        remedy = f"Or use a template without {slot}."
    return (
        f"{slot} has {old}, should have {new}. This is fixed when the volume is created.",
        (
            f"Write the present values for {key} in the manifest. {remedy} With {key}.storage, qlop"
            " then creates a new volume."
        ),
    )


def _noun(drive: Disk) -> str:
    if is_cloud_init_drive(drive):
        return "the cloud-init drive"
    return "a CD drive" if drive.is_cdrom else "a disk"
