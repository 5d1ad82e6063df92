"""A backup that fails, hangs or dies with its guest is told once, and a working one never."""

import re

import pytest

from tests.inherited.site import adopted, watched
from tests.watch.protections.small_site import (
    BOTH,
    STORAGES,
    alarms,
    entered,
    plan_of,
    skip,
    status,
)

pytestmark = [pytest.mark.real, pytest.mark.slow]

HOUR_S = 3600
DAY_S = 24 * HOUR_S
RUN_NOW = "pvesh create /nodes/pve1/vzdump --all 1 --storage nas"


def codes(site):
    return [alarm["code"] for alarm in alarms(site)]


def losses(site):
    return {loss["vmid"]: loss["loses"] for loss in status(site)["risks"]["losses"]}


def backup_tasks(site):
    return [task for task in site.cluster.world.tasks.values() if task.type == "vzdump"]


def with_server(node="pve1", nodes=1):
    plan = plan_of(nodes, backups="pbs")
    config = {**plan["guests"][1]["config"], "hostname": "backup"}
    config["net0"] = "name=eth0,bridge=vmbr0,ip=192.0.2.8/24"
    plan["guests"].append({**plan["guests"][1], "vmid": 102, "node": node, "config": config})
    return plan


@BOTH
def test_backup_server_on_the_only_node_is_one_problem_that_can_be_accepted(daemon, tmp_path):
    with entered(daemon, tmp_path, with_server()) as site:
        site.sleep_through(600)
        assert losses(site) == dict.fromkeys((100, 101, 102), "everything")
        assert codes(site) == ["backup-on-same-node"]
        assert "backup (102)" in alarms(site)[0]["message"]

        site.type("qlop accept pbs backup-on-same-node -r 'The datastore is on the NAS'")
        skip(site, 10)
        site.sleep_through(300)
        assert not alarms(site)
        assert not site.titles("Resolved")


@BOTH
def test_backup_server_protects_the_guests_of_other_nodes(daemon, tmp_path):
    with entered(daemon, tmp_path, with_server("pve2", nodes=3)) as site:
        assert losses(site) == {100: "since-backup", 101: "since-backup", 102: "everything"}


def test_unknown_server_is_assumed_and_a_node_is_told_until_the_server_moves(tmp_path):
    with entered(watched, tmp_path, plan_of()) as site:
        assert set(losses(site).values()) == {"since-backup"}
        assumed = status(site)["risks"]["assumed_servers"]
        assert [(row["storage"], row["server"]) for row in assumed] == [("nas", "192.0.2.9")]
        assert "nas (192.0.2.9) is outside" in site.type("qlop status --all")
        assert not alarms(site)

        site.do("storage nas server 192.0.2.11", 1320)
        assert len(site.sent) == len(site.titles("would be lost with pve1")) == 1
        site.do("node pve1 reboot", 600)
        assert len(site.titles("would be lost")) == 1
        site.do("storage nas server nas.example.org", 900)
        assert "Resolved" in site.titles("would be lost")[-1]


def test_server_is_found_by_the_address_that_its_agent_reports(tmp_path):
    with entered(watched, tmp_path, plan_of()) as site:
        site.guest("erp").address = "192.0.2.9"
        skip(site, 10)
        site.sleep_through(180)
        assert losses(site) == {100: "everything", 101: "everything"}


@BOTH
def test_failed_run_on_two_nodes_is_sent_once_until_both_have_a_backup(daemon, tmp_path):
    plan = plan_of(3, schedule="mon 00,01:30", wiki={"node": "pve2"})
    with entered(daemon, tmp_path, plan) as site:
        site.do("fault task-fails task=vzdump times=2 seconds=1")
        skip(site, (28 - site.now().minute) * 60)
        site.sleep_through(360)
        [error] = [line for line in backup_tasks(site)[-2].log if " failed - " in line]
        assert len(site.titles(error.partition(" failed - ")[2])) == 1
        assert codes(site) == ["backup-failed"]
        assert "Backups: 0 of 2" in site.type("qlop status")

        site.as_root(RUN_NOW, wait_s=120)
        skip(site, 10)
        site.sleep_through(180)
        assert len(site.titles("has failed")) == 1
        site.as_root(RUN_NOW.replace("pve1", "pve2"), wait_s=360)
        assert "Resolved" in site.titles("has failed")[-1]
        assert status(site)["risks"]["backed_up"] == 2


@pytest.mark.parametrize(
    ("accident", "error", "guests"),
    [
        ("guest 100 backup fail", "Input/output error", ["100"]),
        ("vzdump hook pve1 job-init", "job-init' failed", ["100", "101"]),
        ("vzdump hook pve1 job-start", "job-start' failed", ["100", "101"]),
    ],
)
def test_runs_that_failed_while_qlop_was_off_are_one_problem(
    tmp_path, monkeypatch, accident, error, guests
):
    monkeypatch.setattr("pvesim.nodes.tasks._RECENT", 0)
    with entered(watched, tmp_path, plan_of(backups="pbs")) as site:
        site.do(accident)
        skip(site, 3 * DAY_S)
        site.sleep_through(780)
        (alarm,) = alarms(site)
        assert re.findall(r"\d{3}", alarm["title"]) == guests
        assert len(site.titles(error)) == 1
        assert not site.titles("recent backup")


def test_backup_on_the_default_storage_does_not_mend_the_run_on_another_one(tmp_path):
    plan = plan_of(schedule="mon 00,01:30")
    plan["storages"].append({"name": "pbs", **STORAGES["pbs"]})
    with entered(watched, tmp_path, plan) as site:
        site.do("vzdump conf pve1 storage=pbs")
        site.do("fault task-fails task=vzdump seconds=1")
        skip(site, 30 * 60)

        site.as_root("pvesh create /nodes/pve1/vzdump --all 1", wait_s=300)

        assert backup_tasks(site)[-1].exit == "OK"
        assert codes(site) == ["backup-failed"]


