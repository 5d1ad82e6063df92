"""Map the keys of manifests to the options of PVE, with the format of each value.

The tables work in both directions: ``convert`` converts manifests to options, ``export`` converts
the options of a guest to a manifest. ``cpu.flags`` in PVE is the property ``flags`` of the option
``cpu``. ``model/guest/manifest_keys.py`` has the tables that `qlop explain` needs too.
"""

from collections.abc import Mapping
from typing import Any

from qlop.manifest.schema.values import placeholder
from qlop.manifest.yaml.paths import put
from qlop.manifest.yaml.positions import Yaml
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.manifest_keys import TEXT, Format, Table
from qlop.model.guest.owner_mark import strip_mark


def _read_description(raw: str) -> Yaml:
    found = strip_mark(raw)
    is_text = found == found.encode(errors="ignore").decode()
    return found if found and is_text and placeholder.is_plain(found) else None


DESCRIPTION = Format(str, _read_description)
PATTERN = Format(str, lambda raw: raw if placeholder.is_plain(raw) else None)
"""Text that may have placeholders like ``{index}`` in a manifest."""

OWN: Mapping[GuestKind, Table] = {
    GuestKind.VM: {
        "name": ("guestName", TEXT),
        "description": ("description", DESCRIPTION),
        "cicustom.user": ("cloudInit.userData", PATTERN),
        "cicustom.vendor": ("cloudInit.vendorData", PATTERN),
        "cicustom.network": ("cloudInit.networkData", PATTERN),
        "cicustom.meta": ("cloudInit.metaData", PATTERN),
    },
    GuestKind.CONTAINER: {
        "hostname": ("guestName", TEXT),
        "description": ("description", DESCRIPTION),
    },
}
"""Options with another value for each guest, because manifests may have ``{index}`` in them."""


def to_options(values: dict[str, Any], table: Table) -> dict[str, str]:
    """Return the options or properties of PVE for the values of a manifest.

    A key that is ``none``, or below such a key, becomes an empty text.
    """
    found: dict[str, str] = {}
    for name, (key, value_format) in table.items():
        value: Any = values
        for step in key.split("."):
            value = value.get(step) if isinstance(value, dict) else value
        if value is not None:
            found[name] = "" if value == "" else value_format.write(value)
    return found


def from_options(
    properties: Mapping[str, str], table: Table, spec: dict[str, Yaml]
) -> frozenset[str]:
    """Add options or properties of PVE to the manifest ``spec``. Return those that don't fit."""
    rest = set(properties)
    for name, (key, value_format) in table.items():
        value = value_format.read(properties[name]) if name in properties else None
        if value is not None:
            put(spec, tuple(key.split(".")), value)
            rest.remove(name)
    return frozenset(rest)
