"""Name the values that stay although their key was removed, with the line that undoes each."""

import json
import re

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import manifest_keys, option, variables
from qlop.model.guest.guest import GuestKind
from qlop.model.history.records import History
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import NOTES
from qlop.rules.ownership.marks import config_of
from qlop.rules.reverts import fields, proofs, removed_keys

_PLAIN = re.compile(
    r"(?!(on|off|yes|no|true|false|null)$)[A-Za-z/][\w./-]*|\d+[A-Za-z]{1,3}|(\d+\.){3}[\d/]+"
)
_NOT_QUOTED = {NOTES: ("description", '""'), variables.OPTION: ("container.env", "{}")}
"""The keys whose values are in no message, each with the value that removes it."""


def texts(want: DesiredGuest, guest: ObservedGuest, history: History) -> list[str]:
    """Return the warnings and the notes."""
    return [*warnings(want, guest, history), *notes(want, guest, config_of(guest))]


def warnings(want: DesiredGuest, guest: ObservedGuest, history: History) -> list[str]:
    """Return a text for each value that only a written ``changes.removed: restore`` would undo."""
    have = config_of(guest)
    left = removed_keys.left(want, guest, history)
    found = []
    for name, entry in removed_keys.removed(want, guest, have).items():
        if want.change_policy.restores_removed and name not in left:
            continue
        if entry.earlier is None or not _stays(guest, have, name, entry.earlier):
            continue
        text = _text(guest, have, name, entry.earlier)
        if not proofs.is_confirmed(history, guest.vmid, name, entry):
            # Without this, a person would copy a forged value into the manifest.
            text += (
                " (check that value: it is from the notes, and the journal does not confirm it)"
            )
        found.append(text)
    ways = "to keep it, write the key again; with `changes: {removed: restore}`, qlop undoes it"
    return [*found[:-1], *(f"{last}; {ways}" for last in found[-1:])]


def notes(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> list[str]:
    """Return a text for each value that stays because the guest has had no other one."""
    return [
        _text(guest, have, name, None)
        for name, entry in removed_keys.removed(want, guest, have).items()
        if entry.earlier is None and _stays(guest, have, name, "")
    ]


def _stays(guest: ObservedGuest, have: GuestConfig, name: str, earlier: str) -> bool:
    return not fields.has_value(guest, as_running(have), name, earlier)


def _text(guest: ObservedGuest, have: GuestConfig, name: str, earlier: str | None) -> str:
    stays = "is no longer in the manifest, but the guest keeps it"
    if name in _NOT_QUOTED:
        key, empty = _NOT_QUOTED[name]
        return f"`{key}` {stays}; to remove it, write `{key}: {empty}`"
    value, slot = fields.value_of(guest, as_running(have), name), fields.key_of(name)
    if devices := manifest_keys.DEVICE_LISTS.get(option.base_of(slot)):
        if devices == "serialPorts":  # This list names only the ports that it has.
            text = f"`{devices}` no longer has {slot}, but it stays {value or 'empty'}"
            removal = f"to remove all ports, write `{devices}: none`"
        else:
            text = f"`{devices}` is no longer in the manifest, but {slot} stays {value or 'empty'}"
            removal = f"to remove it, write `{devices}: []`"
        return f"{text}; {f'before, it was {earlier}' if earlier else removal}"
    is_entry = slot in have.disks or option.base_of(slot) in {"net", "ipconfig"}
    place = f" of {slot.replace('ipconfig', 'net')}" if is_entry else ""
    text = f"`{line(guest.kind, name, value)}`{place} {stays}"
    if not earlier and not can_be_empty(name):
        return text
    verb = "remove" if earlier is None else "undo"
    return f"{text}; to {verb} it, write `{line(guest.kind, name, earlier or '')}`"


def can_be_empty(name: str) -> bool:
    """Return whether a line of a manifest can remove the value of a field."""
    return re.sub(r"\d", "", name) not in manifest_keys.NEVER_EMPTY


def line(kind: GuestKind, name: str, value: str) -> str:
    """Return the line of a manifest that gives a field this value: ``cpu: {cores: 4}``."""
    if not value and name in manifest_keys.EMPTY_LINES:
        return manifest_keys.EMPTY_LINES[name]
    key, _, part = name.partition(".")
    rule, (path, form) = option.rule_for(kind, key), manifest_keys.row_of(kind, name)
    default = option.property_default(kind, key, part) if part else rule and rule.default
    value = value or (default if isinstance(default, str) else "")
    is_empty = not value or (value == "0" and form in {manifest_keys.WHOLE, manifest_keys.NUMBER})
    read = None if is_empty and value == default else form.read(value)
    *outer, inner = path.split(".")
    text = f"{inner}: {_yaml(read)}"
    for one in reversed(outer):
        text = f"{one}: {{{text}}}"
    return text


def _yaml(value: manifest_keys.Value) -> str:
    if value is None or value == "":
        return "none"
    if isinstance(value, list):
        return f"[{', '.join(map(_yaml, value))}]"
    is_plain = isinstance(value, str) and _PLAIN.fullmatch(value)
    return str(value) if is_plain else json.dumps(value, ensure_ascii=False)
