"""Manifests become guests with PVE's options, and with no others than those in the manifests."""

from datetime import timedelta

import pytest

from qlop.manifest.load import load
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.site_policy import BackupNeed, Fuse, Limits, Policy, Prune, Pruning
from qlop.model.desired.state import (
    ArchiveSource,
    CloneSource,
    Desired,
    DesiredDisk,
    DesiredGuest,
    DesiredNic,
    EmptySource,
    ExistingSource,
    ImageSource,
    IsoSource,
    Placement,
    Snapshots,
)
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.guest.option import canonical, render
from qlop.model.ids import (
    GuestName,
    NodeName,
    PoolId,
    ServiceName,
    StorageId,
    VmId,
)
from qlop.model.messages.finding import Origin
from qlop.model.times.windows import CronWindow, parse_cron
from qlop.model.units import GIB
from tests.manifest.trees import CONTAINER, VM, cluster, loaded, service, tree

KEY = (
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDw9Pj9AQUJDREVGR0hJSktMTU5PUFFSU1RVVldYWVpb me@here 100%"
)
LVM = StorageId("local-lvm")


def desired(*documents: str) -> Desired:
    result = loaded(*documents)
    assert [one for one in result.findings if one.code != "root-only"] == []
    assert result.desired is not None
    return result.desired


def guest(spec: str) -> DesiredGuest:
    (found,) = desired(service(spec)).guests.values()
    return found


def test_minimal_service_has_only_the_defaults() -> None:
    assert guest(VM) == DesiredGuest(
        name=GuestName("web"),
        service=ServiceName("web"),
        index=1,
        kind=GuestKind.VM,
        source=CloneSource(template=VmId(9000), full=True, storage=None),
        vmid=None,
        vmid_range=(10_000, 19_999),
        options={"name": "web", "tags": "qlop", "memory": "2048"},
        disks=(),
        nics=(),
        only_adds_tags=True,
        networks_declared=False,
        pool=None,
        power=Power.RUNNING,
        placement=Placement(),
        snapshots=Snapshots(),
        shutdown_timeout=timedelta(minutes=3),
        may_stop=False,
        change_policy=ChangePolicy(restores_removed=True, has_baseline=True),
        memory_bytes=2 * GIB,
        origin=Origin(file="a.yaml", line=10, column=18),
    )


COMPLETE_VM = f"""
type: vm
source: {{image: "local:import/debian.qcow2"}}
vmid: 10110
vmidRange: 10100-10199
power: stopped
cpu: {{sockets: 2, cores: 4, type: host, flags: [+aes, -pcid], limit: 2.5, units: 200, numa: true, vcpus: 6}}
memory: 8GiB
balloon: 4GiB
machine: q35
bios: ovmf
efiDisk: {{type: 4m, preEnrolledKeys: true}}
tpm: {{storage: nas, version: v2.0}}
osType: l26
scsiController: virtio-scsi-single
disks:
  - slot: scsi0
    storage: local-lvm
    size: 32GiB
    format: raw
    cache: writeback
    discard: true
    ssd: true
    iothread: true
    backup: false
    readOnly: false
    replicate: false
    aio: threads
    serial: A1
    limits: {{mbpsRead: 50.5, mbpsWrite: 60, iopsRead: 500, iopsWrite: 400}}
  - {{bus: virtio, index: 3, storage: nas, size: 512MiB, discard: false, limits: {{mbps: 100, iops: 1000}}}}
networks:
  - bridge: vmbr0
    model: e1000
    vlan: 20
    trunks: [30, 40]
    mac: bc:24:11:00:00:0a
    firewall: true
    rate: 12.5
    mtu: 1
    queues: 4
    linkDown: true
    address: 10.0.20.11/24
    gateway: 10.0.20.1
    address6: 2001:db8::11/64
    gateway6: 2001:db8::1
  - {{slot: net5, bridge: vmbr1, address: dhcp}}
dns: {{servers: [10.0.0.2, 10.0.0.3], search: [hospital.lan]}}
cloudInit:
  user: admin
  sshKeys: ["{KEY}"]
  upgrade: false
  type: nocloud
  userData: local:snippets/{{name}}.yaml
  vendorData: local:snippets/vendor.yaml
  networkData: local:snippets/net.yaml
  metaData: local:snippets/meta.yaml
agent: {{type: virtio, trim: true, freeze: false}}
bootOrder: [scsi0, net0]
display: {{type: virtio, memory: 64MiB}}
serialPorts: [socket, /dev/ttyS0]
rng: {{source: /dev/urandom, maxBytes: 1024, period: 1s}}
watchdog: {{model: i6300esb, action: reset}}
hotplug: [usb, disk, network, cpu]
tablet: false
kvm: true
hookScript: local:snippets/hook.pl
onBoot: true
startup: {{order: 2, upDelay: 30s, downDelay: 1m}}
tags: [Web, prod]
description: "The {{name}} of {{service}}, number {{index}} {{of}} 1\\n"
pool: clinic
protection: true
placement: {{nodes: [pve1, pve2], preferred: [pve2], spread: false, apartFrom: [db], togetherWith: [cache]}}
snapshots: {{keep: [before-upgrade], prune: true, memory: true}}
shutdown: {{timeout: 5m, thenStop: true}}
changes:
  impact: {{none: window, hot: ask, reboot: do, downtime: window, dataLoss: warn}}
  fields: {{net0.rate: ignore, placement: do}}
windows:
  - {{name: own, cron: "0 2 * * sat", duration: 4h, timezone: Asia/Jakarta}}
update:
  maxUnavailable: 0
"""


