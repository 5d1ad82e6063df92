"""A task of PVE excuses a failed check, a stopped guest or a lock, but only for a while."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import Upid
from qlop.model.observed.state import ObservedTask
from qlop.rules.stops import excuses
from tests import builders as b

MINUTE = timedelta(minutes=1)
TIME_TO_FAIL, START_PERIOD = 2 * MINUTE, 10 * MINUTE
VM = b.guest()
SAVED_VM = b.guest(lock="backup")
SAVED_CONTAINER = b.guest(kind=GuestKind.CONTAINER, lock="backup")


def task(verb, started, ended=None, *, vmid=b.WEB_VMID, node=b.PVE1):
    """Return a task that has started, and maybe ended, so many minutes ago."""
    return ObservedTask(
        upid=Upid(f"UPID:{node}:{verb}"),
        node=node,
        verb=verb,
        vmid=vmid,
        user="root@pam",
        started_at=b.NOW - started * MINUTE,
        exit_status="" if ended is None else "OK",
        ended_at=None if ended is None else b.NOW - ended * MINUTE,
    )


def is_excused(guest, work, *, failed):
    """Return whether a task excuses a check that has failed so many minutes ago."""
    inputs = b.plan_input(b.desired(), b.observed(guest, tasks=(work,)))
    failed_at = b.NOW - failed * MINUTE
    return excuses.explains_failure(guest, inputs, failed_at, TIME_TO_FAIL, START_PERIOD)


@pytest.mark.parametrize(("started", "expected"), [(24, True), (25, False)])
def test_running_migration_excuses_a_failure_for_25_minutes(started, expected):
    assert is_excused(VM, task("qmigrate", started), failed=1) is expected


@pytest.mark.parametrize(
    "work",
    [
        pytest.param(task("qmigrate", 1), id="began-after-the-failure"),
        pytest.param(task("qmigrate", 3, vmid=500), id="of-another-guest"),
        pytest.param(task("qmconfig", 3), id="does-not-disturb"),
        pytest.param(task("vzdump", 3), id="backup-that-waits-in-its-queue"),
    ],
)
def test_unrelated_task_excuses_no_failure(work):
    assert not is_excused(VM, work, failed=2)


@pytest.mark.parametrize(
    ("guest", "failed", "expected"),
    [
        pytest.param(SAVED_VM, 5, True, id="vm-for-five-minutes"),
        pytest.param(SAVED_VM, 6, False, id="vm-no-longer"),
        pytest.param(SAVED_CONTAINER, 6, True, id="container-may-be-frozen"),
    ],
)
def test_running_backup_excuses_a_vm_more_briefly_than_a_container(guest, failed, expected):
    assert is_excused(guest, task("vzdump", 10), failed=failed) is expected


@pytest.mark.parametrize(("failed", "expected"), [(24, True), (25, False)])
def test_excuse_of_a_long_job_for_all_guests_begins_with_the_failure(failed, expected):
    job = task("vzdump", 180, vmid=None)

    assert is_excused(SAVED_CONTAINER, job, failed=failed) is expected


@pytest.mark.parametrize("verb", ["qmreboot", "vzdump"])
@pytest.mark.parametrize(
    ("ended", "failed", "expected"),
    [
        pytest.param(9, 8, True, id="within-the-start-period"),
        pytest.param(10, 9, False, id="start-period-is-over"),
        pytest.param(9, 1, False, id="guest-has-worked-in-between"),
    ],
)
def test_ended_task_leaves_the_start_period_for_a_recovery(verb, ended, failed, expected):
    assert is_excused(VM, task(verb, 15, ended), failed=failed) is expected


@pytest.mark.parametrize(("ended", "expected"), [(1, True), (3, False)])
def test_ended_snapshot_gives_no_start_period(ended, expected):
    assert is_excused(VM, task("qmsnapshot", 5, ended), failed=4) is expected


@pytest.mark.parametrize(
    ("ha_state", "onboot", "expected"),
    [
        ("started", "0", True),
        ("stopped", "1", False),
        ("ignored", "1", True),
        ("ignored", "0", False),
    ],
)
def test_ha_overrules_onboot_unless_it_ignores_the_guest(ha_state, onboot, expected):
    guest = b.guest(ha_state=ha_state, config=b.config(options={"onboot": onboot}))

    assert excuses.starts_by_itself(guest) is expected


@pytest.mark.parametrize(
    ("uptime", "start_all", "expected"),
    [
        pytest.param(20, task("startall", 19, vmid=None), True, id="still-runs"),
        pytest.param(4, task("startall", 3, 2, vmid=None), False, id="has-ended"),
        pytest.param(4, task("startall", 90, 89, vmid=None), True, id="of-an-earlier-boot"),
        pytest.param(20, task("startall", 19, vmid=None, node=b.PVE2), False, id="other-node"),
    ],
)
def test_guest_awaits_its_turn_until_its_node_has_started_all_guests(uptime, start_all, expected):
    guest = b.guest(power=Power.STOPPED, config=b.config(options={"onboot": "1"}))
    node = replace(b.node(b.PVE1), uptime_s=uptime * 60)
    inputs = b.plan_input(b.desired(), b.observed(guest, nodes=[node], tasks=(start_all,)))

    assert excuses.awaits_turn(guest, inputs, None) is expected


@pytest.mark.parametrize(
    ("lock", "work", "is_stale"),
    [
        pytest.param("", task("vncproxy", 1), False, id="no-lock"),
        pytest.param("snapshot", task("qmsnapshot", 1), False, id="task-runs"),
        pytest.param("snapshot", task("qmsnapshot", 2, 1), True, id="task-has-ended"),
        pytest.param("snapshot", task("vncproxy", 1), True, id="only-a-console-is-open"),
    ],
)
def test_lock_is_stale_without_a_task_that_works_on_the_guest(lock, work, is_stale):
    guest = b.guest(lock=lock)

    assert excuses.has_stale_lock(guest, b.observed(guest, tasks=(work,))) is is_stale
