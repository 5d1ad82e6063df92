"""Map the options and network interfaces of PVE to the keys of manifests, with their formats."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from urllib.parse import quote

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import canonical_number
from qlop.model.guest.owner_mark import OWN_TAG
from qlop.model.units import MIB, format_size, format_span, parse_span

Value = bool | int | float | str | list["Value"] | dict[str, "Value"] | None
"""A value in a manifest."""

MAX_DIGITS = 15
"""Manifests can't have longer numbers."""


@dataclass(frozen=True, slots=True)
class Format:  # type: ignore[explicit-any]
    """The format of a value: ``write`` converts it for PVE, ``read`` converts it for a manifest.

    ``read`` returns None if a manifest can't have this value.
    """

    write: Callable[[Any], str]  # type: ignore[explicit-any]
    """The schema of the manifest has checked the type of the value."""
    read: Callable[[str], Value]


Row = tuple[str, Format]
"""A key of the manifest, and the format of its value."""

Table = Mapping[str, Row]
"""Rows by the name of the option or property in PVE."""


def _read_whole(raw: str) -> int | None:
    return int(raw) if raw.isdecimal() and len(raw) <= MAX_DIGITS else None


def _read_number(raw: str) -> Value:
    head, _, tail = raw.partition(".")
    if _read_whole(head) is None or (tail and _read_whole(tail) is None):
        return None
    return float(raw) if tail else int(head)


def _read_size(raw: str) -> Value:
    found = _read_whole(raw)
    return None if found is None else format_size(found * MIB)


def _words(separator: str) -> Format:
    return Format(separator.join, lambda raw: [*filter(None, raw.split(separator))])


