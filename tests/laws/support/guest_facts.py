"""Describe a simulated guest as a flat table, without the code of qlop.

Keys are ``cores``, or ``scsi0.cache`` for a property. The facts of a volume are those of the
volume itself, not the text in the configuration.
"""

import re
from urllib.parse import unquote

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import drives
from pvesim.qemu import options as qemu_options
from pvesim.schema import formats, schema
from pvesim.storage import volumes

Facts = dict[str, str]

_WORDS = {"on": "1", "yes": "1", "true": "1", "off": "0", "no": "0", "false": "0"}
_IDENTITY = {"meta", "vmgenid", "smbios1.uuid", "template"}
"""PVE chooses these for each guest."""

DEFAULTS = {
    "agent.enabled": "0",
    "cpu.hidden": "0",
    "keephugepages": "0",
    "memory": "512",
    "net.host-managed": "0",
    "net.type": "veth",
    "mp.keepattrs": "0",
    "rootfs.shared": "0",
    "spice_enhancements.videostreaming": "0",
    **{
        f"{bus}.{key}": value
        for bus in ("ide", "sata", "scsi", "virtio")
        for key, value in (
            ("media", "disk"),
            ("scsiblock", "0"),
            ("shared", "0"),
            ("snapshot", "0"),
        )
    },
}
"""Values that mean the same as no value, and that no manifest asks for. They are no facts."""

_ABSENT = {
    **dict.fromkeys(
        [
            "onboot",
            "protection",
            "numa",
            "cpulimit",
            "unprivileged",
            "ssd",
            "ro",
            "iothread",
            "firewall",
            "link_down",
            "quota",
            "shared",
            "nesting",
            "keyctl",
            "fuse",
            "mknod",
            "force_rw_sys",
            "fstrim_cloned_disks",
            "foldersharing",
            "pre-enrolled-keys",
        ],
        "0",
    ),
    **dict.fromkeys(
        [
            "acpi",
            "kvm",
            "tablet",
            "sockets",
            "replicate",
            "console",
            "ciupgrade",
            "freeze-fs-on-backup",
        ],
        "1",
    ),
    **dict(
        pair.split("=")
        for pair in [
            "bios=seabios",
            "entrypoint=/sbin/init",
            "scsihw=lsi",
            "cache=none",
            "discard=ignore",
            "cmode=tty",
            "tty=2",
            "efitype=2m",
            "version=v1.2",
            "cputype=kvm64",
            "max_bytes=1024",
            "period=1000",
            "watchdog.model=i6300esb",
            "agent.type=virtio",
            "audio0.driver=spice",
            "ostype=other",
        ]
    ),
    "hotplug": "disk network usb",
}


def value_of(found: Facts, fact: str) -> str:
    """Return a fact, or what PVE assumes without it."""
    option, _, name = fact.partition(".")
    if name == "backup":
        return found.get(fact, "0" if option.startswith("mp") else "1")
    if fact == "cores" and "rootfs.size" not in found:
        return found.get(fact, "1")
    return found.get(fact) or _ABSENT.get(fact) or _ABSENT.get(name, "")


def facts(world: World, vmid: int) -> Facts:
    guest = world.guests[vmid]
    found = {
        f"{key}.{name}" if name else key: _spelling(text)
        for key, value in guest.config.items()
        for name, text in _properties(world, guest, key, value).items()
    }
    found["pool"] = world.access.vm_pool.get(vmid, "")
    return {
        key: value
        for key, value in found.items()
        if value and key not in _IDENTITY and DEFAULTS.get(re.sub(r"\d+\.", ".", key)) != value
    }


def _properties(world: World, guest: Guest, key: str, value: str) -> Facts:
    if drives.is_drive(key) or drives.is_mount(key):
        return _drive(world, guest, value)
    if drives.numbered([key], "net") and guest.kind.value == "qemu":
        return {
            name: text.upper() if name == "macaddr" else text
            for name, text in qemu_options.parse_net(value).items()
        }
    if key in {"tags", "hotplug", "nameserver", "searchdomain"}:
        text = "network,disk,usb" if (key, value) == ("hotplug", "1") else value.lower()
        words = [word for word in re.split(r"[,; ]+", text) if word != "qlop"]
        return {"": " ".join(sorted(words) if key in {"tags", "hotplug"} else words)}
    if key in {"description", "sshkeys"}:
        text = (
            unquote(value)
            if key == "sshkeys"
            else re.sub(r"(?m)^(qlop/v1|<!-- qlop-was) .*", "", value)
        )
        return {"": text.rstrip()}
    if key == "cpuunits":
        return {"": str(min(int(value), 10_000))}  # The largest weight of a control group.
    if key == "memory":
        return {"": value.removeprefix("current=")}
    spec = schema.table().route("POST", f"/nodes/x/{guest.kind.value}").spec(key)
    keys = formats.property_keys(spec.format) if spec is not None and spec.format else None
    if keys is None and key != "startup":
        return {"": value.strip()}
    default = next((name for name, one in (keys or {}).items() if one.default_key), "order")
    return drives.parse(value, default)


def _drive(world: World, guest: Guest, value: str) -> Facts:
    found = drives.parse(value)
    volume = volumes.find(world, found["file"], guest.node)
    if volume is None or volume.content == "iso":
        return found
    found = {name: text for name, text in found.items() if name not in {"file", "size", "format"}}
    if "cloudinit" in volume.name:
        return found | {"file": "cloudinit", "storage": volume.storage}
    return found | {
        "storage": volume.storage,
        "size": str(volume.size_bytes),
        "format": volume.format,
    }


def _spelling(text: str) -> str:
    """Return a value in one spelling. PVE treats ``1.50`` as ``1.5`` and ``on`` as ``1``."""
    if re.fullmatch(r"\d+\.\d*", text):
        return text.rstrip("0").rstrip(".")
    return _WORDS.get(text, text)
