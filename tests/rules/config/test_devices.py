"""Disks grow and never shrink. NICs are added, changed and removed, and keep their MAC."""

from dataclasses import replace

import pytest

from qlop.model.action.action import ConfigureGuest, ResizeDisk
from qlop.model.desired.site_policy import NewMountPoints, Policy
from qlop.model.desired.state import DesiredDisk, DesiredGuest, DesiredNic
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import Disk, GuestKind, Nic, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import (
    OPEN_HARDWARE_ID,
    OwnerMark,
    derived_mac,
    signed_description,
)
from qlop.model.ids import GuestName, StorageId
from qlop.model.observed.state import GuestConfig
from qlop.model.plan.plan import Plan
from qlop.model.units import GIB
from qlop.model.verdict import Converged, Hold
from tests import builders as b
from tests.cycle.planner import planning
from tests.rules.config.test_config_diff import write
from tests.rules.ownership.test_ownership import journal_of_clone

VM, CT = GuestKind.VM, GuestKind.CONTAINER
LOCAL = b.LOCAL


def want_disk(
    slot: str = "scsi0",
    size_gib: float | None = None,
    storage: StorageId | None = None,
    volume: str | None = None,
    **properties: str,
) -> DesiredDisk:
    return DesiredDisk(
        slot=slot,
        size_bytes=None if size_gib is None else int(size_gib * GIB),
        storage=storage,
        volume=volume,
        properties=properties,
    )


def planned(
    want: DesiredDisk,
    *disks: Disk,
    kind: GuestKind = VM,
    power: Power = Power.RUNNING,
    unused: dict[str, str] | None = None,
) -> Plan:
    if kind is VM:
        config = b.config(b.mark(), disks=disks, unused=unused)
    else:
        config = b.config(b.container_mark(), disks=disks, nics=[b.container_nic()], unused=unused)
    guest = planning.permitted(b.desired_guest(kind=kind, disks=(want,), power=power))
    return planning.plan_of(
        b.desired(guest, policy=Policy(mount_points=NewMountPoints.WARN)),
        b.observed(b.guest(kind=kind, power=power, config=config)),
    )


@pytest.mark.parametrize(
    ("want", "disks"),
    [
        pytest.param(want_disk(size_gib=3), [b.disk()], id="same-size"),
        pytest.param(want_disk(), [b.disk(size_gib=50)], id="no-size-in-the-manifest"),
        pytest.param(want_disk(size_gib=3), [b.disk(size_gib=None)], id="unknown-size"),
        pytest.param(want_disk(storage=b.NAS), [b.disk()], id="same-storage"),
        pytest.param(want_disk(backup="1"), [b.disk()], id="property-equals-the-default"),
        pytest.param(
            want_disk(ssd="1"), [b.disk(ssd="1", cache="none")], id="other-properties-do-not-count"
        ),
        pytest.param(
            want_disk("ide2", storage=b.NAS, volume=CLOUD_INIT_VOLUME),
            [b.disk("ide2", volume="local-lvm:vm-10000-cloudinit", media="cdrom")],
            id="cloud-init-drive-on-any-storage",
        ),
    ],
)
def test_disk_that_matches_its_manifest_is_not_changed(
    want: DesiredDisk, disks: list[Disk]
) -> None:
    verdict = planning.verdict(planned(want, *disks))
    assert isinstance(verdict, Converged)
    is_cloud_init = any("cloudinit" in disk.volume for disk in disks)
    note = "the cloud-init drive is on local-lvm, not on nas" if is_cloud_init else ""
    assert verdict.note.partition(";")[0] == note


