"""Find the keys that the real disks of a guest, or those of its template, keep from working."""

from collections.abc import Collection, Iterable, Iterator

from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest.device import ROUNDING_BYTES
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.ids import StorageId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.units import format_size
from qlop.rules.config import drives
from qlop.rules.outcomes import keys
from qlop.rules.outcomes.inside import Reach
from qlop.rules.reverts import fields


def of_sizes(
    want: DesiredGuest, have: GuestConfig, templates: Iterable[ObservedGuest]
) -> dict[str, Reach]:
    """Return each field with a size that the source of the guest already exceeds."""
    return {
        field: Reach(
            TakesEffect.NO_EFFECT,
            f"The disk has {size} from its source, and qlop never shrinks a disk.",
            f"Write {size} or more in the manifest.",
        )
        for field, size in _larger_sizes(want, have, templates)
    }


def note(want: DesiredGuest, have: GuestConfig, templates: Iterable[ObservedGuest]) -> str:
    """Return the lasting note about these sizes, empty if there are none."""
    sizes = _larger_sizes(want, have, templates)
    names = ", ".join(f"{keys.key_of(want, field)} (it has {size})" for field, size in sizes)
    return f"no effect, because the source has a larger disk: {names}" if names else ""


def _larger_sizes(
    want: DesiredGuest, have: GuestConfig, templates: Iterable[ObservedGuest]
) -> Iterator[tuple[str, str]]:
    planned = drives.with_source_sizes(want, have, templates)
    for declared, disk in zip(want.disks, planned.disks, strict=True):
        if declared.size_bytes == disk.size_bytes:
            continue
        size_bytes = have.disks[disk.slot].size_bytes or 0
        if size_bytes - (declared.size_bytes or 0) >= ROUNDING_BYTES:
            yield f"{disk.slot}.{fields.SIZE}", format_size(size_bytes)


def of_other_bus(want: DesiredGuest, template: GuestConfig) -> dict[str, Reach]:
    """Return each new disk that looks like the system disk, which the template has elsewhere."""
    unnamed = drives.unnamed_disks(want, template)
    if not unnamed:
        return {}
    found = Reach(
        TakesEffect.NOW,
        f"The new disk is empty. The template has its data on {drives.sizes_text(unnamed)}.",
        f"To set the size of that disk, write slot: {unnamed[0].slot} instead.",
    )
    first_slots = {"scsi0", "virtio0", "sata0", "ide0"} - template.disks.keys()
    unused = (disk for disk in want.disks if not (disk.volume or disk.path or disk.persistent))
    return {disk.slot: found for disk in unused if disk.slot in first_slots}


def after_changes(want: DesiredGuest, have: GuestConfig | None, *, is_new: bool) -> list[Disk]:
    """Return the disks of a guest that matches its manifest. ``have`` is it, or its new clone."""
    present = have.disks if have is not None else {}
    disks = {slot: disk for slot, disk in present.items() if not disk.is_cdrom}
    if is_new:
        disks = {slot: _planned(want, slot, disk.storage, present) for slot, disk in disks.items()}
    for entry in want.disks:
        slot = entry.slot
        old_storage = present[slot].storage if slot in present else None
        if entry.volume is None:
            if entry.storage not in {None, old_storage}:
                disks[slot] = _planned(want, slot, entry.storage, present)
        elif entry.volume.startswith("/"):
            disks[slot] = Disk(slot=slot, volume=entry.volume, storage=None, size_bytes=None)
    return [*disks.values()]


def _planned(
    want: DesiredGuest, slot: str, storage: StorageId | None, present: Collection[str]
) -> Disk:
    """Return a volume that is still to be made. PVE's default is raw, but a copy may be qcow2."""
    image = drives.image_disk(want)
    copied = {*present, image.slot} if image else present
    is_copy = slot in copied or isinstance(want.source, BackupSource)
    may_be_qcow2 = is_copy and want.kind is GuestKind.VM
    declared = next((disk.format for disk in want.disks if disk.slot == slot), None)
    ending = declared or ("qcow2" if may_be_qcow2 else "raw")
    return Disk(slot=slot, volume=f"{storage}:{slot}.{ending}", storage=storage, size_bytes=None)
