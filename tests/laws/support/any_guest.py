"""Generate guests with every option that PVE's API accepts when it creates one.

Options, types and limits are from the API's own description. Only values that it leaves open (an
existing storage, a bridge, a template) are defined here.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import pairwise
from random import Random
from urllib.parse import quote

from pvesim.guests import drives
from pvesim.schema import formats, schema
from pvesim.schema.schema import Spec

VM, CONTAINER = "qemu", "lxc"
STORAGE = "local-lvm"
ARCHIVE = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
ISO = "local:iso/debian-12.8.0-amd64-netinst.iso"
SNIPPETS = ("local:snippets/user.yaml", "nas:snippets/other.yaml")

NOT_OPTIONS: Mapping[str, str] = {
    "node": "place of the guest",
    "vmid": "identity of the guest",
    "archive": "restores a backup",
    "restore": "restores a backup",
    "force": "only with a restore",
    "unique": "only with a restore",
    "live-restore": "only with a restore",
    "ignore-unpack-errors": "how it is created",
    "bwlimit": "how it is created",
    "import-working-storage": "how it is created",
    "storage": "default for disks without a storage",
    "start": "generated separately",
    "pool": "generated separately",
    "ha-managed": "HA manager controls such a guest",
    "lock": "locked guests are not changed",
    "template": "templates are not changed",
    "cdrom": "other name of ide2",
    "ostemplate": "always generated",
    "password": "never in a configuration",
    "unused": "only for detached disks",
}
"""Parameters that are not options of a guest, or prevent its adoption, with the reason."""

MAC = "BC:24:11"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAUqT3SZvuMILVJ3nMHmCzBVep/E6Q4zWH2ix+wRNluA me@x"


@dataclass(frozen=True, slots=True, kw_only=True)
class NewGuest:
    """A guest to create: the ``params`` of the call, and whether it is started afterwards."""

    vmid: int
    kind: str
    params: Mapping[str, str]
    starts: bool


@dataclass(slots=True)
class Generator:
    """Generates guests from a seed."""

    seed: int
    share: float = 0.3
    """The share of all options that each guest has."""
    random: Random = field(init=False)

    def __post_init__(self) -> None:
        self.random = Random(self.seed)

    def guests(self, count: int, *, first: int = 20_000) -> Iterator[NewGuest]:
        """Yield ``count`` guests. Two thirds of them are VMs."""
        for number in range(count):
            vmid = first + number
            kind = CONTAINER if number % 3 == 2 else VM
            params = self.container() if kind == CONTAINER else self.vm()
            if self.random.random() < 0.3:
                params["pool"] = "simrs"
            yield NewGuest(vmid=vmid, kind=kind, params=params, starts=number % 4 == 0)

    def vm(self) -> dict[str, str]:
        """Return the parameters of a VM."""
        params = self._options(VM)
        if "hugepages" in params:
            params.pop("balloon", None)
        memory = int(params.get("memory", "512").removeprefix("current="))
        if int(params.get("balloon", "0")) > memory:
            params["balloon"] = str(memory // 2)
        sockets, cores = int(params.get("sockets", "1")), int(params.get("cores", "1"))
        if "clipboard" in params.get("vga", ""):
            params["vga"] = drives.show(
                drives.parse(params["vga"], "type") | {"type": "qxl"}, "type"
            )
        if "vcpus" in params:
            params["vcpus"] = str(self.random.randint(1, sockets * cores))
        return params

    def container(self) -> dict[str, str]:
        """Return the parameters of a container."""
        params = self._options(CONTAINER)
        params["ostemplate"] = ARCHIVE
        params.setdefault("rootfs", f"{STORAGE}:4")
        for number, key in enumerate(sorted(key for key in params if key.startswith("net"))):
            net = drives.parse(params[key]) | {"name": f"eth{number}"}
            if "mtu" in net:
                net["bridge"] = "vmbr0"  # PVE compares it with the MTU of the bridge.
            params[key] = drives.show(net)
        return params

    def _options(self, kind: str) -> dict[str, str]:
        params: dict[str, str] = {}
        for name, spec, count in options_of(kind):
            if self.random.random() > self.share and name not in {"net", "scsi"}:
                continue
            if not count:
                params[name] = self.value(kind, name, spec)
                continue
            top = min(count, 5) if self.random.random() < 0.5 else count
            for number in self.random.sample(range(top), self.random.randint(1, min(2, top))):
                key = f"{name}{number}"
                params[key] = self.value(kind, key, spec)
        slots = [key for key, value in params.items() if value.endswith(":cloudinit")]
        return params | dict.fromkeys(slots[1:], "none,media=cdrom")  # PVE allows only one.

    def value(self, kind: str, name: str, spec: Spec) -> str:
        """Return a value that ``spec`` allows for an option."""
        base = name.rstrip("0123456789") if name != "smbios1" else name
        special = SPECIAL.get((kind, base)) or SPECIAL.get(("", base))
        if special is not None:
            return special(self, name)
        if base in SAMPLES:
            return self.random.choice(SAMPLES[base])
        keys = formats.property_keys(spec.format) if spec.format else None
        if keys is not None:
            return self.properties(base, keys)
        return self.scalar(base, spec)

    def properties(self, base: str, keys: Mapping[str, Spec]) -> str:
        """Return a property string with some of its keys."""
        parts: dict[str, str] = {}
        for key, spec in keys.items():
            if spec.requires and spec.requires not in parts:
                continue
            if spec.alias or (base, key) in NOT_GENERATED or ("", key) in NOT_GENERATED:
                continue
            share = 0.9 if key == "bridge" else 0.35
            if spec.optional and not spec.default_key and self.random.random() > share:
                continue
            if spec.optional and spec.default_key and base in {"usb", "hostpci"}:
                continue
            value = self.inner(base, key, spec)
            parts[key] = value if spec.default_key else f"{key}={value}"
        return ",".join(parts.values()) or self.properties(base, keys)

    def inner(self, base: str, key: str, spec: Spec) -> str:
        """Return a value for one key of a property string."""
        special = INNER.get((base, key)) or INNER.get(("", key))
        if special is not None:
            return special(self, key)
        if spec.type == "b":
            return self.random.choice(["0", "1", "on", "off", "yes"])
        return self.scalar(key, spec)

    def scalar(self, name: str, spec: Spec) -> str:
        """Return a value within the limits."""
        if spec.enum:
            return self.random.choice(spec.enum)
        if spec.type == "b":
            return self.random.choice("01")
        low = int(spec.minimum or 0)
        high = int(spec.maximum) if spec.maximum is not None else low + 4000
        if spec.type == "i":
            return str(self.random.choice([low, high, self.random.randint(low, high)]))
        if spec.type == "n":
            return f"{self.random.uniform(low, high):.{self.random.randint(0, 3)}f}"
        samples = SAMPLES.get(name) or SAMPLES.get(spec.format) or SAMPLES.get(spec.pattern or "")
        assert samples is not None, f"no sample for {name} ({spec.format or spec.pattern})"
        return self.random.choice(samples)

    def mac(self) -> str:
        """Return a MAC address with PVE's prefix."""
        return ":".join([MAC, *(f"{self.random.randrange(256):02x}" for _ in range(3))])

    def uuid(self) -> str:
        """Return a UUID."""
        digits = f"{self.random.getrandbits(128):032x}"
        return "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))

    def disk(self, name: str) -> str:
        """Return a new disk, an empty CD-ROM drive, or a cloud-init drive."""
        base = name.rstrip("0123456789")
        keys = formats.property_keys(f"@{base}")
        assert keys is not None, base
        if base != "virtio" and self.random.random() < (0.5 if base == "ide" else 0.1):
            return self.random.choice(["none,media=cdrom", f"{STORAGE}:cloudinit"])
        size = self.random.choice(["1", "2", "0.5", "3.25"])
        rest = [
            f"{key}={self.inner(base, key, spec)}"
            for key, spec in keys.items()
            if key not in _NOT_OF_NEW_DISKS and not spec.alias and self.random.random() < 0.15
        ]
        return drives.show(
            self._with_valid_limits(drives.parse(",".join([f"{STORAGE}:{size}", *rest])))
        )

    def _with_valid_limits(self, drive: dict[str, str]) -> dict[str, str]:
        """Return a drive whose speed limits fit together (``parse_drive`` of qemu-server)."""
        for unit, length in (("mbps", "bps"), ("iops", "iops")):
            unused = self.random.choice([("",), ("_rd", "_wr")])
            for way in ("", "_rd", "_wr"):
                keys = (f"{length}{way}_max_length", f"{unit}{way}_max", f"{unit}{way}")
                for key, required in pairwise(keys):
                    if key in drive:
                        drive.setdefault(required, "100")
                if way in unused:
                    drive = {key: value for key, value in drive.items() if key not in keys}
        return drive

    def mount(self, name: str) -> str:
        """Return a new volume of a container."""
        base = "rootfs" if name == "rootfs" else "mp"
        keys = formats.property_keys(f"@{base}")
        assert keys is not None, base
        rest = [
            f"{key}={self.inner(base, key, spec)}"
            for key, spec in keys.items()
            if key not in {"volume", "size", "mp"} and self.random.random() < 0.3
        ]
        where = [] if base == "rootfs" else [f"mp=/srv/{name}"]
        return ",".join([f"{STORAGE}:{self.random.choice('1248')}", *where, *rest])


