"""Derive two versions of a guest's configuration: the one in effect, and the one after a write."""

from collections.abc import Collection, Mapping
from dataclasses import replace

from qlop.model.guest.guest import Disk, GuestKind, Nic
from qlop.model.guest.option import base_of, canonical
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.observed.state import GuestConfig


def as_running(have: GuestConfig) -> GuestConfig:
    """Return a configuration without its pending changes, as far as the old values are known."""
    if have.running is None or not have.pending:
        return have
    return replace(
        have,
        options={**_without(have.options, have.pending), **have.running.options},
        disks={**_without(have.disks, have.pending), **have.running.disks},
        nics={**_without(have.nics, have.pending), **have.running.nics},
        pending=frozenset(),
        running=None,
    )


def as_written(
    kind: GuestKind, have: GuestConfig, written: Mapping[str, str], deleted: Collection[str]
) -> GuestConfig:
    """Return a configuration after a write of qlop. A new volume has no storage and no size."""
    options, disks = _without(have.options, deleted), _without(have.disks, deleted)
    nics = _without(have.nics, deleted)
    for key, text in written.items():
        value = canonical(kind, key, text)
        rest = {} if isinstance(value, str) else dict(value)
        if base_of(key) == "net":
            mac = rest.pop("hwaddr", "")
            if kind is GuestKind.VM:  # The text begins with MODEL=MAC.
                rest["model"] = text.partition(",")[0].partition("=")[0]
                mac = rest.pop(rest["model"], "")
            nics[key] = Nic(slot=key, mac=mac, properties=rest)
        elif base_of(key) in DISK_BASES[kind]:
            volume = text.partition(",")[0]
            properties = _without(rest, ("file", "volume", "size"))
            disk = disks.get(key)
            if disk is None or disk.volume != volume:
                disk = Disk(slot=key, volume=volume, storage=None, size_bytes=None, properties={})
            disks[key] = replace(disk, properties=properties)
        else:
            options[key] = value
    return replace(have, options=options, disks=disks, nics=nics)


def _without[T](values: Mapping[str, T], keys: Collection[str]) -> dict[str, T]:
    return {key: value for key, value in values.items() if key not in keys}
