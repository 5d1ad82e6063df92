"""Find the changed keys of one guest, and how far each of them gets."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from qlop.model.action.action import (
    Creation,
    MarkForReplacement,
    RebootGuest,
    StartGuest,
)
from qlop.model.action.traits import destination
from qlop.model.addresses.own_addresses import Source, own_addresses
from qlop.model.desired.change_policy import PLACEMENT, POWER, REPLACE, ChangeMode
from qlop.model.desired.source_name import is_same_source, source_name
from qlop.model.desired.state import (
    BackupSource,
    CloneSource,
    DesiredDisk,
    DesiredGuest,
    DesiredService,
    ExistingSource,
)
from qlop.model.guest import option
from qlop.model.guest.device import CLOUD_INIT_VOLUME, ROUNDING_BYTES
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.observed import file_systems
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.observed.usage import FileSystem
from qlop.model.outcomes.changed_key import (
    FILE_SYSTEM,
    GROW_KEY,
    GUEST,
    PATH,
    SNAPSHOTS,
    ChangedKey,
)
from qlop.model.outcomes.key_outcome import EACH_GUEST, TakesEffect
from qlop.model.plan.plan import PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.model.status.key_progress import SOURCE, changes_field, field_of_action
from qlop.model.value_class import value_class
from qlop.model.verdict import Held
from qlop.rules.config import clone_check, drives, instance_id, name_servers
from qlop.rules.data import snapshot_support
from qlop.rules.outcomes import disks, inside, keys, mounts
from qlop.rules.outcomes.inside import ARRIVES, Reach
from qlop.rules.ownership import marks
from qlop.rules.placement import choose_node, find_template
from qlop.rules.replacement import following
from qlop.rules.reverts import fields, kept_values, removed_keys

_NEVER_WRITTEN = frozenset({ChangeMode.WARN, ChangeMode.IGNORE})
_OF_NEW_GUEST = frozenset({SOURCE, keys.USER_DATA})
_OLD_SYSTEM = Reach(
    TakesEffect.NEW_GUEST_ONLY,
    "qlop does not replace this guest for the change, so the guest keeps its system.",
    "For a new guest, add a service with another name, and move the data there.",
)
_FIXED = Reach(
    TakesEffect.NEW_GUEST_ONLY,
    "qlop uses this value only when it creates a guest or a disk.",
    f"No action needed. `qlop explain {EACH_GUEST}` shows what the guest has.",
)
_ONLY_REPORTED = Reach(
    TakesEffect.NO_EFFECT,
    "The key changes of the manifest tells qlop to report or ignore this change.",
    "Allow the change there, for example with ask.",
)
_ASKS_LATER = Reach(
    TakesEffect.WAITS_FOR_PERSON,
    "The change will need an approval.",
    f"When qlop asks, run `qlop approve {EACH_GUEST}`.",
)
_DRIVE_STAYS = Reach(
    TakesEffect.NEW_GUEST_ONLY,
    "qlop does not move a cloud-init drive.",
    "To empty the old storage, move the drive in PVE while the VM is off.",
)
_STORAGE_STAYS = Reach(
    TakesEffect.NO_EFFECT,
    "Without this key, the disk stays on its present storage.",
    "To move the disk, write the key with the storage that you want.",
)


@value_class
class GuestInPlan:
    """A guest with its manifest, and with all that a plan says about it."""

    want: DesiredGuest
    service: DesiredService
    guest: ObservedGuest | None
    """None if it does not exist yet."""
    is_managed: bool
    """Whether it is provably qlop's. No other guest is compared with its manifest."""
    steps: Sequence[PlannedAction]
    """The actions that need nobody, also those of later cycles."""
    requests: Sequence[PlannedAction]
    held: Held | None
    file_systems: Sequence[FileSystem] = ()
    unread: Collection[str] = ()
    """The fields whose values of earlier commits still wait for a boot."""
    inputs: PlanInput
    templates: Sequence[ObservedGuest] = ()

    @property
    def standing(self) -> instance_id.Standing:
        """Return whether cloud-init has had the values of the manifest before."""
        if self.want.kind is not GuestKind.VM or not self.is_managed:
            return instance_id.Standing.UNSURE
        assert self.guest is not None, "a managed guest exists"
        return instance_id.standing(self.inputs, self.want, self.guest)

    def aim_for(self, field: str) -> DesiredGuest:
        """Return the desired guest. For name servers, removed addresses have their earlier values."""
        if field not in name_servers.OPTIONS or self.guest is None or self.have is None:
            return self.want
        return removed_keys.with_earlier(self.want, self.guest, self.have, self.inputs.history)

    @property
    def have(self) -> GuestConfig | None:
        """Return the configuration, None if it is unknown."""
        config = self.guest.config if self.guest is not None else None
        return config.value if isinstance(config, Known) else None

    @property
    def clone(self) -> GuestConfig | None:
        """Return the configuration with which a planned clone begins, None without one."""
        planned = find_template.in_steps((*self.steps, *self.requests), self.inputs.observed)
        if planned is None or not isinstance(self.want.source, CloneSource):
            return None
        return clone_check.cloned(planned[1], self.want.source)


