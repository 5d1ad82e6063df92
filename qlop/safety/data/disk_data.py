"""Check that no disk with data becomes an empty one, or leaves the backups, without an order."""

import re
from collections.abc import Iterator

from qlop.model.action.action import ConfigureGuest, Creation, DeleteBackup
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import parse_mark
from qlop.model.guest.value_record import parse_record
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.safety.consent.orders import is_approved
from qlop.safety.finding import refused
from qlop.safety.identity.restores import is_ordered
from qlop.safety.managed_guests import is_data, known_config

NEW_VOLUME = re.compile(r"[^:,]+:[\d.]+(,|$)")


def check_disk_data(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that lose the data of a disk, or its last backup, unasked."""
    for planned in plan.on_guests:
        want, action, why = source.desired.guests.get(planned.action.subject), planned.action, ""
        if want is None:
            continue
        if isinstance(action, ConfigureGuest):
            why = (
                _undo(source, action) if planned.undoes else _write(source, want, planned, action)
            )
            why = why or _paths(source, want, planned, action)
        elif isinstance(action, Creation) and not is_ordered(source, planned):
            why = _creation(source, want)
        elif isinstance(action, DeleteBackup):
            why = _deletion(source, action)
        if why:
            yield refused(planned, "disk-data", why)


def is_approved_loss(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether a person has approved a write whose losses are all about its own disks."""
    want = source.desired.guests.get(planned.action.subject)
    if planned.impact is not Impact.DATA_LOSS or not isinstance(planned.action, ConfigureGuest):
        return False
    lost = {change.field for change in planned.changes if change.impact is Impact.DATA_LOSS}
    config = known_config(source.observed.guests.get(planned.action.vmid))
    record = parse_record(config.mark.record) if config and config.mark else {}
    # A disk whose entry was removed gets the values that it had before.
    slots = {"boot", *(name.partition(".")[0] for name in record)}
    is_declared = bool(want and lost and lost <= slots.union(disk.slot for disk in want.disks))
    return is_declared and is_approved(source, in_force(source.orders, source.now), planned)


def _undo(source: PlanInput, action: ConfigureGuest) -> str:
    """Return which disk a rollback would take from its guest. No approval includes that."""
    config = known_config(source.observed.guests.get(action.vmid))
    for slot, disk in sorted(config.disks.items()) if config is not None else ():
        volume = action.set.get(slot, disk.volume).partition(",")[0]
        if not disk.is_cdrom and (slot in action.delete or volume != disk.volume):
            return f"detaches {disk.volume} to undo a change"
    return ""


def _write(
    source: PlanInput, want: DesiredGuest, planned: PlannedAction, action: ConfigureGuest
) -> str:
    config = known_config(source.observed.guests.get(action.vmid))
    known = source.history.last_known.get(action.vmid)
    if config is None or config.mark is None:
        return ""
    had = {
        *config.mark.moved_disks,
        *(config.running or config).disks,
        *(known.disks.used if known else ()),
    }
    gone = {slot for slot in had - config.disks.keys() if is_data(want, slot)}
    gone &= {disk.slot for disk in want.disks if disk.volume is None}
    mark = parse_mark(action.set.get("description", ""))
    turns = [[one.vmid for one in found.line[-1:]] for found in (config.mark, mark) if found]
    was_replaced = turns[0] not in ([], [action.vmid]) and turns[-1] == [action.vmid]
    if gone and was_replaced and want.replica in source.history.vanished:
        is_claimed = action.vmid in in_force(source.orders, source.now).claims
        return "" if is_claimed else f"returns to a guest that no longer has {min(gone)}"
    for slot, value in sorted(action.set.items()):
        parts, why = value.split(","), ""
        if slot in gone and NEW_VOLUME.match(value):
            why = f"creates an empty {slot} in place of one that had data"
        elif known and slot in (known.disks.saved or ()) and slot in config.disks:
            # A pending `backup=1` has saved nothing yet, so it may be discarded.
            disks = (config.disks[slot], (config.running or config).disks.get(slot))
            olds = {disk.properties.get("backup") for disk in disks if disk is not None}
            is_vm = action.kind is GuestKind.VM
            leaves = "0" not in olds and "backup=0" in parts if is_vm else olds == {"1"}
            is_in_use = turns[0] in ([], [action.vmid])
            if leaves and "backup=1" not in parts and is_in_use and is_data(want, slot):
                why = f"takes {slot} out of the backups"
        if why and not is_approved(source, in_force(source.orders, source.now), planned):
            return why
    return ""


def _paths(
    source: PlanInput, want: DesiredGuest, planned: PlannedAction, action: ConfigureGuest
) -> str:
    """Return how a write would cover a volume, or give it another path without an approval."""
    config = known_config(source.observed.guests.get(action.vmid))
    if config is None or config.mark is None:
        return ""
    stored, mounted = (
        {slot: _path(disk.properties.get("mp", "")) for slot, disk in disks.items()}
        for disks in (config.disks, {**config.disks, **(config.running or config).disks})
    )
    written = {
        slot: _path(found[1])
        for slot, value in sorted(action.set.items())
        if slot.startswith("mp") and (found := re.search(r"(?:^|,)mp=([^,]+)", value))
    }
    made = source.history.reservations.get(want.replica)
    is_new = made and made.by is Verb.CLONE and config.mark.hardware_id != config.hardware_id
    for slot, path in written.items():
        if path in {mounted.get(slot), stored.get(slot)}:
            continue
        # PVE mounts a new volume at once. All other volumes move together, at the next start.
        others = [*(stored | written).items(), *(() if slot in mounted else mounted.items())]
        if covered := [other for other, taken in others if other != slot and taken == path]:
            return f"puts {slot} at {path}, where {covered[0]} is"
        moves = slot in config.disks and config.disks[slot].storage and not is_new
        if moves and not planned.undoes and not is_approved_loss(source, planned):
            return f"moves {slot} from {mounted[slot]} to {path}"
    return ""


def _path(text: str) -> str:
    return re.sub(r"/+", "/", f"/{text}").rstrip("/")


def _creation(source: PlanInput, want: DesiredGuest) -> str:
    """Return why an order does not cover a new guest. ``creations`` checks that there is one."""
    gone = source.history.vanished.get(want.replica)
    order = in_force(source.orders, source.now).recreations.get(want.replica)
    if gone is None or order is None or order.empty is None or order.missing_since != gone.since:
        return ""
    unnamed = [
        one for one in gone.guest.disks.used if is_data(want, one) and one not in order.empty
    ]
    return f"creates an empty {unnamed[0]}, which the order does not name" if unnamed else ""


def _deletion(source: PlanInput, action: DeleteBackup) -> str:
    known, archives = source.history.last_known.get(action.vmid), source.observed.archives
    if known is None or archives is None:
        return ""
    is_at_risk = any(
        backup.volume == action.volume and backup.taken_at <= at
        for _, at in known.disks.cuts
        for storage in archives.on_storage
        if isinstance(listed := archives.of(action.vmid, None, storage), Known)
        for backup in listed.value
    )
    return f"deletes {action.volume}, which may be the last one with a disk" if is_at_risk else ""