Special = Callable[[Generator, str], str]

_NOT_OF_NEW_DISKS = frozenset({"file", "size", "import-from"})

SPECIAL: Mapping[tuple[str, str], Special] = {
    **{(VM, bus): Generator.disk for bus in ("ide", "sata", "scsi", "virtio")},
    (VM, "efidisk"): lambda generator, _: generator.random.choice(
        [
            f"{STORAGE}:1",
            f"{STORAGE}:1,efitype=4m,pre-enrolled-keys=1,ms-cert=2023",
            f"{STORAGE}:1,efitype=4m,ms-cert=2011",
            f"{STORAGE}:1,efitype=4m,ms-cert=2023w",
            f"{STORAGE}:1,efitype=2m,format=raw",
        ]
    ),
    (VM, "tpmstate"): lambda generator, _: generator.random.choice(
        [f"{STORAGE}:1", f"{STORAGE}:1,version=v1.2,format=raw", f"{STORAGE}:1,version=v2.0"]
    ),
    (CONTAINER, "mp"): Generator.mount,
    (CONTAINER, "rootfs"): Generator.mount,
    (VM, "smbios1"): lambda generator, _: generator.random.choice(
        [
            "uuid={}",
            "uuid={},family=Zm9v,base64=1",
            "serial=x1,uuid={}",
            "uuid={},manufacturer=QUNNRQ==,product=Vk0=,version=MQ==,sku=Uw==,base64=1",
        ]
    ).format(generator.uuid()),
    (VM, "memory"): lambda generator, _: generator.random.choice(
        ["2048", "current=1024", "16", "3000"]
    ),
    ("", "description"): lambda generator, _: generator.random.choice(NOTES),
    ("", "startup"): lambda generator, _: generator.random.choice(
        ["order=3", "7", "order=1,up=3661,down=60", "up=5", "down=86400", "order=0"]
    ),
}
"""Options that need an existing object, or have no described limits."""