def of_new_guest(one: GuestInPlan) -> Iterator[ChangedKey]:
    """Yield a guest as a whole, and those of its keys that will never arrive."""
    yield _changed(one, GUEST, ARRIVES, is_open=True)
    yield from _paths(one, ())
    if clone := one.clone:
        of_disks = disks.of_sizes(one.want, clone, one.templates)
        of_disks |= disks.of_other_bus(one.want, clone)
        yield from (_changed(one, field, found) for field, found in of_disks.items())
    if found := _idle_schedule(one):
        yield _changed(one, SNAPSHOTS, found)
    declared = {**keys.others(one.want, one.service), **keys.in_pve(one.want)}
    for field, value in declared.items():
        if value and (found := inside.never(one.want, one.have, field)):
            yield _changed(one, field, found)
        elif field.startswith(keys.STATED) and isinstance(one.want.source, BackupSource):
            yield _changed(one, field, inside.NO_CLOUD_INIT)  # The copy keeps the address inside.


def against(one: GuestInPlan, old: DesiredGuest, service: DesiredService) -> Iterator[ChangedKey]:
    """Yield the keys that differ from ``old`` and ``service``, the manifests in force."""
    before, now = keys.in_pve(old), keys.in_pve(one.want)
    for field in _edited_fields(before, now):
        if field in now:
            yield _written(one, field, now[field])
        else:
            removed = mounts.with_old_path(_removed(one, field), old)
            yield replace(removed, key=keys.key_of(old, field))
    # A revert of another key can bring a known instance back, before the VM has read these.
    for field in sorted({*one.unread} & now.keys()):
        if found := inside.skipped(one.want, one.have, field, now[field], one.standing):
            yield _changed(one, field, found)

    if old.source != one.want.source and _is_replaced(one):  # The new guest mounts all again.
        yield from (replace(change, is_open=True) for change in _paths(one, ()))
    else:
        yield from _paths(one, old.disks)
    others = keys.others(one.want, one.service)
    for field in _differing(keys.others(old, service), others):
        if field != keys.DRIVE or not _drive_follows_disk(old, one.want):
            yield _other(one, field, is_removed=not others.get(field))


def waiting_with_guest(
    planned: GuestInPlan, old: DesiredGuest, service: DesiredService
) -> Iterator[ChangedKey]:
    """Yield the changed keys of a guest that is missing or unmanaged. They all share its hold."""
    before = {**keys.others(old, service), **keys.in_pve(old)}
    now = {**keys.others(planned.want, planned.service), **keys.in_pve(planned.want)}
    for field in _edited_fields(before, now):
        change = _changed(planned, field, ARRIVES, is_open=True)
        yield change if field in now else replace(change, key=keys.key_of(old, field))


