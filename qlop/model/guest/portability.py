"""Judge each option of PVE: does a guest with it start on another node too?

An option or a property that is not listed here is a doubt. A line of the first two tables has
options, or options and, after a colon, their properties.
"""

import re
from collections.abc import Iterator

from qlop.model.guest.node_device import Options
from qlop.model.guest.option import base_of

_DRIVES = "ide sata scsi virtio efidisk tpmstate rootfs mp unused"
_RATES = " ".join(
    unit + way + burst
    for unit in ("bps", "mbps", "iops")
    for way in ("", "_rd", "_wr")
    for burst in ("", "_max", "_length", "_max_length")
)

_PORTABLE = f"""
acpi allow-ksm autostart balloon bios bootdisk cipassword citype ciupgrade ciuser cmode console
cpulimit cpuunits debug description entrypoint env freeze hostname hotplug keephugepages keyboard
localtime lock meta migrate_downtime migrate_speed name nameserver numa onboot ostype parent
protection reboot running-nets-host-mtu runningcpu runningmachine scsihw searchdomain shares
snaptime sshkeys startdate swap tablet tags tdf template timezone tty unprivileged vcpus vmgenid
vmstatestorage
agent: enabled freeze-fs freeze-fs-on-backup fstrim_cloned_disks guest-fsfreeze type
audio: device driver
boot: legacy order
cpu: guest-phys-bits hidden hv-vendor-id level reported-model
dev: deny-write gid mode uid
features: force_rw_sys fuse keyctl mknod mount nesting
hostpci: device-id legacy-igd pcie rombar sub-device-id sub-vendor-id vendor-id x-vga
ipconfig net: gw gw6 ip ip6
machine: aw-bits enable-s3 enable-s4 viommu
net: firewall host-managed hwaddr link_down macaddr model name queues rate type
numa: cpus memory policy
rng: max_bytes period
smbios: base64 family manufacturer product serial sku uuid version
spice_enhancements: foldersharing videostreaming
startup: down order up
usb: usb3
vga: clipboard memory
virtiofs: cache direct-io expose-acl expose-xattr
watchdog: action model
{_DRIVES}: {_RATES} acl aio backup cache cyls detect_zeroes discard efitype format heads
{_DRIVES}: import-from iothread keepattrs media model mountoptions mp ms-cert pre-enrolled-keys
{_DRIVES}: product queues quota rerror ro scsiblock secs serial size snapshot ssd trans vendor
{_DRIVES}: version werror wwn
"""

_CHECKED = f"""
cores hookscript hugepages kvm memory parallel serial sockets
cicustom: meta network user vendor
cpu: cputype flags
dev: path
hostpci usb: host mapping
machine: type
memory: current
net: bridge mtu tag trunks
virtiofs: dirid
{_DRIVES}: file replicate shared volume
"""
"""``can_start`` or its callers compare these with the node."""

_LXC_LINE = (
    r"lxc\.(?:(?:environment|init|signal|cap|prlimit|sysctl|mount\.auto|cgroup2?\.devices)\b.*"
    r"|apparmor\.profile = (?:unconfined|generated)|mount\.entry = /dev/(?:net|net/tun|fuse|kvm) .*)"
)

DOUBTS = {
    **dict.fromkeys(("affinity", "amd-sev", "args", "intel-tdx", "ivshmem", "vmstate"), ""),
    **dict.fromkeys(("hostpci.mdev", "hostpci.romfile", "numa.hostnodes"), ""),
    **dict.fromkeys(("mp.idmap", "rootfs.idmap"), ""),
    "arch": "x86_64|amd64|i386",
    "cpu.phys-bits": "host",
    "hostpci.driver": "vfio",
    "lxc": _LXC_LINE,
    "net.host-tunnel": "0",
    "rng.source": "/dev/u?random",
    "smp": "1",
    "vga.type": r"std|cirrus|vmware|virtio|none|qxl\d?|serial\d",
}
"""qlop can't see whether a node has what these need. The pattern has their portable values."""

WITHOUT_DOUBT = frozenset(
    f"{option}.{name}" if name else option
    for options, _, names in (line.partition(":") for line in (_PORTABLE + _CHECKED).splitlines())
    for option in options.split()
    for name in names.split() or [""]
)


def doubts(options: Options) -> Iterator[str]:
    """Yield the options and properties that may work only on the present node."""
    for key, value in options.items():
        base = base_of(key)
        parts = {"": value} if isinstance(value, str) else value
        if base == "numa" != key:  # Manifests do not have ``numa0``, so it is still a text.
            parts = dict(re.findall(r"([^,=]+)=([^,]*)", str(value)))
        for name, text in parts.items():
            suffix = name and f".{name}"
            if base + suffix not in WITHOUT_DOUBT and not all(
                re.fullmatch(DOUBTS.get(base + suffix, ""), line) for line in text.splitlines()
            ):
                yield key + suffix
