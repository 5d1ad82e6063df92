"""With ``byHand: keep``, also watch the settings that a manifest could name, such as a first VLAN.

While such a change is open, the plan treats the manifest as if it had the earlier value. So the
usual rules keep, ask about or undo the change. If no manifest can have it, qlop says so once.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from qlop.model.desired.change_policy import POOL
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import manifest_keys, wording
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import base_of
from qlop.model.guest.value_record import checksum
from qlop.model.history.by_hand import HandChange, HandState, Watched
from qlop.model.observed.state import ObservedGuest
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.by_hand.origin import REOPENED
from qlop.rules.by_hand.values import HASHED, PRESENT, PUBLIC, stored
from qlop.rules.ownership.marks import config_of
from qlop.rules.reverts import fields

WATCHED = "unnamed"
"""Among the values: they have these settings. Older records expect it: qlop may write any of them."""
WRITTEN = "written."
"""Among the expected values, before an option: qlop may write the settings of this option."""
_PREFIX = "unnamed."
_LEFT_ALONE = frozenset({"boot.order", "machine.type", "ostype", "arch", "unprivileged"})
"""PVE writes these itself, or they belong to the creation of a guest."""


def earlier_values(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, before: Watched | None
) -> fields.Values:
    """Return the value before its change, for each such setting that a person has changed."""
    if before is None or not want.change_policy.keeps_by_hand:
        return {}
    writing, old, have = builder.inputs.writing, before.values or {}, config_of(guest)
    states = {HandState.OPEN, HandState.KEPT} if writing.was_rewritten else {HandState.OPEN}
    found = _of_changes(want, guest, (one for one in before.changes if one.state in states))
    if not (WATCHED in old and WATCHED not in before.expected and _is_watched(builder, want)):
        return found
    for name, value in _present(want, guest):
        last, key = old.get(_PREFIX + name, ""), fields.key_of(name)
        if last == stored(name, value) or name in old or last.startswith(HASHED):
            continue
        if WRITTEN + key in before.expected:
            continue
        is_new_device = (key in have.disks or key in have.nics) and old.get(key) != PRESENT
        is_same = any(fields.has_value(guest, have, name, one) for one in (last, ""))
        if not (is_new_device or is_same):
            found.setdefault(name, last)
    return found


def without_unwritable(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, before: Watched | None
) -> Watched | None:
    """Return a record without the changes that the daemon has left out of the manifest."""
    left_out = builder.inputs.writing.left_out.get(want.name)
    if before is None or not left_out:
        return before
    # A later edit of the same field is a new change, which a manifest may be able to have.
    reported = {(entry.change.field, entry.change.noticed_at) for entry in left_out}
    same = (change for change in before.open if (change.field, change.noticed_at) in reported)
    dropped = _of_changes(want, guest, same)
    rest = (change for change in before.changes if change.field not in dropped)
    return replace(before, changes=tuple(rest))


def noted(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    now: Watched,
    earlier: Mapping[str, str],
) -> Watched:
    """Return a record with the values of these settings, in which their changes are marked."""
    if not (earlier or _is_watched(builder, want)):
        return now
    values = {_PREFIX + name: stored(name, value) for name, value in _present(want, guest)}
    changes = (
        replace(one, origin=replace(one.origin, unnamed=old, agreed_with=checksum(old)))
        if (old := earlier.get(one.field)) is not None
        and one.noticed_at == now.at
        and one.origin
        and one.origin.agreed_with != REOPENED
        else one
        for one in now.changes
    )
    return replace(now, values={**(now.values or {}), **values, WATCHED: "1"}, changes=(*changes,))


def as_named(want: DesiredGuest, guest: ObservedGuest, watched: Watched) -> DesiredGuest:
    """Return ``want`` with the earlier value of each such setting whose change is open."""
    return fields.with_values(want, config_of(guest), _of_changes(want, guest, watched.open))


def _of_changes(
    want: DesiredGuest, guest: ObservedGuest, changes: Iterable[HandChange]
) -> fields.Values:
    found = {
        one.field: one.origin.unnamed
        for one in changes
        if one.origin and one.origin.unnamed is not None
    }
    return {name: found[name] for name in _names(want, guest) if name in found} if found else {}


def _is_watched(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether qlop could add a key. Replicas would all get its value."""
    inputs = builder.inputs
    return (
        want.change_policy.keeps_by_hand
        and not inputs.writing.refusal
        and len(inputs.desired.services[want.service].guests) == 1
    )


def _present(want: DesiredGuest, guest: ObservedGuest) -> Iterator[tuple[str, str]]:
    have = config_of(guest)
    for name in _names(want, guest):
        value = fields.value_of(guest, have, name)
        if value and (name in PUBLIC or not wording.is_secret(name, value)):
            yield name, value


def _names(want: DesiredGuest, guest: ObservedGuest) -> list[str]:
    """Return the options, and the properties of listed devices, that have a key and lack it."""
    have, is_vm = config_of(guest), want.kind is GuestKind.VM
    names = [*manifest_keys.SHARED[want.kind], *manifest_keys.DNS, POOL]
    unlisted = manifest_keys.DEVICE_LISTS.keys() - want.declared_devices
    names += (key for key in sorted({*have.options, *have.pending}) if base_of(key) in unlisted)
    of_disks = manifest_keys.DISK if is_vm else manifest_keys.MOUNT_POINT
    for slot in (nic.slot for nic in want.nics if nic.slot in have.nics):
        addresses = slot.replace("net", "ipconfig") if is_vm else slot
        names += (f"{slot}.{part}" for part in manifest_keys.NIC[want.kind])
        names += (f"{addresses}.{part}" for part in manifest_keys.ADDRESSES)
    for disk in want.disks:
        if disk.slot in have.disks and not have.disks[disk.slot].is_cdrom:
            names += (f"{disk.slot}.{part}" for part in of_disks)
    named = fields.declared(want).keys() | _LEFT_ALONE
    return [name for name in names if name not in named and fields.key_of(name) not in named]