def _paths(one: GuestInPlan, old: Sequence[DesiredDisk]) -> Iterator[ChangedKey]:
    """Yield the changes of the keys with which qlop mounts disks."""
    before = {disk.slot: disk for disk in old}
    for disk in one.want.disks:
        slot, had = disk.slot, before.get(disk.slot) or replace(disk, path="")
        if disk.path and disk.path != had.path:
            found = mounts.of_path(one.want, one.have, slot, had.path)
            is_there = _has(one, slot, "") or _is_planned(one, one.steps, slot)
            yield _changed(one, f"{slot}.{PATH}", found, is_open=not is_there)
        elif disk.path != had.path:
            yield _changed(one, f"{slot}.{PATH}", mounts.of_removed_path(had.path))
        elif disk.file_system != had.file_system:
            yield _changed(one, f"{slot}.{FILE_SYSTEM}", mounts.TYPE_STAYS)


def _drive_follows_disk(old: DesiredGuest, new: DesiredGuest) -> bool:
    """Return whether the cloud-init drive only has the new storage of a disk, as by default."""
    if isinstance(new.source, ExistingSource):
        return False  # Its drive has no default.
    before = {disk.slot: disk.storage for disk in old.disks}
    moved = [disk for disk in new.disks if before.get(disk.slot, disk.storage) != disk.storage]
    of_drive = {
        (before[one.slot], one.storage) for one in moved if one.volume == CLOUD_INIT_VOLUME
    }
    return any((before[one.slot], one.storage) in of_drive for one in moved if not one.volume)


def in_plan(one: GuestInPlan) -> Iterator[ChangedKey]:
    """Yield the keys that the plan changes or asks about, if the earlier manifests are unknown."""
    steps = (*one.steps, *one.requests)
    declared = keys.in_pve(one.want)
    for field in dict.fromkeys(filter(None, map(field_of_action, steps))):
        if field == GROW_KEY:
            yield from _paths(one, ())
        is_growth = field == GROW_KEY and one.service.grows_file_systems
        if is_growth or field in {SOURCE, POWER, PLACEMENT, "files", "provision"}:
            yield _other(one, field, is_removed=False)

    have = one.have
    present = {*have.disks, *have.nics} if have is not None else set()
    for field, value in declared.items():
        slot = fields.key_of(field)
        is_entry = declared.get(slot) is not None and (slot != field or _is_slot(one, slot))
        if is_entry and (slot == field) == (slot in present):
            continue  # A new disk or NIC is one key, and an existing one has a key for each value.
        if any(changes_field(step, one.want.kind, field) for step in steps):
            yield _written(one, field, value)


def _edited_fields(before: Mapping[str, object], now: Mapping[str, object]) -> Iterator[str]:
    """Yield the fields that differ. A disk or NIC that is added or removed is one field."""
    for field in _differing(before, now):
        slot = fields.key_of(field)
        if slot == field or (slot in before) == (slot in now):
            yield field


def _differing(before: Mapping[str, object], now: Mapping[str, object]) -> list[str]:
    return [name for name in {**before, **now} if before.get(name) != now.get(name)]


def _is_slot(one: GuestInPlan, field: str) -> bool:
    return field in {*(disk.slot for disk in one.want.disks), *(nic.slot for nic in one.want.nics)}


def _changed(one: GuestInPlan, field: str, found: Reach, *, is_open: bool = False) -> ChangedKey:
    if found.outcome is TakesEffect.WAITS_FOR_BOOT and _boots(one):
        found = found.after_boot
    needs_new_guest = found.outcome is TakesEffect.NEW_GUEST_ONLY or found.leftover is not None
    if needs_new_guest and _is_replaced(one):
        found, is_open = ARRIVES, True
    is_option = fields.key_of(field) not in {"container", "cloudInit"}
    return ChangedKey(
        guests=(one.want.name,),
        kind=one.want.kind,
        key=keys.key_of(one.want, field) if is_option else field,
        field=field,
        reach=found.outcome,
        reason=found.reason,
        remedy=found.remedy,
        is_open=is_open,
        leftover=found.leftover,
        step=found.step,
    )


