"""A template is used only if PVE can clone it to the node."""

from dataclasses import replace

import pytest

from qlop.model.action.action import CloneGuest
from qlop.model.desired.state import (
    ArchiveSource,
    CloneSource,
    DesiredDisk,
    DesiredGuest,
    EmptySource,
    IsoSource,
    Placement,
    Source,
)
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.node_offers import Site
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Unknown
from qlop.model.units import GIB
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning

NAME = "debian-12-cloud"
LOCAL_ON_2 = b.template(9002, node=b.PVE2, storage=b.LOCAL)
SHARED_ON_1 = b.template()
BIND = b.config(disks=[b.disk("mp0", volume="/srv")], hardware_id="uuid:t")


def with_cdrom(volume: str) -> ObservedGuest:
    disks = [b.disk(volume="nas:base-9002-disk-0"), b.disk("ide2", volume=volume, media="cdrom")]
    config = b.config(disks=disks, hardware_id="uuid:t")
    return replace(b.template(9002, node=b.PVE2), config=planning.known(config))


@pytest.mark.parametrize(
    ("template", "node", "templates", "source"),
    [
        pytest.param(NAME, b.PVE1, [SHARED_ON_1], 9000, id="on-the-same-node"),
        pytest.param(NAME, b.PVE3, [SHARED_ON_1], 9000, id="on-shared-storage"),
        pytest.param(2404, b.PVE1, [replace(SHARED_ON_1, name="2404")], 9000, id="number-as-name"),
        pytest.param(NAME, b.PVE2, [SHARED_ON_1, LOCAL_ON_2], 9002, id="same-node-comes-first"),
        pytest.param(
            NAME, b.PVE2, [b.template(9005, node=b.PVE2), SHARED_ON_1], 9005, id="one-on-each-node"
        ),
        pytest.param(
            9000,
            b.PVE1,
            [SHARED_ON_1, replace(b.template(9005), name="9000")],
            9000,
            id="vmid-is-also-a-name",
        ),
        pytest.param(
            NAME,
            b.PVE3,
            [LOCAL_ON_2, b.template(9005)],
            9005,
            id="only-shared-storage-can-be-used",
        ),
        pytest.param(9002, b.PVE2, [SHARED_ON_1, LOCAL_ON_2], 9002, id="by-vmid"),
        pytest.param(
            NAME,
            b.PVE1,
            [SHARED_ON_1, b.template(9001, storage=b.LOCAL)],
            9000,
            id="local-copy-beside",
        ),
    ],
)
def test_template_is_found(
    template: str | int, node: NodeName, templates: list[ObservedGuest], source: int
) -> None:
    want = b.desired_guest(
        source=CloneSource(template=template if isinstance(template, str) else VmId(template)),
        placement=Placement(allowed=frozenset({node})),
    )

    plan = planning.plan_of(b.desired(want), b.observed(*templates, with_template=False))

    clone = planning.actions(plan)[0]
    assert isinstance(clone, CloneGuest)
    assert (clone.source, clone.target) == (source, node)


def rebuilt(template):
    config = template.config.value
    disks = {slot: replace(disk, size_bytes=9 * GIB) for slot, disk in config.disks.items()}
    return replace(template, config=planning.known(replace(config, disks=disks)))


@pytest.mark.parametrize("kind", GuestKind)
@pytest.mark.parametrize(
    ("node", "first", "second"),
    [
        pytest.param(b.PVE1, SHARED_ON_1, b.template(9005), id="on-the-node"),
        pytest.param(b.PVE3, SHARED_ON_1, b.template(9005, node=b.PVE2), id="on-shared-storage"),
        pytest.param(
            b.PVE3,
            b.template(storage=b.LOCAL),
            b.template(9005, storage=b.LOCAL),
            id="before-a-move",
        ),
        pytest.param(b.PVE1, SHARED_ON_1, replace(b.template(9005), lock="backup"), id="locked"),
        pytest.param(b.PVE1, SHARED_ON_1, rebuilt(b.template(9005, node=b.PVE2)), id="rebuilt"),
        pytest.param(
            b.PVE3,
            b.template(storage=b.LOCAL),
            rebuilt(b.template(9005, node=b.PVE2, storage=b.LOCAL)),
            id="rebuilt-before-a-move",
        ),
    ],
)
def test_templates_that_fit_equally_hold_the_creation(
    kind: GuestKind, node: NodeName, first: ObservedGuest, second: ObservedGuest
) -> None:
    placement = Placement(allowed=frozenset({node}))
    want = b.desired_guest(kind=kind, source=CloneSource(template=NAME), placement=placement)
    have = b.observed(replace(first, kind=kind), replace(second, kind=kind), with_template=False)

    plan = planning.plan_of(b.desired(want), have)

    assert planning.actions(plan) == ()
    assert planning.held(plan).reason is Hold.NO_TEMPLATE
    assert "templates 9000 and 9005" in planning.held(plan).message