@pytest.mark.parametrize(
    ("kind", "want", "disk", "power", "written", "impact"),
    [
        pytest.param(
            VM,
            want_disk(ssd="1"),
            b.disk(cache="none"),
            Power.RUNNING,
            "nas:vm-10000-disk-0,cache=none,size=3G,ssd=1",
            Impact.REBOOT,
            id="ssd-emulation",
        ),
        pytest.param(
            VM,
            want_disk(mbps_rd="10"),
            b.disk(),
            Power.RUNNING,
            "nas:vm-10000-disk-0,mbps_rd=10,size=3G",
            Impact.HOT,
            id="bandwidth-limit",
        ),
        pytest.param(
            VM,
            want_disk(replicate="0"),
            b.disk(),
            Power.RUNNING,
            "nas:vm-10000-disk-0,replicate=0,size=3G",
            Impact.NONE,
            id="excluded-from-replication",
        ),
        pytest.param(
            VM,
            want_disk(ssd="1"),
            b.disk(),
            Power.STOPPED,
            "nas:vm-10000-disk-0,size=3G,ssd=1",
            Impact.NONE,
            id="disk-of-a-stopped-vm",
        ),
        pytest.param(
            CT,
            want_disk("mp0", ro="1"),
            b.disk("mp0", mp="/srv"),
            Power.RUNNING,
            "nas:vm-10000-disk-0,mp=/srv,ro=1,size=3G",
            Impact.REBOOT,
            id="mount-point-of-a-container",
        ),
    ],
)
def test_changed_property_is_written_with_all_others(
    kind: GuestKind, want: DesiredDisk, disk: Disk, power: Power, written: str, *, impact: Impact
) -> None:
    plan = planned(want, disk, kind=kind, power=power)

    assert write(plan.on_guests) == ({disk.slot: written}, ())
    assert plan.on_guests[0].impact is impact


@pytest.mark.parametrize(
    ("kind", "want", "power", "written", "impact"),
    [
        pytest.param(
            VM,
            want_disk("scsi1", 8, LOCAL, discard="on"),
            Power.RUNNING,
            "local-lvm:8,discard=on",
            Impact.HOT,
            id="scsi-disk",
        ),
        pytest.param(
            VM,
            want_disk("sata1", 8, LOCAL),
            Power.RUNNING,
            "local-lvm:8",
            Impact.REBOOT,
            id="sata-disk-needs-a-reboot",
        ),
        pytest.param(
            VM,
            want_disk("scsi1", 0.5, LOCAL),
            Power.STOPPED,
            "local-lvm:0.5",
            Impact.NONE,
            id="half-a-gibibyte",
        ),
        pytest.param(
            VM,
            replace(want_disk("scsi1", 8, b.NAS), format="qcow2"),
            Power.RUNNING,
            "nas:8,format=qcow2",
            Impact.HOT,
            id="with-a-format",
        ),
        pytest.param(
            VM,
            want_disk("ide2", None, b.NAS, CLOUD_INIT_VOLUME),
            Power.STOPPED,
            "nas:cloudinit",
            Impact.NONE,
            id="cloud-init-drive",
        ),
        pytest.param(
            CT,
            want_disk("mp0", 8, LOCAL, mp="/srv"),
            Power.RUNNING,
            "local-lvm:8,backup=1,mp=/srv",
            Impact.HOT,
            id="mount-point",
        ),
    ],
)
def test_missing_disk_is_created(
    kind: GuestKind, want: DesiredDisk, power: Power, written: str, impact: Impact
) -> None:
    plan = planned(want, kind=kind, power=power)

    assert write(plan.on_guests) == ({want.slot: written}, ())
    assert plan.on_guests[0].impact is impact


@pytest.mark.parametrize(
    ("want", "disks", "unused", "hold", "message"),
    [
        pytest.param(
            want_disk(size_gib=2),
            [b.disk(size_gib=5)],
            {},
            Hold.DATA_LOSS,
            "scsi0 is 5GiB, should be 2GiB. qlop does not shrink disks: the data at the end would be lost.",
            id="smaller-disk",
        ),
        pytest.param(
            want_disk("scsi1", 8, LOCAL),
            [b.disk()],
            {"unused0": "nas:vm-1-disk-9"},
            Hold.DATA_LOSS,
            "scsi1 is missing, and nas:vm-1-disk-9 is detached. qlop does not create a new empty disk, because the detached one may have the data.",
            id="detached-volume",
        ),
        pytest.param(
            want_disk("mp0", volume="/srv/b"),
            [b.disk("mp0", volume="/srv/a")],
            {},
            Hold.UNSUPPORTED_CHANGE,
            "mp0 is /srv/a, should be /srv/b. qlop does not replace a disk by another volume.",
            id="other-volume",
        ),
        pytest.param(
            want_disk("scsi1", 8),
            [],
            {},
            Hold.UNSUPPORTED_CHANGE,
            "scsi1 would be a new disk, and its entry in the manifest has no storage.",
            id="no-storage-in-the-manifest",
        ),
    ],
)
def test_disk_change_that_could_lose_data_is_held(
    want: DesiredDisk, disks: list[Disk], unused: dict[str, str], hold: Hold, message: str
) -> None:
    plan = planned(want, *disks, unused=unused)

    assert plan.on_guests == ()
    assert (planning.held(plan).reason, planning.held(plan).message) == (hold, message)
    assert planning.held(plan).remedy


