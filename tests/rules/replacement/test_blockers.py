"""A replacement waits as long as it could lose a persistent disk, or run a guest twice."""

from dataclasses import replace

import pytest

from qlop.model.action.action import ReassignDisk
from qlop.model.desired.source_name import source_name
from qlop.model.desired.state import BackupSource
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import Upid
from qlop.model.observed.state import ObservedTask
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership.marks import config_of
from qlop.rules.replacement import blockers
from tests import builders as b
from tests.cycle.planner import planning
from tests.rules.replacement.test_replace_guest import (
    DATA,
    DO,
    ENDED,
    MARKED,
    MOVED,
    NEW,
    SCSI0,
    SCSI1,
    SUCCESSOR,
    SYSTEM,
    SYSTEM_1,
    TEMPLATE,
    old,
    planned,
    successor,
    want,
)

BACKUP = BackupSource(volume="nas:backup/vzdump-qemu-110-2026_11_01-02_00_00.vma.zst")


def builder_of(*guests, wanted=None, **facts):
    desired = b.desired(wanted or want())
    return PlanBuilder(b.plan_input(desired, b.observed(*guests, **facts)))


def begin_hold(wanted, guest, template=TEMPLATE):
    builder = builder_of(guest, template, wanted=wanted)
    return blockers.begin_hold(builder, wanted, guest, config_of(guest), "a new source")


def continue_hold(guest, new):
    builder = builder_of(guest, new)
    return blockers.continue_hold(builder, want().name, guest, new)


def test_declared_backup_does_not_replace_a_guest_with_a_persistent_disk():
    without_persistent = want(source=BACKUP, disks=(SYSTEM, replace(DATA, persistent=False)))

    assert "can't get the persistent scsi1" in begin_hold(want(source=BACKUP), old()).message
    assert begin_hold(without_persistent, old()) is None


def test_vm_is_not_replaced_by_the_backup_from_which_it_came():
    guest = b.guest(config=b.config(b.mark(build=source_name(BACKUP)), disks=[SCSI0]))

    held = begin_hold(want(source=BACKUP, disks=(SYSTEM,)), guest)

    assert "gives the same machine and bios again" in held.message


def test_template_with_a_disk_in_the_persistent_slot_holds_the_replacement():
    disks = [b.disk(slot, volume=f"local-lvm:base-9100-{slot}") for slot in ("scsi0", "scsi1")]
    template = replace(TEMPLATE, config=planning.known(b.config(disks=disks)))

    assert "template 9100 has its own scsi1" in begin_hold(want(), old(), template).message
    assert begin_hold(want(), old()) is None


@pytest.mark.parametrize(
    ("volume", "why"),
    [
        ("/dev/sdb", "/dev/sdb is not a storage volume"),
        ("usb:vm-10000-disk-1", "storage usb is not active on pve1"),
        ("nas:10000/subvol-10000-disk-1.subvol", "storage nas (nfs) can't rename volumes"),
    ],
)
def test_disk_that_pve_cannot_reassign_holds_the_replacement(volume, why):
    guest = old(SCSI0, b.disk("scsi1", volume=volume))

    held = blockers.disks_hold(builder_of(guest), guest, ("scsi1",), "a test")

    assert why in held.message


def test_only_a_pending_change_of_a_persistent_disk_holds_the_replacement():
    guest = old()

    def hold(pending):
        have = replace(config_of(guest), pending=frozenset({pending}))
        changed = replace(guest, config=Known(have))
        return blockers.disks_hold(builder_of(changed), changed, ("scsi1",), "a test")

    assert "scsi1 has a pending change" in hold("scsi1").message
    assert hold("scsi0") is None


def test_successor_with_a_disk_in_the_persistent_slot_does_not_stop_the_old_guest():
    plan = planned(want(DO), old(**MARKED), successor(SYSTEM_1, MOVED))

    assert planning.verbs(plan) == ()
    assert "already has scsi1, and 10000 has one too" in planning.held(plan).message


def test_replacement_waits_if_people_have_put_the_old_guest_under_ha():
    guest = old(**MARKED)

    assert continue_hold(replace(guest, ha_state="started"), successor()).reason is Hold.HA_MANAGED
    assert continue_hold(replace(guest, ha_state="ignored"), successor()) is None


def test_restored_guest_that_runs_beside_the_old_one_must_be_shut_down():
    guest = old(next_build=source_name(BACKUP))

    held = continue_hold(guest, successor(power=Power.RUNNING))

    assert "was started before its turn" in held.message
    assert held.remedy == "Shut it down."
    assert continue_hold(guest, successor()) is None


def test_only_a_restore_by_qlop_may_be_creating_the_successor():
    def hold(user):
        task = ObservedTask(
            upid=Upid("UPID:pve1:restore"),
            node=b.PVE1,
            verb="qmrestore",
            vmid=SUCCESSOR,
            user=user,
            started_at=b.NOW,
        )
        inputs = b.plan_input(b.desired(want()), b.observed(old(), tasks=(task,)))
        builder = PlanBuilder(replace(inputs, caller="qlop@pve!daemon"))
        return blockers.unrecorded_restore_hold(builder, want())

    assert hold("qlop@pve!daemon").reason is Hold.TASK_RUNNING
    assert hold("ani@pve") is None


def test_hold_of_a_vanished_disk_says_where_the_other_disks_are():
    slots = ("scsi1", "scsi2", "scsi3")
    wanted = want(disks=tuple(replace(DATA, slot=slot) for slot in slots))
    staying = replace(SCSI1, slot="scsi3")
    before = old(SCSI0, staying, next_build=NEW, moved_disks=slots, line=ENDED)

    held = blockers.missing_disk_hold(wanted, successor(SYSTEM_1, MOVED), before)

    assert held.message.startswith("scsi2 should have been moved")
    assert "scsi3 is still in 10000; scsi1 is in 10001" in held.message


@pytest.mark.parametrize(
    ("kind", "tool"), [(GuestKind.VM, "qm disk rescan"), (GuestKind.CONTAINER, "pct rescan")]
)
def test_volume_that_pve_has_only_renamed_is_found_by_a_rescan(kind, tool):
    move = ReassignDisk(
        subject=want().name,
        vmid=b.WEB_VMID,
        kind=kind,
        node=b.PVE1,
        slot="scsi1",
        successor=SUCCESSOR,
        digest="d1",
    )

    held = blockers.half_moved_disk_hold(move, "volume 'vm-10000-disk-1' does not exist")

    assert held.reason is Hold.DATA_LOSS
    assert f"`{tool} --vmid 10001`" in held.remedy
    assert blockers.half_moved_disk_hold(move, "got timeout") is None
