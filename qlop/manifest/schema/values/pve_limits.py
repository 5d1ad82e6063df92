"""Limits of PVE, so that errors are found before PVE refuses a request.

Choices and ranges are from the API schema of PVE 9.1 (``POST /nodes/{node}/qemu`` and ``…/lxc``),
and a test compares them. The numbers of disks on each bus are from ``PVE/QemuServer/Drive.pm``
(qemu-server). The formats of names are from ``PVE/JSONSchema.pm`` (pve-common).
"""

from typing import Literal

VMID_MIN = 100
VMID_MAX = 999_999_999
VLAN_MAX = 4094
VM_MTU_MAX = 65_520
CONTAINER_MTU_MIN = 64
CONTAINER_MTU_MAX = 65_535
VM_CPU_LIMIT_MAX = 128
CONTAINER_CPU_LIMIT_MAX = 8192
VM_CPU_UNITS_MAX = 262_144
CONTAINER_CORES_MAX = 8192
QUEUES_MAX = 64
MEMORY_MIN_MIB = 16
DISPLAY_MEMORY_MIN_MIB = 4
DISPLAY_MEMORY_MAX_MIB = 512
CONTAINER_TTY_MAX = 6
DESCRIPTION_MAX = 8192
SERIAL_PORTS = 4

SSH_KEY_PATTERN = (
    r'^(?:[A-Za-z](?:[A-Za-z0-9,=-]|"(?:[^"\\\n]|\\.)*")* )??'
    r"(ssh-(?:rsa|ed25519|dss)|ecdsa-sha2-[a-z0-9-]+|sk-[a-z0-9@.-]+) ([A-Za-z0-9+/=]+)(?: .*)?$"
)
"""A line of ``authorized_keys``: options, the type, the key and a comment."""

MARK_ROOM = 400
"""Characters of a description that are reserved for the owner mark."""

BUS_SLOTS = {"scsi": 31, "virtio": 16, "sata": 6, "ide": 4}
"""Number of disks on each bus."""


BUSES_WITHOUT = {"iothread": {"sata", "ide"}, "readOnly": {"sata", "ide"}, "ssd": {"virtio"}}
"""Settings of a disk, with the buses that don't support them."""

Bus = Literal["scsi", "virtio", "sata", "ide"]
Bios = Literal["seabios", "ovmf"]
Cache = Literal["none", "writethrough", "writeback", "unsafe", "directsync"]
DiskFormat = Literal["raw", "qcow2", "vmdk"]
Aio = Literal["native", "threads", "io_uring"]
ScsiController = Literal[
    "lsi", "lsi53c810", "virtio-scsi-pci", "virtio-scsi-single", "megasas", "pvscsi"
]
NicModel = Literal[
    "virtio",
    "e1000",
    "e1000-82540em",
    "e1000-82544gc",
    "e1000-82545em",
    "e1000e",
    "i82551",
    "i82557b",
    "i82559er",
    "ne2k_isa",
    "ne2k_pci",
    "pcnet",
    "rtl8139",
    "vmxnet3",
]
VmOs = Literal[
    "other",
    "wxp",
    "w2k",
    "w2k3",
    "w2k8",
    "wvista",
    "win7",
    "win8",
    "win10",
    "win11",
    "l24",
    "l26",
    "solaris",
]
ContainerOs = Literal[
    "debian",
    "devuan",
    "ubuntu",
    "centos",
    "fedora",
    "opensuse",
    "archlinux",
    "alpine",
    "gentoo",
    "nixos",
    "unmanaged",
]
GuestOs = Literal[VmOs, ContainerOs]
Display = Literal[
    "cirrus",
    "qxl",
    "qxl2",
    "qxl3",
    "qxl4",
    "none",
    "serial0",
    "serial1",
    "serial2",
    "serial3",
    "std",
    "virtio",
    "virtio-gl",
    "vmware",
]
Keyboard = Literal[
    "da", "de", "de-ch", "en-gb", "en-us", "es", "fi", "fr", "fr-be", "fr-ca", "fr-ch", "hu", "is",
    "it", "ja", "lt", "mk", "nl", "no", "pl", "pt", "pt-br", "sl", "sv", "tr",
]  # fmt: skip
EfiType = Literal["2m", "4m"]
TpmVersion = Literal["v1.2", "v2.0"]
RngSource = Literal["/dev/urandom", "/dev/random", "/dev/hwrng"]
WatchdogModel = Literal["i6300esb", "ib700"]
WatchdogAction = Literal["reset", "shutdown", "poweroff", "pause", "debug", "none"]
Hotplug = Literal["network", "disk", "usb", "cpu", "memory", "cloudinit"]
CloudInitType = Literal["nocloud", "configdrive2", "opennebula"]
Architecture = Literal["amd64", "i386", "arm64", "armhf", "riscv32", "riscv64"]
ConsoleMode = Literal["shell", "console", "tty"]
MountOption = Literal["discard", "lazytime", "noatime", "nodev", "noexec", "nosuid"]

LABEL_LENGTH_MAX = 63
LABEL_PATTERN = r"^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$"
"""A DNS label (RFC 1123) in lower case, for the names of services."""
DNS_NAME_PATTERN = (
    r"^([a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?\.)*[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?$"
)
SNAPSHOT_PATTERN = r"^[a-zA-Z][a-zA-Z0-9_-]{1,39}$"
RESERVED_SNAPSHOTS = frozenset({"current", "pending"})
MAC_PATTERN = r"^[0-9a-fA-F][02468aceACE](:[0-9a-fA-F]{2}){5}$"
"""Unicast only: PVE refuses a MAC whose group bit is set."""
TIME_ZONE_PATTERN = r"^[A-Za-z0-9_+-]+(/[A-Za-z0-9_+-]+)*$"
