"""Missing guests are created as their manifests say, with a free VMID and an owner mark."""

from dataclasses import replace

import pytest

from qlop.model.action.action import CloneGuest, ConfigureGuest, CreateGuest, ResizeDisk
from qlop.model.action.verb import Verb
from qlop.model.desired.state import (
    ArchiveSource,
    CloneSource,
    DesiredDisk,
    DesiredGuest,
    DesiredNic,
    EmptySource,
    ImageSource,
    IsoSource,
    Source,
)
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.guest.owner_mark import (
    OPEN_HARDWARE_ID,
    derived_mac,
    derived_uuid,
    signed_description,
)
from qlop.model.history.records import JournalRecord
from qlop.model.ids import GuestName, PoolId, StorageId, VmId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Plan, PlannedAction
from qlop.model.units import GIB
from qlop.model.verdict import Held, Hold
from tests import builders as b
from tests.cycle.planner import planning

VM, CT = GuestKind.VM, GuestKind.CONTAINER
SYSTEM = DesiredDisk(slot="scsi0", size_bytes=20 * GIB, storage=b.LOCAL, properties={"ssd": "1"})
NIC = DesiredNic(slot="net0", mac=None, properties={"bridge": "vmbr0", "model": "virtio"})
CT_NIC = DesiredNic(slot="net0", mac=None, properties={"bridge": "vmbr0", "name": "eth0"})
ROOTFS = DesiredDisk(slot="rootfs", size_bytes=8 * GIB, storage=b.LOCAL)
UUID = derived_uuid(b.CLUSTER, b.WEB, 1, b.WEB_VMID)
MAC = derived_mac(b.CLUSTER, b.WEB, 1, b.WEB_VMID, "net0")


def notes(build: str) -> str:
    """Return the notes of a new guest that was built from ``build``."""
    return signed_description("The web.", b.mark(build=build))


def vm(source: Source, *disks: DesiredDisk, power: Power = Power.RUNNING) -> DesiredGuest:
    options: dict[str, OptionValue] = {
        "name": "web",
        "cores": "2",
        "description": "The web.",
        "agent": {"enabled": "1"},
    }
    return b.desired_guest(
        source=source, options=options, disks=disks, nics=(NIC,), pool="prod", power=power
    )


def container(*nics: DesiredNic, disks: tuple[DesiredDisk, ...] = (ROOTFS,)) -> DesiredGuest:
    return b.desired_guest(
        kind=CT,
        source=ArchiveSource(volume="local:vztmpl/debian.tar.zst"),
        options={"unprivileged": "1"},
        disks=disks,
        nics=nics,
    )


def plan_for(
    want: DesiredGuest, *existing: ObservedGuest, journal: list[JournalRecord] | None = None
) -> Plan:
    return planning.plan_of(b.desired(want), b.observed(*existing), journal or [])


def first_action(plan: Plan) -> PlannedAction:
    return plan.on_guests[0]


PARAMS = {
    "name": "web",
    "cores": "2",
    "description": notes("empty"),
    "agent": "1",
    "smbios1": f"uuid={UUID}",
    "pool": "prod",
    "net0": "virtio,bridge=vmbr0",
}