def test_every_setting_of_a_vm_is_converted() -> None:
    others = (service(VM, "db"), service(VM, "cache"))
    found = desired(service(COMPLETE_VM), *others)
    web = found.guests[GuestName("web")]

    assert web.source == ImageSource(volume="local:import/debian.qcow2")
    assert (web.vmid, web.vmid_range, web.pool) == (10110, (10100, 10199), PoolId("clinic"))
    assert web.power is Power.STOPPED
    assert web.options == {
        "name": "web",
        "description": "The web of web, number 1 {of} 1",
        "tags": "prod;qlop;Web",
        "onboot": "1",
        "startup": {"order": "2", "up": "30", "down": "60"},
        "protection": "1",
        "hookscript": "local:snippets/hook.pl",
        "memory": "8192",
        "balloon": "4096",
        "sockets": "2",
        "cores": "4",
        "vcpus": "6",
        "cpu": {"cputype": "host", "flags": "+aes;-pcid"},
        "cpulimit": "2.5",
        "cpuunits": "200",
        "numa": "1",
        "machine": {"type": "q35"},
        "bios": "ovmf",
        "scsihw": "virtio-scsi-single",
        "ostype": "l26",
        "boot": {"order": "scsi0;net0"},
        "agent": {
            "enabled": "1",
            "type": "virtio",
            "fstrim_cloned_disks": "1",
            "freeze-fs-on-backup": "0",
        },
        "vga": {"type": "virtio", "memory": "64"},
        "serial0": "socket",
        "serial1": "/dev/ttyS0",
        "rng0": {"source": "/dev/urandom", "max_bytes": "1024", "period": "1000"},
        "watchdog": {"model": "i6300esb", "action": "reset"},
        "hotplug": "cpu,disk,network,usb",
        "tablet": "0",
        "kvm": "1",
        "ciuser": "admin",
        "sshkeys": KEY,
        "ciupgrade": "0",
        "citype": "nocloud",
        "cicustom": {
            "user": "local:snippets/web.yaml",
            "vendor": "local:snippets/vendor.yaml",
            "network": "local:snippets/net.yaml",
            "meta": "local:snippets/meta.yaml",
        },
        "ipconfig0": {
            "ip": "10.0.20.11/24",
            "gw": "10.0.20.1",
            "ip6": "2001:db8::11/64",
            "gw6": "2001:db8::1",
        },
        "ipconfig5": {"ip": "dhcp"},
        "nameserver": "10.0.0.2 10.0.0.3",
        "searchdomain": "hospital.lan",
    }
    assert web.disks == (
        DesiredDisk(
            slot="scsi0",
            size_bytes=32 * GIB,
            storage=LVM,
            format="raw",
            properties={
                "cache": "writeback",
                "discard": "on",
                "ssd": "1",
                "iothread": "1",
                "backup": "0",
                "ro": "0",
                "replicate": "0",
                "aio": "threads",
                "serial": "A1",
                "mbps_rd": "50.5",
                "mbps_wr": "60",
                "iops_rd": "500",
                "iops_wr": "400",
            },
        ),
        DesiredDisk(
            slot="virtio3",
            size_bytes=GIB // 2,
            storage=StorageId("nas"),
            properties={"discard": "ignore", "mbps": "100", "iops": "1000"},
        ),
        DesiredDisk(
            slot="efidisk0",
            size_bytes=None,
            storage=LVM,
            properties={"efitype": "4m", "pre-enrolled-keys": "1"},
        ),
        DesiredDisk(
            slot="tpmstate0",
            size_bytes=None,
            storage=StorageId("nas"),
            properties={"version": "v2.0"},
        ),
        DesiredDisk(slot="ide2", size_bytes=None, storage=LVM, volume="cloudinit", any_slot=True),
    )
    assert web.nics == (
        DesiredNic(
            slot="net0",
            mac="BC:24:11:00:00:0A",
            properties={
                "model": "e1000",
                "bridge": "vmbr0",
                "tag": "20",
                "trunks": "30;40",
                "firewall": "1",
                "rate": "12.5",
                "mtu": "1",
                "queues": "4",
                "link_down": "1",
            },
        ),
        DesiredNic(slot="net5", mac=None, properties={"model": "virtio", "bridge": "vmbr1"}),
    )
    assert web.placement == Placement(
        allowed=frozenset({NodeName("pve1"), NodeName("pve2")}),
        preferred=(NodeName("pve2"),),
        spread=False,
        apart_from=frozenset({ServiceName("db")}),
        together_with=frozenset({ServiceName("cache")}),
    )
    assert web.snapshots == Snapshots(keep=("before-upgrade",), prune=True, memory=True)
    assert web.shutdown_timeout == timedelta(minutes=5)
    assert web.may_stop
    assert web.change_policy == ChangePolicy(
        none=ChangeMode.WINDOW,
        hot=ChangeMode.ASK,
        reboot=ChangeMode.DO,
        downtime=ChangeMode.WINDOW,
        data_loss=ChangeMode.WARN,
        fields={"net0.rate": ChangeMode.IGNORE, "placement": ChangeMode.DO},
        restores_removed=True,
        has_baseline=True,
    )
    assert web.windows == (
        CronWindow(
            name="own",
            cron=parse_cron("0 2 * * sat"),
            duration=timedelta(hours=4),
            zone="Asia/Jakarta",
        ),
    )
    assert found.services[ServiceName("web")].update.max_unavailable == 0


