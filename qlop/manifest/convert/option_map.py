"""Map the keys of manifests to the options of PVE, with the format of each value.

The tables work in both directions: ``convert`` converts manifests to options, ``export`` converts
the options of a guest to a manifest. ``cpu.flags`` in PVE is the property ``flags`` of the option
``cpu``.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from urllib.parse import quote

from qlop.manifest.schema.values import placeholder
from qlop.manifest.yaml.paths import put
from qlop.manifest.yaml.positions import Yaml
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import canonical_number
from qlop.model.guest.owner_mark import OWN_TAG, strip_mark
from qlop.model.units import MIB, format_size, format_span, parse_span

MAX_DIGITS = 15
"""Manifests can't have longer numbers."""


@dataclass(frozen=True, slots=True)
class Format:
    """The format of a value: ``write`` converts it for PVE, ``read`` converts it for a manifest.

    ``read`` returns None if a manifest can't have this value.
    """

    write: Callable[[Any], str]
    read: Callable[[str], Yaml]


Row = tuple[str, Format]
"""A key of the manifest, and the format of its value."""

Table = Mapping[str, Row]
"""Rows by the name of the option or property in PVE."""


def _read_whole(raw: str) -> int | None:
    return int(raw) if raw.isdecimal() and len(raw) <= MAX_DIGITS else None


def _read_number(raw: str) -> Yaml:
    head, _, tail = raw.partition(".")
    if _read_whole(head) is None or (tail and _read_whole(tail) is None):
        return None
    return float(raw) if tail else int(head)


def _read_size(raw: str) -> Yaml:
    found = _read_whole(raw)
    return None if found is None else format_size(found * MIB)


def _words(separator: str) -> Format:
    return Format(separator.join, lambda raw: [*filter(None, raw.split(separator))])


def _span(unit: timedelta, name: str) -> Format:
    """Return the format of a duration that PVE counts in ``unit``."""

    def read_span(raw: str) -> Yaml:
        if _read_whole(raw) is None:
            return None
        exact = f"{int(raw)}{name}"
        try:
            short = format_span(parse_span(exact))
            return short if parse_span(short) == parse_span(exact) else exact
        except OverflowError:
            return None

    return Format(lambda span: str(span // unit), read_span)


def _read_vlans(raw: str) -> Yaml:
    found = [vlan if "-" in vlan else _read_whole(vlan) for vlan in raw.split(";")]
    return None if None in found else [*found]


def _read_description(raw: str) -> Yaml:
    found = strip_mark(raw)
    is_text = found == found.encode(errors="ignore").decode()
    return found if found and is_text and placeholder.is_plain(found) else None


def _read_keys(raw: str) -> Yaml:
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
DESCRIPTION = Format(str, _read_description)
PATTERN = Format(str, lambda raw: raw if placeholder.is_plain(raw) else None)
"""Text that may have placeholders like ``{index}`` in a manifest."""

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
        "lxc": ("container.lxc", LINES),
    },
}
"""Options with the same value for all guests of a service."""

OWN: Mapping[GuestKind, Table] = {
    GuestKind.VM: {
        "name": ("guestName", TEXT),
        "description": ("description", DESCRIPTION),
        "cicustom.user": ("cloudInit.userData", PATTERN),
        "cicustom.vendor": ("cloudInit.vendorData", PATTERN),
        "cicustom.network": ("cloudInit.networkData", PATTERN),
        "cicustom.meta": ("cloudInit.metaData", PATTERN),
    },
    GuestKind.CONTAINER: {
        "hostname": ("guestName", TEXT),
        "description": ("description", DESCRIPTION),
    },
}
"""Options with another value for each guest, because manifests may have ``{index}`` in them."""

DNS: Table = {"nameserver": ("dns.servers", WORDS), "searchdomain": ("dns.search", WORDS)}
"""For VMs, these are options of cloud-init."""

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


def to_options(values: dict[str, Any], table: Table) -> dict[str, str]:
    """Return the options or properties of PVE for the values of a manifest.

    A key that is ``none``, or below such a key, becomes an empty text.
    """
    found: dict[str, str] = {}
    for name, (key, value_format) in table.items():
        value: Any = values
        for step in key.split("."):
            value = value.get(step) if isinstance(value, dict) else value
        if value is not None:
            found[name] = "" if value == "" else value_format.write(value)
    return found


def from_options(
    properties: Mapping[str, str], table: Table, spec: dict[str, Yaml]
) -> frozenset[str]:
    """Add options or properties of PVE to the manifest ``spec``. Return those that don't fit."""
    rest = set(properties)
    for name, (key, value_format) in table.items():
        value = value_format.read(properties[name]) if name in properties else None
        if value is not None:
            put(spec, tuple(key.split(".")), value)
            rest.remove(name)
    return frozenset(rest)