@pytest.mark.parametrize(
    ("want", "params", "storages", "verbs"),
    [
        pytest.param(
            vm(EmptySource(), SYSTEM),
            PARAMS | {"scsi0": "local-lvm:20,ssd=1"},
            {b.LOCAL},
            ("create", "start"),
            id="empty",
        ),
        pytest.param(
            vm(EmptySource(), power=Power.STOPPED),
            PARAMS,
            set(),
            ("create",),
            id="empty-and-stopped",
        ),
        pytest.param(
            vm(IsoSource(volume="nas:iso/debian.iso"), SYSTEM),
            PARAMS | {"scsi0": "local-lvm:20,ssd=1", "ide2": "nas:iso/debian.iso,media=cdrom"},
            {b.LOCAL},
            ("create", "start"),
            id="iso",
        ),
        pytest.param(
            vm(
                ImageSource(volume="nas:import/debian.qcow2"),
                DesiredDisk(slot="efidisk0", size_bytes=None, storage=b.NAS),
                SYSTEM,
                DesiredDisk(slot="ide2", size_bytes=None, storage=b.NAS, volume=CLOUD_INIT_VOLUME),
            ),
            PARAMS
            | {
                "efidisk0": "nas:0,efitype=4m,pre-enrolled-keys=1",
                "scsi0": "local-lvm:0,import-from=nas:import/debian.qcow2,ssd=1",
                "ide2": "nas:cloudinit",
                "description": notes("image:nas:import/debian.qcow2"),
            },
            {b.LOCAL, b.NAS},
            ("create", "resize", "start"),
            id="image",
        ),
        pytest.param(
            vm(ImageSource(volume="nas:import/x.qcow2"), replace(SYSTEM, size_bytes=None)),
            PARAMS
            | {
                "scsi0": "local-lvm:0,import-from=nas:import/x.qcow2,ssd=1",
                "description": notes("image:nas:import/x.qcow2"),
            },
            {b.LOCAL},
            ("create", "start"),
            id="image-without-a-disk-size",
        ),
    ],
)
def test_vm_is_created(
    want: DesiredGuest, params: dict[str, str], storages: set[StorageId], verbs: tuple[str, ...]
) -> None:
    plan = plan_for(want)

    assert first_action(plan).action == CreateGuest(
        subject=GuestName("web"),
        vmid=b.WEB_VMID,
        kind=VM,
        node=b.PVE1,
        params=params,
        storages=frozenset(storages),
    )
    assert planning.verbs(plan) == verbs
    assert (first_action(plan).hardware_id, first_action(plan).precondition) == (
        f"uuid:{UUID}",
        None,
    )


@pytest.mark.parametrize(
    ("nics", "net0", "hardware_id"),
    [
        pytest.param((CT_NIC,), f"bridge=vmbr0,hwaddr={MAC},name=eth0", f"mac:{MAC.lower()}",
                     id="with-a-derived-mac"),
        pytest.param((replace(CT_NIC, mac="BC:24:11:00:00:07"),),
                     "bridge=vmbr0,hwaddr=BC:24:11:00:00:07,name=eth0", "mac:bc:24:11:00:00:07",
                     id="with-the-mac-of-the-manifest"),
        pytest.param((), None, OPEN_HARDWARE_ID, id="without-network-and-hardware-id"),
    ],
)  # fmt: skip
def test_container_is_created(
    nics: tuple[DesiredNic, ...], net0: str | None, hardware_id: str
) -> None:
    plan = plan_for(container(*nics))

    assert first_action(plan).action == CreateGuest(
        subject=GuestName("web"),
        vmid=b.WEB_VMID,
        kind=CT,
        node=b.PVE1,
        params={
            "unprivileged": "1",
            "hostname": "web",
            "description": signed_description(
                "", b.mark(hardware_id=hardware_id, build="archive:local:vztmpl/debian.tar.zst")
            ),
            "rootfs": "local-lvm:8",
            "ostemplate": "local:vztmpl/debian.tar.zst",
        }
        | ({} if net0 is None else {"net0": net0}),
        storages=frozenset({b.LOCAL}),
    )
    assert first_action(plan).hardware_id == hardware_id


def clone(want: CloneSource) -> CloneGuest:
    return CloneGuest(
        subject=GuestName("web"),
        vmid=b.WEB_VMID,
        kind=VM,
        node=b.PVE1,
        source=b.TEMPLATE,
        target=b.PVE1,
        full=want.full,
        name="web",
        description=notes(f"template:{want.template}"),
        storage=want.storage if want.full else None,
        pool=PoolId("prod"),
    )


@pytest.mark.parametrize(
    ("source", "takes"),
    [
        pytest.param(CloneSource(template=b.TEMPLATE), ("node:pve1", "storage:nas"), id="full-clone"),
        pytest.param(CloneSource(template="debian-12-cloud"), ("node:pve1", "storage:nas"),
                     id="by-name"),
        pytest.param(CloneSource(template=b.TEMPLATE, storage=b.LOCAL),
                     ("node:pve1", "storage:local-lvm@pve1"), id="to-another-storage"),
        pytest.param(CloneSource(template=b.TEMPLATE, full=False), ("node:pve1", "storage:nas"),
                     id="linked"),
    ],
)  # fmt: skip
def test_template_is_cloned(source: CloneSource, takes: tuple[str, ...]) -> None:
    plan = plan_for(vm(source))

    assert first_action(plan).action == clone(source)
    assert first_action(plan).queues == takes
    assert (first_action(plan).hardware_id, first_action(plan).precondition) == (
        f"uuid:{UUID}",
        None,
    )


