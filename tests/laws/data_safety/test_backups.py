"""Backups are safe: nobody else's backup is deleted unasked, and no guest loses its backups."""

from dataclasses import replace
from datetime import timedelta

from hypothesis import example, given
from hypothesis import strategies as st

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.action.action import DeleteBackup, EditObject, RemoveObject
from qlop.model.archives import backup_job
from qlop.model.archives.archives import Archive
from qlop.model.archives.retention import Retention
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import VmId
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.subject import SubjectKind
from qlop.prediction import predicted_effect
from tests import builders as b
from tests.features.backups.plan.test_backup_jobs import DAILY, FOREIGN, KEEPS_ALL, OPTIONS, source

MARK = "web [qlop/v1 testland]"
SHORTEST = "keep-last=1"


@st.composite
def archives(draw: st.DrawFn) -> tuple[Archive, ...]:
    """Backups of the guest and of a deleted one, made by qlop and by others."""
    days = draw(st.lists(st.integers(0, 40), unique=True, max_size=8))
    return tuple(
        Archive(
            vmid=draw(st.sampled_from([b.WEB_VMID, b.WEB_VMID, VmId(10001)])),
            kind=GuestKind.VM,
            volume=f"nas:backup/{day}",
            storage=b.NAS,
            node=b.PVE1,
            taken_at=b.NOW - timedelta(days=day),
            size_bytes=draw(st.sampled_from([0, 1, 1])),
            is_protected=draw(st.booleans()),
            notes=draw(st.sampled_from([MARK, MARK, "by hand", "web [qlop/v1 elsewhere]"])),
        )
        for day in days
    )


@st.composite
def worlds(draw: st.DrawFn) -> PlanInput:
    """A service with backups, whose guest may be missing or unreadable, and its job."""
    job = {
        **OPTIONS,
        "vmid": draw(st.sampled_from(["", "10000", "10000,10001", "10001"])),
        "prune-backups": draw(st.sampled_from(["", "keep-all=1", SHORTEST, "keep-daily=7"])),
        "enabled": draw(st.sampled_from(["0", "1"])),
        "comment": draw(st.sampled_from([OPTIONS["comment"], "by hand"])),
    }
    guest = b.guest()
    seen = draw(st.sampled_from([(guest,), (), (replace(guest, config=Unknown("no answer")),)]))
    keep = draw(st.sampled_from([Retention(), Retention(last=1), Retention(daily=7)]))
    return source(
        *draw(st.sampled_from([(), (job,)])),
        policy=replace(DAILY, keep=keep),
        guests=seen,
        archives=draw(archives()),
        lacking=draw(st.sampled_from(["", "Sys.Modify on /"])),
    )


@given(worlds())
@example(source(KEEPS_ALL, guests=(), archives=(FOREIGN,)))
@example(source({**OPTIONS, "prune-backups": SHORTEST}, archives=(FOREIGN,)))
def test_backups_of_others_are_deleted_only_with_an_approval(world: PlanInput) -> None:
    assert world.observed.archives is not None
    listed = world.observed.archives.on_storage[b.NAS]
    assert isinstance(listed, Known)
    own = listed.value.get(b.WEB_VMID, ())
    others = [backup for backup in own if backup.notes != MARK and not backup.is_protected]
    for _ in range(12):
        plan = planner.plan(world)
        assert audit(world, plan) == ()
        for planned in plan.on_objects:
            keep = planned.action.options.get("prune-backups", backup_job.KEEP_ALL)
            before = backup_job.vmids_in(planned.found)
            vmids = planned.action.options.get("vmid", ",".join(map(str, before))).split(",")
            is_covered = str(b.WEB_VMID) in vmids
            # A job that has the shortest retention already deletes nothing sooner with another.
            if b.WEB_VMID in before and planned.found.options.get("prune-backups") == SHORTEST:
                continue
            assert keep == backup_job.KEEP_ALL or not (others and is_covered)
        for step in plan.on_guests:
            if isinstance(step.action, DeleteBackup):
                (backup,) = [one for one in own if one.volume == step.action.volume]
                assert backup.notes == MARK
                assert not backup.is_protected
        for action in plan.actions:
            seen = predicted_effect.after(world.observed, action, b.NOW)
            world = replace(world, observed=seen)
        if not plan.actions:
            break

    assert planner.plan(world).actions == ()


@given(worlds())
def test_no_guest_is_removed_from_its_job_because_it_was_not_seen(world: PlanInput) -> None:
    listing = world.observed.objects[SubjectKind.BACKUP_JOB].found
    assert isinstance(listing, Known)
    for planned in planner.plan(world).on_objects:
        assert not isinstance(planned.action, RemoveObject)
        before = backup_job.vmids_in(planned.found)
        if isinstance(planned.action, EditObject) and "vmid" in planned.action.options:
            after = planned.action.options["vmid"].split(",")
            assert b.WEB_VMID not in before or str(b.WEB_VMID) in after
