"""A guest is converged and right in PVE, or it is held before anything is made."""

import pytest

from qlop.adapters.pve.parsers.parse_site import parse_bridges
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from qlop.ports import Json
from qlop.rules.config.can_start import bridge_problem
from tests.rules.config.building import CLONE, CONTAINER, build

pytestmark = pytest.mark.slow(reason="each case runs qlop against the simulated cluster")

CLOUD_INIT = "cloudInit: {storage: local-lvm, user: admin}"
IMAGE = "source: {image: 'local:import/debian-12-genericcloud-amd64.qcow2'}"
DISK = "disks: [{slot: scsi0, storage: local-lvm, size: 4GiB}]"
DRIVE = {"ide2": "local-lvm:cloudinit"}
FIXED = {**DRIVE, "ipconfig0": "ip=192.0.2.5/24,gw=192.0.2.1,ip6=2001:db8::5/64,gw6=2001:db8::1"}
UEFI = {"bios": "ovmf", "efidisk0": "local-lvm:1", "tpmstate0": "local-lvm:1,version=v1.2"}


@pytest.mark.parametrize(
    ("spec", "template", "slot"),
    [
        pytest.param(CLONE, {"ide2": "none,media=cdrom"}, "ide0", id="beside-a-cd-drive"),
        pytest.param(CLONE, {"scsi1": "local-lvm:cloudinit"}, "scsi1", id="that-of-the-template"),
        pytest.param(f"{CLONE}\nmachine: q35", DRIVE, "ide2", id="existing-one-stays-with-q35"),
        pytest.param(CLONE, {"bios": "ovmf"}, "scsi30", id="template-with-ovmf"),
        pytest.param(CLONE, {"machine": "q35", "ostype": "win11"}, "ide2", id="windows"),
        pytest.param(f"{IMAGE}\n{DISK}\nmachine: q35", {}, "scsi30", id="image-with-q35"),
        pytest.param(f"{IMAGE}\n{DISK}", {}, "ide2", id="image-with-i440fx"),
    ],
)
def test_vm_has_one_cloud_init_drive_where_its_system_sees_it(
    spec: str, template: dict[str, str], slot: str
) -> None:
    config = build(f"{spec}\n{CLOUD_INIT}", template).converged()
    assert [key for key, value in config.items() if "-cloudinit" in value] == [slot]


@pytest.mark.parametrize(
    ("spec", "template", "says"),
    [
        (
            "disks: [{slot: scsi1, storage: local-lvm, size: 20GiB}]",
            {"scsi1": "local-lvm:cloudinit"},
            "scsi1 is the cloud-init drive, should be a disk",
        ),
        (
            "cloudInit: {storage: local-lvm, slot: ide2}",
            {"ide2": "none,media=cdrom"},
            "ide2 is a CD drive, should be the cloud-init drive",
        ),
        ("cloudInit: {storage: local-lvm, slot: scsi1}", DRIVE, "is in ide2, should be in scsi1"),
        ("cloudInit: {vendorData: 'local:snippets/vendor.yaml'}", {}, "has no cloud-init drive"),
        (
            "efiDisk: {type: 4m, preEnrolledKeys: true}",
            UEFI,
            "has efitype=2m,pre-enrolled-keys=0, should have efitype=4m,pre-enrolled-keys=1",
        ),
        ("tpm: {version: v2.0}", UEFI, "has version=v1.2, should have version=v2.0"),
        (
            "disks: [{slot: scsi0, storage: nas}]",
            {},
            "full: true and storage: nas in source.clone",
        ),
        ("", {"memory": "4096", "balloon": "2048"}, "balloon 2GiB is more than memory 1GiB"),
        ("cpu: {cores: 2}", {"cores": "4", "vcpus": "4"}, "with 4 vcpus and only 2 cores"),
        ("disks: [{slot: scsi0, limits: {iops: 5, iopsRead: 3}}]", {}, "both iops and iops_rd"),
        ("kvm: false", {"cpu": "host"}, "host requires hardware virtualization"),
        (
            "disks: [{slot: scsi1, storage: local-lvm, size: 1GiB, format: qcow2}]",
            {},
            "without the format qcow2",
        ),
        ("hotplug: [memory]", {}, "Write cpu.numa: true"),
        ("bootOrder: [virtio0]", {}, "the guest has no virtio0 to boot from"),
        (
            "bootOrder: [sata0]\ndisks: [{slot: sata0, storage: local-lvm, size: 9GiB}]",
            {},
            "bootOrder has only new, empty disks: sata0",
        ),
        (
            "machine: pc",
            {"machine": "q35", "hostpci0": "0000:01:00.0,pcie=1"},
            "hostpci0 is a PCI Express device",
        ),
        (
            "cloudInit: {userData: 'local:snippets/no.yaml'}",
            DRIVE,
            "lacks the file local:snippets/no",
        ),
        (
            "",
            {**DRIVE, "cicustom": "user=local:snippets/no.yaml"},
            "lacks the file local:snippets/no",
        ),
        ("networks: [{bridge: vmbr0}]", {"net0": "virtio,bridge=vmbr1,mtu=9000"}, "with MTU 1500"),
        ("", {"net0": "virtio,bridge=vmbr7"}, "has no bridge vmbr7"),
    ],
)
def test_what_a_clone_can_not_become_is_held_before_the_clone(
    spec: str, template: dict[str, str], says: str
) -> None:
    assert says in build(f"{CLONE}\n{spec}", template).refusal()