def test_clone_is_configured_resized_and_started() -> None:
    grown = DesiredDisk(slot="scsi0", size_bytes=20 * GIB)

    plan = plan_for(vm(CloneSource(template=b.TEMPLATE), grown))

    assert planning.verbs(plan) == ("clone", "configure", "resize", "start")
    configure, resize = planning.actions(plan)[1:3]
    assert isinstance(configure, ConfigureGuest)
    assert configure.set == {"cores": "2", "agent": "1", "net0": "virtio,bridge=vmbr0"}
    assert isinstance(resize, ResizeDisk)
    assert (resize.slot, resize.size_bytes) == ("scsi0", 20 * GIB)


OTHER_GUEST = b.guest(10000, name="mail", config=b.config(hardware_id="uuid:s"))


@pytest.mark.parametrize(
    ("want", "existing", "journal", "vmid"),
    [
        pytest.param(vm(EmptySource()), [], [], 10000, id="lowest-vmid"),
        pytest.param(vm(EmptySource()), [OTHER_GUEST], [], 10001, id="lowest-free-vmid"),
        pytest.param(
            replace(vm(EmptySource()), vmid=VmId(777)), [], [], 777, id="vmid-of-the-manifest"
        ),
        pytest.param(
            vm(EmptySource()),
            [],
            [b.intended(Verb.CREATE, service="db", vmid=10000)],
            10001,
            id="vmid-of-another-creation-in-flight",
        ),
        pytest.param(
            vm(EmptySource()),
            [],
            [
                b.intended(Verb.CREATE, vmid=10005),
                b.finished(Verb.CREATE, succeeded=False, at=b.NOW.replace(year=2025)),
            ],
            10005,
            id="vmid-of-the-last-attempt",
        ),
        pytest.param(
            vm(EmptySource()),
            [],
            [
                b.intended(Verb.CREATE, vmid=555),
                b.finished(Verb.CREATE, succeeded=False, at=b.NOW.replace(year=2025)),
            ],
            10000,
            id="last-attempt-is-out-of-range",
        ),
        pytest.param(
            vm(EmptySource()),
            [replace(OTHER_GUEST, name="shop")],
            [
                b.intended(Verb.CREATE, vmid=10000),
                b.finished(Verb.CREATE, succeeded=False, at=b.NOW.replace(year=2025)),
            ],
            10001,
            id="last-vmid-is-in-use",
        ),
    ],
)
def test_new_guest_gets_a_free_vmid(
    want: DesiredGuest, existing: list[ObservedGuest], journal: list[JournalRecord], vmid: int
) -> None:
    assert first_action(plan_for(want, *existing, journal=journal)).action.vmid == vmid


def test_new_guests_do_not_get_a_vmid_of_another_manifest() -> None:
    wants = [b.desired_guest(name, source=EmptySource()) for name in ("a", "b", "c")]
    wants[2] = replace(wants[2], vmid=VmId(10000))

    plan = planning.plan_of(b.desired(*wants), b.observed())

    vmids = {action.subject: action.vmid for action in planning.actions(plan)}
    assert vmids == {"a": 10001, "b": 10002, "c": 10000}


FIXED_VMID = replace(vm(EmptySource()), vmid=VmId(10000))


@pytest.mark.parametrize(
    ("wants", "existing", "journal", "held"),
    [
        pytest.param(
            [FIXED_VMID],
            [OTHER_GUEST],
            [],
            Held(
                reason=Hold.NOT_OURS,
                message="VMID 10000 is used by VM mail on pve1, which qlop does not manage.",
                remedy="If that is this guest: `qlop adopt web --dry-run`. If not: choose another vmid in the manifest.",
            ),
            id="fixed-vmid-is-in-use",
        ),
        pytest.param(
            [FIXED_VMID, b.desired_guest("aaa", source=EmptySource(), vmid=10000)],
            [],
            [],
            Held(
                reason=Hold.NOT_OURS,
                message="VMID 10000 is used by a guest that is being created.",
                remedy="Choose another vmid in the manifest.",
            ),
            id="two-manifests-have-one-vmid",
        ),
        pytest.param(
            [FIXED_VMID],
            [],
            [b.intended(Verb.CREATE, service="db")],
            Held(
                reason=Hold.NOT_OURS,
                message="VMID 10000 is used by a guest that is being created.",
                remedy="Choose another vmid in the manifest.",
            ),
            id="fixed-vmid-of-a-creation-in-flight",
        ),
        pytest.param(
            [replace(vm(EmptySource()), vmid_range=(10000, 10000))],
            [OTHER_GUEST],
            [],
            Held(
                reason=Hold.NO_FREE_VMID,
                message="Every VMID from 10000 to 10000 is in use, by a guest or by the backups,"
                " disks or backup jobs of a deleted one.",
                remedy="Give the service or the cluster a larger vmidRange.",
            ),
            id="range-is-full",
        ),
    ],
)
def test_guest_without_a_free_vmid_is_held(
    wants: list[DesiredGuest],
    existing: list[ObservedGuest],
    journal: list[JournalRecord],
    held: Held,
) -> None:
    plan = planning.plan_of(b.desired(*wants), b.observed(*existing), journal)

    assert planning.verdict(plan) == held