def test_failure_after_the_backup_and_a_failed_manual_backup_are_silent(tmp_path):
    plan = plan_of(backups="pbs")
    plan["backup_jobs"]["backup-all"]["prune-backups"] = "keep-last=2"
    with entered(watched, tmp_path, plan) as site:
        site.do("pbs pbs prune deny")
        site.do("vzdump hook pve1 job-end")
        skip(site, 3 * DAY_S)
        site.do("guest 100 backup fail")
        site.as_root("pvesh create /nodes/pve1/vzdump --vmid 100 --storage pbs", wait_s=300)
        assert all(task.exit != "OK" for task in backup_tasks(site)[1:])
        assert not alarms(site)
        assert status(site)["risks"]["backed_up"] == 2


def test_deleted_guest_ends_its_failed_backup_silently(tmp_path):
    with entered(watched, tmp_path, plan_of()) as site:
        site.do("guest 100 backup fail")
        skip(site, DAY_S)
        site.sleep_through(240)
        assert codes(site) == ["backup-failed"]
        site.as_root("qm stop 100")
        site.as_root("qm destroy 100", wait_s=300)
        assert not alarms(site)
        assert not site.titles("Resolved")


def test_failed_second_attempt_of_qlop_is_no_second_problem(tmp_path):
    with entered(adopted, tmp_path, plan_of(backup_jobs={}), privileges=["BACKUP_JOBS"]) as site:
        site.may_fail = {"back-up"}
        for name in ("erp", "wiki"):
            site.add(name, 'backup: {schedule: "00:30", storage: nas}')
        skip(site, 10)
        site.sleep_through(300)
        site.do("guest 100 backup fail")
        skip(site, 3 * DAY_S)
        site.sleep_through(900)
        assert [alarm["key"] for alarm in alarms(site)] == ["protection/backup-failed/nas/"]


@BOTH
def test_stalled_backup_is_sent_once_and_its_remedy_ends_it(daemon, tmp_path):
    with entered(daemon, tmp_path, plan_of()) as site:
        site.do("guest 100 backup stall")
        site.as_root(RUN_NOW)
        site.as_root(RUN_NOW.replace("--all 1", "--vmid 101"), wait_s=40 * 60)
        assert len(site.sent) == len(site.titles("makes no progress")) == 1
        skip(site, 13 * HOUR_S)
        site.sleep_through(300)
        (alarm,) = alarms(site)
        assert "erp" in alarm["title"]

        site.as_root(alarm["remedy"].split("`")[1], wait_s=360)
        assert site.guest("erp").lock is None
        assert not alarms(site)
        assert "Resolved" in site.titles("no progress")[-1]


def test_vm_that_hangs_in_its_backup_is_one_problem(tmp_path):
    with entered(watched, tmp_path, plan_of()) as site:
        site.do("guest 100 backup stall")
        site.as_root(RUN_NOW, wait_s=60)
        site.do("guest 100 hang", 45 * 60)
        assert len(site.sent) == len(alarms(site)) == 1
        assert "backup-stalled" in [problem["code"] for problem in status(site)["problems"]]


def test_run_that_got_no_lock_is_sent_for_the_guests_without_a_newer_backup(tmp_path):
    with entered(watched, tmp_path, plan_of()) as site:
        site.do("guest 100 backup stall")
        site.as_root(RUN_NOW.replace("--all 1", "--vmid 100"))
        skip(site, DAY_S + 4 * HOUR_S)
        site.do("guest 100 backup flow", 300)
        (alarm,) = alarms(site)
        assert re.findall(r"\d{3}", alarm["title"]) == ["101"]
        assert "vzdump.lock' - got timeout" in alarm["message"]


def test_run_during_an_outage_of_its_storage_is_sent_after_the_storage_is_back(tmp_path):
    with entered(watched, tmp_path, plan_of(backups="pbs")) as site:
        site.do("pbs pbs down")
        skip(site, DAY_S)
        site.sleep_through(180)
        assert [alarm["key"] for alarm in alarms(site)] == ["storage/pbs"]
        site.do("pbs pbs up", 720)
        assert len(site.titles("could not activate storage 'pbs'")) == 1


def test_slow_backups_and_one_that_waits_are_silent(tmp_path):
    with entered(watched, tmp_path, plan_of(2, wiki={"node": "pve2"})) as site:
        for node in ("pve1", "pve1", "pve2"):
            site.as_root(RUN_NOW.replace("pve1", node) + " --bwlimit 50")
        site.sleep_through(HOUR_S)
        assert sum(task.end_at is None for task in backup_tasks(site)) == 3
        assert not site.sent


def test_working_monthly_job_is_silent_also_without_its_task(tmp_path, monkeypatch):
    with entered(watched, tmp_path, plan_of(backups="pbs")) as site:
        site.cluster.world.jobs["backup-all"]["schedule"] = f"*-*-{site.now().day} 00:30"
        skip(site, 10 * DAY_S)
        site.sleep_through(120)
        assert status(site)["risks"]["backed_up"] == 2

        monkeypatch.setattr("pvesim.nodes.tasks._ARCHIVED", 2)
        monkeypatch.setattr("qlop.adapters.pve.calls.protections.backups._TASKS_ALWAYS_KEPT", 1)
        site.as_root("qm snapshot 100 first")
        site.as_root("qm snapshot 100 second", wait_s=660)
        assert status(site)["risks"]["backed_up"] == 2
        for _ in range(2):
            skip(site, DAY_S)
            site.sleep_through(180)
        assert "no longer has the task" in site.type("qlop status --all")
        assert not alarms(site)
