"""Describe what a guest needs from a node to start there."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import field

from qlop.model.guest import hotplug, node_device
from qlop.model.guest.device import is_cloud_init_drive
from qlop.model.guest.guest import Disk, GuestKind, Properties
from qlop.model.guest.node_device import Device, Options
from qlop.model.ids import NodeName, StorageId
from qlop.model.value_class import value_class

_V2 = "popcnt pni sse4_1 sse4_2 ssse3"
_V3 = f"{_V2} aes avx avx2 bmi1 bmi2 f16c fma abm movbe xsave"
_CPU_TYPES = {
    **dict.fromkeys(("host", "max", "kvm64", "kvm32", "qemu64", "qemu32"), ""),
    "x86-64-v2": _V2,
    "x86-64-v2-AES": f"{_V2} aes",
    "x86-64-v3": _V3,
    "x86-64-v4": f"{_V3} avx512f avx512bw avx512cd avx512dq avx512vl",
}
"""The flags of each type (PVE/QemuServer/CPUConfig.pm). Only QEMU knows those of other types."""

_LINUX_FLAGS = frozenset({"aes", "pcid", "pdpe1gb"})
"""The additional flags that have the same name on the node."""

_GUEST_FLAGS = re.compile(
    r"(?:avx|amx|sse|ssse|bmi|xsave|sha_|3dnow|movdir).*|abm|adx|aes|clflushopt|clwb|clzero|cx16|f16c"
    r"|fma4?|fsgsbase|gfni|hle|invpcid|la57|lahf_lm|movbe|mpx|nx|pcid|pclmulqdq|pdpe1gb|pku|pni|popcnt"
    r"|rdpid|rdrand|rdseed|rdtscp|rtm|serialize|smap|smep|svm|tbm|tsxldtrk|vaes|vmx|vpclmulqdq|xop"
)
"""The instructions and modes on which a running guest may rely.

The other flags of /proc/cpuinfo are about power, firmware, virtualization and mitigations. They differ
between equal processors, and each kernel adds some.
"""

_MACHINE_VERSION = re.compile(r"\d+\.\d+(?:\+pve\d+)?")


@value_class
class StartNeeds:
    """The needs of a guest, without its memory and space."""

    options: Options = field(default_factory=dict)
    home: NodeName | None = None
    """The node of an existing guest. None if no guest has tried these values."""
    runs: bool = False
    """Whether it needs its devices for itself."""
    ties: Sequence[str] = ()
    """Its devices and directories that only ``home`` has."""
    mappings: Sequence[Device] = ()
    storages: Sequence[StorageId] = ()
    nics: Sequence[Properties] = ()
    volumes: Sequence[str] = ()
    """Snippets, ISO files and other volumes that must exist already."""
    cores: int = 0
    uses_kvm: bool = False
    cpu_flags: frozenset[str] = frozenset()
    has_other_cpu_flags: bool = False
    has_node_cpu: bool = False
    """Whether the VM gets the flags of the node on which it starts, except ``removed_cpu_flags``."""
    removed_cpu_flags: frozenset[str] = frozenset()
    is_cpu_tried: bool = False
    """Whether the guest runs with this CPU type on ``home``."""
    contents: Mapping[StorageId, str] = field(default_factory=dict)
    """The content type that each storage of its disks must allow."""
    machine_version: str = ""
    doubts: Sequence[str] = ()
    """Its settings that may work only on ``home``."""
    bridges_in_use: Collection[str] = ()
    """The bridges with which the guest runs on ``home``."""

    @property
    def tie_remedy(self) -> str:
        """Return how to free the guest from its first tie, which is an option or a path."""
        if self.ties[0].startswith("/"):
            return f"{node_device.PATH_HINT.capitalize()}."
        return "Use a shared storage or a resource mapping."

    @property
    def depends_on_cpu(self) -> bool:
        """Return whether some usual processors can't run the guest."""
        return bool(self.cpu_flags or self.has_other_cpu_flags or self.options.get("hugepages"))

    def usable(self, flags: Iterable[str]) -> set[str]:
        """Return those flags of its node that the guest can use while it runs."""
        if self.has_node_cpu:
            return set(filter(_GUEST_FLAGS.fullmatch, flags)) - self.removed_cpu_flags
        return set(self.cpu_flags.intersection(flags))