@pytest.mark.parametrize(
    ("spec", "template", "machine"),
    [
        (f"{CLONE}\nmachine: q35", {"ostype": "win11", "machine": "pc-q35-8.1"}, "pc-q35-8.1"),
        (f"{CLONE}\nmachine: q35", {"ostype": "win10", "machine": "pc-i440fx-8.1"}, "pc-q35-8.1"),
        (f"{CLONE}\nmachine: pc", {"machine": "pc-q35-8.1,viommu=intel"}, "pc-i440fx-8.1"),
        (f"{CLONE}\nmachine: q35\nosType: win11", {}, "pc-q35-10.0+pve1"),
        ("source: {empty: true}\nmachine: q35\nosType: win11", {}, "pc-q35-10.0+pve1"),
        ("source: {empty: true}\nmachine: pc\nosType: win10", {}, "pc-i440fx-10.0+pve1"),
    ],
)
def test_machine_keeps_its_pinned_version(
    spec: str, template: dict[str, str], machine: str
) -> None:
    assert build(spec, template).converged()["machine"] == machine


def test_type_of_an_existing_efi_disk_is_not_relabelled() -> None:
    spec = "source: {empty: true}\nbios: ovmf\nefiDisk: {storage: local-lvm%s}"
    config, held = build(spec % ", type: 2m", then=spec % ", type: 4m").unchanged()
    assert "efitype=2m" in config["efidisk0"]
    assert "This is fixed when the volume is created" in held.message


@pytest.mark.parametrize(
    ("network", "addresses"),
    [
        ("address: dhcp, address6: auto", "ip=dhcp,ip6=auto"),
        ("address: 192.0.2.9/24, address6: none", "gw=192.0.2.1,ip=192.0.2.9/24"),
        ("address: 198.51.100.9/24, gateway6: none", "ip=198.51.100.9/24,ip6=2001:db8::5/64"),
        ("address: none, address6: none", None),
    ],
)
def test_gateway_stays_only_with_an_address_of_its_network(
    network: str, addresses: str | None
) -> None:
    spec = f"{CLONE}\ncloudInit: {{}}\nnetworks: [{{bridge: vmbr0, {network}}}]"
    assert build(spec, FIXED).converged().get("ipconfig0") == addresses


def test_running_container_loses_its_gateway_and_its_vlan() -> None:
    spec = CONTAINER + "\nnetworks: [{bridge: vmbr0, %s}]"
    fixed = spec % "vlan: 30, address: 192.0.2.5/24, gateway: 192.0.2.1"
    built = build(fixed, then=spec % "vlan: 0, address: dhcp", kind="container")
    keys = dict(part.split("=") for part in built.converged()["net0"].split(","))
    assert (keys["ip"], keys.get("gw"), keys.get("tag")) == ("dhcp", None, None)


