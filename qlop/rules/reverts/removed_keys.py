"""Find the keys that were removed from a manifest, and the values that they should get now.

The result is a desired guest with more values. So a restored value is an ordinary change, with all
its checks and approvals. A value that a person has changed since qlop wrote it stays. So does
one whose earlier value the journal does not confirm, until a person approves it.
"""

from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from functools import partial

from qlop.model.desired.change_policy import POOL, ChangeMode
from qlop.model.desired.state import DesiredGuest, DesiredNic
from qlop.model.guest import option, variables
from qlop.model.guest.device import UPGRADE_OPTION, boot_order
from qlop.model.guest.guest import GuestKind, Properties
from qlop.model.guest.option_rule import Form
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.guest.value_record import (
    Entry,
    ValueRecord,
    checksum,
    is_address,
    parse_record,
    proof_of,
)
from qlop.model.history.by_hand import Baseline
from qlop.model.history.records import History
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.rules.ownership.marks import config_of
from qlop.rules.reverts import fields, proofs

OTHERS = ".*"
"""The end of the entry with the properties that went with another change, although no manifest
named them: the MAC of a removed NIC, or a gateway. Its checksum is that of the remaining ones."""

_IN_EACH_DEVICE = ("audio0.device", "rng0.source")
"""PVE requires these properties. Without one, the whole device goes."""
_IN_EACH_NIC = {GuestKind.VM: "model", GuestKind.CONTAINER: "name"}

_IsConfirmed = Callable[[str, Entry], bool]


def record_of(have: GuestConfig) -> ValueRecord:
    """Return the value record of a guest, empty if it has none."""
    return parse_record(have.mark.record) if have.mark is not None else {}