INNER: Mapping[tuple[str, str], Special] = {
    ("", "format"): lambda *_: "raw",  # The only format of an LVM-thin pool.
    ("", "media"): lambda *_: "disk",
    ("", "bridge"): lambda generator, _: generator.random.choice(["vmbr0", "vmbr1"]),
    ("", "macaddr"): lambda generator, _: generator.mac(),
    ("", "hwaddr"): lambda generator, _: generator.mac(),
    ("net", "name"): lambda *_: "?",
    ("net", "mtu"): lambda generator, _: generator.random.choice(["576", "1280", "1500"]),
    ("", "serial"): lambda generator, _: generator.random.choice(["S%20x", "abc-1", "W_D.5"]),
    ("cicustom", "vendor"): lambda generator, _: generator.random.choice(SNIPPETS),
    ("", "gw"): lambda *_: "10.1.2.1",
    ("", "gw6"): lambda *_: "2001:db8::1",
    ("", "ip"): lambda generator, _: generator.random.choice(
        [
            "dhcp",
            "manual",
            f"10.1.{generator.random.randrange(250)}.{generator.random.randrange(250)}/16",
        ]
    ),
    ("", "ip6"): lambda generator, _: generator.random.choice(
        ["auto", "dhcp", "manual", f"2001:db8::{generator.random.randrange(9999)}/64"]
    ),
}

NOT_GENERATED: Mapping[tuple[str, str], str] = {
    ("hostpci", "legacy-igd"): "conflicts with other generated keys",
    ("hostpci", "host"): "conflicts with a mapping, which is generated",
    ("cpu", "reported-model"): "only for custom models",
    ("usb", "host"): "conflicts with a mapping, which is generated",
    ("", "import-from"): "only for creating a disk, never in a configuration",
    ("", "size"): "generated separately",
}
"""Keys of property strings that are not generated, with the reason."""

NOTES: tuple[str, ...] = (
    "The web.",
    "# Title\n\nTwo *lines*.\n",
    "  indented\n\ttab\n",
    "colon: and #hash, 'quote' \"double\"",
    "--- \n...\n",
    "ünïcödé 🐄 — and {name} in braces",
    "{index}",
    "yes",
    "0x10",
    "x" * 7700,
    "trailing space \nnext",
    "line\u2028separator",
    "- list\n- of\n- things",
)

