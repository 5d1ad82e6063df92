"""The backup jobs of other people, edits of qlop's job, and guests without a backup."""

import json
import re
from pathlib import Path

import pytest

from qlop.adapters.pve.parsers.parse_backups import parse_job
from qlop.features.backups.plan.retention.rivals import Rival, cutting
from qlop.model.archives.retention import RetentionPolicy, parse_retention
from qlop.model.ids import VmId
from qlop.model.observed import job_coverage
from tests.laws.recovery.clinic import DAY_S, SWAP, Clinic, vm
from tests.simulated import node_commands

KEEPS = "backup: {schedule: '02:30', storage: nas, keep: {daily: 7, monthly: 12}},"
NIGHTLY = {"id": "nightly", "schedule": "21:00", "storage": "nas", "prune-backups": "keep-last=2"}
JOB = "/cluster/backup/qlop-db"


def follow(clinic: Clinic, text: str) -> str:
    (command,) = set(re.findall("`(pve.+?)`", text))
    node_commands.run(clinic.cluster, command)
    return command


def states(clinic: Clinic) -> list[str]:
    rows, _ = json.JSONDecoder().raw_decode(clinic.qlop("backups --json"))  # Warnings may follow.
    return [one["state"] for one in rows]


@pytest.mark.parametrize("with_jobs", [True, False])
def test_backups_survive_after_the_command_for_an_old_job(
    tmp_path: Path, *, with_jobs: bool
) -> None:
    clinic = Clinic(tmp_path, vm(more=KEEPS) + vm("app", KEEPS), with_jobs=with_jobs)
    clinic.do(*(f"backup {vmid} nas age={age}" for vmid in (10000, 10001) for age in (70, 40, 0)))
    clinic.call("POST", "/cluster/backup", vmid="800,10000,10001", **NIGHTLY)
    old = clinic.backups()[:4]

    assert states(clinic) == ["at-risk", "at-risk"]
    assert "job nightly of PVE deletes backups of app" in clinic.qlop("plan", None)
    command = follow(clinic, clinic.qlop("explain backup-job/id:nightly", None))

    assert command == "pvesh set /cluster/backup/nightly --vmid 800"
    assert states(clinic) == ["good", "good"]
    clinic.wait(3 * DAY_S)
    assert clinic.backups()[:4] == old
    assert [one.vmid for one in clinic.backups()].count(800) == 2


def test_retention_of_the_storage_is_a_problem_only_without_jobs(tmp_path: Path) -> None:
    with_job = Clinic(tmp_path / "job", vm(more=KEEPS))
    without = Clinic(tmp_path / "none", vm(more=KEEPS), with_jobs=False)
    for clinic in (with_job, without):
        clinic.do("backup 10000 nas")
        clinic.call("PUT", "/storage/nas", **{"prune-backups": "keep-last=2"})

    assert (states(with_job), states(without)) == (["good"], ["at-risk"])
    follow(without, without.qlop("explain backup-job/storage:nas", None))
    assert states(without) == ["good"]


@pytest.mark.parametrize("route", ["/cluster/backup", "/nodes/{node}/vzdump/defaults"])
def test_backups_are_not_good_if_the_jobs_are_unknown(tmp_path: Path, route: str) -> None:
    clinic = Clinic(tmp_path, vm(more=KEEPS), with_jobs=False)
    clinic.wait(DAY_S), clinic.qlop("apply")
    assert states(clinic) == ["good"]

    clinic.do(f"fault 5xx route='GET {route}' times=all")

    assert states(clinic) == ["unknown"]