def store(plugin: str, *, free_gib: int, content: str = "images") -> list[ObservedStorage]:
    return [
        ObservedStorage(
            storage=b.LOCAL,
            node=b.PVE1,
            shared=False,
            active=True,
            content=frozenset({content}),
            plugin=plugin,
            total_bytes=100 * GIB,
            used_bytes=(100 - free_gib) * GIB,
        )
    ]


@pytest.mark.parametrize(
    ("source", "stores", "hold", "message"),
    [
        pytest.param(EmptySource(), [], Hold.NO_STORAGE, "pve1 has no active storage local-lvm",
                     id="storage-missing"),
        pytest.param(EmptySource(), [replace(store("lvm", free_gib=50)[0], active=False)],
                     Hold.NO_STORAGE, "pve1 has no active storage local-lvm", id="storage-inactive"),
        pytest.param(EmptySource(), store("lvm", free_gib=50, content="iso"), Hold.NO_STORAGE,
                     "pve1 does not allow images on storage local-lvm", id="storage-without-images"),
        pytest.param(EmptySource(), store("lvm", free_gib=24), Hold.NO_CAPACITY,
                     "pve1 has 19.0GiB left on local-lvm, 20.0GiB are needed", id="storage-full"),
        pytest.param(EmptySource(), store("lvmthin", free_gib=24), None, "", id="thin-storage"),
        pytest.param(CloneSource(template=b.TEMPLATE, storage=b.LOCAL),
                     store("lvmthin", free_gib=6), Hold.NO_CAPACITY,
                     "pve1 has 1.0GiB left on local-lvm, 3.0GiB are needed",
                     id="full-clone-to-thin-storage"),
    ],
)  # fmt: skip
def test_guest_needs_a_storage_with_free_space(
    source: Source, stores: list[ObservedStorage], hold: Hold | None, message: str
) -> None:
    nas = [storage for storage in b.storages() if storage.storage == b.NAS]
    want = b.desired(vm(source, SYSTEM), nodes=(b.PVE1,))

    plan = planning.plan_of(want, b.observed(stores=[*stores, *nas]))

    if hold is None:
        assert planning.verbs(plan)[0] == "create"
    else:
        assert (planning.held(plan).reason, message in planning.held(plan).message) == (hold, True)


def test_linked_clone_needs_no_space() -> None:
    source = CloneSource(template=b.TEMPLATE, full=False, storage=b.LOCAL)
    full = [replace(storage, used_bytes=storage.total_bytes) for storage in b.storages()]

    plan = planning.plan_of(b.desired(b.desired_guest(source=source)), b.observed(stores=full))

    clone = planning.actions(plan)[0]
    assert isinstance(clone, CloneGuest)
    assert (clone.full, clone.storage) == (False, None)


def test_creation_reserves_space_on_its_storage() -> None:
    source = CloneSource(template=b.TEMPLATE, storage=b.LOCAL)
    wants = [b.desired_guest(name, source=source) for name in ("a", "b", "c")]
    nas = [storage for storage in b.storages() if storage.storage == b.NAS]
    stores = [*store("lvmthin", free_gib=12), *nas]

    plan = planning.plan_of(b.desired(*wants, nodes=(b.PVE1,)), b.observed(stores=stores))

    assert [planning.answer(plan, name) for name in ("a", "b", "c")] == [
        ("clone", "start"),
        ("clone", "start"),
        Hold.NO_CAPACITY,
    ]


def test_guest_of_a_service_with_replicas_has_an_index() -> None:
    plan = plan_for(b.desired_guest(source=EmptySource(), name="web-1"))

    assert first_action(plan).id.startswith("web-1/create/")
    assert (first_action(plan).service, first_action(plan).index) == (b.WEB, 1)
