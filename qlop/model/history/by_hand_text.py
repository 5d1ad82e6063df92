"""Describe changes by hand in the words of the manifests.

Notes are never quoted here: anybody may have written them, and assistants read these texts.
"""

from collections.abc import Iterable, Mapping, Sequence

from qlop.model.desired.change_policy import POWER
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.manifest_keys import Value, row_of
from qlop.model.guest.option import base_of
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.history.by_hand import NOT_KNOWN, SIZE, HandChange, HandState, Watched
from qlop.model.local_time import utc_text

_NOTES = "description"
_LENGTH_MAX = 80
_SECRET_NAMES = {"cipassword": "cloudInit.password", "env": "container.env"}


def changed(
    guest: Watched, changes: Sequence[HandChange], wanted: Mapping[str, str] | None = None
) -> str:
    """Return ``web was changed in PVE at …, by admin@pve: memory 4GiB -> 8GiB``.

    With the ``wanted`` values, it says where a commit has changed the same field.
    """
    groups: dict[tuple[bool, str], list[HandChange]] = {}
    for one in sorted(changes, key=lambda one: one.at):
        groups.setdefault((one.is_certain, one.by), []).append(one)
    return ". ".join(
        f"{guest.name} {_origin(group[-1])}: {differences(guest.kind, group, wanted)}"
        for group in groups.values()
    )


def ended(guest: Watched, changes: Sequence[HandChange]) -> str:
    """Return what has become of changes that ended in the same way."""
    what = differences(guest.kind, changes)
    if changes[0].state is HandState.KEPT:
        return f"the manifest of {guest.name} keeps what was changed in PVE: {what}"
    if changes[0].state is HandState.WITHDRAWN:
        return f"the change of {guest.name} was taken back in PVE: {what}"
    users = ", ".join(sorted({one.by for one in changes if one.by}))
    return f"qlop undid what {users or 'somebody'} changed in {guest.name}: {what}"


def way_back(guest: Watched, changes: Iterable[HandChange]) -> str:
    """Return the command that brings undone changes back, empty if none has a recorded value."""
    can_return = any(one.state is HandState.UNDONE and not one.is_secret for one in changes)
    return f"To bring it back: `qlop import {guest.name} --undone`." if can_return else ""


def staying(guest: Watched) -> tuple[str, ...]:
    """Return a sentence for each new or grown disk, because qlop undoes neither."""
    return tuple(
        f"{one.field.removesuffix(SIZE)} stays: qlop never removes or shrinks a disk."
        for one in guest.open
        if one.field.endswith(SIZE) or (_is_disk(guest.kind, one.field) and one.after)
    )


def differences(
    kind: GuestKind, changes: Iterable[HandChange], wanted: Mapping[str, str] | None = None
) -> str:
    """Return ``memory 4GiB -> 8GiB; new disk scsi1, 50GiB``."""
    return "; ".join(_difference(kind, one, (wanted or {}).get(one.field)) for one in changes)


def key_text(kind: GuestKind, field: str) -> str:
    """Return the key of a field in a manifest. A NIC or a disk is named by its slot."""
    option, dot, _ = field.partition(".")
    key = _SECRET_NAMES.get(field) or row_of(kind, field)[0]
    is_entry = base_of(option) in {"net", "ipconfig", *DISK_BASES[kind]}
    return f"{option.replace('ipconfig', 'net')} {key}" if is_entry and dot else key


def _origin(change: HandChange) -> str:
    if not change.is_certain:
        return "differs from its manifest, and the journal does not say why (manifest -> PVE)"
    if change.by:
        return f"was changed in PVE at {utc_text(change.at)}, by {change.by}"
    return f"was changed in PVE before {utc_text(change.at)}"


def _difference(kind: GuestKind, change: HandChange, wanted: str | None) -> str:
    field, key = change.field, key_text(kind, change.field)
    if change.is_secret:
        return f"{key} changed (the values may be secret)"
    if field == _NOTES:
        return "description changed"
    if _is_disk(kind, field) or (base_of(field) == "net" and "." not in field):
        return _device(kind, change)
    text = f"{key} {_value(kind, field, change.before)} -> {_value(kind, field, change.after)}"
    if wanted is not None and change.before and wanted != change.before and field != POWER:
        is_other = _value(kind, field, wanted) != _value(kind, field, change.before)
        text += f" (the manifest says {_value(kind, field, wanted)})" if is_other else ""
    return text


def _is_disk(kind: GuestKind, field: str) -> bool:
    return "." not in field and base_of(field) in DISK_BASES[kind]


def _device(kind: GuestKind, change: HandChange) -> str:
    noun = "disk" if _is_disk(kind, change.field) else "NIC"
    if not change.after:
        return f"{noun} {change.field} removed"
    found = dict(part.partition("=")[::2] for part in change.after.split(","))
    details = [found[key] for key in ("bridge", "mp") if key in found]
    details += [f"vlan {found['tag']}"] if "tag" in found else []
    details += [_size(found["size"])] if "size" in found else []
    return ", ".join((f"new {noun} {change.field}", *details))


def _size(text: str) -> str:
    """Return PVE's ``50G`` as ``50GiB``."""
    return f"{text}iB" if text.endswith(("K", "M", "G", "T")) else text


def _value(kind: GuestKind, field: str, raw: str) -> str:
    if raw in {"", NOT_KNOWN}:
        return raw or "none"
    read = row_of(kind, field)[1].read(raw)
    text = raw if read is None else _plain(read)
    return text if len(text) <= _LENGTH_MAX else f"{text[: _LENGTH_MAX - 1]}…"


def _plain(value: Value) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_plain, value))}]"
    return str(value).lower() if isinstance(value, bool) else str(value)