EVERYTHING = {
    **DRIVE,
    "memory": "4096",
    "balloon": "2048",
    "cores": "4",
    "vcpus": "2",
    "cpu": "host,flags=+aes",
    "cpuunits": "200",
    "scsi0": "local-lvm:4,serial=abc,mbps=10,mbps_max=20,iops_rd=50",
    "net0": "virtio,bridge=vmbr0,tag=30,trunks=5;6,rate=10,mtu=1400,queues=2",
    "watchdog": "i6300esb",
    "rng0": "/dev/urandom,period=500",
    "serial0": "socket",
    "ciuser": "admin",
    "cipassword": "secret",
    "nameserver": "192.0.2.53",
    "cicustom": "vendor=local:snippets/vendor.yaml",
    "vga": "std,memory=32",
    "startup": "order=1,up=5",
}
NOTHING = """
balloon: none
cpu: {vcpus: none, flags: none, units: none}
disks: [{slot: scsi0, storage: local-lvm, size: 4GiB, serial: none, limits: none}]
networks: [{bridge: vmbr0, vlan: none, trunks: none, rate: none, mtu: none, queues: none}]
watchdog: none
rng: none
serialPorts: none
cloudInit: {user: none, password: none, vendorData: none}
dns: none
display: {type: std, memory: none}
startup: {order: none, upDelay: none}
"""


@pytest.mark.parametrize("source", [CLONE, "source: {empty: true}"])
def test_none_removes_options_and_properties(source: str) -> None:
    config = build(source + NOTHING, EVERYTHING).converged()
    kept = {"ide2", "memory", "cores", "cpu", "scsi0", "net0", "vga"}
    assert config.keys() & EVERYTHING.keys() <= kept
    assert (config["memory"], config.get("cpu", "host"), config["vga"]) == ("1024", "host", "std")
    assert config["scsi0"].split(",")[1:] == ["size=4G"]
    assert config["net0"].split(",")[1:] == ["bridge=vmbr0"]


def test_new_property_replaces_those_that_it_excludes() -> None:
    spec = f"{CLONE}\ndisks: [{{slot: scsi0, limits: {{mbpsRead: 5, iops: 9}}, aio: native}}]"
    config = build(spec, {"scsi0": EVERYTHING["scsi0"] + ",cache=writeback"}).converged()
    assert config["scsi0"].partition(",")[2] == "aio=native,iops=9,mbps_rd=5,serial=abc,size=4G"


@pytest.mark.parametrize("source", [CLONE, "source: {empty: true}"])
def test_defaults_are_written_where_pve_requires_them(source: str) -> None:
    config = build(f"{source}\ncpu: {{flags: [+aes]}}\nwatchdog: {{model: i6300esb}}").converged()
    assert (config["cpu"], config["watchdog"]) == ("kvm64,flags=+aes", "i6300esb")


@pytest.mark.parametrize(
    ("source", "size", "has"),
    [("source: {empty: true}", "152MiB", "152M"), (IMAGE, "2GiB", "3G"), (CLONE, "2GiB", "4G")],
)
def test_disk_has_its_size_or_that_of_its_larger_source(source: str, size: str, has: str) -> None:
    spec = f"{source}\ndisks: [{{slot: scsi0, storage: local-lvm, size: {size}}}]"
    assert build(spec).converged()["scsi0"].endswith(f"size={has}")


def test_vm_boots_from_its_image_and_not_from_an_empty_disk() -> None:
    disks = "[{slot: virtio0, storage: local-lvm}, {slot: scsi1, storage: local-lvm, size: 1GiB}]"
    assert build(f"{IMAGE}\ndisks: {disks}").converged()["boot"] == "order=virtio0"