@pytest.mark.parametrize(
    ("keep", "other", "cron", "cuts"),
    [
        ("daily=7", "daily=7", "0 21 * * *", False),
        ("daily=7", "daily=14,weekly=4", None, False),
        ("daily=7", "last=30", "0 21 * * *", False),
        ("daily=7", "last=20", "0 * * * *", True),
        ("daily=7", "last=30", None, True),
        ("daily=7", "last=8", "0 21 * * sat", False),
        ("daily=7", "last=7", "0 21 * * sat", True),
        ("last=3", "daily=30", "0 21 * * *", True),
        ("daily=7,weekly=2", "daily=30", "0 21 * * *", False),
        ("daily=7,monthly=12", "daily=14", "0 21 * * *", True),
        ("daily=7,monthly=12", "daily=7,weekly=4,monthly=12", "0 1 * * *", True),
        ("", "daily=1000", "0 21 * * *", True),
    ],
)
def test_job_that_keeps_enough_is_harmless(
    keep: str, other: str, cron: str, *, cuts: bool
) -> None:
    own = RetentionPolicy(keep=parse_retention(keep), cron="30 2 * * *")
    rival = Rival(keep=parse_retention(other), cron=cron)

    assert cutting(own, (rival,), is_job=True) == ({rival} if cuts else set())


@pytest.mark.parametrize(
    "edit",
    ["node=pve3", "all=1", "exclude=10000", "pool=lab", "remove=0", "protected=1", "stop=1"],
)
def test_option_that_ends_backups_is_taken_out_of_the_job(tmp_path: Path, edit: str) -> None:
    clinic = Clinic(tmp_path)
    declared = {**clinic.world.jobs["qlop-db"]}
    clinic.call("POST", "/pools", poolid="lab")
    clinic.call("PUT", JOB, storage="pbs", **dict([edit.split("=")]))

    clinic.qlop("apply")

    assert clinic.world.jobs["qlop-db"] == declared


def test_script_stays_with_a_note_and_a_folder_needs_root(tmp_path: Path) -> None:
    clinic = Clinic(tmp_path)
    node_commands.run(clinic.cluster, f"pvesh set {JOB} --script /root/freeze.sh")
    assert "qlop keeps script of this job" in clinic.qlop("explain backup-job/db")
    declared = {**clinic.world.jobs["qlop-db"]}

    node_commands.run(clinic.cluster, f"pvesh set {JOB} --dumpdir /root --delete storage")
    follow(clinic, clinic.qlop("explain backup-job/db", None))

    assert clinic.world.jobs["qlop-db"] == declared


def test_running_guests_without_a_backup_are_named_without_declared_ones(tmp_path: Path) -> None:
    clinic = Clinic(tmp_path, vm(more="") + vm("app", "") + vm("off", "power: stopped,"))
    (db,) = (one.vmid for one in clinic.guests() if one.config["name"] == "db")
    clinic.do(f"backup {db} nas")

    shown = clinic.qlop("backups")

    assert re.search(r"db no job \S+ ago on nas", shown)
    assert "Running without a backup: app, test-runner (800)." in shown
    assert "No manifest declares backups" in shown

    clinic.call("POST", "/cluster/backup", id="nightly", all="1", storage="nas", schedule="02:30")
    shown = clinic.qlop("backups")

    assert re.search(r"db job nightly \S+ ago on nas", shown)
    assert "No manifest declares backups" not in shown
    assert '"state": "undeclared"' in clinic.qlop("backups --json")


@pytest.mark.parametrize(("more", "state"), [("", "no job"), (KEEPS, "missing")])
def test_backup_of_a_predecessor_does_not_count(tmp_path: Path, more: str, state: str) -> None:
    clinic = Clinic(tmp_path, vm(more=more))
    clinic.do("backup 10000 nas")
    clinic.qlop(SWAP)

    shown = clinic.qlop("backups")

    assert f"db {state} no backup only the replaced guest 10000 has backups" in shown
    assert "Running without a backup: db, test-runner (800)." in shown
    clinic.do("backup 10001 nas")
    assert "no backup" not in clinic.qlop("backups").partition("test-runner")[0]


@pytest.mark.parametrize(
    ("job", "removed"),
    [
        ({"vmid": "7"}, "--enabled 0"),
        ({"all": 1, "exclude": "8"}, "--exclude 7,8"),
        ({"exclude": "8;9"}, "--exclude 7,8,9"),
    ],
)
def test_commands_keep_the_other_guests_of_a_job(job: dict, removed: str) -> None:
    found = job_coverage.job_from(parse_job({"id": "old", **job}))

    assert job_coverage.remove_command(found, [VmId(7)]).endswith(f"/old {removed}")
