"""Remove inherited settings from a manifest, and override those that the guest does not have."""

from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from typing import cast, get_args

from qlop.manifest.convert import option_map
from qlop.manifest.inherit import merge
from qlop.manifest.inherit.merge import Base
from qlop.manifest.schema.base import NONE, ManifestModel, OptionsModel
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.paths import put, value_at
from qlop.manifest.yaml.positions import Path, Yaml, path_text
from qlop.model.guest import manifest_keys
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import rule_for
from qlop.model.units import parse_size

_LISTS = (
    "cdDrives",
    "cloudInit.sshKeys",
    "container.devices",
    "container.lxc",
    "cpu.flags",
    "disks",
    "dns.search",
    "dns.servers",
    "mountPoints",
    "networks",
    "pciDevices",
    "serialPorts",
    "tags",
    "usbDevices",
    "virtiofs",
)
"""The keys for which an empty list means the same as no value."""

_OF_GUEST = frozenset(
    {"disks", "efiDisk", "mountPoints", "networks", "pool", "rootfs", "serialPorts", "tpm"}
    | {"cloudInit.password", "cloudInit.storage", "cdDrives"}
    | {path_text(path) for path, _ in manifest_keys.DEVICES.values()}
    | {
        key
        for table in (*manifest_keys.SHARED.values(), *option_map.OWN.values(), manifest_keys.DNS)
        for key, _ in table.values()
    }
)
"""Settings that describe the guest in PVE. All others are for qlop, and can't differ from it."""


def minimal(full: Mapping[str, Yaml], base: Base, node: str) -> dict[str, Yaml]:
    """Return the settings that a manifest needs, so that it means ``full`` with all it inherits.

    ``node`` is the node of the guest. It is allowed, so that the guest does not have to move.
    """
    own = _different(full, base.spec)
    # A list may be empty because all its items were removed. Then it must be removed too.
    own = {key: value for key, value in own.items() if value != [] or _has_meaning(key, base)}
    inherited = {**base.spec}
    for path, default in _missing(full, base):
        if default is None:
            if removable := removable_part(path, full):
                put(own, removable, NONE)
        elif default != value_at(inherited, path):
            put(own, path, default)
    nodes = value_at(inherited, ("placement", "nodes"))
    if isinstance(nodes, list) and node not in nodes:
        put(own, ("placement", "nodes"), [node])
    if value_at(inherited, ("snapshots", "keep")):
        put(own, ("snapshots", "keep"), [])
    if "power" in full and "power" not in base.spec and full["power"] == "running":
        own.pop("power", None)
    return own


def unwanted(
    full: Mapping[str, Yaml], own: Mapping[str, Yaml], base: Base
) -> Iterator[tuple[str, str]]:
    """Yield the inherited keys that the guest does not have, each with its profile."""
    own = merge.with_long_forms(own)
    for path, default in _missing(full, base):
        is_default = default is not None and default == value_at({**base.spec}, path)
        if not merge.overrides(own, path) and not is_default:
            yield path_text(path), base.labels[path]


def defaults_of(full: Mapping[str, Yaml]) -> dict[str, Yaml]:
    """Return the values that mean the same as no value for this type of guest, by key."""
    kind = GuestKind.VM if full["type"] == "vm" else GuestKind.CONTAINER
    defaults: dict[str, Yaml] = {key: [] for key in _LISTS}
    defaults.update(_defaults_of_pve(kind))
    defaults["description"] = ""
    if kind is GuestKind.VM:
        # The table has these words sorted. People know them in the order of PVE.
        defaults["hotplug"] = ["network", "disk", "usb"]
    return defaults


@cache
def _defaults_of_pve(kind: GuestKind) -> Mapping[str, Yaml]:
    """Return the defaults in the table of options, as a manifest writes them."""
    defaults: dict[str, Yaml] = {}
    for field, (key, value_format) in manifest_keys.SHARED[kind].items():
        option, _, part = field.partition(".")
        rule = rule_for(kind, option)
        if rule is None or not rule.exports_default:
            continue
        default = rule.property_defaults.get(part) if part else rule.default
        if default:
            defaults[key] = value_format.read(str(default))
    return defaults


def _missing(full: Mapping[str, Yaml], base: Base) -> Iterator[tuple[Path, Yaml]]:
    """Yield the path of each inherited value that the guest does not have, with the default."""
    defaults = defaults_of(full)
    for path in base.labels:
        is_of_guest = path[0] in _OF_GUEST or path_text(path[:2]) in _OF_GUEST
        if is_of_guest and not merge.overrides(full, path):
            yield path, defaults.get(path_text(path))


def removable_part(path: Path, full: Mapping[str, Yaml]) -> Path:
    """Return the largest part with ``path`` that the guest lacks, and that can be ``none``."""
    model: type[ManifestModel] | None = ServiceSpec
    for depth, key in enumerate(path, start=1):
        if model is None:
            break
        is_removable = issubclass(model, OptionsModel) and key in model.removable
        if is_removable and not merge.overrides(full, path[:depth]):
            return path[:depth]
        fields = (field for field in model.model_fields.values() if field.alias == key)
        model = _model_in(field.annotation for field in fields)
    return ()


def _model_in(types: Iterable[object]) -> type[ManifestModel] | None:
    """Return the mapping that is one of these types, or part of one."""
    for one in types:
        is_model = isinstance(one, type) and issubclass(one, ManifestModel)
        if found := cast("type[ManifestModel]", one) if is_model else _model_in(get_args(one)):
            return found
    return None


def _has_meaning(key: str, base: Base) -> bool:
    """Return whether an empty list means something else than no list."""
    return key in base.spec or key not in _LISTS


def _different(full: Mapping[str, Yaml], base: Mapping[str, Yaml]) -> dict[str, Yaml]:
    own: dict[str, Yaml] = {}
    for key, value in full.items():
        below = base.get(key)
        if isinstance(value, dict) and isinstance(below, dict) and key != "source":
            inner = _different(value, below)
            if inner:
                own[key] = inner
        elif key not in base or not is_same(value, below):
            own[key] = value
    return own


def means_same(path: Path, own: Yaml, inherited: Yaml) -> bool:
    """Return whether a service gets the same from the inherited value as from its own one."""
    if path == ("agent",) and isinstance(own, bool):
        return own is value_at(inherited, ("enabled",))
    if path == ("tags",) and isinstance(own, list) and isinstance(inherited, list):
        # PVE sorts tags, and writes them in lower case.
        return {str(tag).lower() for tag in own} == {str(tag).lower() for tag in inherited}
    return _is_same_throughout(own, inherited)


def _is_same_throughout(own: Yaml, inherited: Yaml) -> bool:
    if isinstance(own, list) and isinstance(inherited, list):
        return len(own) == len(inherited) and all(
            map(_is_same_throughout, own, inherited, strict=True)
        )
    if isinstance(own, dict) and isinstance(inherited, dict):
        pairs = (_is_same_throughout(value, inherited[key]) for key, value in own.items())
        return own.keys() == inherited.keys() and all(pairs)
    return is_same(own, inherited)


def is_same(one: Yaml, other: Yaml) -> bool:
    """Return whether two values have the same meaning: ``2048MiB`` is ``2GiB``."""
    if isinstance(one, str) and isinstance(other, str):
        try:
            return one == other or parse_size(one) == parse_size(other)
        except ValueError:
            return False
    return type(one) is type(other) and one == other
