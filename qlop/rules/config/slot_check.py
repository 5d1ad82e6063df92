"""Leave out the parts of a manifest that would put one disk or device in the place of another."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from qlop.model.desired.change_policy import UNUSED_GUEST_POLICY, ChangeMode
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import (
    config_diff,
    list_entries,
    mount_paths,
    replicated_disks,
    select_fields,
    shifted_lists,
)
from qlop.rules.config.list_entries import LISTS, list_of, slot_of
from qlop.rules.data import disk_places
from qlop.rules.data.disk_data import DiskData
from qlop.rules.ownership.marks import config_of
from qlop.rules.ownership.ownership import needs_hardware_id

_LeftOut = Iterator[tuple[Collection[str], Held | None]]
"""Lists, slots or fields that are not written, each with the reason to show."""

_UNWRITTEN = frozenset({ChangeMode.WARN, ChangeMode.IGNORE})


def writable(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> tuple[DesiredGuest, list[Held]]:
    """Return the desired guest without the entries that do not fit their slots, and the reasons."""
    holds, covered = [], [*mount_paths.covered(want, guest, have)]
    if have.pending or not _is_in_place(want, have):
        for rule in (_shifted, _detaching, _paths, _empty_boot_disk, _taken_addresses, _uncopied):
            for names, held in [*rule(builder, want, guest, have)]:
                want = _without(want, have, names)
                if held is not None:
                    holds.append(held)
    if covered or any(held.reason is Hold.DATA_LOSS for held in holds):
        builder.reread.add(guest.vmid)  # No log shows that root has changed a container.
    return want, holds + covered


def _is_in_place(want: DesiredGuest, have: GuestConfig) -> bool:
    """Return whether no rule can apply. Most guests have no list except one NIC, so this is fast."""
    nics = {nic.slot for nic in want.nics}
    return (
        want.by_position <= {"net0", "net0.name"}
        and have.nics.keys() | nics <= {"net0"}
        and all(one.slot in have.disks and "mp" not in one.properties for one in want.disks)
        and all(one.properties.get("replicate") != "0" for one in have.disks.values())
    )


def stops_reboot(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> bool:
    """Return whether a reboot would apply a pending change that ``writable`` holds.

    An example is the detach of a disk that the manifest still has.
    """
    pending = {*have.pending, *map(list_of, have.pending)}
    rules = (_shifted, _detaching) if pending else ()
    found = (names for rule in rules for names, _ in rule(builder, want, guest, have))
    return any(pending.intersection(names) for names in found)


def creation_hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return the hold of a new replica that would have its devices in other slots than the first one."""
    replica = (want.service, 1)
    first, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
    if first is None or guest is None or guest.kind is not want.kind:
        return None
    for _, held in _shifted(builder, first, guest, config_of(guest)):
        if held is not None and not isinstance(want.source, BackupSource):
            return replace(held, message=f"Not created, because of {first.name}: {held.message}")
    return None


def replacement_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Held | None:
    """Return why a successor would get its disks or devices in the wrong places, else None."""
    if guest.kind is not want.kind or isinstance(want.source, BackupSource):
        return None
    kept = {one.slot for one in want.disks if one.persistent}
    holds = [held for _, held in _shifted(builder, want, guest, have)]
    holds += [held for names, held in _detaching(builder, want, guest, have) if kept & {*names}]
    holds += [held for slot, held in mount_paths.taken(want, guest, have) if slot in kept]
    if kept:
        holds += mount_paths.covered(want, guest, have)
    holds += [
        _held(
            Hold.REPLACEMENT,
            f"The persistent {slot} is at {old}, should be at {new}.",
            f"Write path: {old} until the replacement has ended.",
        )
        for slot, (old, new) in disk_places.new_paths(want, have).items()
        if slot in kept and _is_written(want, f"{slot}.mp", Impact.REBOOT)
    ]
    return next(filter(None, holds), None)


def _without(want: DesiredGuest, have: GuestConfig, names: Collection[str]) -> DesiredGuest:
    return select_fields.only_fields(
        want, have, lambda name: {name, slot_of(name), list_of(name)}.isdisjoint(names)
    )


