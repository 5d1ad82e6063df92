"""Keep the value record of a guest up to date, in the same call that changes the guest.

The record lists each field that the manifest names. Only a field that is new in this list gets an
earlier value. So the correction of a change by hand records nothing.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.action import ConfigureGuest
from qlop.model.action.action_id import action_id
from qlop.model.desired.change_policy import POOL
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import variables, wording
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import base_of
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.guest.owner_mark import NOTES_MAX, parse_mark, signed_description
from qlop.model.guest.value_record import Entry, ValueRecord, checksum, record_text
from qlop.model.history.by_hand import HandState
from qlop.model.observed.config_versions import as_running, as_written
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import NOTES, ProposedAction
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import on_guest, precondition_of
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.ownership.ownership import needs_hardware_id
from qlop.rules.reverts import fields, proofs, removed_keys
from qlop.rules.reverts.removed_keys import OTHERS

_NAMED = Entry()
_ROOM = NOTES_MAX - 1024
"""The longest notes with a record. The owner mark grows in a replacement."""


def first_record(want: DesiredGuest) -> ValueRecord:
    """Return the record of a new or adopted guest: no field has an earlier value."""
    return dict.fromkeys(fields.declared(want), _NAMED)


def with_first_record(want: DesiredGuest, step: ProposedAction) -> ProposedAction:
    """Return the write of a new owner mark with the first record."""
    assert isinstance(step.action, ConfigureGuest), "the step writes the notes"
    notes = with_record(step.action.set[NOTES], first_record(want))
    return replace(step, notes=notes, confirmed=())


def with_record(notes: str, record: ValueRecord) -> str:
    """Return signed notes with this record. If they get too long, the longest values are left out."""
    mark, kept = parse_mark(notes), dict(record)
    if mark is None:
        return notes
    for name in sorted(record, key=lambda name: -len(record[name].earlier or "")):
        text = signed_description(notes, replace(mark, record=record_text(kept)))
        if len(text.encode(errors="replace")) <= _ROOM:
            return text
        kept[name] = replace(kept[name], earlier=None)
    return signed_description(notes, replace(mark, record=""))


def added_to(builder: PlanBuilder, guest: ObservedGuest, step: ProposedAction) -> ProposedAction:
    """Return a write that also records which values it overwrites."""
    write, have, mark = step.action, config_of(guest), mark_of(guest)
    if not isinstance(write, ConfigureGuest):
        return step
    want, record = builder.wanted.get((mark.service, mark.index)), removed_keys.record_of(have)
    if want is not None and want.kind is guest.kind and not needs_hardware_id(have):
        after = as_written(guest.kind, have, write.set, write.delete)
        pending = (
            one.field
            for one in step.changes
            if one.impact is Impact.REBOOT or (one.impact and one.field.startswith("ipconfig"))
        )
        watched = builder.watched.get(guest.vmid)
        undone = [one.field for one in watched.open if one.approval] if watched else []
        after = replace(after, pending=frozenset(pending))
        new = _updated(builder, want, guest, after, undone=undone)
        new = _with_kept(builder, guest, new)
        record = _only_for({*write.set, *write.delete}, record, new) if record else new
        step = replace(step, reason=_reason(want, guest, after, step))
    old = removed_keys.record_of(have)
    step = replace(step, confirmed=proofs.of_write(builder.inputs.history, guest, old, record))
    if record == old and NOTES not in write.set:
        return step
    return replace(step, notes=with_record(write.set.get(NOTES) or _notes(have), record))


def _only_for(keys: Collection[str], old: ValueRecord, new: ValueRecord) -> ValueRecord:
    """Return ``old`` with the new entries of these options. Other changes may never be made."""

    def is_written(name: str) -> bool:
        key = fields.key_of(name)
        return key in keys or key.replace("ipconfig", "net") in keys

    kept = {name: entry for name, entry in old.items() if not is_written(name)}
    return kept | {name: entry for name, entry in new.items() if is_written(name)}


def _reason(
    want: DesiredGuest, guest: ObservedGuest, after: GuestConfig, step: ProposedAction
) -> str:
    """Return the reason of a write, which names the removed keys that it restores."""
    have = config_of(guest)
    names = [
        name
        for name, entry in removed_keys.removed(want, guest, have).items()
        if fields.value_of(guest, after, name)
        == entry.earlier
        != fields.value_of(guest, have, name)
    ]
    if not names:
        return step.reason
    keys = ", ".join(wording.key_text(guest.kind, name) for name in names)
    text = f"the manifest no longer has {keys}, so the earlier value comes back"
    is_all = {*map(fields.key_of, names)} == {one.field for one in step.changes}
    return text if is_all else f"{step.reason}; {text}"


def plan_update(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    ahead: Collection[str],
    shifted: Collection[str],
) -> tuple[ProposedAction, ...]:
    """Return the write of the record alone, if the manifest names other keys than the record.

    ``ahead`` are the options that change next without a write of the notes, so they are recorded
    before: the pool, and those for root.
    ``shifted`` are the lists whose entries may mean other devices. Their record stays as it is.
    """
    have = config_of(guest)
    old = removed_keys.record_of(have)
    record = _with_kept(builder, guest, _updated(builder, want, guest, have, ahead=ahead))
    if shifted:
        keys = (fields.key_of(name).replace("ipconfig", "net") for name in (*old, *record))
        record = _only_for({key for key in keys if base_of(key) not in shifted}, old, record)
    if record == old:
        return ()
    notes = with_record(_notes(have), record)
    write = ConfigureGuest(**on_guest(want.name, guest), digest=have.digest, set={NOTES: notes})
    pool_waits = POOL in record.keys() - old.keys()  # Its change would lose the earlier pool.
    if notes == _notes(have) or (builder.backoff_hold(action_id(write)) and not pool_waits):
        return ()
    step = ProposedAction(
        action=write,
        reason="qlop records in the notes which keys the manifest has",
        impact=Impact.NONE,
        precondition=precondition_of(have),
        expects=expect.DIGEST.of(have.digest),
        confirmed=proofs.of_write(builder.inputs.history, guest, old, record),
    )
    return (step,)


def _with_kept(builder: PlanBuilder, guest: ObservedGuest, record: ValueRecord) -> ValueRecord:
    """Return a record in which each key that qlop has committed has the value from before.

    So a revert of that commit takes the change in PVE back.
    """
    old, watched = removed_keys.record_of(config_of(guest)), builder.watched.get(guest.vmid)
    if watched is None:
        return record
    for change in watched.changes:
        is_kept = change.state is HandState.KEPT and change.field in record.keys() - old.keys()
        if is_kept and change.origin and change.origin.unnamed is not None:
            entry = replace(record[change.field], earlier=change.origin.unnamed)
            record = {**record, change.field: entry}
    return record


def _notes(have: GuestConfig) -> str:
    return str(have.options.get(NOTES, ""))


def _updated(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    after: GuestConfig,
    *,
    ahead: Collection[str] = (),
    undone: Collection[str] = (),
) -> ValueRecord:
    """Return the record of a guest whose configuration becomes ``after``.

    ``undone`` are the changes by hand that a person does not want. They never come back.
    """
    have = config_of(guest)
    old, named = removed_keys.record_of(have), fields.declared(want)
    if want.declared_devices:  # A list also says which slots are empty.
        slots = (key for key in (*have.options, *old) if base_of(key) in want.declared_devices)
        named = dict.fromkeys(slots, "") | named
    record = {
        name: entry
        for name, entry in old.items()
        if (name in named and not entry.is_left) or _outlasts_nic(want, after, name, entry)
    }
    if want.change_policy.restores_removed:
        # A key that returns is new: its next removal must leave the guest as it is now.
        for name in removed_keys.left(want, guest, builder.inputs.history) & named.keys():
            record.pop(name, None)
    if old.keys() - named.keys():
        record |= _unfinished(want, guest)
    for name in {*named, *record}:
        entry = record.get(name)
        if entry == _NAMED and (after is have or _outlasts_nic(want, after, name, entry)):
            continue
        value = fields.value_of(guest, after, name)
        is_written = value != fields.value_of(guest, have, name)
        is_lost = is_written and not value and removed_keys.running_value(guest, have, name) != ""
        if entry and is_lost and name not in named and not _returns(want, entry):
            del record[name]  # It went with another change, as a gateway goes with its address.
            continue
        is_met = name in named and fields.has_value(guest, after, name, named[name])
        is_ahead = fields.key_of(name) in ahead
        if entry is None and (
            is_written or is_met or is_ahead or (name == POOL and after is have)
        ):
            # A guest without a record has had the fields that match for an unknown time.
            is_new = bool(old) or is_written or not is_met
            entry = record[name] = Entry(earlier=_earlier(want, guest, name) if is_new else None)
        # Only a value that qlop may restore or discard needs a checksum.
        is_pending = is_written and (
            fields.key_of(name) in after.pending or name.endswith(f".{fields.ISO}")
        )
        if entry and (is_written or is_met) and (entry != _NAMED or is_pending):
            record[name] = replace(entry, written=checksum(value))
        elif entry and name in named and is_ahead:
            record[name] = replace(entry, written="")  # The next value comes without the notes.
    if want.change_policy.restores_removed:
        record |= _others(
            guest, after, {*named, *undone, *(one for one in old if not old[one].is_left)}
        )
    return record


def _outlasts_nic(want: DesiredGuest, after: GuestConfig, name: str, entry: Entry) -> bool:
    """Return whether an entry stays, although its NIC has left the list.

    All stay while the removal waits. Those of the first manifest stay for good: a NIC that a revert
    brings back is not one that qlop has added.
    """
    slot = fields.key_of(name).replace("ipconfig", "net")
    is_listed = not want.networks_declared or any(nic.slot == slot for nic in want.nics)
    return base_of(slot) == "net" and not is_listed and (slot in after.nics or entry == _NAMED)


def _returns(want: DesiredGuest, entry: Entry) -> bool:
    return want.change_policy.restores_removed and entry.earlier is not None


def _unfinished(want: DesiredGuest, guest: ObservedGuest) -> Iterator[tuple[str, Entry]]:
    """Yield the removed fields that qlop still has to restore, to discard or to name."""
    have = config_of(guest)
    for name, entry in removed_keys.removed(want, guest, have).items():
        stays = not fields.has_value(guest, have, name, entry.earlier or "")
        if fields.key_of(name) in have.pending or stays:
            yield name, replace(entry, is_left=entry.earlier is None)


def _earlier(want: DesiredGuest, guest: ObservedGuest, name: str) -> str | None:
    """Return the value of a field in the running guest, None if it must not be recorded."""
    value = fields.value_of(guest, as_running(config_of(guest)), name)
    if name == variables.OPTION:  # Variables may be secrets. They have a record of their own.
        return value if value == variables.EMPTY else None
    key, _, part = name.partition(".")
    is_new_disk = base_of(key) in DISK_BASES[guest.kind] and key not in config_of(guest).disks
    if is_new_disk and part != fields.ISO:  # No revert removes a disk, so it stays as it was made.
        return None
    if part == fields.MAC:  # A new NIC had none.
        return value or None
    return None if name == NOTES and not want.change_policy.restores_removed else value


def _others(
    guest: ObservedGuest, after: GuestConfig, named: Collection[str]
) -> Iterator[tuple[str, Entry]]:
    """Yield the entries ``OTHERS``. Each lasts until qlop writes its option again."""
    have = config_of(guest)
    keys = () if after is have else {*have.options, *have.nics, *have.disks, *after.options}
    for name, entry in removed_keys.record_of(have).items():
        if name.endswith(OTHERS):
            related = {key := fields.key_of(name), key.replace("ipconfig", "net")}
            if all(
                fields.properties_of(have, k) == fields.properties_of(after, k) for k in related
            ):
                yield name, entry
    for key in keys:
        old, new = fields.properties_of(have, key), fields.properties_of(after, key)
        lost = sorted(one for one in old if one not in new and f"{key}.{one}" not in named)
        if lost and key not in named and key + OTHERS not in named:
            earlier = ",".join(f"{one}={old[one]}" for one in lost)
            rest = removed_keys.rest_checksum(guest.kind, key, old, lost)
            yield key + OTHERS, Entry(earlier=earlier, written=rest)
