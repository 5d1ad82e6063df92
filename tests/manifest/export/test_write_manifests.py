"""Manifests for existing guests have all supported settings, and name the others."""

from collections.abc import Mapping
from dataclasses import replace

import pytest
import yaml

from qlop.manifest.export.write_manifests import (
    Exported,
    cluster_text,
    export,
    name_for,
)
from qlop.manifest.load import load
from qlop.model.features.templates import TEST_KEY
from qlop.model.guest.guest import Disk, GuestKind, Nic, OptionValue, Power
from qlop.model.ids import ClusterName
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Unknown
from tests import builders as b
from tests.manifest import trees

CLUSTER = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {name: testland}
spec: {nodes: [pve1, pve2, pve3]}
"""
PROFILE = """\
apiVersion: qlop/v1
kind: Profile
metadata: {name: linux}
spec:
  type: vm
  source: {clone: {template: 9000}}
  memory: 2048MiB
  cpu: {cores: 2, type: host}
  onBoot: true
  tags: [prod]
  agent: {enabled: true, trim: true}
  placement: {nodes: [pve2, pve3]}
  snapshots: {keep: [first]}
  startup: {order: 5}
"""


def unmanaged(
    vmid: int = 100,
    *,
    options: Mapping[str, OptionValue] | None = None,
    disks: tuple[Disk, ...] = (),
    nics: tuple[Nic, ...] = (),
    pending: tuple[str, ...] = (),
    name: str = "Web.Old",
    kind: GuestKind = GuestKind.VM,
    power: Power = Power.RUNNING,
) -> ObservedGuest:
    values = {"memory": "2048", **(options or {})}
    if kind is GuestKind.VM and name:
        values = {"name": name, **values}
    config = b.config(options=values, disks=disks, nics=nics, pending=pending)
    return b.guest(vmid, kind=kind, name=name, power=power, config=config)


def exported(*guests: ObservedGuest, profiles: tuple[str, ...] = (), more: str = "") -> Exported:
    documents = [CLUSTER, PROFILE, *([more] if more else [])]
    return export(guests, trees.tree(*documents), profiles=profiles, with_notes=True)


def spec_of(found: Exported) -> dict[str, object]:
    (manifest,) = found.manifests
    assert not found.skipped
    document = yaml.safe_load(manifest.text)
    assert document["kind"] == "Service"
    spec = document["spec"]
    assert isinstance(spec, dict)
    return spec


def comments_of(found: Exported) -> str:
    return " ".join(found.manifests[0].text.split("apiVersion")[0].replace("#", "").split())


def test_simple_guest_has_a_short_manifest() -> None:
    found = exported(unmanaged())

    assert found.manifests[0].text == (
        "# VM 100 (Web.Old), as it was found on pve1. To adopt it, which changes nothing else of"
        "\n#   it: qlop adopt web-old\n"
        "apiVersion: qlop/v1\n"
        "kind: Service\n"
        "metadata:\n"
        "  name: web-old\n"
        "spec:\n"
        "  type: vm\n"
        "  source: {existing: true}\n"
        "  vmid: 100\n"
        "  guestName: Web.Old\n"
        "  memory: 2GiB\n"
    )


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"memory": "1536"}, {"memory": "1536MiB"}),
        ({"balloon": "0"}, {"balloon": "0B"}),
        ({"startup": {"order": "2", "up": "3661"}}, {"startup": {"order": 2, "upDelay": "3661s"}}),
        ({"startup": {"up": "90"}}, {"startup": {"upDelay": "1m30s"}}),
        ({"cpulimit": "0.5"}, {"cpu": {"limit": 0.5}}),
        ({"cpu": {"cputype": "host", "flags": "+aes;-pcid"}},
         {"cpu": {"type": "host", "flags": ["+aes", "-pcid"]}}),
        ({"agent": {"enabled": "1"}}, {"agent": True}),
        ({"agent": {"enabled": "1", "fstrim_cloned_disks": "1"}},
         {"agent": {"enabled": True, "trim": True}}),
        ({"agent": {"type": "isa"}}, {"agent": {"type": "isa", "enabled": False}}),
        ({"description": "  one\ntwo"}, {"description": "  one\ntwo"}),
        ({"hotplug": "0"}, {"hotplug": []}),
        ({"tags": "a;qlop;b"}, {"tags": ["a", "b"]}),
        ({"boot": {"order": "scsi0;net0"}}, {"bootOrder": ["scsi0", "net0"]}),
        ({"serial0": "socket", "serial2": "socket"}, {"serialPorts": ["socket"]}),
        ({"rng0": {"source": "/dev/urandom", "period": "1500"}},
         {"rng": {"source": "/dev/urandom", "period": "1s500ms"}}),
        ({"vga": {"type": "serial0", "clipboard": "vnc"}}, {"display": {"type": "serial0"}}),
        ({"ciuser": "admin", "sshkeys": TEST_KEY},
         {"cloudInit": {"user": "admin", "sshKeys": [TEST_KEY]}}),
        ({"description": "one\ntwo"}, {"description": "one\ntwo"}),
        ({"description": "yes"}, {"description": "yes"}),
        ({"description": "010"}, {"description": "010"}),
        ({"description": "a: b #c"}, {"description": "a: b #c"}),
        ({"description": "tab\there\u2028and"}, {"description": "tab\there\u2028and"}),
    ],
)  # fmt: skip
def test_options_have_the_units_of_manifests(
    options: Mapping[str, OptionValue], expected: Mapping[str, object]
) -> None:
    spec = spec_of(exported(unmanaged(options=options)))

    assert {key: spec.get(key) for key in expected} == expected


def test_unsupported_options_are_named_without_their_values() -> None:
    guest = unmanaged(
        options={"cipassword": "geheim", "ivshmem": "size=32"},
        disks=(
            b.disk("scsi0", volume="nas:vm-100-disk-0", wwn="0x1", ssd="1"),
            b.disk("ide2", volume="cdrom", media="cdrom"),
        ),
    )

    found = exported(guest)

    head = " ".join(found.manifests[0].text.split("apiVersion")[0].replace("#", "").split())
    assert "cipassword; ide2; ivshmem; scsi0: wwn" in head
    assert "geheim" not in head
    assert spec_of(found)["disks"] == [
        {"slot": "scsi0", "storage": "nas", "size": "3GiB", "ssd": True}
    ]


def test_privileged_container_says_so() -> None:
    guest = unmanaged(kind=GuestKind.CONTAINER, options={"lxc": "lxc.idmap = u 0 1 1"})

    found = exported(guest)

    assert spec_of(found)["container"] == {"unprivileged": False}


def test_facts_in_the_name_of_a_volume_are_written_or_named() -> None:
    disks = (
        b.disk("scsi0", volume="nas:9/base-9-disk-0.raw/100/vm-100-disk-0.qcow2", media="disk"),
        b.disk("scsi1", volume="nas:100/vm-100-disk-1.raw", size_gib=None),
        b.disk("scsi2", volume="san:0.0.1.scsi-36001"),
        b.disk("scsi3", volume="thin:vm-101-disk-0", format="raw"),
        b.disk("efidisk0", volume="nas:100/vm-100-disk-2.qcow2"),
    )

    found = exported(replace(unmanaged(disks=disks, options={"parent": "x"}), ha_state="started"))

    spec = yaml.safe_load(found.manifests[0].text)["spec"]
    facts = [disk.get("format") or disk["volume"] for disk in (*spec["disks"], spec["efiDisk"])]
    assert facts == ["qcow2", "raw", "san:0.0.1.scsi-36001", "thin:vm-101-disk-0", "qcow2"]
    assert comments_of(found).endswith(
        "unchanged: scsi1: size"
        " Left out, so qlop leaves it unchanged: snapshots"
        " Left out, so qlop leaves it unchanged: HA resource"
    )


def test_missing_cloud_init_drive_is_named() -> None:
    drive = b.disk("ide2", volume="nas:vm-100-cloudinit", media="cdrom")
    options = {"ciuser": "admin"}

    assert "has no cloud-init drive" in comments_of(exported(unmanaged(options=options)))
    assert "cloud-init" not in comments_of(exported(unmanaged(options=options, disks=(drive,))))


def test_name_servers_stay_in_force_if_the_only_key_of_cloud_init_is_refused() -> None:
    found = exported(unmanaged(options={"ciuser": "With Space", "nameserver": "9.9.9.9"}))

    assert found.loaded.desired is not None
    (want,) = found.loaded.desired.guests.values()
    assert want.options["nameserver"] == "9.9.9.9"


def test_addresses_with_a_gateway_that_does_not_fit_are_left_out() -> None:
    addresses = {"ip": "dhcp", "gw": "10.0.0.1"}
    vm = exported(unmanaged(options={"ipconfig0": addresses}, nics=(b.nic(),)))
    container = exported(
        unmanaged(kind=GuestKind.CONTAINER, nics=(b.container_nic(ip="dhcp", gw="10.0.0.1"),))
    )

    assert "address" not in str(spec_of(vm)) + str(spec_of(container))
    assert "unchanged: ipconfig0" in comments_of(vm)
    assert "unchanged: net0: gw, ip" in comments_of(container)


def test_pending_devices_and_removals_are_left_out_and_named() -> None:
    guest = unmanaged(
        disks=(b.disk("scsi0", volume="nas:vm-100-disk-0"),),
        nics=(b.nic("net0"), b.nic("net1", mac="BC:24:11:00:00:02")),
        pending=("net1", "scsi0", "vga"),
    )

    found = exported(guest)

    assert not {"disks", "networks"} & spec_of(found).keys()
    assert comments_of(found).endswith("restart only: net0, net1, scsi0, vga")


@pytest.mark.parametrize(
    "defaults",
    [
        "update: {readyAfter: 0s}",
        "whenMissing: hold",
        "rollback: {mode: manual}",
        "cloudInit: {slot: ide0}",
    ],
)
def test_inherited_setting_for_qlop_is_no_difference(defaults: str) -> None:
    cluster = CLUSTER.replace("pve3]", f"pve3], defaults: {{{defaults}}}")

    found = export([unmanaged()], trees.tree(cluster))

    assert comments_of(found).endswith("qlop adopt web-old")


def test_options_that_pve_sets_for_every_guest_are_not_named() -> None:
    plain = unmanaged(
        options={
            "vmgenid": "2f0d8a34-7a5f-4b6e-9c1d-0a4b7f5e6d21",
            "smbios1": {"uuid": "11111111-2222-3333-4444-555555555555"},
            "boot": {"order": ""},
        }
    )
    named = unmanaged(
        options={
            "smbios1": {"uuid": "11111111-2222-3333-4444-555555555555", "family": "x"},
            "boot": {"legacy": "cdn"},
        }
    )

    assert "Not supported in manifests" not in exported(plain).manifests[0].text
    assert "qlop leaves it unchanged: boot; smbios1\n" in exported(named).manifests[0].text


def test_list_without_supported_items_is_left_out() -> None:
    guest = unmanaged(
        kind=GuestKind.CONTAINER,
        disks=(
            b.disk("rootfs", volume="nas:vm-100-disk-0"),
            b.disk("mp0", volume="/srv/host dir", size_gib=None, mp="/data"),
        ),
    )

    found = exported(guest)

    assert "Left out, so qlop leaves it unchanged: mp0" in found.manifests[0].text
    assert "mountPoints" not in spec_of(found)


@pytest.mark.parametrize(
    ("guest", "missing", "why"),
    [
        pytest.param(
            unmanaged(nics=(Nic(slot="net0", mac="BC:24:11:00:00:01", properties={}),)),
            "networks", "networks: bridge is missing", id="all-networks-if-one-is-refused",
        ),
        pytest.param(
            unmanaged(options={"boot": {"order": "floppy0"}}),
            "bootOrder", "'floppy0' is not a valid disk, NIC", id="list-with-an-unknown-device",
        ),
        pytest.param(
            unmanaged(options={"description": "y" * 8000}),
            "description", "8000 characters are too many", id="notes-too-long",
        ),
        pytest.param(
            unmanaged(options={"description": "for {name}"}),
            "description", "description", id="notes-with-a-placeholder",
        ),
        pytest.param(
            unmanaged(options={"cores": "4"}, pending=("cores",)),
            "cpu", "takes effect after a restart only: cores", id="pending-change",
        ),
    ],
)  # fmt: skip
def test_refused_setting_is_left_out_and_named(
    guest: ObservedGuest, missing: str, why: str
) -> None:
    found = exported(guest)

    assert missing not in spec_of(found)
    assert why in " ".join(found.manifests[0].text.replace("#", "").split())


def test_address_of_two_guests_is_only_in_the_first_manifest() -> None:
    card = b.nic(mac="BC:24:11:00:00:01")
    address: dict[str, OptionValue] = {"ipconfig0": {"ip": "10.0.0.5/24"}}
    first = unmanaged(100, options=address, nics=(card,))
    second = unmanaged(101, options=address, nics=(card,))

    found = exported(first, second)

    one, two = (yaml.safe_load(item.text)["spec"]["networks"] for item in found.manifests)
    assert one == [{"slot": "net0", "mac": card.mac, "bridge": "vmbr0", "address": "10.0.0.5/24"}]
    assert two == [{"slot": "net0", "bridge": "vmbr0"}]


def test_container_has_a_manifest() -> None:
    guest = unmanaged(
        kind=GuestKind.CONTAINER,
        name="files",
        power=Power.STOPPED,
        options={
            "hostname": "files",
            "swap": "0",
            "unprivileged": "1",
            "features": {"nesting": "1"},
        },
        disks=(
            b.disk("rootfs", volume="nas:vm-100-disk-0"),
            b.disk("mp0", volume="nas:vm-100-disk-1", mp="/srv", backup="1"),
            b.disk("mp3", volume="/mnt/bind", size_gib=None, mp="/bind"),
        ),
        nics=(b.container_nic(ip="dhcp"),),
    )

    spec = spec_of(exported(guest))

    assert spec["power"] == "stopped"
    assert spec["swap"] == "0B"
    assert spec["container"] == {"unprivileged": True, "features": {"nesting": True}}
    assert spec["mountPoints"] == [
        {"slot": "mp0", "storage": "nas", "size": "3GiB", "path": "/srv", "backup": True},
        {"slot": "mp3", "hostPath": "/mnt/bind", "path": "/bind"},
    ]
    assert spec["networks"] == [
        {
            "slot": "net0",
            "name": "eth0",
            "mac": guest_mac(guest),
            "bridge": "vmbr0",
            "address": "dhcp",
        }
    ]


def guest_mac(guest: ObservedGuest) -> str:
    reading = guest.config
    assert not isinstance(reading, Unknown)
    return reading.value.nics["net0"].mac  # type: ignore[union-attr]


def test_manifest_has_only_the_differences_from_its_profile() -> None:
    guest = unmanaged(
        options={
            "cores": "2",
            "cpu": {"cputype": "host"},
            "onboot": "1",
            "tags": "prod",
            "agent": {"enabled": "1", "fstrim_cloned_disks": "1"},
            "startup": {"order": "5"},
        }
    )

    spec = spec_of(exported(replace(guest, node=b.PVE2), profiles=("linux",)))

    assert spec == {
        "profiles": ["linux"],
        "source": {"existing": True},
        "vmid": 100,
        "guestName": "Web.Old",
        "snapshots": {"keep": []},
    }


def test_wrong_inherited_settings_are_overridden_or_named() -> None:
    more = PROFILE.partition("spec:")[0].replace("linux", "more")
    more += "spec: {display: {type: qxl}, rng: {source: /dev/urandom}, cpu: {units: 5}, pool: a}\n"
    found = exported(unmanaged(), profiles=("linux", "more"), more=more)

    spec = spec_of(found)
    assert (spec["startup"], spec["rng"], spec["pool"]) == ("none", "none", "none")
    assert spec["cpu"] == {"cores": 1, "type": "kvm64", "units": "none"}
    assert spec["onBoot"] is False
    assert spec["tags"] == []
    assert spec["agent"] == {"enabled": False, "trim": False}
    assert spec["placement"] == {"nodes": ["pve1"]}
    head = " ".join(found.manifests[0].text.split("apiVersion")[0].replace("#", "").split())
    assert "DIFFERENT FROM THE GUEST" in head
    assert head.endswith("The guest can't be adopted: display.type (from more)")


def test_profile_for_vms_is_not_used_for_a_container() -> None:
    guest = unmanaged(kind=GuestKind.CONTAINER, name="ct", options={"hostname": "ct"})

    assert "profiles" not in spec_of(exported(guest, profiles=("linux",)))


@pytest.mark.parametrize(
    ("name", "taken", "called"),
    [
        ("web", (), "web"),
        ("Web_01.example.ORG", (), "web-01-example-org"),
        ("", (), "vm-100"),
        ("--", (), "vm-100"),
        ("web", ("web",), "web-100"),
        ("web", ("web", "web-100"), "web-100-x"),
        ("x" * 80, (), "x" * 63),
        ("x" * 80, ("x" * 63,), "x" * 59 + "-100"),
    ],
)
def test_service_has_a_name_that_is_valid_in_dns(
    name: str, taken: tuple[str, ...], called: str
) -> None:
    assert name_for(unmanaged(name=name), frozenset(taken)) == called


def test_new_service_never_has_the_name_of_an_existing_guest() -> None:
    more = """\
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec: {type: vm, source: {clone: {template: 9000}}, memory: 1GiB, replicas: 2}
"""
    found = exported(unmanaged(100, name="web"), unmanaged(101, name="web-1"), more=more)

    assert [one.service for one in found.manifests] == ["web-100", "web-1-101"]


def test_guest_with_an_unreadable_configuration_is_skipped() -> None:
    found = exported(b.guest(100, config=Unknown("no answer")))

    assert found.manifests == ()
    assert found.skipped[0].why == "its configuration could not be read"


def test_new_cluster_document_is_valid() -> None:
    text = cluster_text(ClusterName("lab"), b.observed())

    loaded = load(trees.tree(text))

    assert loaded.desired is not None
    assert loaded.desired.cluster.name == "lab"
    assert loaded.desired.cluster.nodes == b.NODES


def test_only_a_new_site_asks_about_changes_by_hand() -> None:
    managed = b.guest(10000, config=b.config(b.mark()))

    assert "removed" not in cluster_text(b.CLUSTER, b.observed(unmanaged()))
    assert "byHand: ask" in cluster_text(b.CLUSTER, b.observed(unmanaged()))
    assert "byHand: keep" in cluster_text(b.CLUSTER, b.observed(), may_write=True)
    assert "byHand" not in cluster_text(b.CLUSTER, b.observed(managed), may_write=True)


@pytest.mark.parametrize("defaults", ["{}", "{description: Managed by qlop}"])
def test_notes_are_left_to_pve(defaults: str) -> None:
    cluster = (
        "apiVersion: qlop/v1\nkind: Cluster\nmetadata: {name: lab}\n"
        f"spec: {{nodes: [pve1], defaults: {defaults}}}\n"
    )
    guest = unmanaged(options={"description": "erpadmin / Hunter2"})

    found = export([guest], trees.tree(cluster))

    (written,) = found.manifests
    assert (written.lacks_notes, "Hunter2" in written.text) == (True, False)
    assert ("description: ignore" in written.text) is (defaults != "{}")


@pytest.mark.parametrize("is_inherited", [False, True])
@pytest.mark.parametrize(
    ("kind", "option", "value", "default"),
    [
        (GuestKind.VM, "args", "-x melati", "vm: {args: -x team}"),
        (
            GuestKind.CONTAINER,
            "entrypoint",
            "/a melati",
            "container: {container: {entrypoint: /a}}",
        ),
        (
            GuestKind.CONTAINER,
            "lxc",
            "lxc.environment = PW=melati",
            "container: {container: {lxc: [lxc.environment = A=b]}}",
        ),
    ],
)
def test_private_options_are_left_to_pve(kind, option, value, default, is_inherited) -> None:
    cluster = "apiVersion: qlop/v1\nkind: Cluster\nmetadata: {name: lab}\nspec: {nodes: [pve1]}\n"
    kind_name, _, keys = default.partition(": ")
    profile = (
        "---\napiVersion: qlop/v1\nkind: Profile\nmetadata: {name: team}\n"
        f"spec: {{type: {kind_name}, {keys[1:]}\n"
    )
    guest = unmanaged(kind=kind, options={option: value})

    found = export([guest], trees.tree(cluster + profile), profiles=["team"] * is_inherited)

    (written,) = found.manifests
    assert "melati" not in written.text
    assert f"{option}: it may contain a secret" in written.text
    assert (f"{option}: ignore" in written.text) is is_inherited
    assert "DIFFERENT" not in written.text


def test_variables_are_left_out_and_not_called_unsupported() -> None:
    cluster = "apiVersion: qlop/v1\nkind: Cluster\nmetadata: {name: lab}\nspec: {nodes: [pve1]}\n"
    guest = unmanaged(kind=GuestKind.CONTAINER, options={"env": "PW=melati"})

    (written,) = export([guest], trees.tree(cluster)).manifests

    assert "unchanged: env: a variable" in written.text
    assert "melati" not in written.text
    assert "Not supported" not in written.text