@pytest.mark.parametrize(
    ("power", "impact"), [(Power.RUNNING, Impact.HOT), (Power.STOPPED, Impact.NONE)]
)
def test_disk_grows_to_the_size_in_the_manifest(power: Power, impact: Impact) -> None:
    plan = planned(want_disk(size_gib=8), b.disk(), power=power)

    (resize,) = plan.on_guests
    assert resize.action == ResizeDisk(
        subject=GuestName("web"),
        vmid=b.WEB_VMID,
        kind=VM,
        node=b.PVE1,
        slot="scsi0",
        size_bytes=8 * GIB,
        digest="d1",
    )
    assert (resize.impact, resize.reason) == (impact, "the disk is smaller than in the manifest")


def test_each_disk_grows_with_its_own_action() -> None:
    want = b.desired_guest(
        disks=(want_disk("scsi0", 8, ssd="1"), want_disk("scsi1", 9)),
        change_policy=b.ALLOW_ALL_CHANGES,
    )
    config = b.config(b.mark(), disks=[b.disk(), b.disk("scsi1")])

    plan = planning.plan_one(want, b.guest(config=config))

    assert planning.verbs(plan) == ("resize", "resize", "configure", "reboot")
    digests = [one.digest for one in planning.actions(plan) if isinstance(one, ResizeDisk)]
    assert digests == ["d1", ""]


def test_options_of_a_growing_disk_contain_its_new_size() -> None:
    """PVE keeps them pending, and takes over the size with the reboot."""
    plan = planned(want_disk(size_gib=8, ssd="1"), b.disk())

    (write,) = [one for one in planning.actions(plan) if isinstance(one, ConfigureGuest)]
    assert planning.verbs(plan)[:2] == ("resize", "configure")
    assert write.set["scsi0"].endswith(",size=8G,ssd=1")
    assert write.digest == ""


def test_disk_with_a_pending_change_grows_after_the_reboot() -> None:
    config = b.config(b.mark(), disks=[b.disk()], pending=("scsi0",))
    want = b.desired_guest(disks=(want_disk(size_gib=8),))

    plan = planning.plan_one(want, b.guest(config=config))

    assert "resize" not in planning.verbs(plan)
    assert "The disk grows after the next reboot." in planning.held(plan).remedy


def test_new_clone_gets_its_hardware_id_before_its_disk_grows() -> None:
    config = b.config(b.mark(), disks=[b.disk()], hardware_id="uuid:from-pve")

    plan = plan_for_clone(
        b.desired_guest(disks=(want_disk(size_gib=8, ssd="1"),)), config, b.mark().hardware_id
    )

    (write,) = [one for one in planning.actions(plan) if isinstance(one, ConfigureGuest)]
    assert planning.verbs(plan)[:2] == ("configure", "resize")
    assert "size=3G" in write.set["scsi0"]
    assert write.digest == "d1"


def want_nic(slot: str = "net0", mac: str | None = None, **properties: str) -> DesiredNic:
    return DesiredNic(slot=slot, mac=mac, properties=properties)


MAC = "BC:24:11:00:00:01"


