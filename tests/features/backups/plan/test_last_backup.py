"""A replaced or removed guest gets one last backup, which deletes no other."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action.action import BackUpGuest, OlderBackups
from qlop.model.action.action_id import action_id
from qlop.model.desired.site_policy import Prune
from qlop.model.guest.lineage import Turn
from qlop.model.history.records import Failure, History
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from tests import builders as b
from tests.cycle.planner.test_existing_guest import task
from tests.features.backups.plan.retention.test_jobs import (
    KNOWN,
    NEW,
    STOPPED,
    UNUSED,
    WEEK,
    line,
    removed,
)
from tests.features.backups.plan.test_backup_jobs import OPTIONS, archive, plan_of, source

JOB, GUESTS = {**OPTIONS, "vmid": "10001"}, line(b.WEB_VMID, NEW)
REPLACED = source(JOB, guests=GUESTS, archives=WEEK)
LAST = archive(0, "Last backup of web [qlop/v1 testland]")


def backups(plan_input: PlanInput) -> list[BackUpGuest]:
    actions = (planned.action for planned in plan_of(plan_input).on_guests)
    return [one for one in actions if isinstance(one, BackUpGuest) and one.vmid == b.WEB_VMID]


@pytest.mark.parametrize(
    ("plan_input", "older"),
    [
        pytest.param(REPLACED, OlderBackups.KEEP, id="replaced"),
        pytest.param(removed(OPTIONS | UNUSED, guest=STOPPED), OlderBackups.KEEP, id="removed"),
        pytest.param(
            replace(removed(guest=STOPPED, lacking="Sys.Modify on /"), history=KNOWN),
            OlderBackups.KEEP_OR_FAIL,
            id="removed-without-a-job",
        ),
    ],
)
def test_last_backup_keeps_the_older_ones(plan_input: PlanInput, older: OlderBackups) -> None:
    assert [(one.storage, one.older) for one in backups(plan_input)] == [(b.NAS, older)]


@pytest.mark.parametrize("is_listed", [True, False])
def test_running_guest_without_a_manifest_is_backed_up_only_if_its_backups_are_known(is_listed):
    given = source(guests=(b.guest(),), archives=WEEK[2:], lacking="Sys.Modify on /")
    given = replace(given, desired=b.desired(), history=KNOWN)
    if not is_listed:
        given = replace(given, observed=replace(given.observed, archives=None))

    assert len(backups(given)) == is_listed


def test_last_backup_is_made_once_with_any_journal() -> None:
    assert backups(source(JOB, guests=GUESTS, archives=(*WEEK[1:], LAST))) == []


def with_line(*turns: Turn) -> tuple[ObservedGuest, ...]:
    marks = (b.mark(next_build="restore"), b.mark(vmid=NEW, generation=turns[-1].generation))
    return tuple(
        replace(guest, config=Known(b.config(replace(mark, line=turns))))
        for guest, mark in zip(GUESTS, marks, strict=True)
    )


@pytest.mark.parametrize(("days", "count"), [(1, 1), (3, 0)])
def test_guest_that_was_in_use_again_gets_another_last_backup(days: int, count: int) -> None:
    since = b.NOW - timedelta(days=days)
    guests = with_line(
        Turn(generation=0, vmid=b.WEB_VMID), Turn(generation=3, vmid=NEW, since=since)
    )

    assert len(backups(source(JOB, guests=guests, archives=(archive(2, LAST.notes),)))) == count


def test_guest_that_was_never_in_use_gets_none() -> None:
    first = (Turn(generation=0, vmid=NEW),)
    unused = replace(b.mark(generation=1, next_build="guest:10001"), line=first)
    in_use = b.guest(NEW, config=b.config(replace(b.mark(vmid=NEW), line=first)))

    assert (
        backups(source(JOB, guests=(replace(STOPPED, config=Known(b.config(unused))), in_use)))
        == []
    )


def test_guest_that_never_had_backups_gets_none() -> None:
    assert backups(removed(guest=STOPPED)) == []


def test_last_backup_waits_for_the_next_scheduled_time() -> None:
    observed = replace(REPLACED.observed, tasks=(task("qmshutdown", "OK"),))
    stopped_now = replace(REPLACED, observed=observed)

    assert backups(stopped_now) == []
    assert len(backups(replace(stopped_now, now=b.NOW + timedelta(days=1)))) == 1


@pytest.mark.parametrize(("days", "count"), [(None, 0), (2, 1), (4, 0)])
def test_deletion_gets_a_backup_from_after_the_tombstone(days: int | None, count: int) -> None:
    plan_input = source(JOB, guests=GUESTS, archives=(archive(3),), prune=Prune.DESTROY)
    stones = {b.WEB_VMID: b.tombstone(at=b.NOW - timedelta(days=days))} if days else {}

    assert len(backups(replace(plan_input, history=History(tombstones=stones)))) == count


def test_failed_last_backup_is_reported() -> None:
    failure = Failure(count=3, at=b.NOW, error="transient", message="max backup limit")
    history = History(failures={action_id(backups(REPLACED)[0]): failure})

    verdicts = plan_of(replace(REPLACED, history=history)).verdicts.values()

    assert [one.vmid for one in verdicts if "max backup limit" in "".join(one.warnings)] == [10000]