COMPLETE_CONTAINER = f"""
type: container
source: {{archive: "local:vztmpl/debian.tar.zst"}}
cpu: {{cores: 2}}
memory: 1GiB
swap: 0B
osType: debian
rootfs: {{storage: local-lvm, size: 8GiB, acl: true, quota: false, readOnly: false, replicate: true, mountOptions: [noatime, discard]}}
mountPoints:
  - {{path: /srv, storage: local-lvm, size: 20GiB, backup: true}}
  - {{slot: mp9, path: /mnt/scans, hostPath: "/srv/{{service}}/{{index}}", shared: true, readOnly: true}}
networks:
  - {{bridge: vmbr0, address: "10.0.20.2{{index}}/24", gateway: 10.0.20.1, mtu: 1500}}
  - {{bridge: vmbr1, name: lan, address6: auto}}
dns: {{servers: [10.0.0.2]}}
container:
  unprivileged: true
  features: {{nesting: true, keyctl: false, fuse: true, mknod: false, forceRwSys: true, mount: [nfs, cifs]}}
  sshKeys: ["{KEY}"]
  arch: amd64
  timezone: Asia/Jakarta
  console: true
  consoleMode: shell
  tty: 1
"""


def test_every_setting_of_a_container_is_converted() -> None:
    web = guest(COMPLETE_CONTAINER)

    assert web.kind is GuestKind.CONTAINER
    assert web.source == ArchiveSource(volume="local:vztmpl/debian.tar.zst")
    assert web.options == {
        "hostname": "web",
        "tags": "qlop",
        "memory": "1024",
        "swap": "0",
        "cores": "2",
        "ostype": "debian",
        "nameserver": "10.0.0.2",
        "unprivileged": "1",
        "arch": "amd64",
        "timezone": "Asia/Jakarta",
        "console": "1",
        "cmode": "shell",
        "tty": "1",
        "features": {
            "nesting": "1",
            "keyctl": "0",
            "fuse": "1",
            "mknod": "0",
            "force_rw_sys": "1",
            "mount": "nfs;cifs",
        },
    }
    assert web.create_options == {"ssh-public-keys": KEY}
    assert web.disks == (
        DesiredDisk(
            slot="rootfs",
            size_bytes=8 * GIB,
            storage=LVM,
            properties={
                "acl": "1",
                "quota": "0",
                "ro": "0",
                "replicate": "1",
                "mountoptions": "noatime;discard",
            },
        ),
        DesiredDisk(
            slot="mp0",
            size_bytes=20 * GIB,
            storage=LVM,
            properties={"mp": "/srv", "backup": "1"},
        ),
        DesiredDisk(
            slot="mp9",
            size_bytes=None,
            volume="/srv/web/1",
            properties={"mp": "/mnt/scans", "shared": "1", "ro": "1"},
        ),
    )
    assert web.nics == (
        DesiredNic(
            slot="net0",
            mac=None,
            properties={
                "name": "eth0",
                "bridge": "vmbr0",
                "mtu": "1500",
                "ip": "10.0.20.21/24",
                "gw": "10.0.20.1",
            },
        ),
        DesiredNic(
            slot="net1", mac=None, properties={"name": "lan", "bridge": "vmbr1", "ip6": "auto"}
        ),
    )


