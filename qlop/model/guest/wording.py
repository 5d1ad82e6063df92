"""Translate a change of PVE's options into the words of a manifest: ``net0 vlan 20 -> 30``.

Plans, ids and JSON keep PVE's names and values. Only texts for people are translated. An option
that no manifest can name keeps its name.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from qlop.model.guest import manifest_keys, variables
from qlop.model.guest.device import CLOUD_INIT_VOLUME, NO_MEDIUM
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.manifest_keys import LIST, Row, Table, Value
from qlop.model.guest.node_device import owner_of
from qlop.model.guest.option import base_of, parse_properties, rule_for
from qlop.model.guest.option_rule import Form, OptionRule, Shown
from qlop.model.guest.option_table import DISK_BASES, options_where
from qlop.model.guest.owner_mark import OWN_TAG
from qlop.model.messages.text import short, short_pair
from qlop.model.secrets.masking import Masker
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.model.units import format_size, parse_pve_size

NONE = "none"
"""The word with which a manifest says that a value is not set."""
DIFFERS = "the guest differs from its manifest"
"""The usual reason of a write. Its changes say how."""
SECRET = options_where(lambda rule: rule.shown in {Shown.NEVER, Shown.IN_COMPARISON})
"""The options whose values are not part of the text of a change."""

_NAMES = {
    PASSWORD_OPTION: "cloudInit.password",
    variables.OPTION: "container.env",
    "efidisk0": "efiDisk",
    "tpmstate0": "tpm",
}
_FIRMWARE: Table = {**manifest_keys.EFI_DISK, **manifest_keys.TPM}
_NOUNS = {
    "net": "NIC",
    "mp": "mount point",
    "hostpci": "PCI device",
    "usb": "USB device",
    "virtiofs": "shared folder",
    "dev": "device",
}
_FIRST = ("size", "storage", "bridge", "tag", "ip", "gw", "ip6", "gw6", "mp")
"""These properties tell people which device it is."""
_NEW_VOLUME = re.compile(r"[\w.-]+:(\d{1,9}(?:\.\d+)?)")
_SSH_KEY = re.compile(r"\bAAAA[\w+/]{20,}([\w+/]{8})")


@dataclass(frozen=True, slots=True)
class Wording:
    """One key of a manifest with its old and its new value.

    Something that is added as a whole has no ``old``, and something that is removed has no ``new``.
    """

    key: str
    old: str
    new: str

    @property
    def text(self) -> str:
        """Return ``memory 2GiB -> 4GiB``, ``new NIC net1, bridge vmbr0`` or ``NIC net1 removed``."""
        if not self.new:
            return f"{self.key} removed"
        if not self.old:
            return f"new {self.key}, {self.new}"
        return "{} {} -> {}".format(self.key, *short_pair(self.old, self.new))

    @property
    def mismatch(self) -> str:
        """Return ``memory is 2GiB, should be 4GiB``, for a change that qlop does not make."""
        if not self.new:
            return f"{self.key} should be removed"
        if not self.old:
            return f"{self.key} ({self.new}) is missing"
        return "{} is {}, should be {}".format(self.key, *short_pair(self.old, self.new))


def is_secret(field: str, *values: str) -> bool:
    """Return whether the values of a field must stay out of the journal and of notifications."""
    return field in SECRET or any(Masker().masked(value) != value for value in values)


def translate(kind: GuestKind, field: str, old: str, new: str) -> list[Wording]:
    """Return the keys that differ between two values of an option or a property (empty: not set)."""
    rule = rule_for(kind, field)
    if field == variables.OPTION:
        return _variables(old, new)
    if rule is None or rule.form is not Form.PROPERTIES:
        return [_scalar(kind, field, old, new)]
    before, after = (_properties(kind, field, rule, raw) for raw in (old, new))
    if not (before and after) and (name := _device(kind, field, old or new)):
        return [Wording(name, *(_listed(kind, field, rule, one) for one in (before, after)))]
    found = (
        _scalar(kind, f"{field}.{name}", before.get(name, ""), after.get(name, ""))
        for name in _ordered(before | after)
        if before.get(name, "") != after.get(name, "")
    )
    return [*found] or [Wording(option_name(kind, field), old or NONE, new or NONE)]


def setting_text(kind: GuestKind, option: str, raw: str) -> str:
    """Return a value whose predecessor is unknown: ``net0 bridge vmbr0, net0 mtu 1400``."""
    rule = rule_for(kind, option)
    if not raw or rule is None or rule.form is not Form.PROPERTIES:
        return f"{option_name(kind, option)} {short(value_text(kind, option, raw))}"
    found = _properties(kind, option, rule, raw)
    fields = {f"{option}.{name}": found[name] for name in _ordered(found)}
    return ", ".join(
        f"{key_text(kind, one)} {value_text(kind, one, fields[one])}" for one in fields
    )


def key_text(kind: GuestKind, field: str) -> str:
    """Return the key of a field in a manifest. A NIC, a disk or a device is named by its slot."""
    option, dot, _ = field.partition(".")
    key = _NAMES.get(field) or _row(kind, field)[0]
    if base_of(option) == "serial":
        return f"serialPorts ({option})"
    if dot and option in _NAMES:
        return f"{_NAMES[option]}.{key}"
    if dot and _is_entry(kind, option):
        return f"{option.replace('ipconfig', 'net')} {key}"
    return field if dot and key == field.partition(".")[2] else key


def key_in_entry(kind: GuestKind, field: str) -> str:
    """Return the key of a field within the entry of its disk or NIC: ``vlan`` for ``net0.tag``."""
    return _row(kind, field)[0]


def option_name(kind: GuestKind, option: str) -> str:
    """Return the key below which a manifest has all properties of an option."""
    if base_of(option) == "ipconfig":
        return key_text(kind, f"{option}.ip")
    rows = manifest_keys.SHARED[kind].items()
    keys = [key for field, (key, _) in rows if field.startswith(f"{option}.")]
    if option == "cicustom":
        return "cloudInit"
    return (keys[0].rpartition(".")[0] or keys[0]) if keys else key_text(kind, option)


def option_names(kind: GuestKind, options: Collection[str]) -> list[str]:
    """Return the keys of some options. A NIC stands for its address too."""
    named = (one for one in options if "ipconfig" not in one or f"net{one[8:]}" not in options)
    return [*dict.fromkeys(option_name(kind, one) for one in named)]


def value_text(kind: GuestKind, field: str, raw: str) -> str:
    """Return a value as a manifest has it."""
    if not raw:
        return NONE
    if field == "sshkeys":  # The end of a key and its comment tell it from others.
        raw = _SSH_KEY.sub(r"…\1", raw)
    read = _row(kind, field)[1].read(raw)
    return raw if read is None else _plain(read)


def _scalar(kind: GuestKind, field: str, old: str, new: str) -> Wording:
    default = _default(kind, field)
    before, after = (value_text(kind, field, raw or default) for raw in (old, new))
    if field == "tags":
        # Manifests don't have qlop's own tag. It is shown if nothing else changes.
        differing = {*old.split(";")} ^ {*new.split(";")}
        form = manifest_keys.TAGS if differing - {"", OWN_TAG} else LIST
        before, after = (_plain(form.read(raw)) for raw in (old, new))
    if before == after:  # PVE's default is written or removed.
        before, after = (value_text(kind, field, raw) for raw in (old, new))
    return Wording(key_text(kind, field), before, after)


def _default(kind: GuestKind, field: str) -> str:
    """Return the value that a guest has if the field is not set, empty if that depends."""
    option, dot, name = field.partition(".")
    rule = rule_for(kind, option)
    if rule is None or rule.is_device or option in SECRET:
        return ""
    if dot:
        return rule.property_defaults.get(name, "")
    is_unlimited = rule.form is Form.NUMBER and rule.default == "0"
    return rule.default if isinstance(rule.default, str) and not is_unlimited else ""


def _row(kind: GuestKind, field: str) -> Row:
    option, _, name = field.partition(".")
    own = (
        _FIRMWARE if option in _NAMES else manifest_keys.DEVICES.get(base_of(option), ((), {}))[1]
    )
    return own.get(name) or manifest_keys.row_of(kind, field)


def _is_entry(kind: GuestKind, option: str) -> bool:
    return base_of(option) in {"ipconfig", *_NOUNS, *DISK_BASES[kind]}


def _variables(old: str, new: str) -> list[Wording]:
    before, after = variables.entries_of(old), variables.entries_of(new)
    key = _NAMES[variables.OPTION]
    return [
        Wording(f"{key}.{name}", before.get(name, NONE), after.get(name, NONE))
        for name in sorted(before | after)
        if before.get(name) != after.get(name)
    ] or [Wording(key, old or NONE, new or NONE)]


def _properties(kind: GuestKind, option: str, rule: OptionRule, raw: str) -> dict[str, str]:
    """Return the properties of an option. The MAC of a NIC and the parts of a volume get own names."""
    found = dict(parse_properties(raw, rule))
    if base_of(option) == "net":
        model = raw.partition(",")[0].partition("=")[0]
        if kind is GuestKind.VM and model and model not in manifest_keys.NIC[kind]:
            found |= {"hwaddr": found.pop(model, ""), "model": model}
        found["mac"] = found.pop("hwaddr", "")
    elif base_of(option) in DISK_BASES[kind]:
        is_cd = found.pop("media", "") == "cdrom"
        size = found.pop("size", "")
        found |= dict(_volume(found.pop(rule.default_key, ""), size, is_cd=is_cd))
    return {name: value for name, value in found.items() if value}


def _volume(volume: str, size: str, *, is_cd: bool) -> Iterator[tuple[str, str]]:
    storage = volume.partition(":")[0]
    if CLOUD_INIT_VOLUME in volume:
        yield "storage", storage
    elif is_cd or _is_medium(volume):
        yield "iso", volume
    elif new := _NEW_VOLUME.fullmatch(volume):
        yield "storage", storage
        yield "size", _size(f"{new[1]}G")
    elif size and owner_of(volume):
        yield "size", _size(size)
    else:
        yield "hostPath" if volume.startswith("/") else "volume", volume
        yield "size", _size(size)


def _is_medium(volume: str) -> bool:
    return volume == NO_MEDIUM or ":iso/" in volume


def _size(text: str) -> str:
    """Return PVE's ``50G`` as ``50GiB``. A firmware volume is created without a size."""
    try:
        return format_size(size) if (size := parse_pve_size(text)) else ""
    except ValueError:
        return text


