"""Describe the devices that a guest gets from its node: by a resource mapping, or raw."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple, override

from qlop.model.guest.guest import OptionValue, Properties
from qlop.model.guest.option import base_of

Options = Mapping[str, OptionValue]

_KINDS = {"hostpci": "pci", "usb": "usb", "virtiofs": "dir"}
"""The kinds of mappings, as in the paths of PVE, by the option that uses them."""
_NOUNS = {"pci": "PCI", "usb": "USB", "dir": "directory"}
_PCI_FUNCTIONS = 8
_ON_EACH_NODE = ("/dev/net/tun", "/dev/fuse", "/dev/kvm")
_OF_LINUX = (
    r"/dev/(net|kmsg|null|zero|full|u?random)|/proc(/.*)?|/sys(/fs/cgroup|/kernel/\w+)?"
    r"|/etc/localtime|(/usr)?/lib/modules"
)
"""Other paths that each node has."""
_MOUNTED = re.compile(r"^lxc\.mount\.entry = (/\S*)", re.MULTILINE)
PATH_HINT = "remove the lxc line, or write the nodes that have this path in spec.placement.nodes"
_OWNER = re.compile(r"(?:.*/)?(?:([0-9]{3,9})/|(?:vm|base|subvol|basevol)-([0-9]{3,9})-)[^/]*")
_OWNER_IN_PLUGIN = re.compile(r"pm-[0-9a-f]{8}_([0-9]{3,9})|vol-vm-([0-9]{3,9})-[^/]*")
"""The names of the storage plugins for LINSTOR and TrueNAS."""


class Device(NamedTuple):
    """A resource mapping by its name, or a raw device by its address."""

    kind: str
    name: str
    is_mapped: bool = True

    @override
    def __str__(self) -> str:
        return f"{_NOUNS[self.kind]} {'mapping' if self.is_mapped else 'device'} {self.name}"

    @property
    def path(self) -> str:
        """Return the path of a mapping in the permissions of PVE."""
        return f"/mapping/{self.kind}/{self.name}"


def mapping_of(key: str, value: OptionValue) -> Device | None:
    """Return the resource mapping that an option uses, None if it uses none."""
    if isinstance(value, str) or (kind := _KINDS.get(base_of(key))) is None:
        return None
    name = value.get("dirid" if kind == "dir" else "mapping")
    return Device(kind, name) if name else None


def mappings(options: Options) -> list[Device]:
    """Return the resource mappings of a guest."""
    return sorted(filter(None, (mapping_of(key, value) for key, value in options.items())))


def is_raw(key: str, value: OptionValue) -> bool:
    """Return whether an option is a USB or PCI device of the node, without a mapping."""
    if isinstance(value, str) or base_of(key) not in {"hostpci", "usb"}:
        return False
    return value.get("host", "").lower() not in {"", "spice"}


def is_special_file(key: str, value: OptionValue) -> bool:
    """Return whether an option gives a container a device file that not every node has."""
    if isinstance(value, str) or base_of(key) != "dev":
        return False
    return value.get("path") not in _ON_EACH_NODE


def exclusive(options: Options) -> Counter[Device]:
    """Return the devices that no other guest can use while this one runs, with their number."""
    return Counter(device for key, value in options.items() for device in _exclusive(key, value))


def _exclusive(key: str, value: OptionValue) -> Iterator[Device]:
    """Yield the devices of an option. Guests share directories and mediated devices."""
    if isinstance(value, str) or base_of(key) not in {"hostpci", "usb"} or value.get("mdev"):
        return
    host = value.get("host", "")
    if mapping := mapping_of(key, value):
        yield mapping
    elif base_of(key) == "hostpci":
        if not host:
            return
        for address in host.split(";"):
            card, _, function = address.removeprefix("0000:").partition(".")
            functions = [function] if function else range(_PCI_FUNCTIONS)
            for number in functions:
                yield Device("pci", f"{card}.{number}", is_mapped=False)
    elif "-" in host:  # A port. A node may have several devices with the same product id.
        yield Device("usb", host, is_mapped=False)


def owner_of(volume: str) -> int | None:
    """Return the VMID in the name of a volume. PVE deletes the volume with this guest."""
    name = volume.partition(":")[2]
    found = _OWNER.fullmatch(name) or _OWNER_IN_PLUGIN.fullmatch(name)
    return int(found[1] or found[2]) if found else None


# Find the devices that let a guest start only on its own node.


def ties_of_options(options: Options) -> dict[str, str]:
    """Return the options that are devices of the node, each with the change that frees the guest."""
    found = {}
    for key, value in sorted(options.items()):
        if is_raw(key, value):
            found[key] = "use a resource mapping that several nodes have, or remove the device"
        elif is_special_file(key, value) or (
            base_of(key) in {"serial", "parallel"} and value != "socket"
        ):
            found[key] = "remove the device"
    return found


def mounted_paths(options: Options) -> list[str]:
    """Return the paths that ``lxc`` lines mount from the node, and that another node may lack."""
    paths = {one.rstrip("/") or "/" for one in _MOUNTED.findall(str(options.get("lxc", "")))}
    return sorted(one for one in paths - {*_ON_EACH_NODE} if not re.fullmatch(_OF_LINUX, one))


def ties_of_disks(disks: Mapping[str, tuple[str, Properties]]) -> dict[str, str]:
    """Return the same for disks. ``disks`` has the volume and the properties of each slot."""
    return {
        slot: "empty the drive" if volume == "cdrom" else "use a volume of a storage"
        for slot, (volume, properties) in sorted(disks.items())
        if volume == "cdrom" or (volume.startswith("/") and properties.get("shared") != "1")
    }