def test_clone_keeps_the_efi_disk_of_its_template() -> None:
    web = guest(VM + "bios: ovmf\nefiDisk: {type: 4m}\ncloudInit: {user: admin}\n")

    assert [(disk.slot, disk.storage) for disk in web.disks] == [("efidisk0", None)]


def test_clone_gets_a_cloud_init_drive_if_it_has_a_storage() -> None:
    web = guest(VM + "cloudInit: {storage: nas, slot: ide0}\n")

    assert web.disks == (
        DesiredDisk(slot="ide0", size_bytes=None, storage=StorageId("nas"), volume="cloudinit"),
    )


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("{iso: 'local:iso/debian.iso'}", IsoSource(volume="local:iso/debian.iso")),
        ("{empty: true}", EmptySource()),
        ("{existing: true}\nvmid: 700", ExistingSource()),
        (
            "{clone: {template: debian-12, full: false}}",
            CloneSource(template="debian-12", full=False),
        ),
        (
            "{clone: {template: 9000, storage: nas}}",
            CloneSource(template=VmId(9000), storage=StorageId("nas")),
        ),
    ],
)
def test_source_is_converted(source: str, expected: object) -> None:
    assert guest(f"type: vm\nmemory: 1GiB\nsource: {source}\n").source == expected


@pytest.mark.parametrize(
    ("more", "key", "value"),
    [
        ("hotplug: []\n", "hotplug", "0"),
        ("agent: false\n", "agent", {"enabled": "0"}),
        ("balloon: 0B\n", "balloon", "0"),
        ("cpu: {limit: 0}\n", "cpulimit", "0"),
        ("cpu: {limit: 1.50}\n", "cpulimit", "1.5"),
        ("onBoot: false\n", "onboot", "0"),
        ("tags: []\n", "tags", "qlop"),
        ("description: ''\n", "description", ""),
    ],
)
def test_empty_or_disabled_setting_is_still_an_option(
    more: str, key: str, value: OptionValue
) -> None:
    assert guest(VM + more).options[key] == value


@pytest.mark.parametrize("more", ["cpu: {}\n", "startup: {}\n", "display: {}\n", "dns: {}\n"])
def test_empty_mapping_adds_no_option(more: str) -> None:
    assert guest(CONTAINER + more if more == "dns: {}\n" else VM + more).options.keys() <= {
        "name",
        "hostname",
        "tags",
        "memory",
    }


def test_empty_container_settings_add_no_option() -> None:
    assert "features" not in guest(CONTAINER + "container: {features: {}}\n").options
    assert guest(CONTAINER + "container: {}\n").create_options == {}


