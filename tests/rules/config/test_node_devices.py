"""Guests get the devices of their manifests, and never one that another guest needs."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import live_check, required_privileges
from qlop.model.cluster.privileges import Feature
from qlop.model.guest import node_device
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.ids import NodeName
from qlop.model.observed.node_offers import ResourceMapping
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from qlop.rules.config import config_diff, device_check, existing_volumes, root_only
from tests import builders as b
from tests.manifest import trees
from tests.rules.config.building import CLONE, CONTAINER, build

plays = pytest.mark.slow(reason="runs qlop against the simulated cluster")

ISO = "local:iso/tools.iso"
KEY = "POST /cluster/mapping/usb id=key map=node=pve1,id=0529:0001"
TANK = [{"name": "tank", "type": "zfspool", "content": ["images", "rootdir"]}]


def desired(spec):
    found = trees.loaded(
        trees.service(f"{trees.VM}placement: {{nodes: [pve1]}}\n{spec}\n")
    ).desired
    assert found is not None
    return found


def wanted(spec):
    (want,) = desired(spec).guests.values()
    return want


def difference(spec, **options):
    diff = config_diff.ConfigDiff(is_running=True)
    config_diff.compare(diff, wanted(spec), b.config(options=options), {"name", "tags", "memory"})
    return diff


@pytest.mark.parametrize(
    ("spec", "options", "impact"),
    [
        ("usbDevices: [{mapping: key}]", {"ostype": "l26"}, Impact.HOT),
        ("usbDevices: []", {"ostype": "win11", "usb0": {"mapping": "key"}}, Impact.DISCONNECT),
        ("usbDevices: [{mapping: key}]", {"ostype": "win7"}, Impact.REBOOT),
        ("usbDevices: [{mapping: key}]", {"ostype": "l26", "hotplug": "disk"}, Impact.REBOOT),
        ("usbDevices: [{mapping: key}]", {"ostype": "l26", "machine": {"type": "pc-q35-7.0"}}, Impact.REBOOT),
        ("pciDevices: [{mapping: gpu}]", {}, Impact.REBOOT),
        ("virtiofs: [{mapping: media}]", {}, Impact.REBOOT),
        ("cdDrives: [{slot: ide0}]", {}, Impact.REBOOT),
    ],
)  # fmt: skip
def test_only_a_usb_device_of_a_recent_system_changes_without_a_reboot(spec, options, impact):
    assert difference(spec, **options).impact is impact


def test_list_replaces_all_devices_of_its_kind_and_no_others():
    gpu, nic, key = {"mapping": "gpu", "x-vga": "1"}, {"mapping": "nic"}, {"host": "1-2"}

    diff = difference("pciDevices: [{mapping: nic}]", hostpci0=gpu, hostpci1=nic, usb0=key)

    assert (diff.set, diff.delete) == ({"hostpci0": "mapping=nic"}, ["hostpci1"])


@pytest.mark.parametrize(
    ("spec", "options", "for_root"),
    [
        ("usbDevices: [{host: spice}, {mapping: key}, {host: 1-2}]", {}, ("usb2",)),
        ("pciDevices: [{mapping: gpu}]", {"hostpci0": {"host": "01:00"}}, ("hostpci0",)),
        ("pciDevices: []", {"hostpci0": {"host": "01:00"}, "hostpci1": {"mapping": "a"}}, ("hostpci0",)),
        ("pciDevices: [{mapping: gpu, romfile: a.rom}]", {}, ("hostpci0",)),
        ("cpu: {affinity: 3, hidden: true}\nlocalTime: true", {}, ("affinity",)),
        ("disks: [{slot: scsi1, volume: 'nas:0.0.1.scsi-1'}, {slot: scsi2, volume: 'nas:vm-999-a'}]", {}, ("scsi1",)),
    ],
)  # fmt: skip
def test_raw_devices_need_root_and_mappings_do_not(spec, options, for_root):
    assert root_only.missing(wanted(spec), b.config(options=options)) == for_root


def test_token_gets_only_the_mappings_in_the_manifests():
    found = desired("usbDevices: [{mapping: key}]\nvirtiofs: [{mapping: media}]")

    grants = required_privileges.setup_grants(required_privileges.setup_features(found), found)

    paths = [grant.path for grant in grants if "Mapping.Use" in grant.privileges]
    assert paths == ["/mapping/dir/media", "/mapping/usb/key"]
    assert Feature.MAPPINGS not in required_privileges.required_features(desired("tags: []"))


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ({"host": "0000:01:00"}, {"host": "01:00.1"}, True),
        ({"host": "01:00.0"}, {"host": "01:00.1"}, False),
        ({"mapping": "gpu"}, {"mapping": "gpu", "mdev": "nvidia-54"}, False),
    ],
)
def test_card_includes_its_functions_and_mediated_devices_are_shared(one, other, is_same):
    first, second = (node_device.exclusive({"hostpci0": value}) for value in (one, other))

    assert bool(first & second) is is_same


def test_device_file_ties_a_container_unless_its_manifest_names_the_nodes():
    options = {"dev0": {"path": "/dev/net/tun"}, "dev1": {"path": "/dev/dri/card0"}}
    want = b.desired_guest(kind=GuestKind.CONTAINER, options=options)
    placed = replace(want, placement=wanted("tags: []").placement)
    guest, have = b.guest(kind=GuestKind.CONTAINER), b.config(options=options)

    held = device_check.tie_hold(want, guest, have)

    assert held is not None
    assert held.message == "The guest uses devices of pve1: dev1."
    assert device_check.tie_hold(placed, guest, have) is None


def test_guest_is_not_destroyed_with_a_volume_that_a_manifest_names():
    volume = "nas:vm-500-disk-1"
    found = desired(f"disks: [{{slot: scsi1, volume: '{volume}'}}]")
    config = b.config(disks=(b.disk("scsi1", volume=volume),))

    assert existing_volumes.removal_hold(found, b.guest(500, config=config)) is not None
    assert existing_volumes.removal_hold(found, b.guest(501, config=config)) is None


@plays
def test_medium_is_changed_and_a_drive_without_one_keeps_its_own():
    drives = f"{CLONE}\ncdDrives: [{{slot: ide0, iso: %s}}, {{slot: ide1}}]"
    template = {"ide1": f"{ISO},media=cdrom"}

    built = build(drives % ISO, template, then=drives % "none", volumes=[{"volid": ISO}])

    assert built.converged()["ide0"] == "none,media=cdrom"
    assert built.converged()["ide1"].startswith(ISO)


@plays
def test_missing_mapping_holds_only_its_device():
    then = f"{CLONE}\nusbDevices: [{{mapping: key}}, {{mapping: kye}}]"

    config, held = build(CLONE, then=then, by_hand=[KEY]).unchanged()

    assert (config["usb0"], config.get("usb1")) == ("mapping=key", None)
    assert held.reason is Hold.NO_DEVICE
    assert held.message == "usb1 not changed: node pve1 has no USB mapping kye that qlop may use."


@plays
@pytest.mark.parametrize(
    ("spec", "says"),
    [
        (f"cdDrives: [{{slot: ide0, iso: {ISO}}}]", f"lacks the volume {ISO}"),
        ("disks: [{slot: scsi1, volume: 'local-lvm:vm-999-a'}]", "lacks the volume"),
        ("disks: [{slot: scsi1, volume: 'local-lvm:base-800-disk-0'}]", "VMID of guest 800"),
        ("disks: [{slot: scsi1, volume: 'local-lvm:vm-10000-a'}]", "VMID of guest 10000"),
    ],
)
def test_guest_is_not_created_with_a_volume_that_is_missing_or_has_an_owner(spec, says):
    assert says in build(f"{CLONE}\n{spec}").refusal()


@plays
def test_mount_point_has_no_limit_only_where_the_storage_allows_it():
    spec = f"{CONTAINER}\nmountPoints: [{{path: /data, storage: %s, size: 0B}}]"

    config = build(spec % "tank", kind="container", more_storages=TANK).converged()

    assert config["mp0"] == "tank:subvol-10000-disk-0,backup=1,mp=/data,size=0T"
    assert "write a size" in build(spec % "local-lvm", kind="container").refusal()


def test_check_of_the_cluster_names_a_mapping_that_the_node_lacks():
    gpu = ResourceMapping(devices={NodeName("pve2"): 1})
    observed = replace(b.observed(b.template()), mappings={"pci": Known({"gpu": gpu})})

    findings = live_check.check(desired("pciDevices: [{mapping: gpu}]"), observed)

    assert "web: node pve1 has no device in the PCI mapping gpu" in [one.text for one in findings]