SAMPLES: Mapping[str, tuple[str, ...]] = {
    "name": ("Web-1", "db.example.org", "a", "X2"),
    "hostname": ("Web-1", "db.example.org", "a", "X2"),
    "args": ("-device foo", "-cpu host,+x"),
    "affinity": ("0-1", "0,3"),
    "tags": ("b;a", "qlop", "Prod;web", "z,y x", "qlop;web"),
    "hookscript": SNIPPETS,
    "cipassword": ("geheim",),
    "ciuser": ("admin", "With Space", "a.b"),
    "sshkeys": (quote(f"{KEY}\n", safe=""), quote(f"{KEY}\n\n{KEY}", safe="")),
    "nameserver": ("9.9.9.9", "1.1.1.1 2001:db8::1", "8.8.8.8,9.9.9.9"),
    "searchdomain": ("example.org", "a.b c.d"),
    "boot": ("order=scsi0;net0", "order=ide2", "cdn", "order=usb0;scsi0"),
    "bootdisk": ("scsi0",),
    "startdate": ("now", "2026-11-24T08:00:00"),
    "timezone": ("host", "Asia/Jakarta", "Europe/Berlin"),
    "vmstatestorage": (STORAGE,),
    "hotplug": ("0", "1", "network,disk,usb", "memory,cpu", "disk;network"),
    "cpu": (
        "host",
        "cputype=kvm64,flags=+aes;-pcid",
        "x86-64-v2-AES,hidden=1",
        "host,hv-vendor-id=qlop,guest-phys-bits=40,phys-bits=host",
        "kvm64,phys-bits=40",
    ),
    "machine": (
        "q35",
        "pc-i440fx-9.2+pve1",
        "type=q35,viommu=intel,aw-bits=39",
        "q35,viommu=virtio,enable-s3=1,enable-s4=0",
    ),
    "env": ("A=1", "A=1\0B=2"),
    "entrypoint": ("/sbin/init", "/bin/sh -c x"),
    "serial": ("socket", "/dev/ttyS0"),
    "model": ("M%201",),
    "wwn": ("0x0123456789abcdef",),
    "product": ("Disk 1",),
    "vendor": ("ACME",),
    "path": ("/dev/null", "/dev/ttyUSB0"),
    "mount": ("nfs", "nfs;cifs", "nfs cifs"),
    "mountoptions": ("noatime", "noatime;nodev"),
    "trunks": ("10;20", "30"),
    "mode": ("0660",),
    "dirid": ("share",),
    "mapping": ("gpu",),
    "host": ("0000:01:00.0",),
    "cpus": ("0", "0-1"),
    "hostnodes": ("0",),
    "parallel": ("/dev/parport0",),
    "vmgenid": ("1", "0"),
    "ssh-public-keys": (KEY,),
    "pve-volume-id": SNIPPETS,
    "rng": (
        "source=/dev/urandom",
        "/dev/hwrng,max_bytes=0,period=90061",
        "source=/dev/random,period=1500",
    ),
    "watchdog": ("i6300esb", "model=ib700,action=reset", "action=poweroff"),
    "hostpci": (
        "mapping=gpu",
        "mapping=gpu,pcie=1,rombar=0",
        "mapping=gpu,mdev=nvidia-63,x-vga=1",
        "mapping=gpu,romfile=vbios.bin,driver=keep",
        "mapping=gpu,vendor-id=0x10de,device-id=0x1b38,sub-vendor-id=0x10de,sub-device-id=0x0001",
    ),
    "usb": ("spice", "mapping=stick,usb3=1"),
    "amd-sev": (
        "type=std",
        "std,no-debug=1",
        "es,no-key-sharing=1,kernel-hashes=1",
        "snp,allow-smt=0,kernel-hashes=0",
    ),
    "intel-tdx": ("type=tdx,attestation=1", "tdx,attestation=0,vsock-cid=2,vsock-port=4050"),
    "ivshmem": ("size=32", "size=16,name=foo"),
}
"""Values for options whose pattern or format can't be used to generate one."""


def options_of(kind: str) -> Iterator[tuple[str, Spec, int]]:
    """Yield every option with which a guest of ``kind`` can be created.

    The last value is how many numbered ones exist (``net0``, ``net1``…). 0: the option has no
    number.
    """
    route = schema.table().route("POST", f"/nodes/x/{kind}")
    for name, spec in sorted(route.params.items()):
        if name not in NOT_OPTIONS:
            yield name, spec, 0
    for name, (count, spec) in sorted(route.counted.items()):
        if name not in NOT_OPTIONS:
            yield name, spec, count