def test_each_replica_has_its_own_number_addresses_and_notes() -> None:
    found = desired(
        service(
            VM
            + """
replicas: 3
vmid: 10200
description: number {index}
cloudInit: {}
networks:
  - {bridge: vmbr0, address: "10.0.0.1{index}/24", mac: "bc:24:11:00:00:0{index}"}
  - {bridge: vmbr1, address: [10.1.0.5/24, 10.1.0.6/24, dhcp]}
"""
        )
    )

    assert [
        (
            one.name,
            one.index,
            one.vmid,
            one.options["description"],
            one.options["ipconfig0"],
            one.options["ipconfig1"],
            one.nics[0].mac,
        )
        for one in found.guests.values()
    ] == [
        (
            f"web-{number}",
            number,
            10199 + number,
            f"number {number}",
            {"ip": f"10.0.0.1{number}/24"},
            {"ip": address},
            f"BC:24:11:00:00:0{number}",
        )
        for number, address in ((1, "10.1.0.5/24"), (2, "10.1.0.6/24"), (3, "dhcp"))
    ]
    assert found.services[ServiceName("web")].guests == ("web-1", "web-2", "web-3")


def test_single_replica_has_a_number() -> None:
    assert list(desired(service(VM + "replicas: 1\n")).guests) == ["web-1"]


def test_labels_and_annotations_are_kept() -> None:
    head = "{name: web, labels: {b: x, a: z}, annotations: {owner: it}}"
    found = desired(service().replace("{name: web}", head))

    assert found.services[ServiceName("web")].labels == {"a": "z", "b": "x"}
    assert found.services[ServiceName("web")].annotations == {"owner": "it"}


def test_minimal_cluster_has_only_the_defaults() -> None:
    found = desired().cluster

    assert (found.name, found.nodes) == ("testland", ("pve1", "pve2", "pve3"))
    assert found.policy == Policy()
    assert found.interval == timedelta(seconds=30)
    assert found.vmid_range == (10_000, 19_999)


def test_every_setting_of_a_cluster_is_converted() -> None:
    text = """
vmidRange: 500-599
interval: 1m
policy:
  prune: {mode: destroy, grace: 2d, backup: notNeeded}
  fuse: {guests: 0, share: 0%}
  limits: {cluster: 9, node: 3, nodeMigrations: 1, storageClones: 2}
  memoryReserve: 0%
  memoryOvercommit: 120%
  storageReserve: 15%
  backoff: {first: 1s, max: 1h}
"""
    result = load(tree(cluster(text), service()))
    assert result.desired is not None
    found = result.desired.cluster

    assert found.policy == Policy(
        prune=Pruning(mode=Prune.DESTROY, grace=timedelta(days=2), backup=BackupNeed.NOT_NEEDED),
        fuse=Fuse(guests=0, share=0),
        limits=Limits(cluster=9, node=3, node_migrations=1, storage_clones=2),
        memory_reserve_share=0,
        memory_overcommit=1.2,
        storage_reserve_share=0.15,
        backoff_first=timedelta(seconds=1),
        backoff_max=timedelta(hours=1),
    )
    assert (found.interval, found.vmid_range) == (timedelta(minutes=1), (500, 599))
    assert result.desired.guests[GuestName("web")].vmid_range == (500, 599)


@pytest.mark.parametrize("word", Prune)
def test_prune_can_be_just_its_mode(word: Prune) -> None:
    result = load(tree(cluster(f"\npolicy: {{prune: {word.value}}}\n"), service()))

    assert result.desired is not None
    assert result.desired.cluster.policy.prune == Pruning(mode=word)


@pytest.mark.parametrize("spec", [COMPLETE_VM, COMPLETE_CONTAINER])
def test_every_option_is_read_back_from_pve_unchanged(spec: str) -> None:
    others = (service(VM, "db"), service(VM, "cache"))
    web = desired(service(spec), *others).guests[GuestName("web")]

    for key, value in web.options.items():
        assert canonical(web.kind, key, render(web.kind, key, value)) == value


EXISTING = "type: vm\nmemory: 1GiB\nvmid: 700\nsource: {existing: true}\n"


def test_name_and_tags_of_an_existing_guest_change_only_if_set() -> None:
    without = guest(EXISTING)
    with_both = guest(EXISTING + "guestName: '{name}.Example'\ntags: [a]\n")

    assert without.options == {"memory": "1024"}
    assert with_both.options == {"memory": "1024", "name": "web.Example", "tags": "a;qlop"}


def test_existing_guest_gets_no_cloud_init_drive_without_a_storage() -> None:
    web = guest(EXISTING + "cloudInit: {user: admin}\nefiDisk: {type: 4m}\n")

    assert [(disk.slot, disk.storage) for disk in web.disks] == [("efidisk0", None)]