def _boots(one: GuestInPlan) -> bool:
    """Return whether qlop boots the guest, in this plan or as soon as nothing holds its start."""
    is_off = one.guest is not None and one.guest.power is Power.STOPPED
    if is_off and one.want.power is Power.RUNNING:
        return True
    return any(isinstance(step.action, StartGuest | RebootGuest) for step in one.steps)


def _is_replaced(one: GuestInPlan) -> bool:
    """Return whether a new guest takes the place of this one, sooner or later."""
    steps = (*one.steps, *one.requests)
    if one.guest is None or any(
        isinstance(s.action, MarkForReplacement | Creation) for s in steps
    ):
        return True
    want, mark = one.want, one.have.mark if one.have is not None else None
    if one.held is None or mark is None or isinstance(want.source, ExistingSource):
        return False
    if want.change_policy.of_field(REPLACE) in _NEVER_WRITTEN:
        return False
    return bool(mark.build or following.follows(want)) and not _has_source(one)


def _has_source(one: GuestInPlan) -> bool:
    mark = one.have.mark if one.have is not None else None
    return mark is not None and is_same_source(mark.build, source_name(one.want.source), ())


def _is_planned(one: GuestInPlan, steps: Sequence[PlannedAction], field: str) -> bool:
    return any(changes_field(step, one.want.kind, field) for step in steps)


def _written(one: GuestInPlan, field: str, value: str) -> ChangedKey:
    """Return a field that qlop writes to PVE."""
    want = one.aim_for(field)
    have = one.have
    if found := inside.never(want, have, field):
        return _changed(one, field, found)
    if field.endswith(f".{fields.SIZE}") and (config := one.clone or have):
        if found := disks.of_sizes(want, config, one.templates).get(field):
            return _changed(one, field, found)
    if one.guest is None:
        return _changed(one, field, ARRIVES, is_open=True)

    # Most fields of a plan have their value, and ``_reach`` compares the whole guest.
    if _is_planned(one, one.steps, field):
        found = _reach(one, field, value)
        return _changed(one, field, _ASKS_LATER if _is_written_ahead(one, field) else found)
    if _is_planned(one, one.requests, field):
        return _changed(one, field, _reach(one, field, value), is_open=True)
    if _has(one, field, value):
        return _changed(one, field, ARRIVES)
    if field.endswith(".format") and one.held is None:
        return _changed(one, field, _FIXED)
    if _is_only_reported(one, field):
        return _changed(one, field, _ONLY_REPORTED)
    if (
        field.endswith(f".{fields.STORAGE}")
        and have is not None
        and fields.key_of(field) in have.disks
    ):
        return _changed(one, field, _ASKS_LATER, is_open=True)  # A move always asks.
    return _changed(one, field, _reach(one, field, value), is_open=True)


def _reach(one: GuestInPlan, field: str, value: str) -> Reach:
    slot, _, part = field.partition(".")
    if one.want.kind is GuestKind.VM and any(disk.slot == field for disk in one.want.disks):
        return mounts.of_new_disk(one.want, one.have, slot)
    if one.want.kind is not GuestKind.VM or part != fields.SIZE:
        want = one.aim_for(field)
        return inside.reach(
            want, one.have, field, value, is_unread=field in one.unread, standing=one.standing
        )
    by_hand = file_systems.by_hand(one.file_systems, [slot])
    return inside.of_size(one.want, one.have, slot, by_hand, grows=one.service.grows_file_systems)


def _is_written_ahead(one: GuestInPlan, field: str) -> bool:
    """Return whether qlop writes a value now, and asks for its reboot afterwards."""
    policy, option_name = one.want.change_policy, fields.key_of(field)
    if _boots(one) or policy.of(field, Impact.REBOOT) is not ChangeMode.ASK:
        return False
    changes = (change for step in one.steps for change in step.changes)
    return any(
        change.field == option_name and change.impact is Impact.REBOOT for change in changes
    )


