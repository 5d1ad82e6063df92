"""The schema of devices: PCI, USB, shared folders, CD drives, audio, and those of containers.

The patterns are from ``PVE/QemuServer/{PCI,USB,Virtiofs}.pm`` (qemu-server) and
``PVE/LXC/Config.pm`` (pve-container).
"""

import re
from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel, OptionsModel, keys
from qlop.manifest.schema.values import field_types, pve_limits
from qlop.manifest.schema.values.field_types import Formatted, Matching
from qlop.manifest.schema.values.value_formats import invalid_value

_PCI = r"([a-f0-9]{4,}:)?[a-f0-9]{2}:[a-f0-9]{2}(\.[a-f0-9])?"
_USB = r"(0x)?[0-9A-Fa-f]{4}:(0x)?[0-9A-Fa-f]{4}|\d+-\d+(\.\d+)*|spice"
_CORES = r"^\d+(-\d+)?(,\d+(-\d+)?)*$"
_VLANS = r"^\d{1,4}(-\d{1,4})?$"
_LXC_LINE = r"^(lxc\.[a-z0-9_.-]+)(:| *=).*$"
_LXC_KEYS = re.compile(
    r"lxc\.((cgroup2?|prlimit|net)\..+|apparmor\.(profile|allow_incomplete|allow_nesting|raw)"
    r"|selinux\.context|include|arch|uts\.name|signal\.(halt|reboot|stop)|pty\.max|tty\.max"
    r"|init\.(cmd|cwd|uid|gid|groups)|console\.(logfile|path)|devtty\.dir|autodev|kmsg|idmap|group"
    r"|mount\.(fstab|entry|auto)|rootfs\.mount|cap\.(drop|keep)|log\.(level|file)"
    r"|seccomp\.(profile|notify\.proxy|notify\.cookie)|start\.(auto|delay|order)"
    r"|hook\.(autodev|pre-start|pre-mount|mount|start|stop|post-stop|clone|destroy|version)"
    r"|environment(\.hooks)?|sysctl\.fs\.mqueue"
    r"|sysctl\.kernel\.(msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced))"
)
"""PVE ignores lines with other keys (``is_valid_lxc_conf_key``)."""


def _one_line(value: object) -> str:
    """Return a text that can be part of a command for root."""
    if not isinstance(value, str) or not value.isprintable() or not value.strip():
        raise invalid_value(
            "malformed", "expected one line of text", "remove tabs and line breaks"
        )
    return value


def _lxc_line(value: object) -> str:
    found = re.fullmatch(_LXC_LINE, _one_line(value)) if isinstance(value, str) else None
    if found is None:
        hint = "write it with =, like lxc.cgroup2.devices.allow = c 10:200 rwm"
        raise invalid_value("malformed", "expected a line of LXC's configuration", hint)
    if not _LXC_KEYS.fullmatch(found[1]):
        hint = "correct the key: see `man lxc.container.conf`"
        raise invalid_value("malformed", f"PVE does not accept the key {found[1]}", hint)
    return found[0]


def _cores(value: object) -> str:
    text = str(value)
    ranges = ([*map(int, part.split("-"))] for part in text.split(","))
    if not re.fullmatch(_CORES, text) or any(one != sorted(one) for one in ranges):
        raise invalid_value("malformed", "expected a list of cores", "write it like 0-3,8")
    return text


def _trunk(value: object) -> int | str:
    text = str(value)
    if not re.fullmatch(_VLANS, text):
        raise invalid_value("malformed", "expected a VLAN or a range", "write it like 5 or 10-20")
    vlans = [1, *map(int, text.split("-")), pve_limits.VLAN_MAX]
    if vlans != sorted(vlans):
        message = f"VLANs must be between 1 and {pve_limits.VLAN_MAX}, the lower one first"
        raise invalid_value("out-of-range", message)
    return text if "-" in text else int(text)


Arguments = Annotated[str, Formatted(_one_line, (("type", "string"),))]
LxcLine = Annotated[str, Formatted(_lxc_line, (("type", "string"), ("pattern", _LXC_LINE)))]
Cores = Annotated[str, Formatted(_cores, (("type", ("integer", "string")), ("pattern", _CORES)))]
Trunk = Annotated[
    int | str, Formatted(_trunk, (("type", ("integer", "string")), ("pattern", _VLANS)))
]
VendorName = Annotated[str, Matching(r"^[a-zA-Z0-9]{1,12}$", "name: up to 12 letters and digits")]
_MappingName = Annotated[str, Matching(r"^[a-zA-Z][a-zA-Z0-9_-]+$", "name of a mapping")]
_HexId = Annotated[str, Matching(r"^0x[0-9a-fA-F]{4}$", "id ('0x10de', in quotes)")]
_SLOT = "Slot; by default `{}0` for the first of the list and so on."


