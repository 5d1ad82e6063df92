"""Complete the options of a guest that PVE creates without a template."""

from dataclasses import replace

from qlop.guests.config import combinations, drives
from qlop.model.desired.state import DesiredGuest, ImageSource
from qlop.model.guest.guest import GuestKind, OptionValue
from qlop.model.guest.option import base_of, merged
from qlop.model.guest.source_file import CLOUD_CPU, CLOUD_HARDWARE

_BUSES = ("ide", "scsi", "virtio", "sata")
"""PVE boots from the first disk in this order (``get_default_bootdevices``, PVE/QemuServer.pm)."""


def with_cloud_hardware(want: DesiredGuest) -> DesiredGuest:
    """Return a VM from an image by URL with the hardware of a template, where it declares none."""
    if not isinstance(want.source, ImageSource) or want.source.image is None:
        return want
    is_windows = drives.is_windows(want.options.get("ostype"))  # It has no driver for VirtIO.
    options: dict[str, OptionValue] = {**({} if is_windows else CLOUD_HARDWARE), **want.options}
    cpu = options.get("cpu", {})
    if not isinstance(cpu, str) and options.get("arch") != "aarch64":
        options["cpu"] = {"cputype": CLOUD_CPU, **cpu}
    return replace(want, options=options)


def completed_options(want: DesiredGuest) -> DesiredGuest:
    """Return the guest without empty options, and with its cloud-init slot and boot order."""
    options: dict[str, OptionValue] = {
        key: found
        for key, value in with_cloud_hardware(want).options.items()
        if (found := value if isinstance(value, str) else merged(want.kind, key, value, {}))
    }
    if want.kind is GuestKind.CONTAINER and any(disk.existing_volume for disk in want.disks):
        # PVE would mount the volume and unpack the archive into it. So it is attached afterwards,
        # which PVE refuses for a protected container.
        options.pop("protection", None)
        want = replace(want, disks=tuple(disk for disk in want.disks if not disk.existing_volume))
    image = drives.image_disk(want)
    if image is not None and not combinations.boot_order(options):
        slots = [disk.slot for disk in want.disks if disk.volume is None]
        first = min(
            (slot for slot in slots if base_of(slot) in _BUSES),
            key=lambda slot: (_BUSES.index(base_of(slot)), len(slot), slot),
        )
        if first != image.slot:
            options["boot"] = {"order": image.slot}
    return drives.with_cloud_init_slot(replace(want, options=options), None)