def _shifted(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> _LeftOut:
    """Yield the shifted lists. A new clone needs its first write, and ``clone_check`` covers it."""
    whole = builder.inputs.desired.guests.get(want.name, want)
    bases = {"mp"} if needs_hardware_id(have) else LISTS.keys()
    for base in sorted(bases & {*map(list_of, whole.by_position)}):
        held = shifted_lists.hold(whole, have, base)
        if held is None:
            continue
        if pending := sorted(key for key in have.pending if list_of(key) == base):
            message = f"{held.message} The next start would change {', '.join(pending)}."
            remedy = f"{held.remedy} {mount_paths.revert_text(guest, pending)}"
            held = replace(held, message=message, remedy=remedy)
        if _differs(want, guest, have, base):
            yield {base}, held


def _differs(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, base: str) -> bool:
    """Return whether qlop would change a list. Otherwise its order can't do any harm."""
    part = select_fields.only_fields(
        want, have, lambda name: list_of(name) == base and _is_written(want, name)
    )
    diff = config_diff.config_diff(part, guest, have)
    impacts = dict.fromkeys(config_diff.managed_pending(part, have), Impact.REBOOT)
    impacts |= {one.field: one.impact for one in (*diff.changes, *(one[2] for one in diff.grow))}
    return bool(diff.holds) or any(
        list_of(name) == base and _is_written(want, name, impact)
        for name, impact in impacts.items()
    )


def _is_written(want: DesiredGuest, name: str, impact: Impact = Impact.NONE) -> bool:
    return want.change_policy.of(name, impact) not in _UNWRITTEN


def _detaching(
    _: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> _LeftOut:
    """Yield the declared disks whose detach is pending. Their slots only seem to be free."""
    for disk in want.disks:
        slot, old = disk.slot, have.attached.get(disk.slot)
        if old is None or old.storage is None:  # A path of the node keeps its data.
            continue
        if slot not in have.disks and disk.volume is None and _is_written(want, slot):
            message = f"{slot} is in the manifest, but the next start detaches {old.volume}."
            yield {slot}, _held(Hold.DATA_LOSS, message, mount_paths.revert_text(guest, [slot]))


def _paths(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> _LeftOut:
    """Yield the mount points whose path is taken, and what has to wait for a new path.

    The entry may mean another volume, so the present one does not grow yet. A restore waits for
    no approval: qlop asks when the restored guest is in use.
    """
    for slot, held in mount_paths.taken(want, guest, have):
        if _is_written(want, slot, Impact.HOT):
            yield {slot}, held
    successor = builder.ownership.successors.get(want.replica)
    is_restore = successor is guest and isinstance(want.source, BackupSource)
    for slot in disk_places.new_paths(want, have):
        if _is_written(want, f"{slot}.mp", Impact.REBOOT):
            yield {slot if is_restore else f"{slot}.size"}, None


def _empty_boot_disk(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> _LeftOut:
    found = disk_places.other_boot_disk(want, have)
    if found is None or needs_hardware_id(have) or not _is_written(want, "boot", Impact.REBOOT):
        return
    old, new = found
    is_created = any(one.slot == new and one.volume is None for one in want.disks)
    if not is_created or new in have.disks or new in DiskData(builder, want).lost(guest):
        return
    message = (
        f"bootOrder would start the VM from a new, empty disk: {new}. Its system is on {old}."
    )
    remedy = (
        f"Write {old} in disks and in bootOrder. Or, to move the disk to another bus: write power:"
        f" stopped, detach {old} under Hardware in PVE, attach the unused disk as {new}, and write"
        " power: running."
    )
    yield {"boot", new}, _held(Hold.UNSUPPORTED_CHANGE, message, remedy)


def _taken_addresses(
    _builder: PlanBuilder, want: DesiredGuest, _guest: ObservedGuest, have: GuestConfig
) -> _LeftOut:
    """Yield the NICs that would get an address or a MAC that another NIC of the guest still has."""
    entries, nics = list_entries.declared(want, "net"), list_entries.present(have, "net")
    is_unused = want.change_policy is UNUSED_GUEST_POLICY or needs_hardware_id(have)
    for slot, entry in sorted(entries.items()):
        is_new = slot not in nics
        added = entry.addresses if is_new else entry.addresses - nics[slot].addresses
        for other, nic in nics.items():
            shared = added & nic.addresses
            if not shared or not _is_written(want, slot, Impact.HOT):
                continue
            verb = "added" if is_new else "changed"
            message = f"{slot} not {verb}: {other} still has {', '.join(sorted(shared))}."
            if shared & list_entries.addresses_after(want, have, other):
                remedy = f"Write another value for {slot} or for {other} in networks."
                yield {slot}, _held(Hold.UNSUPPORTED_CHANGE, message, remedy)
            elif is_new and not is_unused:  # Otherwise both changes are in one write.
                remedy = f"No action needed: {slot} is added after the change of {other}."
                yield {slot}, _held(Hold.ADDRESS_IN_USE, message, remedy)


def _uncopied(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> _LeftOut:
    for disk in want.disks:
        if _is_written(want, disk.slot, Impact.HOT) and (
            held := replicated_disks.hold(builder, guest, have, disk)
        ):
            yield {disk.slot}, held


def _held(reason: Hold, message: str, remedy: str) -> Held:
    return Held(reason=reason, message=message, remedy=remedy)