def test_clone_of_a_container_is_held_if_it_would_lack_its_keys() -> None:
    config = {"hostname": "base", "template": "1", "rootfs": "local-lvm:2", "ostype": "debian"}
    guests = [{"vmid": 801, "node": "pve1", "kind": "lxc", "config": config}]
    spec = "source: {clone: {template: 801}}\ncontainer: {sshKeys: [%s]}"
    key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMlxLBQ3sBfQSFeU9VXEnmjdK8kVZTZ2pJ0M5o7Yc1aB"
    assert (
        "only into a container from an"
        in build(spec % key, kind="container", guests=guests).refusal()
    )
    assert build(spec % "", kind="container", guests=guests).converged()["hostname"] == "web"


def test_vlan_1_is_on_every_bridge() -> None:
    assert "tag=1" in build(f"{CLONE}\nnetworks: [{{bridge: vmbr0, vlan: 1}}]").converged()["net0"]


def test_vlan_on_a_bridge_without_a_port_requires_that_it_is_vlan_aware() -> None:
    nodes = [{"name": name, "isolated": ["vmbr0"]} for name in ("pve1", "pve2", "pve3")]
    built = build(f"{CLONE}\nnetworks: [{{bridge: vmbr0, vlan: 5}}]", nodes=nodes)
    assert "has no port and is not VLAN-aware" in built.refusal()


def test_bridge_with_an_address_and_no_port_carries_no_vlan() -> None:
    row: Json = {
        "iface": "vmbr0",
        "type": "bridge",
        "active": 1,
        "bridge_ports": "",
        "cidr": "192.0.2.1/24",
    }
    bridges = parse_bridges([row])
    assert isinstance(bridges, Known)
    nic = {"bridge": "vmbr0", "tag": "1"}
    assert "has no port" in bridge_problem(nic, bridges.value, is_new=True)


def test_vnet_is_a_bridge_that_carries_vlans_only_if_it_is_vlan_aware() -> None:
    sdn = [
        "POST /cluster/sdn/zones zone=ward type=simple",
        "POST /cluster/sdn/vnets vnet=lab zone=ward",
        "PUT /cluster/sdn",
    ]
    spec = CLONE + "\nnetworks: [{bridge: lab%s}]"
    assert "bridge=lab" in build(spec % "", by_hand=sdn).converged()["net0"]
    assert "does not carry VLAN 1" in build(spec % ", vlan: 1", by_hand=sdn).refusal()


def test_mtu_of_a_container_must_fit_its_bridge() -> None:
    spec = CONTAINER + "\nnetworks: [{bridge: vmbr0, mtu: %d}]"
    config, held = build(spec % 1400, then=spec % 9000, kind="container").unchanged()
    assert (held.reason, "mtu=1400" in config["net0"]) == (Hold.NO_BRIDGE, True)
    nodes = [{"name": name, "mtus": {"vmbr0": 9000}} for name in ("pve1", "pve2", "pve3")]
    assert "mtu=9000" in build(spec % 9000, kind="container", nodes=nodes).converged()["net0"]


@pytest.mark.parametrize("protection", ["true", "false"])
def test_volume_is_added_to_a_container_only_without_protection(protection: str) -> None:
    mount = "mountPoints: [{path: /srv, storage: local-lvm, size: 1GiB}]"
    later = f"{CONTAINER}\nprotection: {protection}\n{mount}"
    built = build(f"{CONTAINER}\nprotection: true", then=later, kind="container")
    if protection == "true":
        assert "Write protection: false" in built.unchanged()[1].remedy
    else:
        assert "mp=/srv" in built.converged()["mp0"]


def test_snapshot_on_a_storage_without_snapshots_is_held_and_not_tried() -> None:
    storage = {"name": "files", "type": "dir", "content": ["rootdir"], "total_gib": 99}
    spec = CONTAINER.replace("local-lvm", "files") + "\nsnapshots: {keep: [base]}"
    built = build(spec, kind="container", more_storages=[storage])
    assert built.unchanged()[1].message.startswith("Snapshot base can't be taken: rootfs")
