"""Find the devices that let a guest start only on its own node."""

from collections.abc import Mapping

from qlop.model.guest import node_device
from qlop.model.guest.guest import Properties
from qlop.model.guest.option import base_of


def ties_of_options(options: node_device.Options) -> dict[str, str]:
    """Return the options that are devices of the node, each with the change that frees the guest."""
    found = {}
    for key, value in sorted(options.items()):
        if node_device.is_raw(key, value):
            found[key] = "use a resource mapping that several nodes have, or remove the device"
        elif node_device.is_special_file(key, value) or (
            base_of(key) in {"serial", "parallel"} and value != "socket"
        ):
            found[key] = "remove the device"
    return found


def ties_of_disks(disks: Mapping[str, tuple[str, Properties]]) -> dict[str, str]:
    """Return the same for disks. ``disks`` has the volume and the properties of each slot."""
    return {
        slot: "empty the drive" if volume == "cdrom" else "use a volume of a storage"
        for slot, (volume, properties) in sorted(disks.items())
        if volume == "cdrom" or (volume.startswith("/") and properties.get("shared") != "1")
    }