def test_local_copies_on_two_nodes_serve_a_third_node() -> None:
    placement = Placement(allowed=frozenset({b.PVE3}))
    want = b.desired_guest(source=CloneSource(template=NAME), placement=placement)
    have = b.observed(b.template(storage=b.LOCAL), LOCAL_ON_2, with_template=False)

    plan = planning.plan_of(b.desired(want), have)

    assert planning.verbs(plan)[:2] == ("clone", "migrate")


@pytest.mark.parametrize(
    ("templates", "source", "message"),
    [
        pytest.param([], CloneSource(template=NAME), "lacks template debian-12-cloud", id="no-template"),
        pytest.param([b.guest(9000, name=NAME, config=b.config(hardware_id="uuid:t"))],
                     CloneSource(template=NAME), "lacks template", id="guest-is-not-a-template"),
        pytest.param([replace(SHARED_ON_1, kind=GuestKind.CONTAINER)], CloneSource(template=NAME),
                     "lacks template", id="template-of-a-container"),
        pytest.param([LOCAL_ON_2], CloneSource(template=NAME, full=False),
                     "can't use template 9002 of pve2: storage local-lvm is not shared",
                     id="linked-to-local-storage-of-another-node"),
        pytest.param([replace(LOCAL_ON_2, config=planning.known(BIND))], CloneSource(template=NAME),
                     "PVE can't clone mp0, a directory or device of pve2", id="with-bind-mounts"),
        pytest.param([replace(SHARED_ON_1, config=planning.known(BIND))], CloneSource(template=NAME),
                     "PVE can't clone mp0", id="with-bind-mounts-on-the-same-node"),
        pytest.param([with_cdrom("local-lvm:iso/tools.iso")], CloneSource(template=NAME),
                     "storage local-lvm is not shared (it has ide2)", id="local-iso-file"),
        pytest.param([with_cdrom("local-lvm:vm-9002-cloudinit")], CloneSource(template=NAME, full=False),
                     "storage local-lvm is not shared (it has ide2)", id="local-cloud-init-drive"),
        pytest.param([b.template(9001, name="alma"), SHARED_ON_1], CloneSource(template="debian-12"),
                     "lacks template debian-12 (VM templates: debian-12-cloud, alma)", id="other-names"),
        pytest.param([SHARED_ON_1], CloneSource(template=VmId(900)),
                     "lacks template 900 (VM templates: 9000 debian-12-cloud)", id="other-vmids"),
        pytest.param([replace(SHARED_ON_1, lock="backup")], CloneSource(template=NAME),
                     "can't use template 9000: it is locked (backup)", id="locked"),
        pytest.param([replace(SHARED_ON_1, node=NodeName("pve9"))], CloneSource(template=NAME),
                     "can't use template 9000: its node pve9 is offline", id="offline"),
        pytest.param([b.template(storage=StorageId("zfs"))], CloneSource(template=NAME),
                     "has no active storage zfs", id="storage-missing-on-the-node"),
    ],
)  # fmt: skip
def test_guest_without_a_usable_template_is_held(
    templates: list[ObservedGuest], source: CloneSource, message: str
) -> None:
    want = b.desired_guest(source=source)

    plan = planning.plan_of(
        b.desired(want, nodes=(b.PVE1,)), b.observed(*templates, with_template=False)
    )

    assert plan.actions == ()
    assert planning.held(plan).reason in {Hold.NO_TEMPLATE, Hold.NO_STORAGE}
    assert message in planning.held(plan).message


@pytest.mark.parametrize(
    ("kind", "plugin", "is_cloned"),
    [
        (GuestKind.VM, "nfs", True),
        (GuestKind.VM, "lvm", False),
        (GuestKind.CONTAINER, "nfs", False),
        (GuestKind.CONTAINER, "rbd", True),
    ],
)
def test_linked_clone_needs_a_storage_that_can_link(
    kind: GuestKind, plugin: str, *, is_cloned: bool
) -> None:
    want = b.desired_guest(kind=kind, source=CloneSource(template=NAME, full=False))
    stores = [replace(store, plugin=plugin) for store in b.storages()]
    have = b.observed(replace(SHARED_ON_1, kind=kind), with_template=False, stores=stores)

    plan = planning.plan_of(b.desired(want), have)

    assert bool(plan.actions) is is_cloned
    assert is_cloned or "so full: true is required" in planning.held(plan).message


