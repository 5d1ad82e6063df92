"""At its end, a snapshot is deleted only if that is harmless. Otherwise a person is asked."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.observed.state import ObservedTask
from qlop.model.orders.timed_snapshot import SnapshotState
from qlop.model.reading import Known, Unknown
from tests import builders as b
from tests.cycle.planner import three_replicas as three
from tests.features.backups.plan.test_timed_snapshots import GUEST, ORDER, TAKEN
from tests.features.backups.plan.timed_site import (
    HEALTHY,
    WITH_SNAPSHOT,
    after_failure,
    outcome,
    pausing,
    source,
)
from tests.features.healing.plan.site import BAD, health
from tests.features.software.test_plans import window
from tests.features.software.test_rounds import monthly

DELETED = (SnapshotState.ENDING, ("delete-snapshot",))
ASKED = (SnapshotState.ASKING, ())
HOUR = timedelta(hours=1)
ENDED = replace(ORDER, ends_at=b.NOW - HOUR)


def decision(inputs):
    timed, verbs = outcome(inputs)
    return timed.state, verbs


def in_stage(stage, **fields):
    return replace(GUEST, snapshots=Known((replace(TAKEN, stage=stage),)), **fields)


@pytest.mark.parametrize(
    ("windows", "expected", "text"),
    [
        pytest.param(window(0), DELETED, "deletes it", id="open-window"),
        pytest.param(window(5), (SnapshotState.KEPT, ()), "At 2026-11-24 13:00 UTC", id="today"),
        pytest.param((monthly("tue#2"),), ASKED, "Choose a quiet time", id="in-two-weeks"),
        pytest.param((), ASKED, "has no window", id="no-window"),
    ],
)
def test_deletion_that_pauses_the_vm_needs_a_window_within_a_week(windows, expected, text):
    timed, verbs = outcome(source(pausing(WITH_SNAPSHOT), windows=windows))

    assert (timed.state, verbs) == expected
    assert text in timed.message
    assert "can pause the VM for minutes" in timed.message


def test_failing_guest_gets_five_minutes_before_a_person_is_asked():
    inputs = source(state=health(BAD))

    early = decision(replace(inputs, now=b.NOW + timedelta(minutes=4)))
    late = decision(replace(inputs, now=b.NOW + timedelta(minutes=5)))

    assert (early, late) == ((SnapshotState.ENDING, ()), ASKED)


@pytest.mark.parametrize(("minutes", "expected"), [(4, DELETED), (6, ASKED)])
def test_recovery_after_the_question_does_not_delete_the_snapshot(minutes, expected):
    recovered = replace(HEALTHY, since=ENDED.ends_at + timedelta(minutes=minutes))

    assert decision(source(orders=[ENDED], state=recovered)) == expected


@pytest.mark.parametrize(
    ("tasks", "expected"),
    [
        pytest.param(Known(()), DELETED, id="no-boot"),
        pytest.param(
            Known((three.boot_task(GUEST.vmid, b.NOW - 2 * HOUR),)), DELETED, id="boot-before"
        ),
        pytest.param(Known((three.boot_task(GUEST.vmid),)), ASKED, id="boot-after"),
        pytest.param(Unknown("timeout"), ASKED, id="unread-tasks"),
    ],
)
def test_guest_without_checks_keeps_its_snapshot_if_it_may_have_booted_since(tasks, expected):
    inputs = source(
        orders=[ENDED], state=None, answering={GUEST.vmid: True}, guest_tasks={GUEST.vmid: tasks}
    )

    assert decision(inputs) == expected


def test_guest_without_checks_and_agent_only_has_to_run():
    config = b.config(b.mark(), nics=GUEST.config.value.nics.values())

    assert decision(source(replace(WITH_SNAPSHOT, config=Known(config)), state=None)) == DELETED


def test_question_about_a_silent_agent_says_that_the_snapshot_may_still_go():
    timed, verbs = outcome(source(orders=[ENDED], state=None, answering={GUEST.vmid: False}))

    assert (timed.state, verbs) == ASKED
    assert "agent does not answer. qlop may still delete the snapshot" in timed.message


def test_incomplete_snapshot_is_no_way_back():
    timed, verbs = outcome(source(in_stage("prepare")))

    assert (timed.state, verbs) == ASKED
    assert timed.message == "Snapshot before is incomplete, so nothing can be rolled back to it."


def test_incomplete_snapshot_is_shown_with_the_error_and_the_lock():
    inputs = source(in_stage("prepare", lock="snapshot"))

    timed, _ = outcome(after_failure(inputs, ORDER, "got timeout"))

    assert "PVE's error: got timeout." in timed.message
    assert "locked (snapshot): see `qlop explain web`" in timed.message


def test_half_deleted_snapshot_is_a_question_only_after_its_task():
    task = ObservedTask(
        upid="UPID:delete",
        node=GUEST.node,
        verb="qmdelsnapshot",
        vmid=GUEST.vmid,
        user="root@pam",
        started_at=b.NOW,
    )

    assert decision(source(in_stage("delete"), tasks=(task,))) == (SnapshotState.ENDING, ())
    assert decision(source(in_stage("delete"))) == ASKED