def _is_only_reported(one: GuestInPlan, field: str) -> bool:
    policy = one.want.change_policy
    if (mode := policy.of_field(field)) is not None:
        return mode in _NEVER_WRITTEN
    return one.held is None and any(
        policy.of_impact(impact) in _NEVER_WRITTEN for impact in Impact
    )


def _has(one: GuestInPlan, field: str, value: str) -> bool:
    """Return whether the guest runs with a value already."""
    if one.guest is None or one.have is None:
        return False
    have = as_running(one.have)
    slot, _, part = field.partition(".")
    disk = have.disks.get(slot)
    if _is_slot(one, field):
        # The value is the slot itself, unless the manifest names a volume or a path.
        return slot in have.nics or (disk is not None and value in {slot, disk.volume})
    if disk is not None and part == fields.STORAGE:
        return disk.storage == value
    if disk is not None and part == fields.SIZE:
        size_bytes = next(entry.size_bytes for entry in one.want.disks if entry.slot == slot)
        return 0 <= (disk.size_bytes or 0) - (size_bytes or 0) < ROUNDING_BYTES
    if disk is not None and part == "format":
        return disk.volume.endswith(f".{value}") or (value == "raw" and "." not in disk.volume)
    return fields.has_value(one.guest, have, field, value)


def _removed(one: GuestInPlan, field: str) -> ChangedKey:
    """Return a field that the manifest no longer has."""
    want, have, slot = one.want, one.have, fields.key_of(field)
    if _is_planned(one, (*one.steps, *one.requests), field):
        return _changed(one, field, inside.reach(want, have, field, "", standing=one.standing))
    if one.guest is None or have is None or inside.never(want, have, field):
        return _changed(one, field, ARRIVES)
    if _is_replaced(one):
        return _changed(one, field, ARRIVES, is_open=True)  # Only the old guest keeps the value.
    if field in have.disks:
        seen = [found.mountpoint for found in one.file_systems if found.slot == field]
        return _changed(one, field, mounts.of_removed_disk(one.guest, have, field, seen))

    if slot in have.disks and field.endswith(f".{fields.STORAGE}"):
        names_volume = any(disk.slot == slot and disk.volume for disk in want.disks)
        return _changed(one, field, ARRIVES if names_volume else _STORAGE_STAYS)

    is_of_volume = slot in have.disks and field.endswith((".size", ".format"))
    is_unset = field not in have.nics and fields.has_value(one.guest, have, field, "")
    if is_of_volume or is_unset:
        return _changed(one, field, ARRIVES)

    base = option.base_of(slot)
    is_listed = base in want.declared_devices or (field in have.nics and want.networks_declared)
    if is_listed or (want.change_policy.restores_removed and one.held is not None):
        return _changed(one, field, ARRIVES, is_open=True)
    reason = "The key is no longer in the manifest, but the guest keeps its value."
    return _changed(one, field, Reach(TakesEffect.NO_EFFECT, reason, _removal(one, field)))


def _removal(one: GuestInPlan, field: str) -> str:
    """Return how to get rid of a value whose key was removed."""
    base = option.base_of(fields.key_of(field))
    has_line = kept_values.can_be_empty(field) and base not in {*fields.DEVICES, "serial"}
    if not has_line or field in {PASSWORD_OPTION, "description", "env"} or base == "net":
        return "Write the key with the value that you want."
    line = kept_values.line(one.want.kind, field, "")
    return f"Write the key with the value that you want, or `{line}` for PVE's default."


