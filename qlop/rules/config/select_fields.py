"""Reduce the desired configuration of a guest to some of its fields."""

from collections.abc import Callable, Collection, Iterator
from dataclasses import replace

from qlop.model.desired.change_policy import POOL
from qlop.model.desired.state import DesiredDisk, DesiredGuest, DesiredNic
from qlop.model.guest.device import ANY_MEDIUM
from qlop.model.guest.guest import OptionValue
from qlop.model.guest.option import base_of
from qlop.model.observed.state import GuestConfig
from qlop.rules.reverts.fields import ISO, MAC, SIZE, STORAGE, key_of

Keeps = Callable[[str], bool]
"""Returns whether to keep a field. ``reverts.fields`` has the names."""


def with_removals(want: DesiredGuest, have: GuestConfig | None) -> DesiredGuest:
    """Return ``want`` with an empty option for each device that is not in its lists."""
    if have is None:
        return want
    addresses = dict(_stale_addresses(want, have))
    if not want.declared_devices and not addresses:
        return want
    others = {key: "" for key in have.options if base_of(key) in want.declared_devices}
    options = {**others, **want.options, **addresses}
    return replace(want, options=options, declared_devices=frozenset())


def _stale_addresses(want: DesiredGuest, have: GuestConfig) -> Iterator[tuple[str, OptionValue]]:
    """Yield ``ipconfigN`` without its old properties, for each NIC that is added or removed."""
    if not want.networks_declared:
        return
    slots = {nic.slot for nic in want.nics}
    for slot in sorted(slots ^ have.nics.keys()):
        key = slot.replace("net", "ipconfig")
        old, new = have.options.get(key, ""), want.options.get(key, {})
        if not isinstance(old, str) and not isinstance(new, str):
            yield key, {**dict.fromkeys(old, ""), **new}


def only_fields(want: DesiredGuest, have: GuestConfig, keeps: Keeps) -> DesiredGuest:
    """Return ``want`` as if its manifest had only the selected fields.

    Existing NICs are always in the result, without properties if they are not selected. A NIC
    that is missing there would be removed from the guest.
    """
    declared = want.options.keys()
    want = with_removals(want, have)
    # The address of a NIC is removed only if the NIC is, by the next ``with_removals``.
    tied = {key for key, _ in _stale_addresses(want, have)} - declared
    return replace(
        want,
        options={
            key: kept
            for key, value in want.options.items()
            if key not in tied and (kept := _value(key, value, keeps)) is not None
        },
        disks=tuple(part for disk in want.disks if (part := _disk(disk, have, keeps)) is not None),
        nics=tuple(_nics(want, have, keeps)),
    )


def without_fields(want: DesiredGuest, have: GuestConfig, names: Collection[str]) -> DesiredGuest:
    """Return ``want`` as if its manifest had none of these fields. A slot includes its properties."""
    if POOL in names:
        want = replace(want, pool=None, leaves_pool=False)
    return only_fields(want, have, lambda name: name not in names and key_of(name) not in names)


def _value(key: str, value: OptionValue, keeps: Keeps) -> OptionValue | None:
    if isinstance(value, str):
        return value if keeps(key) else None
    kept = {name: text for name, text in value.items() if keeps(f"{key}.{name}")}
    return kept if kept or keeps(key) else None


def _disk(disk: DesiredDisk, have: GuestConfig, keeps: Keeps) -> DesiredDisk | None:
    slot = disk.slot
    if slot not in have.disks:
        return disk if keeps(slot) else None
    if disk.is_cd_drive:
        if keeps(f"{slot}.{ISO}"):
            return disk
        return replace(disk, volume=ANY_MEDIUM) if keeps(slot) else None
    properties = {name: text for name, text in disk.properties.items() if keeps(f"{slot}.{name}")}
    size = disk.size_bytes if keeps(f"{slot}.{SIZE}") else None
    if keeps(slot):
        storage = disk.storage if keeps(f"{slot}.{STORAGE}") else None
        return replace(disk, properties=properties, size_bytes=size, storage=storage)
    if not properties and size is None:
        return None
    return DesiredDisk(slot=slot, size_bytes=size, properties=properties)


def _nics(want: DesiredGuest, have: GuestConfig, keeps: Keeps) -> Iterator[DesiredNic]:
    wanted = {nic.slot: nic for nic in want.nics}
    for slot, nic in wanted.items():
        if slot not in have.nics:
            if keeps(slot):
                yield nic
            continue
        properties = {
            name: text for name, text in nic.properties.items() if keeps(f"{slot}.{name}")
        }
        mac = nic.mac if keeps(f"{slot}.{MAC}") else None
        yield replace(nic, mac=mac, properties=properties)
    for slot in sorted(set(have.nics) - set(wanted)):
        if not keeps(slot):
            yield DesiredNic(slot=slot, mac=None, properties={})
