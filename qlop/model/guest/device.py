"""Format disks and NICs as PVE accepts them."""

import re
from collections.abc import Mapping

from qlop.model.guest.guest import Disk, GuestKind, OptionValue, Properties
from qlop.model.guest.option import render_properties
from qlop.model.guest.option_table import options_where
from qlop.model.ids import VmId
from qlop.model.units import GIB, MIB, format_size

UPGRADE_OPTION = "ciupgrade"
"""Unless it is 0, cloud-init upgrades all packages at the first boot of each new instance."""

CLOUD_INIT_VOLUME = "cloudinit"
"""The ``DesiredDisk.volume`` of a cloud-init drive, which PVE creates."""

NO_MEDIUM, ANY_MEDIUM = "none", "any"
"""The ``DesiredDisk.volume`` of an empty CD drive, and of one that keeps its medium."""

ROUNDING_BYTES = 4 * MIB
"""A storage rounds a size up by less than this: LVM to extents of 4 MiB, ZFS and Ceph to 1 MiB."""

CLOUD_INIT_KEYS = options_where(lambda rule: rule.in_cloud_init)
"""Options that PVE writes to the cloud-init drive, besides ``ipconfigN`` and ``netN``
(``PVE::QemuServer::cloudinit_pending_properties``)."""


def is_cloud_init_drive(disk: Disk) -> bool:
    """Return whether a disk is a cloud-init drive."""
    return disk.is_cdrom and CLOUD_INIT_VOLUME in disk.volume


def template_of(volume: str) -> VmId | None:
    """Return the template that a linked clone needs. On LVM-thin, a clone needs none."""
    found = re.search(r"[:/]base(?:vol)?-([0-9]{1,9})-[^/]*/", volume)
    return VmId(int(found[1])) if found else None


def is_cloud_init(key: str) -> bool:
    """Return whether PVE writes this option of a VM to its cloud-init drive."""
    return key in CLOUD_INIT_KEYS or key.startswith(("ipconfig", "net"))


def nic_text(kind: GuestKind, mac: str, properties: Properties) -> str:
    """Return the property string of a NIC. If ``mac`` is empty, PVE chooses one."""
    rest = dict(properties)
    if kind is GuestKind.CONTAINER:
        if mac:
            rest["hwaddr"] = mac
        return render_properties(rest)
    model = rest.pop("model", "virtio")
    head = f"{model}={mac}" if mac else model
    tail = render_properties(rest)
    return f"{head},{tail}" if tail else head


def disk_text(volume: str, size_bytes: int | None, properties: Properties) -> str:
    """Return the property string of a disk with an existing volume."""
    rest = dict(properties)
    if size_bytes is not None:
        rest["size"] = pve_size(size_bytes)
    tail = render_properties(rest)
    return f"{volume},{tail}" if tail else volume


def empty_slots(options: Mapping[str, str]) -> list[str]:
    """Return the slots of a VM for which these options make PVE allocate an empty disk."""
    return sorted(
        slot
        for slot, text in options.items()
        if re.fullmatch(r"(scsi|virtio|sata|ide)[0-9]+", slot)
        if re.match(r"[^/:=,]+:[0-9.]+(,|$)", text) and "import-from=" not in text
    )


def new_disk_text(storage: str, size_bytes: int, properties: Properties) -> str:
    """Return the property string of a disk for which PVE allocates a new volume.

    The size is a number of GiB, which may have a fraction (``NEW_DISK_RE`` in qemu-server's
    ``PVE/QemuServer/Drive.pm``). Ten digits are exact for MiB, to which PVE may round down.
    """
    gib = size_bytes / GIB
    amount = str(int(gib)) if gib == int(gib) else f"{gib:.10f}".rstrip("0")
    tail = render_properties(properties)
    return f"{storage}:{amount},{tail}" if tail else f"{storage}:{amount}"


def pve_size(size_bytes: int) -> str:
    """Return a size in PVE's format: ``32G`` (``format_size`` in ``PVE::JSONSchema``)."""
    return format_size(size_bytes).rstrip("iB")


def is_local_path(disk: Disk) -> bool:
    """Return whether the disk is a directory or device of the node, not a volume of a storage."""
    return disk.volume.startswith("/")


def mount_path(properties: Properties) -> str:
    """Return the path of a mount point without needless slashes, empty for other disks."""
    return "".join(f"/{part}" for part in properties.get("mp", "").split("/") if part)


def boot_order(options: Mapping[str, OptionValue]) -> list[str]:
    """Return the devices from which a VM boots."""
    boot = options.get("boot", "")
    return [] if isinstance(boot, str) else [*filter(None, boot.get("order", "").split(";"))]