@pytest.mark.parametrize(
    ("source", "command"),
    [
        (IsoSource(volume="nas:iso/a.iso"), "--content iso --filename a.iso --url URL`."),
        (ArchiveSource(volume="nas:vztmpl/a.tar.zst"), "`pveam download nas a.tar.zst`."),
    ],
)
def test_hold_for_a_missing_file_says_how_to_download_it(source: Source, command: str) -> None:
    site = Site(files={(b.NAS, node): frozenset() for node in b.NODES})

    plan = planning.plan_of(
        b.desired(b.desired_guest(source=source)), replace(b.observed(), site=site)
    )

    assert "`pvesh create /nodes/pve1/storage/nas/download-url " in planning.held(plan).remedy
    assert planning.held(plan).remedy.endswith(command)


def test_unreadable_template_is_not_used() -> None:
    """It could also be a managed guest, so no guest is created."""
    unread = replace(SHARED_ON_1, config=Unknown("no answer"))

    plan = planning.plan_of(b.desired(b.desired_guest()), b.observed(unread, with_template=False))

    assert plan.actions == ()
    assert planning.held(plan).reason is Hold.CONFIG_UNREAD


NEW_DISK = DesiredDisk(slot="scsi1", size_bytes=2 * GIB, storage=b.NAS)
ADDRESS = {"ipconfig0": {"ip": "10.0.0.2/24"}}


@pytest.mark.parametrize(
    ("want", "message"),
    [
        pytest.param(
            b.desired_guest(disks=(replace(NEW_DISK, storage=None),)),
            "scsi1 would be a new disk, and its entry in the manifest has no storage.",
            id="new-disk-without-a-storage",
        ),
        pytest.param(
            b.desired_guest(disks=(replace(NEW_DISK, size_bytes=None),)),
            "scsi1 would be a new disk, and its entry in the manifest has no size.",
            id="new-disk-without-a-size",
        ),
        pytest.param(
            b.desired_guest(disks=(replace(NEW_DISK, slot="scsi0", storage=b.LOCAL),)),
            "scsi0 is on storage nas, should be on local-lvm",
            id="disk-on-another-storage",
        ),
        pytest.param(
            b.desired_guest(options=ADDRESS),
            "has no cloud-init drive, and cloudInit.storage is missing",
            id="addresses-without-a-drive",
        ),
    ],
)
def test_guest_is_not_created_if_its_clone_could_not_match_the_manifest(
    want: DesiredGuest, message: str
) -> None:
    plan = planning.plan_of(b.desired(want), b.observed())

    assert plan.actions == ()
    assert planning.held(plan).reason is Hold.UNSUPPORTED_CHANGE
    assert message in planning.held(plan).message


def test_clone_is_not_made_if_it_would_boot_from_a_nic_that_it_loses() -> None:
    boot = {"boot": {"order": "scsi0;net0"}}
    config = b.config(options=boot, disks=[b.disk()], nics=[b.nic()], hardware_id="uuid:t")
    have = b.observed(replace(SHARED_ON_1, config=planning.known(config)), with_template=False)

    plan = planning.plan_of(b.desired(b.desired_guest(options=boot, networks_declared=True)), have)

    assert plan.actions == ()
    assert "no net0 to boot from" in planning.held(plan).message


def test_disk_properties_that_exclude_each_other_hold_only_a_new_guest() -> None:
    pair = {"aio": "native", "cache": "writeback"}
    want = b.desired_guest(source=EmptySource(), disks=(replace(NEW_DISK, properties=pair),))
    existing = b.guest(
        config=b.config(
            b.mark(), disks=[b.disk("scsi1", size_gib=2, aio="native", cache="writeback")]
        )
    )

    assert (
        planning.answer(planning.plan_of(b.desired(want), b.observed())) is Hold.UNSUPPORTED_CHANGE
    )
    assert planning.answer(planning.plan_one(want, existing)) is None


def test_clone_of_a_larger_template_is_not_shrunk() -> None:
    want = b.desired_guest(
        disks=(DesiredDisk(slot="scsi0", size_bytes=2 * GIB),),
    )

    plan = planning.plan_of(b.desired(want), b.observed())

    assert planning.verbs(plan) == ("clone", "start")