def _device(kind: GuestKind, option: str, raw: str) -> str:
    """Return the name of a device. Empty for other options, and for the mere settings of a disk."""
    base, volume = base_of(option), raw.partition(",")[0]
    if base in DISK_BASES[kind] and "=" in volume:
        return ""
    if option in _NAMES or option == "rootfs":
        return _NAMES.get(option, option)
    if base in _NOUNS:
        return f"{_NOUNS[base]} {option}"
    if base not in DISK_BASES[kind]:
        return ""
    if CLOUD_INIT_VOLUME in volume:
        return f"cloud-init drive {option}"
    return f"{'CD drive' if 'media=cdrom' in raw or _is_medium(volume) else 'disk'} {option}"


def _listed(kind: GuestKind, option: str, rule: OptionRule, properties: Mapping[str, str]) -> str:
    """Return the properties of a whole device, without the usual ones: ``50GiB, storage nas``."""
    usual = {**rule.property_defaults, "model": "virtio"}
    texts = []
    for name in _ordered(properties):
        field, value = f"{option}.{name}", properties[name]
        if value != usual.get(name):
            key = "" if name == "size" else f"{_row(kind, field)[0]} "
            texts.append(key + value_text(kind, field, value))
    return ", ".join(texts) or ("default settings" if properties else "")


def _ordered(names: Collection[str]) -> list[str]:
    return [*(one for one in _FIRST if one in names), *sorted({*names} - {*_FIRST})]


def _plain(value: Value) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_plain, value))}]"
    return str(value).lower() if isinstance(value, bool) else str(value)