@pytest.mark.parametrize(
    ("wants", "haves", "written", "impact"),
    [
        pytest.param([want_nic(bridge="vmbr0")], [b.nic()], ({}, ()), None, id="same-bridge"),
        pytest.param(
            [want_nic(mac=MAC, firewall="0")], [b.nic()], ({}, ()), None, id="same-mac-and-default"
        ),
        pytest.param(
            [want_nic(bridge="vmbr1")],
            [b.nic(rate="10")],
            ({"net0": f"virtio={MAC},bridge=vmbr1,rate=10"}, ()),
            Impact.DISCONNECT,
            id="other-bridge-keeps-the-rate",
        ),
        pytest.param(
            [want_nic(model="e1000")],
            [b.nic()],
            ({"net0": f"e1000={MAC},bridge=vmbr0"}, ()),
            Impact.DISCONNECT,
            id="other-model-keeps-the-mac",
        ),
        pytest.param(
            [want_nic(mac="BC:24:11:00:00:09")],
            [b.nic()],
            ({"net0": "virtio=BC:24:11:00:00:09,bridge=vmbr0"}, ()),
            Impact.DISCONNECT,
            id="other-mac",
        ),
        pytest.param(
            [want_nic(bridge="vmbr0"), want_nic("net1", bridge="vmbr1")],
            [b.nic()],
            ({"net1": "virtio,bridge=vmbr1"}, ()),
            Impact.HOT,
            id="new-nic",
        ),
        pytest.param(
            [want_nic(bridge="vmbr0")],
            [b.nic(), b.nic("net1")],
            ({}, ("net1",)),
            Impact.DISCONNECT,
            id="removed-nic",
        ),
    ],
)
def test_nics_are_added_changed_and_removed(
    wants: list[DesiredNic],
    haves: list[Nic],
    written: tuple[dict[str, str], tuple[str, ...]],
    impact: Impact | None,
) -> None:
    want = b.desired_guest(
        nics=tuple(wants), networks_declared=True, change_policy=b.ALLOW_ALL_CHANGES
    )

    plan = planning.plan_one(want, b.guest(config=b.config(b.mark(), nics=haves)))

    assert write(plan.on_guests) == written
    assert (plan.on_guests[0].impact if plan.on_guests else None) is impact


def test_nics_are_not_changed_if_the_manifest_has_no_networks() -> None:
    config = b.config(b.mark(), nics=[b.nic(), b.nic("net1")])

    assert planning.plan_one(b.desired_guest(), b.guest(config=config)).actions == ()


def container(
    *nics: DesiredNic, declared: bool = True, description: str | None = None
) -> DesiredGuest:
    return b.desired_guest(
        kind=CT,
        nics=nics,
        networks_declared=declared,
        options={} if description is None else {"description": description},
        change_policy=b.ALLOW_ALL_CHANGES,
    )


def container_config(mark: OwnerMark, *nics: Nic, hardware_id: str | None = None) -> GuestConfig:
    return b.config(
        mark,
        options={"description": "notes"},
        nics=nics,
        hardware_id=hardware_id,
        disks=[b.disk("rootfs", volume="nas:vm-10000-disk-0")],
    )


def mac_mark(mac: str) -> OwnerMark:
    return b.mark(hardware_id=f"mac:{mac.lower()}")


NEW_MAC = "02:00:00:00:00:01"


@pytest.mark.parametrize(
    ("want", "mark"),
    [
        pytest.param(container(want_nic(mac=NEW_MAC)), mac_mark(NEW_MAC), id="other-mac"),
        pytest.param(
            container(), b.mark(hardware_id="volume:nas:vm-10000-disk-0"), id="removed-nic"
        ),
        pytest.param(
            container(want_nic("net1", mac=NEW_MAC, name="eth1")),
            mac_mark(NEW_MAC),
            id="other-nic",
        ),
    ],
)
def test_container_with_a_new_hardware_id_gets_its_owner_mark_in_the_same_call(
    want: DesiredGuest, mark: OwnerMark
) -> None:
    config = container_config(b.container_mark(), b.container_nic())

    (configure,) = planning.plan_one(want, b.guest(kind=CT, config=config)).actions

    assert isinstance(configure.action, ConfigureGuest)
    assert configure.action.set["description"] == signed_description("notes", mark)