def _other(one: GuestInPlan, field: str, *, is_removed: bool) -> ChangedKey:
    """Return a value that is no option of an existing guest."""
    want, guest = one.want, one.guest
    if field.startswith(keys.STATED):
        return _changed(one, field, ARRIVES if is_removed else _of_stated(one, field))
    if not is_removed and (found := inside.never(want, one.have, field)):
        return _changed(one, field, found)
    if field in {keys.SSH_KEYS, keys.PASSWORD}:
        return _changed(one, field, inside.reach(want, one.have, field, ""))
    if field in _OF_NEW_GUEST and not isinstance(want.source, ExistingSource):
        return _changed(one, field, ARRIVES if _has_source(one) else _OLD_SYSTEM)
    if field == GROW_KEY and not is_removed:
        return _changed(one, field, inside.of_grow_key(want, one.have))
    if field == SNAPSHOTS and (found := _idle_schedule(one)):
        return _changed(one, field, found)
    if field == keys.VMID_RANGE:
        return _changed(one, field, _FIXED)
    if field in {keys.DRIVE, keys.DRIVE_SLOT} and not is_removed:
        return _drive(one, field)
    if guest is None or _is_planned(one, one.steps, field):
        return _changed(one, field, ARRIVES)

    differs = {
        POWER: guest.power is not want.power,
        PLACEMENT: not choose_node.is_allowed(want, guest.node),
        "type": guest.kind is not want.kind,
        "vmid": want.vmid not in {None, guest.vmid},
    }.get(field, False)
    if differs and _is_only_reported(one, field) and field in {POWER, PLACEMENT}:
        return _changed(one, field, _ONLY_REPORTED)
    return _changed(one, field, ARRIVES, is_open=differs)


def _idle_schedule(planned: GuestInPlan) -> Reach | None:
    """Return why a schedule takes no snapshot, None if it does or if there is none."""
    want = planned.want
    if want.snapshots.schedule is None:
        return None
    created = [step.action for step in planned.steps if isinstance(step.action, Creation)]
    if created:
        node = destination(created[0])
        after = disks.after_changes(want, planned.clone, is_new=True)
    elif planned.guest is not None:
        node = planned.guest.node
        after = disks.after_changes(want, planned.have, is_new=False)
    else:
        return None
    why = snapshot_support.lasting_refusal(node, after, planned.inputs.observed)
    if not why:
        return None
    remedy = (
        "Use only volumes on LVM-thin, ZFS or Ceph, or qcow2 disks. Or remove snapshots.schedule."
    )
    return Reach(TakesEffect.NO_EFFECT, f"PVE can take no snapshot: {why}.", remedy)


def _of_stated(planned: GuestInPlan, field: str) -> Reach:
    """Return the effect of an address that qlop uses, and does not write to the VM."""
    slot, _, part = field.replace(keys.STATED, "net").partition(".")
    if (
        planned.guest is None
        or planned.guest.power is not Power.RUNNING
        or part not in {"ip", "ip6"}
    ):
        return ARRIVES
    report = planned.inputs.observed.usage.addresses.get(planned.guest.vmid)
    addresses = [
        entry
        for entry in own_addresses(planned.guest, planned.want, report, planned.inputs.now)
        if entry.card == slot and (":" in entry.address) == (part == "ip6")
    ]
    if all(entry.is_current for entry in addresses if entry.source is Source.MANIFEST):
        return ARRIVES
    reported = ", ".join(entry.address for entry in addresses if entry.is_current)
    return Reach(
        TakesEffect.NOW,
        f"The VM reports {reported}, but checks and firewall rules now use the stated address.",
        "Correct the address in the manifest, or change it inside the VM.",
    )


def _drive(one: GuestInPlan, field: str) -> ChangedKey:
    """Return the storage or the slot of the cloud-init drive. qlop adds a drive, and moves none."""
    have = one.have
    declared = drives.with_cloud_init_slot(one.want, have).disks
    drive = next(disk for disk in declared if disk.volume == CLOUD_INIT_VOLUME)
    if have is None or not (slot := drives.cloud_init_slot(have)):
        is_open = not _is_planned(one, one.steps, drive.slot)
        found = ARRIVES if have is None or marks.is_pending(have) else inside.NEW_DRIVE
        return replace(_changed(one, field, found, is_open=is_open), field=drive.slot)
    if field == keys.DRIVE_SLOT:
        return _changed(one, field, ARRIVES, is_open=drive.slot != slot)  # Another slot is held.
    is_there = drive.storage == have.disks[slot].storage
    return _changed(one, field, ARRIVES if is_there else _DRIVE_STAYS)
