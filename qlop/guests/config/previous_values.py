"""Return the values of options before a change, as PVE accepts them."""

import re
from collections.abc import Mapping
from dataclasses import replace

from qlop.model.action.action import ConfigureGuest
from qlop.model.guest.device import disk_text, nic_text, pve_size
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.guest.option import base_of, render
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.guest.owner_mark import parse_mark, signed_description
from qlop.model.observed.state import GuestConfig
from qlop.model.secret import PASSWORD_OPTION

SECRET = frozenset({"cipassword", "password"})
"""Options whose values are never recorded. They can't be restored."""

_SIZE = re.compile(r"(^|,)size=[^,]*")


def value_of(kind: GuestKind, key: str, have: GuestConfig) -> str:
    """Return the value of an option, disk or NIC as PVE accepts it, empty if it is not set."""
    if (nic := have.nics.get(key)) is not None:
        return nic_text(kind, nic.mac, nic.properties)
    if (disk := have.disks.get(key)) is not None:
        return disk_text(disk.volume, disk.size_bytes, disk.properties)
    value = have.options.get(key)
    return render(kind, key, value) if value is not None else ""


def values_before(
    write: ConfigureGuest, have: GuestConfig, predecessor: Mapping[str, str]
) -> Mapping[str, str]:
    """Return the values that would undo a write.

    ``predecessor`` has the values from before earlier writes of the same trial. They take
    precedence. Secrets are left out, and new disks, because their removal could lose data.
    """
    before = dict(predecessor)
    for key in (*write.set, *write.delete):
        value = value_of(write.kind, key, have)
        is_new_disk = base_of(key) in DISK_BASES[write.kind] and not value
        if key not in before and key not in SECRET and not is_new_disk:
            before[key] = value
    notes = before.get("description", "")
    if PASSWORD_OPTION in write.set and (mark := parse_mark(notes)) is not None:
        # The old password does not come back, so the owner mark must not name it.
        before["description"] = signed_description(notes, replace(mark, login=""))
    return before


def differing(kind: GuestKind, before: Mapping[str, str], have: GuestConfig) -> dict[str, str]:
    """Return the values of ``before`` that the guest no longer has.

    Disks keep their current size.
    """
    found = {key: _with_size(value, have.disks.get(key)) for key, value in sorted(before.items())}
    return {key: value for key, value in found.items() if value_of(kind, key, have) != value}


def _with_size(value: str, disk: Disk | None) -> str:
    """Return the value of a disk with its current size, because PVE does not check the size."""
    if disk is None or disk.size_bytes is None:
        return value
    return _SIZE.sub(rf"\g<1>size={pve_size(disk.size_bytes)}", value)
