"""Describe the configuration from before a bad change as a desired state.

So a rollback passes the same checks as any other change, and one refused option blocks no other.
"""

from collections.abc import Mapping
from dataclasses import replace

from qlop.model.desired.state import DesiredDisk, DesiredGuest, DesiredNic
from qlop.model.guest import hotplug
from qlop.model.guest.guest import Disk, OptionValue, Properties
from qlop.model.guest.option import base_of
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.guest.owner_mark import strip_mark
from qlop.model.observed.config_versions import as_written
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import NOTES
from qlop.model.units import MIB
from qlop.rules.config import config_actions, config_diff


def as_before(want: DesiredGuest, have: GuestConfig, before: Mapping[str, str]) -> DesiredGuest:
    """Return a guest that names only the recorded options, with their previous values.

    A disk that was detached since is left out, because it has outdated data.
    """
    values = config_actions.differing(want.kind, before, have)
    written = {key: value for key, value in values.items() if value}
    old = as_written(want.kind, have, written, values.keys() - written.keys())
    options = {
        key: _exactly(old.options.get(key, ""), have.options.get(key, ""))
        for key in values
        if base_of(key) not in {"net", *DISK_BASES[want.kind]}
    }
    if NOTES in options:
        options[NOTES] = strip_mark(values[NOTES])
    nics = (
        DesiredNic(
            slot=slot,
            mac=nic.mac or None,
            properties=_only(nic.properties, have.nics.get(slot, nic).properties),
        )
        for slot, nic in old.nics.items()
    )
    slots = sorted(written.keys() & have.disks.keys())
    return replace(
        want,
        options=options,
        disks=tuple(_disk(want, old.disks[slot], have.disks[slot]) for slot in slots),
        nics=tuple(nics),
        networks_declared=True,
        declared_devices=frozenset(),
        memory_bytes=hotplug.number(old.options, "memory") * MIB,
    )


def not_undone(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, before: Mapping[str, str]
) -> list[str]:
    """Return the recorded options that don't have their previous values."""
    found = []
    for key, value in config_actions.differing(want.kind, before, have).items():
        diff = config_diff.config_diff(as_before(want, have, {key: value}), guest, have)
        is_detached = base_of(key) in DISK_BASES[want.kind] and key not in have.disks
        if diff.changes or diff.holds or is_detached:
            found.append(key)
    return found


def _disk(want: DesiredGuest, old: Disk, now: Disk) -> DesiredDisk:
    """Return a drive as it was. Like a manifest, it does not name a volume of the guest itself."""
    is_declared = any(one.existing_volume == old.volume for one in want.disks)
    is_own = old.volume == now.volume and now.storage and not (now.is_cdrom or is_declared)
    return DesiredDisk(
        slot=old.slot,
        size_bytes=None,
        volume=None if is_own and not old.volume.startswith("/") else old.volume,
        properties=_only(old.properties, now.properties),
    )


def _exactly(old: OptionValue, now: OptionValue) -> OptionValue:
    """Return the previous value of an option, in the form in which a manifest would have it."""
    if isinstance(now, str) or (old and isinstance(old, str)):
        return old
    return _only({} if isinstance(old, str) else old, now)


def _only(old: Properties, now: Properties) -> Properties:
    """Return the previous properties. Newer ones are empty, because a write would keep them."""
    return {**dict.fromkeys(now, ""), **old}
