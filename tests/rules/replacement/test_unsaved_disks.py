"""A swap asks about the disks that its backup lacks, and returns those that it has moved."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action.action import ReassignDisk
from qlop.model.desired.state import DesiredDisk, WhenMissing
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import OrderId
from qlop.model.observed.replication import ReplicationJob
from qlop.model.observed.state import BackupContent
from qlop.model.orders.orders import Restore
from qlop.model.reading import Known
from qlop.model.units import GIB
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.replacement import returning_disks, unsaved_disks
from qlop.rules.replacement.disk_handover import Obstacle
from tests import builders as b
from tests.cycle.planner import planning

VOLUME = b.backup().volume
SYSTEM = b.disk("scsi0", volume="local-lvm:vm-10000-disk-0")
DATA = b.disk("scsi1", volume="local-lvm:vm-10000-disk-1", backup="0")
WEB = b.desired_guest(disks=(DesiredDisk(slot="scsi1", size_bytes=3 * GIB, storage=b.LOCAL),))
BEGUN, ENDED = "0:10000", "0:10000,1:10001@20260101T000000Z"
UNDONE = f"{ENDED},2:10000@20260102T000000Z"
OFF = Power.STOPPED


def old(*disks, power=Power.RUNNING, options=None, **mark):
    return b.guest(power=power, config=b.config(b.mark(**mark), disks=disks, options=options))


def marked(*disks, power=Power.RUNNING, moved=(), line=BEGUN, options=None):
    mark = {"next_build": f"backup:{VOLUME}", "moved_disks": moved, "line": line}
    return old(*disks, power=power, options=options, **mark)


def restored(*disks, power=OFF, line=BEGUN, **mark):
    mark = b.mark(vmid=10001, generation=1, line=line, **mark)
    return b.guest(10001, power=power, config=b.config(mark, disks=(SYSTEM, *disks)))


def order(**choice):
    return Restore(
        id=OrderId("r1"),
        at=b.NOW,
        by="ani",
        reason="",
        until=b.NOW + timedelta(days=1),
        service=b.WEB,
        index=1,
        volume=VOLUME,
        replaces=b.WEB_VMID,
        hardware_id=b.mark().hardware_id,
        **choice,
    )


def inputs(*guests, orders=(), want=WEB, saved=(SYSTEM, DATA)):
    content = BackupContent(kind=GuestKind.VM, config=b.config(b.mark(), disks=saved))
    observed = replace(b.observed(*guests), backup_contents={VOLUME: Known(content)})
    return planning.source_of(b.desired(want), observed, (), orders)


def unsaved(guest, *others, want=WEB, saved=(SYSTEM, DATA)):
    builder = PlanBuilder(inputs(guest, *others, want=want, saved=saved))
    found = unsaved_disks.find(builder, want, guest, VOLUME)
    return {slot: obstacle.why if obstacle else "" for slot, obstacle in found.items()}


def test_only_data_that_the_restored_guest_would_lack_needs_a_choice():
    guest = old(SYSTEM, DATA)
    existing = replace(
        WEB, disks=(DesiredDisk(slot="scsi1", size_bytes=None, volume=DATA.volume),)
    )

    assert unsaved(guest) == {"scsi1": ""}
    assert unsaved(guest, saved=(SYSTEM, replace(DATA, properties={}))) == {}
    assert unsaved(guest, want=replace(WEB, when_missing=WhenMissing.RECREATE)) == {}
    assert unsaved(guest, want=existing) == {}
    assert unsaved(old(SYSTEM, b.disk("scsi1", volume="/dev/sdb", backup="0"))) == {}


def test_system_disk_and_lost_disk_cannot_move():
    lost = marked(SYSTEM, moved=("scsi1",))

    assert "boots from" in unsaved(old(SYSTEM), saved=())["scsi0"]
    assert unsaved(lost, restored()) == {"scsi1": "guest 10000 no longer has it"}
    assert unsaved(lost, restored(DATA)) == {"scsi1": ""}


def test_disk_that_cannot_move_is_empty_only_with_its_own_option():
    disks = {"scsi1": None, "scsi2": Obstacle("it is stuck", "Free it.")}

    held = unsaved_disks.question("web", disks, order(kept=("scsi1", "scsi2")))

    assert "scsi2 can't move to the restored guest: it is stuck." in held.message
    assert "data of scsi2, add `--keep-disks web --from-backup web`" in held.remedy
    assert held.remedy.endswith("Free it.")
    assert unsaved_disks.question("web", disks, order(kept=("scsi1",), emptied=("scsi2",))) is None


@pytest.mark.parametrize(
    ("guests", "choice", "is_stopped"),
    [
        pytest.param([old(SYSTEM, DATA)], {}, False, id="older-order-that-has-not-begun"),
        pytest.param([marked(SYSTEM, DATA), restored(DATA)], {}, True, id="older-order-that-has-begun"),
        pytest.param([marked(SYSTEM, DATA), restored(DATA)], {"emptied": ()}, False, id="no-choice"),
        pytest.param([marked(SYSTEM, DATA), restored(DATA)], {"emptied": ("scsi1",)}, True, id="empty"),
    ],
)  # fmt: skip
def test_old_guest_is_shut_down_only_as_ordered(guests, choice, is_stopped):
    plan = planning.audited(inputs(*guests, orders=[order(**choice)]))

    assert ("shutdown" in planning.verbs(plan)) is is_stopped
    assert is_stopped or "lacks scsi1" in planning.held(plan).message


CANCELLED = marked(SYSTEM, power=OFF, moved=("scsi1",))
RETURNED = marked(SYSTEM, power=OFF, moved=("scsi1",), line=ENDED)
GIVEN_UP = restored(DATA, line=UNDONE, next_build="guest:10000", moved_disks=("scsi1",))


def moves(plan):
    actions = planning.actions(plan)
    return [(one.vmid, one.successor) for one in actions if isinstance(one, ReassignDisk)]


@pytest.mark.parametrize(
    ("guests", "orders", "expected"),
    [
        pytest.param([CANCELLED, restored(DATA)], [], [(10001, 10000)], id="cancelled"),
        pytest.param([CANCELLED, restored(DATA)], [order(kept=("scsi1",))], [], id="still-ordered"),
        pytest.param([CANCELLED, restored(DATA, power=Power.RUNNING)], [], [], id="holder-runs"),
        pytest.param([CANCELLED, replace(restored(DATA), lock="backup")], [], [], id="holder-is-locked"),
        pytest.param([CANCELLED, replace(restored(DATA), node=b.PVE2)], [], [], id="other-node"),
        pytest.param([CANCELLED, restored()], [], [], id="nobody-has-it"),
        pytest.param([RETURNED, GIVEN_UP], [], [(10001, 10000)], id="undone"),
        pytest.param([RETURNED, GIVEN_UP], [order()], [(10001, 10000)], id="undone-and-ordered-again"),
        pytest.param([RETURNED, restored(DATA, line=ENDED)], [], [], id="swap-has-ended"),
    ],
)  # fmt: skip
def test_moved_disk_returns_only_to_the_guest_in_use(guests, orders, expected):
    plan = planning.audited(inputs(*guests, orders=orders))

    assert moves(plan) == expected
    assert not any(one.vmid == 10000 for one in planning.actions(plan) if "Start" in repr(one))


def test_no_disk_returns_from_a_deleted_guest():
    assert returning_disks.plan_return(PlanBuilder(inputs(CANCELLED)), WEB, CANCELLED) is None


def test_audit_refuses_the_return_of_a_disk_to_a_guest_that_is_not_in_use():
    plan = planning.audited(inputs(CANCELLED, restored(DATA)))
    unlisted = marked(SYSTEM, power=OFF)
    by_manifest = old(
        SYSTEM, power=OFF, next_build="template:x", moved_disks=("scsi1",), line=BEGUN
    )

    for owner in (RETURNED, unlisted, by_manifest):
        assert "carried" in planning.refusals(inputs(owner, restored(DATA)), plan)


@pytest.mark.parametrize(("kind", "is_held"), [(GuestKind.VM, False), (GuestKind.CONTAINER, True)])
def test_protected_container_gets_no_disk_back(kind, is_held):
    owner = replace(marked(SYSTEM, moved=("scsi1",), options={"protection": "1"}), kind=kind)
    holder = restored(DATA)

    held = returning_disks.hold(PlanBuilder(inputs(owner, holder)), owner, holder)

    assert (held is not None) is is_held


@pytest.mark.parametrize(
    ("jobs", "storage", "is_held"), [(1, "local-lvm", True), (0, "local-lvm", False), (1, "zfs", False)]
)  # fmt: skip
def test_replicated_guest_gets_back_only_disks_on_zfs(jobs, storage, is_held):
    holder = restored(b.disk("scsi1", volume=f"{storage}:vm-10001-disk-1"))
    stores = b.storages()
    zfs = replace(
        next(one for one in stores if one.storage == b.LOCAL), storage="zfs", plugin="zfspool"
    )
    observed = b.observed(CANCELLED, holder, stores=(*stores, zfs))
    job = ReplicationJob(id="10000-0", vmid=b.WEB_VMID, schedule="*/15", target=b.PVE2)
    observed = replace(observed, replication=Known({b.WEB_VMID: (job,) * jobs}))
    builder = PlanBuilder(planning.source_of(b.desired(WEB), observed))

    assert (returning_disks.hold(builder, CANCELLED, holder) is not None) is is_held
