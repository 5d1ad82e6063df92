"""Read and set single fields of a guest, by the names that ``changes.fields`` uses.

A field is an option (``cores``), a property (``net0.tag``), the MAC of a NIC (``net0.mac``), the
medium of a CD drive (``ide2.iso``), the size or storage of a disk (``scsi0.size``), or the pool.
A device of a list (``usb0``) is one field. A slot alone (``net0``) says that its device exists.
"""

from collections.abc import Mapping
from dataclasses import replace

from qlop.model.desired.change_policy import POOL
from qlop.model.desired.state import DesiredDisk, DesiredGuest, DesiredNic
from qlop.model.guest import option, variables
from qlop.model.guest.device import ANY_MEDIUM, CLOUD_INIT_VOLUME, NO_MEDIUM
from qlop.model.guest.guest import GuestKind, OptionValue, Properties
from qlop.model.guest.owner_mark import OWN_TAG, strip_mark
from qlop.model.ids import PoolId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import NOTES
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.model.units import format_size

MAC, ISO, SIZE, STORAGE, TAGS = "mac", "iso", "size", "storage", "tags"
DEVICES = frozenset({"hostpci", "usb", "virtiofs", "dev"})

Values = dict[str, str]
"""Values by field. An empty value means that the field is not set."""


def key_of(name: str) -> str:
    """Return the option or slot of a field."""
    return name.partition(".")[0]


def is_nic(name: str) -> bool:
    """Return whether a field belongs to a NIC."""
    return option.base_of(key_of(name)) == "net"


def declared(want: DesiredGuest) -> Values:
    """Return the fields that a manifest names, except the password and the sizes of disks."""
    found: Values = {}
    for key, value in want.options.items():
        if isinstance(value, str) or option.base_of(key) in DEVICES:
            found[key] = text_of(value)
        else:
            found |= below(key, value)
    for disk in want.disks:
        if not disk.is_cd_drive:
            found |= below(disk.slot, disk.properties)
        elif disk.volume != ANY_MEDIUM:
            found[f"{disk.slot}.{ISO}"] = str(disk.volume)
    for nic in want.nics:
        found |= below(nic.slot, {**nic.properties, MAC: nic.mac} if nic.mac else nic.properties)
    if want.pool or want.leaves_pool:
        found[POOL] = want.pool or ""
    found.pop(PASSWORD_OPTION, None)
    if want.only_adds_tags:
        found.pop(TAGS, None)
    return found


def of_volumes(want: DesiredGuest) -> Values:
    """Return the sizes and storages that a manifest names. No write of an option changes them."""
    found: Values = {}
    for disk in want.disks:
        if disk.size_bytes and not disk.is_cd_drive:
            found[f"{disk.slot}.{SIZE}"] = format_size(disk.size_bytes)
        if disk.storage and disk.volume in {None, CLOUD_INIT_VOLUME}:
            found[f"{disk.slot}.{STORAGE}"] = disk.storage
    return found


def with_own_tag(kind: GuestKind, tags: OptionValue) -> str:
    """Return tags together with that of qlop, which is nobody's change."""
    return str(option.canonical(kind, TAGS, f"{tags};{OWN_TAG}"))


def below(key: str, properties: Properties) -> Values:
    """Return the properties of an option as fields."""
    return {f"{key}.{name}": value for name, value in properties.items()}


def properties_of(have: GuestConfig, key: str) -> Properties:
    """Return the properties of an option, disk or NIC. A plain value has none."""
    if (nic := have.nics.get(key)) is not None:
        return {**nic.properties, MAC: nic.mac}
    if (disk := have.disks.get(key)) is not None:
        return {**disk.properties, ISO: disk.volume} if disk.is_cdrom else disk.properties
    value = have.options.get(key, "")
    return {} if isinstance(value, str) else value


def value_of(guest: ObservedGuest, have: GuestConfig, name: str) -> str:
    """Return the value of a field in ``have``."""
    key, _, part = name.partition(".")
    if part:
        return properties_of(have, key).get(part, NO_MEDIUM if part == ISO else "")
    if key == POOL:
        return guest.pool or ""
    text = text_of(have.options.get(key, variables.EMPTY if key == variables.OPTION else ""))
    if key == TAGS:  # PVE may sort them.
        return str(option.canonical(guest.kind, key, text))
    return strip_mark(text) if key == NOTES else text


def has_value(guest: ObservedGuest, have: GuestConfig, name: str, value: str) -> bool:
    """Return whether a field has this value, or a default that means the same."""
    key, _, part = name.partition(".")
    if value_of(guest, have, name) == value:
        return True
    if key == TAGS:
        tags = with_own_tag(guest.kind, have.options.get(key, ""))
        return option.is_met(guest.kind, key, with_own_tag(guest.kind, value), tags)
    if part:
        return option.is_met(guest.kind, key, {part: value}, properties_of(have, key) or None)
    wanted = _option_value(guest.kind, have, key, value)
    return key != POOL and option.is_met(guest.kind, key, wanted, have.options.get(key))


def with_values(want: DesiredGuest, have: GuestConfig, values: Mapping[str, str]) -> DesiredGuest:
    """Return ``want`` as if its manifest also had these values."""
    if not values:
        return want
    options = dict(want.options)
    want = replace(want, only_adds_tags=False) if TAGS in values else want
    disks, nics = {one.slot: one for one in want.disks}, {one.slot: one for one in want.nics}
    for name, value in values.items():
        key, _, part = name.partition(".")
        if key == POOL:
            want = replace(want, pool=PoolId(value) if value else None, leaves_pool=not value)
        elif not part:
            options[key] = _option_value(want.kind, have, key, value)
        elif is_nic(key):
            nic = nics.get(key) or DesiredNic(slot=key, mac=None, properties={})
            nics[key] = _nic_with(nic, part, value)
        elif key in have.disks:
            disk = disks.get(key) or DesiredDisk(slot=key, size_bytes=None)
            disks[key] = _disk_with(disk, part, value)
        else:
            others = options.get(key, "")
            options[key] = {**({} if isinstance(others, str) else others), part: value}
    return replace(want, options=options, disks=(*disks.values(),), nics=(*nics.values(),))


def _nic_with(nic: DesiredNic, part: str, value: str) -> DesiredNic:
    if part == MAC:
        return replace(nic, mac=value or None)
    return replace(nic, properties={**nic.properties, part: value})


def _disk_with(disk: DesiredDisk, part: str, value: str) -> DesiredDisk:
    if part == ISO:
        return replace(disk, volume=value, properties={"media": "cdrom"})
    return replace(disk, properties={**disk.properties, part: value})


def _option_value(kind: GuestKind, have: GuestConfig, key: str, text: str) -> OptionValue:
    """Return the desired value of a whole option. A device keeps no other property."""
    rule = option.rule_for(kind, key)
    if not text or rule is None or option.base_of(key) not in DEVICES:
        return text
    return {**dict.fromkeys(properties_of(have, key), ""), **option.parse_properties(text, rule)}


def text_of(value: OptionValue) -> str:
    """Return the value of an option as one text."""
    return value if isinstance(value, str) else option.render_properties(value)