def _span(unit: timedelta, name: str) -> Format:
    """Return the format of a duration that PVE counts in ``unit``."""

    def read_span(raw: str) -> Value:
        if _read_whole(raw) is None:
            return None
        exact = f"{int(raw)}{name}"
        try:
            short = format_span(parse_span(exact))
            return short if parse_span(short) == parse_span(exact) else exact
        except OverflowError:
            return None

    return Format(lambda span: str(span // unit), read_span)


def _read_vlans(raw: str) -> Value:
    found = [vlan if "-" in vlan else _read_whole(vlan) for vlan in raw.split(";")]
    return None if None in found else [*found]


def _read_keys(raw: str) -> Value:
    lines = raw.split("\n")
    return [*lines] if all(line and line == line.strip() for line in lines) else None


TEXT = Format(str, str)
FLAG = Format(lambda value: str(int(value)), {"1": True, "0": False}.get)
DISCARD = Format({True: "on", False: "ignore"}.__getitem__, {"on": True, "ignore": False}.get)
WHOLE = Format(str, _read_whole)
NUMBER = Format(lambda value: canonical_number(str(value)), _read_number)
SIZE = Format(lambda size_bytes: str(size_bytes // MIB), _read_size)
SECONDS = _span(timedelta(seconds=1), "s")
MILLISECONDS = _span(timedelta(milliseconds=1), "ms")
WORDS, LIST = _words(" "), _words(";")
LINES = _words("\n")
_PAGES = {"2MiB": "2", "1GiB": "1024", "any": "any"}
PAGE_SIZE = Format(_PAGES.__getitem__, {raw: size for size, raw in _PAGES.items()}.get)
BOOT_ORDER = Format(";".join, lambda raw: LIST.read(raw) or None)
VLANS = Format(lambda vlans: ";".join(map(str, vlans)), _read_vlans)
HOTPLUG = Format(
    lambda kinds: ",".join(kinds) or "0", lambda raw: [] if raw == "0" else [*raw.split(",")]
)
TAGS = Format(
    lambda tags: ";".join([OWN_TAG, *tags]),
    lambda raw: [tag for tag in raw.split(";") if tag and tag != OWN_TAG],
)
SSH_KEYS = Format(lambda keys: quote("\n".join(keys), safe=""), _read_keys)
_ANY: Table = {
    "tags": ("tags", TAGS),
    "onboot": ("onBoot", FLAG),
    "startup.order": ("startup.order", WHOLE),
    "startup.up": ("startup.upDelay", SECONDS),
    "startup.down": ("startup.downDelay", SECONDS),
    "protection": ("protection", FLAG),
    "hookscript": ("hookScript", TEXT),
    "memory": ("memory", SIZE),
    "ostype": ("osType", TEXT),
}
SHARED: Mapping[GuestKind, Table] = {
    GuestKind.VM: {
        **_ANY,
        "sockets": ("cpu.sockets", WHOLE),
        "cores": ("cpu.cores", WHOLE),
        "cpu.cputype": ("cpu.type", TEXT),
        "cpu.flags": ("cpu.flags", LIST),
        "cpu.hidden": ("cpu.hidden", FLAG),
        "cpu.hv-vendor-id": ("cpu.hvVendorId", TEXT),
        "affinity": ("cpu.affinity", TEXT),
        "hugepages": ("hugepages", PAGE_SIZE),
        "keephugepages": ("keepHugepages", FLAG),
        "cpulimit": ("cpu.limit", NUMBER),
        "cpuunits": ("cpu.units", WHOLE),
        "numa": ("cpu.numa", FLAG),
        "vcpus": ("cpu.vcpus", WHOLE),
        "balloon": ("balloon", SIZE),
        "machine.type": ("machine", TEXT),
        "bios": ("bios", TEXT),
        "scsihw": ("scsiController", TEXT),
        "agent.enabled": ("agent.enabled", FLAG),
        "agent.type": ("agent.type", TEXT),
        "agent.fstrim_cloned_disks": ("agent.trim", FLAG),
        "agent.freeze-fs-on-backup": ("agent.freeze", FLAG),
        "rng0.source": ("rng.source", TEXT),
        "rng0.max_bytes": ("rng.maxBytes", WHOLE),
        "rng0.period": ("rng.period", MILLISECONDS),
        "tablet": ("tablet", FLAG),
        "kvm": ("kvm", FLAG),
        "acpi": ("acpi", FLAG),
        "keyboard": ("keyboard", TEXT),
        "localtime": ("localTime", FLAG),
        "args": ("args", TEXT),
        "audio0.device": ("audio.device", TEXT),
        "audio0.driver": ("audio.driver", TEXT),
        "spice_enhancements.foldersharing": ("spice.folderSharing", FLAG),
        "spice_enhancements.videostreaming": ("spice.videoStreaming", TEXT),
        "vga.type": ("display.type", TEXT),
        "vga.memory": ("display.memory", SIZE),
        "watchdog.model": ("watchdog.model", TEXT),
        "watchdog.action": ("watchdog.action", TEXT),
        "hotplug": ("hotplug", HOTPLUG),
        "boot.order": ("bootOrder", BOOT_ORDER),
        "ciuser": ("cloudInit.user", TEXT),
        "sshkeys": ("cloudInit.sshKeys", SSH_KEYS),
        "ciupgrade": ("cloudInit.upgrade", FLAG),
        "citype": ("cloudInit.type", TEXT),
    },
    GuestKind.CONTAINER: {
        **_ANY,
        "cores": ("cpu.cores", WHOLE),
        "cpulimit": ("cpu.limit", NUMBER),
        "cpuunits": ("cpu.units", WHOLE),
        "swap": ("swap", SIZE),
        "unprivileged": ("container.unprivileged", FLAG),
        "features.nesting": ("container.features.nesting", FLAG),
        "features.keyctl": ("container.features.keyctl", FLAG),
        "features.fuse": ("container.features.fuse", FLAG),
        "features.mknod": ("container.features.mknod", FLAG),
        "features.force_rw_sys": ("container.features.forceRwSys", FLAG),
        "features.mount": ("container.features.mount", LIST),
        "arch": ("container.arch", TEXT),
        "timezone": ("container.timezone", TEXT),
        "console": ("container.console", FLAG),
        "cmode": ("container.consoleMode", TEXT),
        "tty": ("container.tty", WHOLE),
        "entrypoint": ("container.entrypoint", TEXT),
        "lxc": ("container.lxc", LINES),
    },
}
"""Options with the same value for all guests of a service."""

DNS: Table = {"nameserver": ("dns.servers", WORDS), "searchdomain": ("dns.search", WORDS)}
"""For VMs, these are options of cloud-init."""


_NIC: Table = {
    "bridge": ("bridge", TEXT),
    "tag": ("vlan", WHOLE),
    "trunks": ("trunks", VLANS),
    "firewall": ("firewall", FLAG),
    "rate": ("rate", NUMBER),
    "mtu": ("mtu", WHOLE),
    "link_down": ("linkDown", FLAG),
}
NIC: Mapping[GuestKind, Table] = {
    GuestKind.VM: {"model": ("model", TEXT), **_NIC, "queues": ("queues", WHOLE)},
    GuestKind.CONTAINER: {"name": ("name", TEXT), **_NIC},
}
ADDRESSES: Table = {
    "ip": ("address", TEXT),
    "gw": ("gateway", TEXT),
    "ip6": ("address6", TEXT),
    "gw6": ("gateway6", TEXT),
}
"""For containers, these are properties of the NIC. For VMs, they are properties of
``ipconfig0``."""

DISK: Table = {
    "cache": ("cache", TEXT),
    "discard": ("discard", DISCARD),
    "ssd": ("ssd", FLAG),
    "iothread": ("iothread", FLAG),
    "backup": ("backup", FLAG),
    "ro": ("readOnly", FLAG),
    "replicate": ("replicate", FLAG),
    "aio": ("aio", TEXT),
    "serial": ("serial", TEXT),
    "shared": ("shared", FLAG),
    "mbps": ("limits.mbps", NUMBER),
    "mbps_rd": ("limits.mbpsRead", NUMBER),
    "mbps_wr": ("limits.mbpsWrite", NUMBER),
    "iops": ("limits.iops", WHOLE),
    "iops_rd": ("limits.iopsRead", WHOLE),
    "iops_wr": ("limits.iopsWrite", WHOLE),
}
EFI_DISK: Table = {"efitype": ("type", TEXT), "pre-enrolled-keys": ("preEnrolledKeys", FLAG)}
TPM: Table = {"version": ("version", TEXT)}
ROOTFS: Table = {
    "acl": ("acl", FLAG),
    "quota": ("quota", FLAG),
    "ro": ("readOnly", FLAG),
    "replicate": ("replicate", FLAG),
    "mountoptions": ("mountOptions", LIST),
}
MOUNT_POINT: Table = {
    **ROOTFS,
    "mp": ("path", TEXT),
    "backup": ("backup", FLAG),
    "shared": ("shared", FLAG),
}
_DEVICE: Table = {"mapping": ("mapping", TEXT), "host": ("host", TEXT)}
DEVICES: Mapping[str, tuple[tuple[str, ...], Table]] = {
    "hostpci": (
        ("pciDevices",),
        {
            **_DEVICE,
            "pcie": ("pcie", FLAG),
            "x-vga": ("primaryGpu", FLAG),
            "rombar": ("rombar", FLAG),
            "romfile": ("romfile", TEXT),
            "legacy-igd": ("legacyIgd", FLAG),
            "mdev": ("mdev", TEXT),
            "driver": ("driver", TEXT),
            "vendor-id": ("vendorId", TEXT),
            "device-id": ("deviceId", TEXT),
            "sub-vendor-id": ("subVendorId", TEXT),
            "sub-device-id": ("subDeviceId", TEXT),
        },
    ),
    "usb": (("usbDevices",), {**_DEVICE, "usb3": ("usb3", FLAG)}),
    "virtiofs": (
        ("virtiofs",),
        {
            "dirid": ("mapping", TEXT),
            "cache": ("cache", TEXT),
            "direct-io": ("directIo", FLAG),
            "expose-xattr": ("exposeXattr", FLAG),
            "expose-acl": ("exposeAcl", FLAG),
        },
    ),
    "dev": (
        ("container", "devices"),
        {
            "path": ("path", TEXT),
            "uid": ("uid", WHOLE),
            "gid": ("gid", WHOLE),
            "mode": ("mode", TEXT),
            "deny-write": ("readOnly", FLAG),
        },
    ),
}
"""The lists of devices: their place in a manifest and their table, by the name of their options."""
DEVICE_LISTS = {
    "hostpci": "pciDevices",
    "usb": "usbDevices",
    "virtiofs": "virtiofs",
    "dev": "container.devices",
    "serial": "serialPorts",
}
"""The key with the list of each kind of device."""

NEVER_EMPTY = frozenset(
    {
        "hostname",
        "localtime",
        "mp.mp",
        "name",
        "net.bridge",
        "net.mac",
        "net.model",
        "net.name",
        "ostype",
    }
)
"""The options and properties that no line of a manifest removes."""
EMPTY_LINES = {
    "audio0.device": "audio: none",
    "lxc": "container: {lxc: []}",
    "rng0.source": "rng: none",
    "tags": "tags: []",
    "watchdog.model": "watchdog: none",
}
"""The lines that remove a value, where ``none`` for its key does not."""

_OTHER_KEYS = {
    "name": "guestName",
    "hostname": "guestName",
    **{f"cicustom.{one}": f"cloudInit.{one}Data" for one in ("user", "vendor", "network", "meta")},
}


def row_of(kind: GuestKind, field: str) -> Row:
    """Return the key for ``cores`` or ``net0.tag``. For a NIC or a disk, it is one of its entry."""
    option, _, name = field.partition(".")
    of_entry = {**NIC[kind], **ADDRESSES} if option.startswith(("net", "ipconfig")) else {}
    of_entry = of_entry or {**MOUNT_POINT, **DISK}
    found = SHARED[kind].get(field) or DNS.get(field) or of_entry.get(name)
    return found or (_OTHER_KEYS.get(field, name or option), TEXT)
