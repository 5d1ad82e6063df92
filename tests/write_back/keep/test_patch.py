"""The manifest that keeps a change says what PVE has, and changes nothing else."""

from dataclasses import replace
from textwrap import dedent

import pytest
import yaml

from qlop.adapters.pve.parsers.parse_config import parse_config
from qlop.model.desired.patch import Wishes
from qlop.model.guest.guest import GuestKind
from qlop.write_back.keep.live_guest import LiveGuest
from qlop.write_back.keep.patch import patch_for
from tests import builders as b
from tests.manifest import trees

CARD = "virtio=BC:24:11:00:00:01,bridge=vmbr0"
SECOND_CARD = "virtio=BC:24:11:00:00:02,bridge=vmbr1"
VM = {"memory": 2048, "name": "web"}
CONTAINER = {"memory": 1024, "hostname": "web", "rootfs": "local-lvm:vm-10000-disk-0,size=8G"}
SHARED_CARD = "networks: [{bridge: vmbr0, vlan: 7}]\n"


def kept(spec, in_pve, *, kind=GuestKind.VM, profile="", name="web"):
    """Return the keys that the edit leaves beside the usual ones, and its notes."""
    usual, raw = (trees.VM, VM) if kind is GuestKind.VM else (trees.CONTAINER, CONTAINER)
    files = {"cluster": trees.CLUSTER}
    if profile:
        files["profile"] = trees.profile(profile, "base")
        usual += "profiles: [base]\n"
    tree = trees.tree(**files, web=trees.service(usual + dedent(spec)))
    config = parse_config(kind, {"digest": "1", **raw, **in_pve}).value
    guest = b.guest(kind=kind, config=replace(config, mark=b.mark()))
    live = LiveGuest(name=name, replicas={name: guest}, changes=(), templates=(), has_history=True)

    patch = patch_for(tree, live, Wishes(everything=True, all_replicas=True))

    assert (patch.problem, patch.left_out) == ("", {})
    written = yaml.safe_load(patch.content)["spec"]
    before = yaml.safe_load(usual)
    return {key: value for key, value in written.items() if before.get(key) != value}, patch.notes


@pytest.mark.parametrize(
    ("spec", "in_pve", "expected"),
    [
        ("onBoot: true", {}, "onBoot: false"),
        ("cpu: {cores: 4}", {}, "cpu: {cores: none}"),
        ("serialPorts: [socket]", {}, "serialPorts: none"),
        ("agent: true", {"agent": "0"}, "agent: false"),
        (SHARED_CARD, {"net0": CARD}, "networks: [{bridge: vmbr0, vlan: none}]"),
        (
            "networks: [{bridge: vmbr0, firewall: true}]",
            {"net0": CARD},
            "networks: [{bridge: vmbr0, firewall: false}]",
        ),
        (
            "networks: [{bridge: vmbr0}, {bridge: vmbr1}]",
            {"net1": SECOND_CARD},
            "networks: [{bridge: vmbr1, slot: net1}]",
        ),
        (
            "networks: [{bridge: vmbr0}]",
            {"net0": CARD, "net1": SECOND_CARD, "ipconfig1": "ip=10.0.0.5/24"},
            """
            cloudInit: {}
            networks: [{bridge: vmbr0}, {slot: net1, bridge: vmbr1, address: 10.0.0.5/24}]
            """,
        ),
        (
            "disks: [{slot: scsi0, size: 3GiB}, {slot: scsi1, storage: nas, size: 1GiB}]",
            {"scsi0": "nas:vm-10000-disk-0,size=3G"},
            "disks: [{slot: scsi0, size: 3GiB}]",
        ),
        (
            "disks: [{slot: scsi1, storage: nas, format: qcow2, size: 1GiB}]",
            {"scsi1": "local-lvm:vm-10000-disk-1,size=1G"},
            "disks: [{slot: scsi1, storage: local-lvm, size: 1GiB}]",
        ),
        (
            "disks: [{slot: scsi1, storage: nas, size: 1GiB}]",
            {"scsi1": "none,media=cdrom"},
            "{disks: [], cdDrives: [{slot: scsi1}]}",
        ),
        (
            "cloudInit: {storage: nas}",
            {"ide2": "local-lvm:vm-10000-cloudinit,media=cdrom"},
            "cloudInit: {storage: local-lvm}",
        ),
        ("tpm: {storage: nas}", {}, "{}"),
    ],
)
def test_manifest_follows_a_vm(spec, in_pve, expected):
    assert kept(spec, in_pve)[0] == yaml.safe_load(expected)


def test_later_card_of_a_container_keeps_its_slot_and_its_name():
    in_pve = {"net1": "name=eth1,bridge=vmbr1,hwaddr=BC:24:11:00:00:02"}

    found, _ = kept(
        "networks: [{bridge: vmbr0}, {bridge: vmbr1}]", in_pve, kind=GuestKind.CONTAINER
    )

    assert found == {"networks": [{"bridge": "vmbr1", "slot": "net1", "name": "eth1"}]}


def test_other_replica_keeps_its_address():
    spec = """\
        replicas: 2
        cloudInit: {}
        networks: [{bridge: vmbr0, address: [10.0.0.1/24, 10.0.0.2/24]}]
    """
    in_pve = {"name": "web-2", "net0": CARD, "ipconfig0": "ip=10.0.0.9/24"}

    found, _ = kept(spec, in_pve, name="web-2")

    assert found["networks"][0]["address"] == ["10.0.0.1/24", "10.0.0.9/24"]


def test_key_with_the_value_of_the_profile_is_inherited_again():
    found, notes = kept("cpu: {cores: 4}", {"cores": 2}, profile="cpu: {cores: 2}")

    assert found == {}
    assert "cpu.cores is inherited again" in " ".join(notes)


def test_card_on_another_bridge_gets_all_inherited_keys():
    in_pve = {"net0": "virtio=BC:24:11:00:00:01,bridge=vmbr1,tag=7,mtu=1400"}

    found, notes = kept("networks: [{slot: net0, mtu: 1400}]", in_pve, profile=SHARED_CARD)

    assert found == {"networks": [{"slot": "net0", "mtu": 1400, "bridge": "vmbr1", "vlan": 7}]}
    assert "net0 no longer inherits its settings" in " ".join(notes)
