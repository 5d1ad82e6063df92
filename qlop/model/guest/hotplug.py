"""Describe what PVE can add to a running VM.

The facts are from qemu-server: ``vmconfig_hotplug_pending`` and ``qemu_cpu_hotplug`` in
PVE/QemuServer.pm, ``config`` and ``foreach_dimm`` in PVE/QemuServer/Memory.pm.
"""

import re
from collections.abc import Mapping

from qlop.model.guest.guest import OptionValue
from qlop.model.guest.option import base_of
from qlop.model.guest.option_table import VM_RULES
from qlop.model.units import MIB, format_size

Options = Mapping[str, OptionValue]

SIZE_OPTIONS = frozenset({"hotplug", "memory", "hugepages", "sockets", "cores", "ostype"})
"""The options of a running VM that decide what PVE can add to it."""

FIXED_MIB = 1024
"""The memory of a VM with memory hotplug that is not in modules."""

FIRST_MODULE_MIB = 512
MODULES_OF_ONE_SIZE = 32
"""After this number of memory modules, their size doubles."""

_FEATURES = {
    "memory": "memory",
    "vcpus": "cpu",
    "scsi": "disk",
    "virtio": "disk",
    "net": "network",
    "usb": "usb",
}
_USB_SYSTEMS = ("l26", "win8", "win10", "win11")
_USB_MACHINE = (7, 1)
"""PVE plugs USB devices only into these systems, from this version of the machine on."""
_VERSION = re.compile(r"-(\d+)\.(\d+)")
_AGAINST_MEMORY_HOTPLUG = re.compile(r"(?:numa|virtiofs)\d+")


def features(options: Options) -> frozenset[str]:
    """Return the words in the option ``hotplug``."""
    return frozenset(str(options.get("hotplug") or VM_RULES["hotplug"].default).split(",")) - {"0"}


def feature_for(key: str) -> str:
    """Return the word in ``hotplug`` that an option or a new device needs. Empty for others."""
    return _FEATURES.get(base_of(key), "")


def can_plug(feature: str, options: Options) -> bool:
    """Return whether PVE makes a change of this kind while the VM runs."""
    return feature in features(options) and (feature != "usb" or has_new_usb(options))


def has_new_usb(options: Options) -> bool:
    """Return whether a VM gets the USB controller for hotplug and more than five devices."""
    pinned = _VERSION.search(str(options.get("machine", "")))
    is_recent = pinned is None or (int(pinned[1]), int(pinned[2])) >= _USB_MACHINE
    return options.get("ostype") in _USB_SYSTEMS and is_recent


def number(options: Options, key: str) -> int:
    """Return the number in an option of a VM, or its default."""
    value = str(options.get(key, ""))
    return int(value if value.isdecimal() else str(VM_RULES[key].default))


def cores_of(options: Options) -> int:
    """Return the number of processor cores of a VM, including those that are not plugged in."""
    return number(options, "sockets") * number(options, "cores")


def plugged_mib(options: Options) -> int:
    """Return ``memory``, rounded up to whole memory modules."""
    total, module = FIXED_MIB, FIRST_MODULE_MIB
    if options.get("hugepages") == "1024":
        total, module = FIXED_MIB * number(options, "sockets"), 1024
    while (missing := number(options, "memory") - total) > 0:
        total += min(MODULES_OF_ONE_SIZE, -(-missing // module)) * module
        module *= 2
    return total


def memory_conflict(options: Options) -> str:
    """Return the option that makes memory hotplug impossible, empty text if there is none."""
    return min(filter(_AGAINST_MEMORY_HOTPLUG.fullmatch, options), default="")


def memory_requirements(options: Options) -> list[str]:
    """Return the lines of a manifest without which a VM with memory hotplug does not start."""
    lines = [] if options.get("numa") == "1" else ["cpu.numa: true"]
    if plugged_mib(options) != number(options, "memory"):
        lines.append(f"memory: {format_size(plugged_mib(options) * MIB)}")
    return lines