def of_hardware(kind: GuestKind, options: Options, disks: Sequence[Disk] | None) -> StartNeeds:
    """Return the needs that follow from options, and from drives if they are known."""
    is_vm, cpu = kind is GuestKind.VM, _properties(options, "cpu")
    uses_kvm = is_vm and options.get("kvm") != "0"
    model = cpu.get("cputype") or "kvm64"
    added = {flag[1:] for flag in cpu.get("flags", "").split(";") if flag.startswith("+")}
    removed = {flag[1:] for flag in cpu.get("flags", "").split(";") if flag.startswith("-")}
    if not uses_kvm or model == "host":  # PVE enforces no flag then.
        model = "host"
        added = set()
    if options.get("hugepages") == "1024":
        added.add("pdpe1gb")
    has_drive = disks is None or any(map(is_cloud_init_drive, disks))
    volumes = (
        *(_properties(options, "cicustom").values() if has_drive else ()),
        str(options.get("hookscript", "")),
        *(disk.volume for disk in disks or () if ":iso/" in disk.volume),
    )
    pinned = _MACHINE_VERSION.search(_properties(options, "machine").get("type", ""))
    return StartNeeds(
        options=options,
        mappings=node_device.mappings(options),
        storages=sorted({disk.storage for disk in disks or () if disk.storage is not None}),
        volumes=[volume for volume in volumes if ":" in volume],
        cores=hotplug.cores_of(options) if is_vm else 0,
        uses_kvm=uses_kvm,
        cpu_flags=(frozenset(_CPU_TYPES.get(model, "").split()) - removed)
        | (added & _LINUX_FLAGS),
        has_other_cpu_flags=model not in _CPU_TYPES or not added <= _LINUX_FLAGS,
        has_node_cpu=uses_kvm and model in {"host", "max"},
        removed_cpu_flags=frozenset(removed),
        # ``check_volume_storage_type`` (PVE/QemuServer.pm). PVE/LXC.pm mounts each subvolume.
        contents={
            disk.storage: "images" if is_vm else "rootdir"
            for disk in disks or ()
            if disk.storage and ":iso/" not in disk.volume and "subvol" not in disk.volume
        },
        machine_version=pinned[0] if pinned else "",
    )


def own_disks(disks: Iterable[Disk]) -> list[str]:
    """Return the volumes that PVE lists by their VMID. It makes a cloud-init drive at each start."""
    volumes = (disk.volume for disk in disks if disk.storage and not is_cloud_init_drive(disk))
    return sorted(one for one in volumes if node_device.owner_of(one) and ":iso/" not in one)


def is_among(volume: str, listed: Collection[str]) -> bool:
    """Return whether a list has a volume. The name of a linked clone may lack its base."""
    if volume in listed or not node_device.owner_of(volume):
        return volume in listed
    return re.split("[:/]", volume)[-1] in {re.split("[:/]", one)[-1] for one in listed}


def missed_page_mib(options: Options) -> int:
    """Return the size of which ``memory`` must be a multiple and is not, else 0.

    Each socket needs whole huge pages (``hugepages_topology``, PVE/QemuServer/Memory.pm).
    """
    if not options.get("hugepages") or "numa0" in options or "memory" in hotplug.features(options):
        return 0
    size = (1024 if options["hugepages"] == "1024" else 2) * hotplug.number(options, "sockets")
    return size if size and hotplug.number(options, "memory") % size else 0


def _properties(options: Options, key: str) -> Mapping[str, str]:
    found = options.get(key, "")
    return {} if isinstance(found, str) else found
