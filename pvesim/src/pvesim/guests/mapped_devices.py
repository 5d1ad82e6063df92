"""Find the devices of a VM in the resource mappings, for its start and for its migration.

It follows ``check_local_resources`` (``PVE/QemuMigrate/Helpers.pm``), ``parse_hostpci`` and
``choose_hostpci_devices`` (``PVE/QemuServer/PCI.pm``) of qemu-server.
"""

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import drives
from pvesim.messages import TaskError
from pvesim.schema.params import ARRAY_SEPARATOR

_KINDS = {"hostpci": "pci", "usb": "usb", "virtiofs": "dir"}
_MISSING = {
    "pci": "PCI device mapping not found for '{name}'",
    "usb": "USB device mapping not found for '{name}'",
    "dir": "Directory ID {name} does not exist.",
}
_INVALID = {
    "pci": "PCI device mapping invalid (hardware probably changed): ",
    "usb": "USB Mapping invalid (hardware probably changed): ",
}
_FOLDERS = {"", "etc", "home", "mnt", "opt", "root", "srv", "tmp", "usr", "var"}
"""Top-level directories of each node."""


def of(guest: Guest) -> dict[str, tuple[str, str]]:
    """Return the kind and the name of the mapping of each option that has one."""
    return {
        key: (kind, name)
        for key, value in sorted(guest.config.items())
        if (kind := _KINDS.get(key.rstrip("0123456789")))
        and (name := drives.parse(value, "dirid").get("dirid" if kind == "dir" else "mapping"))
    }


def missing(world: World, guest: Guest, node: str) -> list[str]:
    """Return the options whose mapping has no device on a node."""
    return [key for key, mapping in of(guest).items() if not _entries(world, *mapping, node)]


def moves_live(world: World, kind: str, name: str) -> bool:
    """Return whether a VM can keep a device during a live migration."""
    return world.mappings.get(kind, {}).get(name, {}).get("live-migration-capable") == "1"


def check_at_start(world: World, guest: Guest) -> None:
    """Refuse the start without a device, or with a PCI device that a running VM has."""
    others = [
        mapping
        for other in world.guests.values()
        if other is not guest and other.node == guest.node and other.is_running
        for mapping in of(other).values()
    ]
    for key, (kind, name) in of(guest).items():
        entries = _entries(world, kind, name, guest.node)
        if not entries:
            raise TaskError(_MISSING[kind].format(name=name))
        for entry in entries:
            if text := complaint(world, kind, entry):
                raise TaskError(_INVALID.get(kind, "") + text)
        if (
            kind == "pci"
            and "mdev=" not in guest.config[key]
            and others.count((kind, name)) >= len(entries)
        ):
            raise TaskError(f"could not find a free device for '{key}'")


def complaint(world: World, kind: str, entry: dict[str, str]) -> str:
    """Return what is wrong with an entry on its own node (``assert_valid``)."""
    path = entry.get("path", "")
    if kind == "dir":
        return "" if path.split("/")[1] in _FOLDERS else f"Path {path} does not exist"
    node = world.nodes.get(entry["node"])
    if node is not None and entry.get("id") not in node.unplugged:
        return ""
    if kind == "usb":
        return f"usb device '{path or entry.get('id', '')}' not found"
    first = path.split(";")[0]
    return f"pci device '{first if '.' in first else first + '.0'}' not found"


def _entries(world: World, kind: str, name: str, node: str) -> list[dict[str, str]]:
    entries = world.mappings.get(kind, {}).get(name, {}).get("map", "").split(ARRAY_SEPARATOR)
    return [one for entry in entries if (one := drives.parse(entry, "")).get("node") == node]
