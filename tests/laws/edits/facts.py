"""Read what the simulated PVE holds as facts: ``{"cores": "4", "net0.tag": "30"}``.

A fact with PVE's default is left out. The words of a list are separated by semicolons.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache, lru_cache
from urllib.parse import unquote

from pvesim.core.engine import World
from pvesim.core.state import Guest, Kind
from pvesim.guests import drives
from pvesim.qemu.options import parse_net
from tests.laws.edits.cluster import FIRST
from tests.laws.edits.table import CONTAINER, ROWS, VM, Row

Facts = dict[str, str]

_FIRST_PROPERTY = {
    **dict.fromkeys(("drive#", "mp#", "rootfs", "efidisk0", "tpmstate0"), "file"),
    **dict.fromkeys(("ipconfig#", "cicustom", "features", "audio0", "spice_enhancements"), ""),
    "hostpci#": "host",
    "usb#": "host",
    "virtiofs#": "dirid",
    "dev#": "path",
    "cpu": "cputype",
    "agent": "enabled",
    "vga": "type",
    "rng0": "source",
    "watchdog": "model",
    "startup": "order",
    "boot": "legacy",
}
"""The options with properties, and the property that needs no name."""
_RECORDS = {"meta", "vmgenid", "smbios1", "lock", "parent", "autostart"}
"""Options that are no settings. PVE ignores ``autostart``, and qlop recognizes a boot by it."""
_MARK = re.compile(r"qlop/v1 .* index=(\d+) vmid=(\d+)")
_ROWS = {kind: {row.fact: row for row in rows} for kind, rows in ROWS.items()}


@dataclass(frozen=True)
class Seen:
    """A guest at one moment."""

    vmid: int
    index: int
    kind: str
    process: int | None
    now: Facts
    later: Facts
    """The facts after its next start, which applies the pending changes."""


def option_of(fact: str) -> str:
    return fact.partition(".")[0]


@cache
def general(fact: str) -> str:
    """Return a fact or an option as the table names it: ``net#.tag`` for ``net1.tag``."""
    fact = re.sub(r"^(scsi|virtio|sata|ide)\d+", "drive#", fact)
    return re.sub(r"^(net|ipconfig|mp|hostpci|usb|virtiofs|dev)\d+", r"\1#", fact)


def row_of(kind: str, fact: str) -> Row | None:
    return _ROWS[kind].get(general(fact))


def differing(one: Facts, other: Facts) -> list[str]:
    return sorted({fact for fact, _ in one.items() ^ other.items()})


def plain(kind: str, fact: str, value: str) -> str:
    """Return one spelling for all texts that mean the same. It is empty for the default."""
    if fact in {"tags", "hotplug"}:
        value = ";".join(sorted(set(re.split("[,; ]", value)) - {"qlop", ""}))
    elif fact in {"nameserver", "searchdomain"}:
        value = value.replace(" ", ";")
    elif fact.startswith("lxc."):
        value = "\n".join(dict.fromkeys(value.split("\n")))
    elif fact in {"cipassword", "env.TOKEN"}:
        value = value and "set"
    row = row_of(kind, fact)
    return "" if row is not None and value == row.default else value


def _properties(kind: str, option: str, text: str) -> Facts | None:
    if general(option) == "net#":
        found = dict(parse_net(text)) if kind == VM else drives.parse(text, "name")
        found["mac"] = found.pop("macaddr" if kind == VM else "hwaddr", "")
        return found | {"type": ""}
    if option == "env":
        pairs = (one.partition("=") for one in text.split("\0"))
        return {name: value for name, _, value in pairs if not name.startswith("QLOP_")}
    if general(option) not in _FIRST_PROPERTY:
        return None
    found = drives.parse(text, _FIRST_PROPERTY[general(option)])
    if ":" in found.get("file", ""):
        found["storage"] = found["file"].partition(":")[0]
    if found.get("media") == "cdrom":
        found["size"] = ""
    return {"model": "i6300esb"} | found if option == "watchdog" else found


@lru_cache(maxsize=4096)
def _of_option(kind: str, option: str, text: str) -> Facts:
    if option == "description":
        text = re.sub(r"(?m)^(<!-- qlop-(was|booted) |qlop/v1 ).*", "", text)
    elif option == "sshkeys":
        text = unquote(text).strip().replace("\n", ";")
    found = {option: text.strip()}
    if (properties := _properties(kind, option, text)) is not None:
        found = {f"{option}.{name}": value for name, value in properties.items()}
    return {fact: same for fact, value in found.items() if (same := plain(kind, fact, value))}


def of_config(kind: str, config: Mapping[str, str]) -> Facts:
    found: Facts = {}
    for option, text in config.items():
        if option not in _RECORDS:
            found |= _of_option(kind, option, text)
    return found


def _seen(world: World, guest: Guest, index: int) -> Seen:
    kind = VM if guest.kind is Kind.QEMU else CONTAINER
    more = {"pool": world.access.vm_pool.get(guest.vmid, "")}
    now = later = of_config(kind, guest.config | more)
    if guest.pending or guest.deletes:
        kept = {key: text for key, text in guest.config.items() if key not in guest.deletes}
        later = of_config(kind, kept | guest.pending | more)
    return Seen(guest.vmid, index, kind, guest.run and guest.run.pid, now, later)


def guests(world: World) -> dict[int, Seen]:
    """Return the guests of the service, also those that were replaced."""
    return {
        vmid: _seen(world, guest, int(mark[1]))
        for vmid, guest in world.guests.items()
        if vmid >= FIRST and (mark := _MARK.search(guest.config.get("description", "")))
    }