class PciDevice(OptionsModel):
    """A PCI device of the node: either `mapping` or `host`."""

    removable = keys("romfile mdev vendorId deviceId subVendorId subDeviceId")

    slot: (
        Annotated[str, Matching(r"^hostpci(\d|1[0-5])$", "slot: hostpci0 to hostpci15")] | None
    ) = Field(None, description=_SLOT.format("hostpci"))
    mapping: _MappingName | None = Field(None, description="Name of a PCI mapping in PVE.")
    host: Annotated[str, Matching(f"^{_PCI}(;{_PCI})*$", "PCI address (0000:01:00.0)")] | None = (
        Field(
            None,
            description="The PCI address on the node. To pass all functions of the device, leave"
            " out the ending `.0`. Only root@pam can set this, not an API token.",
        )
    )
    pcie: bool | None = Field(None, description="PCI Express; requires `machine: q35`.")
    primary_gpu: bool | None = Field(None, description="The primary graphics card (`x-vga`).")
    rombar: bool | None = Field(None, description="The guest sees the ROM; `true` by default.")
    romfile: Annotated[str, Matching(r"^[!-+\--:<>-~]+$", "name of a file")] | None = Field(
        None,
        description="A ROM in `/usr/share/kvm`. Only root@pam can set this, not an API token.",
    )
    legacy_igd: bool | None = Field(None, description="Legacy mode of Intel's graphics.")
    mdev: Annotated[str, Matching(r"^[\w-]+$", "type of a mediated device")] | None = Field(
        None, description="Type of a mediated device, which several guests can share."
    )
    driver: Literal["vfio", "keep"] | None = Field(None, description="Driver on the node.")
    vendor_id: _HexId | None = Field(None, description="Vendor id that the guest sees.")
    device_id: _HexId | None = Field(None, description="Device id that the guest sees.")
    sub_vendor_id: _HexId | None = Field(
        None, description="Subsystem vendor id that the guest sees."
    )
    sub_device_id: _HexId | None = Field(
        None, description="Subsystem device id that the guest sees."
    )


class UsbDevice(ManifestModel):
    """A USB device of the node: either `mapping` or `host`."""

    slot: Annotated[str, Matching(r"^usb(\d|1[0-3])$", "slot: usb0 to usb13")] | None = Field(
        None, description=_SLOT.format("usb")
    )
    mapping: _MappingName | None = Field(None, description="Name of a USB mapping in PVE.")
    host: Annotated[str, Matching(f"^({_USB})$", "USB device (046d:c52b, 1-2, spice)")] | None = (
        Field(
            None,
            description="`spice`, or a raw device: its id (`046d:c52b`) or its port (`1-2`). Only"
            " root@pam can set a raw device, not an API token.",
        )
    )
    usb3: bool | None = Field(None, description="USB 3, for machines before version 7.1.")


class Virtiofs(ManifestModel):
    """A directory of the node that the VM can mount, from PVE 8.4."""

    slot: Annotated[str, Matching(r"^virtiofs\d$", "slot: virtiofs0 to virtiofs9")] | None = Field(
        None, description=_SLOT.format("virtiofs")
    )
    mapping: _MappingName = Field(
        description="Name of a directory mapping in PVE. It is also the tag for `mount`."
    )
    cache: Literal["auto", "always", "metadata", "never"] | None = Field(
        None, description="Cache policy."
    )
    direct_io: bool | None = Field(None, description="Pass direct I/O on to the node.")
    expose_xattr: bool | None = Field(None, description="Support extended attributes.")
    expose_acl: bool | None = Field(None, description="Support access control lists.")


class CdDrive(OptionsModel):
    """A CD drive."""

    removable = keys("iso")

    slot: Annotated[
        str,
        Matching(
            r"^(scsi([12]?\d|30)|sata[0-5]|ide[0-3])$",
            "slot: ide0 to ide3, sata0 to sata5, scsi0 to scsi30",
        ),
    ] = Field(description="Bus and number: `ide0`.")
    iso: (
        Annotated[str, Matching(r"^[a-zA-Z][\w.-]*:iso/[^,=\t\n]+$", "ISO file (local:iso/x.iso)")]
        | None
    ) = Field(
        None,
        description="The medium; `none` ejects it. Without this key, qlop does not change the medium.",
    )


class Audio(ManifestModel):
    """A sound card."""

    device: Literal["ich9-intel-hda", "intel-hda", "AC97"] = Field(description="Model.")
    driver: Literal["spice", "none"] | None = Field(None, description="Where the sound goes.")


class Spice(ManifestModel):
    """Enhancements of SPICE. Only root@pam can set these, not an API token."""

    folder_sharing: bool | None = Field(None, description="Share a folder of the client.")
    video_streaming: Literal["off", "all", "filter"] | None = Field(
        None, description="Compress video streams."
    )


class ContainerDevice(OptionsModel):
    """A device file of the node. Only root@pam can set this, not an API token."""

    removable = keys("uid gid mode")

    slot: (
        Annotated[str, Matching(r"^dev([1-9]?\d|1\d\d|2[0-4]\d|25[0-5])$", "slot: dev0 to dev255")]
        | None
    ) = Field(None, description=_SLOT.format("dev"))
    path: field_types.HostPath = Field(description="The file: `/dev/dri/renderD128`.")
    uid: int | None = Field(None, ge=0, description="Its owner in the container.")
    gid: int | None = Field(None, ge=0, description="Its group in the container.")
    mode: Annotated[str, Matching(r"^0[0-7]{3}$", "mode ('0660', in quotes)")] | None = Field(
        None, description="Its access mode: `'0660'`."
    )
    read_only: bool | None = Field(None, description="Not writable (`deny-write`).")
