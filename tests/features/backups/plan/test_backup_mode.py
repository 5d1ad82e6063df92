"""Backups interrupt a guest only in a mode and at times that a person has approved."""

from dataclasses import replace

import pytest

from qlop.model.features.backups import BackupMode
from tests.cycle.planner import planning
from tests.features.backups.plan import test_backups
from tests.features.backups.plan.test_backup_jobs import DAILY, OPTIONS, source
from tests.laws.recovery.clinic import BACKUP, Clinic, vm

STOP = replace(DAILY, mode=BackupMode.STOP)


@pytest.mark.parametrize(
    ("job", "mode"),
    [({}, "stop"), ({}, "suspend"), ({"mode": "stop", "schedule": "14:30"}, "stop")],
)
def test_new_interruption_asks(job, mode):
    asking = source(OPTIONS | job, policy=replace(DAILY, mode=BackupMode(mode)))

    assert planning.audited(asking).actions == ()
    plan = planning.audited(planning.approved(asking))
    assert [one.action.options for one in plan.actions] == [{"mode": mode, "schedule": "2:30"}]
    assert planning.refusals(asking, plan) == ["consent"]


@pytest.mark.parametrize(
    ("job", "policy", "written"),
    [
        ({"mode": "stop"}, DAILY, {"mode": "snapshot"}),
        ({"mode": "stop", "enabled": "0"}, STOP, {"enabled": "1"}),
        ({"enabled": "0"}, STOP, {"enabled": "1"}),
        (
            {"mode": "stop", "schedule": "14:30", "enabled": "0"},
            STOP,
            {"enabled": "1", "prune-backups": "keep-all=1"},
        ),
    ],
)
def test_rest_of_the_job_does_not_wait(job, policy, written):
    (planned,) = planning.audited(source(OPTIONS | job, policy=policy)).actions

    assert planned.action.options == written


def test_without_jobs_the_guest_keeps_running_until_the_approval():
    asking = test_backups.source(lacking="Sys.Modify on /", policy=STOP)
    before, after = planning.audited(asking), planning.audited(planning.approved(asking))

    assert [one.action.mode.value for one in before.actions + after.actions] == [
        "snapshot",
        "stop",
    ]
    assert after.awaiting_approval == ()
    assert planning.refusals(asking, after) == ["consent"]


def test_printed_command_gives_the_job_its_mode(tmp_path):
    clinic = Clinic(tmp_path, vm(more=BACKUP))
    clinic.edit("storage: pbs,", "storage: pbs, mode: stop,")
    asked = clinic.qlop("apply", None)
    assert "shuts down" in asked
    assert "'stop'" not in repr(clinic.world.jobs)

    clinic.qlop("approve backup-job/db")
    clinic.qlop("apply")

    assert "'stop'" in repr(clinic.world.jobs)