def test_new_first_nic_of_a_container_gets_a_derived_mac() -> None:
    first = b.container_nic("net1", mac=MAC)
    config = container_config(mac_mark(MAC), first)
    want = container(want_nic(name="eth1", bridge="vmbr0"), want_nic("net1", name="eth0"))

    (configure,) = planning.plan_one(want, b.guest(kind=CT, config=config)).actions

    mac = derived_mac(b.CLUSTER, b.WEB, 1, b.WEB_VMID, "net0")
    assert isinstance(configure.action, ConfigureGuest)
    assert configure.action.set == {
        "net0": f"bridge=vmbr0,hwaddr={mac},name=eth1",
        "description": signed_description("notes", mac_mark(mac)),
    }


def plan_for_clone(want: DesiredGuest, config: GuestConfig, hardware_id: str) -> Plan:
    """Return the plan for a new clone that still has the hardware id from PVE."""
    guest = b.guest(kind=want.kind, power=Power.STOPPED, config=config)
    return planning.plan_of(
        b.desired(want), b.observed(guest), journal_of_clone(hardware_id=hardware_id)
    )


def test_new_vm_gets_the_uuid_in_its_owner_mark() -> None:
    config = b.config(
        b.mark(),
        options={"smbios1": {"uuid": "from-pve", "serial": "x"}},
        hardware_id="uuid:from-pve",
    )

    plan = plan_for_clone(b.desired_guest(), config, b.mark().hardware_id)

    uuid = b.mark().hardware_id.removeprefix("uuid:")
    assert write(plan.on_guests) == ({"smbios1": f"serial=x,uuid={uuid}"}, ())
    assert plan.on_guests[0].expects == {"digest": "d1", "seal": b.mark().hardware_id}
    assert planning.verbs(plan) == ("configure", "start")


def test_new_container_gets_the_mac_in_its_owner_mark() -> None:
    mark = b.container_mark()
    config = container_config(mark, b.container_nic(mac=MAC), hardware_id=f"mac:{MAC.lower()}")

    plan = plan_for_clone(
        container(want_nic(bridge="vmbr0", name="eth0")), config, mark.hardware_id
    )

    mac = mark.hardware_id.removeprefix("mac:").upper()
    assert write(plan.on_guests) == ({"net0": f"bridge=vmbr0,hwaddr={mac},name=eth0"}, ())
    assert plan.on_guests[0].expects == {"digest": "d1", "seal": mark.hardware_id, "edit": "1"}


@pytest.mark.parametrize(
    ("nics", "hardware_id"),
    [
        pytest.param([], "volume:nas:vm-10000-disk-0", id="container-without-nics"),
        pytest.param([b.container_nic(mac=MAC)], f"mac:{MAC.lower()}", id="nic-from-the-template"),
    ],
)
def test_open_owner_mark_gets_the_hardware_id_of_the_container(
    nics: list[Nic], hardware_id: str
) -> None:
    config = container_config(b.mark(hardware_id=OPEN_HARDWARE_ID), *nics, hardware_id=hardware_id)

    plan = plan_for_clone(container(declared=False), config, OPEN_HARDWARE_ID)

    signed = signed_description("notes", b.mark(hardware_id=hardware_id))
    assert write(plan.on_guests) == ({"description": signed}, ())
    assert plan.on_guests[0].expects == {"digest": "d1", "seal": hardware_id}


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        pytest.param(
            {"active": False}, "has no active storage local-lvm", id="storage-is-not-active"
        ),
        pytest.param(
            {"content": frozenset({"iso"})},
            "does not allow images on storage local-lvm",
            id="storage-is-not-for-disks",
        ),
    ],
)
def test_disk_that_can_not_be_created_does_not_prevent_other_changes(
    changes: dict[str, object], message: str
) -> None:
    stores = [
        replace(one, **changes) if one.storage == LOCAL else one  # type: ignore[arg-type]
        for one in b.storages()
    ]
    want = b.desired_guest(disks=(want_disk("scsi1", 8, LOCAL),), options={"onboot": "1"})

    plan = planning.plan_of(b.desired(want), b.observed(b.guest(), stores=stores))

    assert write(plan.on_guests) == ({"onboot": "1"}, ())
    assert [change.field for change in plan.on_guests[0].changes] == ["onboot"]
    assert planning.held(plan).reason is Hold.NO_STORAGE
    assert planning.held(plan).message == f"scsi1 can't be created: node pve1 {message}."