def removed(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> dict[str, Entry]:
    """Return the fields that the manifest no longer names, and that still have qlop's value."""
    record = record_of(have)
    if not record or guest.kind is not want.kind:
        return {}
    return {
        name: record[name]
        for name in sorted(record.keys() - fields.declared(want).keys())
        if _can_stay(want, have, name)
        # Older releases have recorded the tags of each new guest, also without the key.
        and not (name == fields.TAGS and want.only_adds_tags and record[name].earlier is None)
        # Only a manifest turns the upgrade of packages on.
        and not (name == UPGRADE_OPTION and record[name].earlier in {"", "1"})
        and want.change_policy.of_field(name) is not ChangeMode.IGNORE
        and (
            record[name].written in {"", checksum(fields.value_of(guest, have, name))}
            or name in _without_appended_drives(want, have)  # PVE has changed it, not a person.
        )
    }


def known_baseline(want: DesiredGuest, guest: ObservedGuest, history: History) -> Baseline | None:
    """Return the baseline from the journal. With ``removed: keep``, each plan takes a new one."""
    if not want.change_policy.restores_removed:
        return None
    watched = history.watched.get(guest.vmid)
    if watched is not None and watched.baseline is not None:
        return watched.baseline
    # A restored guest has the record of the guest that it replaces.
    for other in history.watched.values():
        if other.name == want.name and other.baseline is not None:
            return other.baseline
    return None


def left(want: DesiredGuest, guest: ObservedGuest, history: History) -> set[str]:
    """Return the entries whose keys were gone before qlop began to restore keys."""
    have = config_of(guest)
    if not want.change_policy.has_baseline:
        return set()
    entries = {name: entry for name, entry in record_of(have).items() if entry.earlier is not None}
    if known := known_baseline(want, guest, history):
        return {
            name for name, entry in entries.items() if proof_of(name, entry.earlier) in known.left
        }
    gone = entries.keys() - fields.declared(want).keys() if entries else ()
    return {name for name in gone if name.endswith(OTHERS) or _can_stay(want, have, name)}


def _can_stay(want: DesiredGuest, have: GuestConfig, name: str) -> bool:
    """Return whether a name is a field of the guest, and does not go with a removed device."""
    key, _, part = name.partition(".")
    base, rule = option.base_of(key), option.rule_for(want.kind, key)
    if rule is None or name.endswith(OTHERS) or key == PASSWORD_OPTION:
        return name == POOL
    if bool(part) is not (rule.form is Form.PROPERTIES and base not in fields.DEVICES):
        return False
    if name == "machine.type" and option.is_windows(have.options.get("ostype")):
        return (
            record_of(have)[name].earlier != ""
        )  # Windows needs the version that PVE has pinned.
    if base in DISK_BASES[want.kind]:
        return key in have.disks and part not in {"mp", "media", *rule.fixed}
    if base in {"net", "ipconfig"}:
        slot = key.replace("ipconfig", "net")
        is_listed = any(nic.slot == slot for nic in want.nics)
        return slot in have.nics and (is_listed or not want.networks_declared)
    return base not in want.declared_devices and not rule.create_only


def with_earlier(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    history: History,
    declared: DesiredGuest | None = None,
) -> DesiredGuest:
    """Return ``want`` with the confirmed earlier value of each removed key, if its policy restores them.

    With each policy, a removed key whose value is only pending keeps the value that is in effect.
    ``declared`` is the whole manifest, if ``want`` is only a part of it.
    """
    restores = want.change_policy.restores_removed
    if not (restores or have.pending):
        return want
    is_confirmed = partial(proofs.is_confirmed, history, guest.vmid)
    kept = left(declared or want, guest, history)
    want = _with_removed(want, guest, have, declared or want, is_confirmed, kept=kept)
    if not restores:
        return want
    return fields.with_values(want, have, dict(_returning(want, have, is_confirmed, kept)))


def unconfirmed(want: DesiredGuest, guest: ObservedGuest, history: History) -> fields.Values:
    """Return the earlier values that qlop would restore now, if the journal confirmed them."""
    have, policy = config_of(guest), want.change_policy
    if not policy.restores_removed or guest.kind is not want.kind:
        return {}
    is_confirmed = partial(proofs.is_confirmed, history, guest.vmid)
    values = {}
    kept = left(want, guest, history)
    for name, entry in removed(want, guest, have).items():
        if entry.earlier is not None and name not in kept and not is_confirmed(name, entry):
            values[name] = entry.earlier
    if any(name.endswith(OTHERS) for name in record_of(have)):
        restored = _with_removed(want, guest, have, want, is_confirmed, kept=kept)
        confirmed = dict(_returning(restored, have, is_confirmed, kept))
        for name, value in _returning(restored, have, lambda _name, _entry: True, kept):
            if name not in confirmed:
                values.setdefault(name, value)
    needed = {}
    for name, value in values.items():
        # A pending value is discarded without a question, except for an address.
        present = have if is_address(name) else as_running(have)
        is_enforced = policy.of_field(name) not in {ChangeMode.WARN, ChangeMode.IGNORE}
        if is_enforced and not fields.has_value(guest, present, name, value):
            needed[name] = value
    return needed


def _with_removed(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    declared: DesiredGuest,
    is_confirmed: _IsConfirmed,
    *,
    kept: Collection[str],
) -> DesiredGuest:
    values = {}
    for name, entry in removed(declared, guest, have).items():
        if is_address(name) and not is_confirmed(name, entry):
            continue  # Its running value is from the notes too, so a discard could write anything.
        is_restored = want.change_policy.restores_removed and is_confirmed(name, entry)
        if is_restored and name not in kept and entry.earlier is not None:
            key, _, part = name.partition(".")
            # The rules that protect backups read this flag, so it is never left to its default.
            default = option.property_default(want.kind, key, part) if part == "backup" else ""
            values[name] = entry.earlier or default
        elif entry.written and (running := running_value(guest, have, name)) is not None:
            values[name] = running
    for key in (fields.key_of(name) for name in _IN_EACH_DEVICE if values.get(name) == ""):
        values |= fields.below(key, dict.fromkeys(fields.properties_of(have, key), ""))
    values = _without_appended_drives(want, have) | values
    values |= _running_paths(declared, guest, have)
    return _without_added_nics(fields.with_values(want, have, values), have)


def as_in(
    old: ObservedGuest, want: DesiredGuest, part: DesiredGuest, new: ObservedGuest
) -> DesiredGuest:
    """Return ``part`` with the old guest's value for each key that went after ``new`` was created."""
    have, before = config_of(new), as_running(config_of(old))
    names = removed(want, new, have).keys() - {variables.OPTION} if old.kind is new.kind else ()
    values = {name: fields.value_of(old, before, name) for name in sorted(names)}
    return fields.with_values(part, have, values)


def _running_paths(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> fields.Values:
    """Return the running path of each unlisted mount point for which qlop left another one pending."""
    record = record_of(have)
    names = (f"{key}.mp" for key in sorted(have.pending - {disk.slot for disk in want.disks}))
    return {
        name: path
        for name in names
        if name in record and record[name].written == checksum(fields.value_of(guest, have, name))
        if (path := running_value(guest, have, name))
    }


def _without_appended_drives(want: DesiredGuest, have: GuestConfig) -> fields.Values:
    """Return the running boot order, if PVE has appended the CD drives that qlop wrote."""
    if "boot" not in have.pending or "boot" in want.options:
        return {}
    before, after = boot_order(as_running(have).options), boot_order(have.options)
    added, record = after[len(before) :], record_of(have)
    is_ours = all(record.get(f"{slot}.{fields.ISO}", Entry()).written for slot in added)
    is_appended = before and added and after == before + added
    return {"boot.order": ";".join(before)} if is_appended and is_ours else {}


def running_value(guest: ObservedGuest, have: GuestConfig, name: str) -> str | None:
    """Return the value that discards the pending change of a field, None if it has none."""
    key = fields.key_of(name)
    if key not in have.pending or (key in have.disks and key in have.pending_new):
        return None
    old, new = (fields.value_of(guest, one, name) for one in (as_running(have), have))
    if old == new:
        return None
    return variables.restorable(old, new) if name == variables.OPTION else old


def _without_added_nics(want: DesiredGuest, have: GuestConfig) -> DesiredGuest:
    """Return ``want`` without the NICs that came with a ``networks`` key which is gone again."""
    added = {nic.slot for nic in want.nics if nic.properties.get(_IN_EACH_NIC[want.kind]) == ""}
    if not added:
        return want
    nics = {slot: DesiredNic(slot=slot, mac=None, properties={}) for slot in sorted(have.nics)}
    nics |= {nic.slot: nic for nic in want.nics}
    kept = tuple(nic for slot, nic in nics.items() if slot not in added)
    return replace(want, nics=kept, networks_declared=True)


def _returning(
    want: DesiredGuest, have: GuestConfig, is_confirmed: _IsConfirmed, kept: Collection[str]
) -> Iterator[tuple[str, str]]:
    """Yield the ``OTHERS`` of each option whose remaining properties get their old values again."""
    others = {
        fields.key_of(name): entry
        for name, entry in record_of(have).items()
        if name.endswith(OTHERS) and name not in kept and is_confirmed(name, entry)
    }
    declared, nics = fields.declared(want) if others else {}, {*have.nics}
    for key, entry in sorted(others.items(), reverse=True):  # A NIC comes before its address.
        rule, prefix = option.rule_for(want.kind, key), f"{key}."
        named = {
            one.removeprefix(prefix): declared[one] for one in declared if one.startswith(prefix)
        }
        if rule is None or not _has_place(want, have, key, nics):
            continue
        lost = option.parse_properties(entry.earlier or "", rule)
        after = {**fields.properties_of(have, key), **named}
        is_taken = f"{lost.get(fields.MAC)}" in {nic.mac for nic in want.nics if nic.slot != key}
        if rest_checksum(want.kind, key, after, lost) == entry.written and not is_taken:
            nics.add(key)
            yield from ((prefix + one, lost[one]) for one in sorted(lost.keys() - named.keys()))


def _has_place(want: DesiredGuest, have: GuestConfig, key: str, nics: Collection[str]) -> bool:
    base, slot = option.base_of(key), key.replace("ipconfig", "net")
    if base in {"net", "ipconfig"}:
        is_wanted = not want.networks_declared or any(nic.slot == slot for nic in want.nics)
        return is_wanted and (base == "net" or slot in nics)
    return base not in DISK_BASES[want.kind] or key in have.disks


def rest_checksum(kind: GuestKind, key: str, properties: Properties, lost: Collection[str]) -> str:
    """Return the checksum of the properties of an option, without ``lost`` and without defaults."""
    rest = {
        name: value
        for name, value in properties.items()
        if name not in lost and value != option.property_default(kind, key, name)
    }
    return checksum(option.render_properties(rest))
