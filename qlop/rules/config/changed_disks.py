"""Hold the disks that a person has grown or moved in PVE, with one advice for all of them."""

from dataclasses import replace

from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.history.by_hand_text import command_to_keep
from qlop.model.messages.remedy import Remedy
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.units import format_size
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder


def writable(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> tuple[DesiredGuest, list[Held]]:
    """Return the guest without these sizes and storages, and their hold."""
    watched = builder.watched.get(guest.vmid)
    if watched is None:
        return want, []
    changed = {
        one.field
        for one in watched.open
        if one.is_certain and want.change_policy.of_field(one.field) is not ChangeMode.WARN
    }
    if not changed:
        return want, []
    disks, texts = {disk.slot: disk for disk in want.disks}, []
    for slot in sorted(disks.keys() & have.disks.keys()):
        disk, size, storage = (
            disks[slot],
            have.disks[slot].size_bytes or 0,
            have.disks[slot].storage,
        )
        if f"{slot}.size" in changed and 0 < (disk.size_bytes or 0) < size:
            texts.append(f"{slot} was grown to {format_size(size)}")
            disk = replace(disk, size_bytes=None)
        is_moved = storage and not disk.volume and disk.storage not in {None, storage}
        if f"{slot}.storage" in changed and is_moved:
            texts.append(f"{slot} was moved to {storage}")
            disk = replace(disk, storage=None)
        disks[slot] = disk
    if not texts:
        return want, []
    held = Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"In PVE, {' and '.join(texts)}. qlop does not undo this.",
        remedy=Remedy("Write it into the manifest: ", command_to_keep(watched), "."),
    )
    return replace(want, disks=tuple(disks.values())), [held]
