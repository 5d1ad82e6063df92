"""The options that people edit, as PVE and as a manifest write them."""

from functools import lru_cache

import yaml

from pvesim.core.state import Guest
from tests.laws.edits import manifests
from tests.laws.edits.adopted import WITH_CLOUD_INIT

UNSET = "0"
"""The value of an option that PVE lacks, and of a key that a manifest lacks."""

_ADDRESSES = [f"10.10.20.{host}/24" for host in (114, 214, 215)]
OPTIONS = {
    "memory": ("memory", {"1024": "1GiB", "2048": "2GiB", "3072": "3GiB", "4096": "4GiB"}),
    "cores": ("cpu.cores", {"1": 1, "2": 2, "3": 3, "4": 4}),
    "onboot": ("onBoot", {"0": False, "1": True}),
    "protection": ("protection", {"1": True, "0": False}),
    "tags": ("tags", {"prod": ["prod"], "ward": ["ward"]}),
    "startup": ("startup.order", {"order=2": 2, "order=3": 3}),
    "ipconfig0": (
        "networks.0.address",
        {f"ip={address},gw=10.10.20.1": address for address in _ADDRESSES},
    ),
}
"""The key of each option, and how a manifest writes its values."""
NEED_START = ("memory", "cores", "ipconfig0")
"""A running VM gets these only at its next start."""
_OWN_TAG = "qlop"


def of_guest(name: str) -> list[str]:
    return [option for option in OPTIONS if option != "ipconfig0" or name == WITH_CLOUD_INIT]


@lru_cache(maxsize=256)
def _spec_in(manifest: str) -> manifests.Spec:
    return yaml.load(manifest, yaml.CSafeLoader)["spec"]


def is_named(manifest: str, option: str) -> bool:
    return manifests.value_at(_spec_in(manifest), OPTIONS[option][0]) is not None


def in_manifest(manifest: str, option: str) -> str:
    """Return the value of an option in the text of a manifest, as PVE would write it."""
    key, values = OPTIONS[option]
    written = manifests.value_at(_spec_in(manifest), key)
    if written is None:
        return UNSET
    for in_pve, in_yaml in values.items():
        if in_yaml == written:
            return in_pve
    if option == "tags":
        return comparable(option, ";".join(written))
    return str(written)


def in_guest(guest: Guest, option: str) -> str:
    """Return the value of an option in PVE, also if it is still pending."""
    return comparable(option, guest.pending.get(option, guest.config.get(option, UNSET)))


def comparable(option: str, value: str) -> str:
    """Return a value of PVE in one spelling, and without the tag that qlop adds by itself."""
    if option == "startup" and value.isdecimal() and value != UNSET:
        return f"order={value}"  # PVE reads both: pve_parse_startup_order in PVE/JSONSchema.pm.
    if option != "tags":
        return value
    return ";".join(tag for tag in value.split(";") if tag != _OWN_TAG) or UNSET


def in_dialog(guest: Guest, option: str, value: str) -> str:
    """Return what the GUI sends for a value. People leave the tag of qlop where it is."""
    if option == "tags" and _OWN_TAG in guest.config.get("tags", "").split(";"):
        return f"{value};{_OWN_TAG}"
    return value
