"""The interruptions of different services take turns, and stop after a guest that is not back."""

import re
from itertools import pairwise

import pytest

from pvesim.core.state import Task
from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

AT_ONCE = "changes: {impact: {reboot: do}}"


def reboots(site: InheritedSite, *names: str) -> list[Task]:
    tasks = (task for name in names for task in site.tasks(name))
    stops = (task for task in tasks if task.type in {"qmreboot", "vzshutdown"})
    return sorted(stops, key=lambda task: task.start_at)


def commit(site: InheritedSite, names: tuple[str, ...], *texts: str) -> None:
    for name in names:
        for text in texts:
            site.edit(name, text)
    site.push("Change several guests")


def test_reboots_take_turns_also_across_a_restart_of_qlop(tmp_path):
    names = ("dc1", "dc2", "billing")
    with adopted(tmp_path, *names) as site:
        site.do(f"guest {site.guest('billing').vmid} slow-start 100")

        commit(site, names, "cpu: {cores: 3}", AT_ONCE)
        site.sleep_through(30)
        site.stop_daemon()
        site.start_daemon()
        site.sleep_through(330)

        tasks = reboots(site, *names)
        assert [task.id for task in tasks] == [
            str(site.guest(name).vmid) for name in sorted(names)
        ]
        assert all(later.start_at >= task.end_at + 60 for task, later in pairwise(tasks))
        assert site.titles() == []


def test_guest_that_is_not_back_stops_the_others_until_one_answer(tmp_path):
    names = ("erp-app", "intranet", "mail")
    with adopted(tmp_path, *names, "wiki") as site:
        site.add("erp-app", "{health: [{tcp: {port: 443}}], update: {progressDeadline: 4m}}")
        site.sleep_through(30)
        site.do(f"guest {site.guest('erp-app').vmid} slow-start 9000")

        commit(site, names, "cpu: {cores: 3}", AT_ONCE)
        site.sleep_through(420)

        assert not reboots(site, "intranet", "mail")
        (question,) = site.told("did not come back")

        site.add("wiki", "power: stopped")
        site.type("qlop approve wiki --yes")
        site.sleep_through(40)

        assert not site.guest("wiki").is_running
        assert not reboots(site, "intranet", "mail")

        site.type(re.search(r"qlop approve \w+", " ".join(question.split()))[0] + " --yes")
        site.sleep_through(150)

        assert len(reboots(site, "intranet", "mail")) == 2
        assert site.view().status.fuses == ()


def test_single_approvals_in_a_row_are_counted_by_the_fuse(tmp_path):
    names = ("dc2", "erp-app", "intranet", "lis")
    with adopted(tmp_path, *names) as site:
        commit(site, names, "cpu: {cores: 3}")
        site.sleep_through(20)

        for name in names[:3]:
            site.type(f"qlop approve {name} --yes")
        refusal = site.type("qlop approve lis --yes", fails=True)
        site.type("qlop approve lis --yes --pass-fuse")

        assert "With dc2, 4 take turns." in " ".join(refusal.split())
        site.sleep_through(330)
        tasks = reboots(site, *names)
        assert len(tasks) == 4
        assert all(later.start_at >= task.end_at + 60 for task, later in pairwise(tasks))


def test_stop_in_a_window_promises_nothing_and_the_revert_needs_a_person(tmp_path):
    names = ("erp-app", "mail")
    window = '{name: night, days: [mon, tue], start: "01:04", end: "01:08"}'
    with adopted(tmp_path, *names) as site:
        site.add("erp-app", "{health: [{http: {port: 8080}}], update: {progressDeadline: 3m}}")
        site.do("guest 104 app needs cores=2", wait_s=30)
        site.edit("cluster", f"policy: {{timezone: UTC, windows: [{window}]}}")
        commit(site, names, "cpu: {cores: 1}", "changes: {impact: {reboot: window}}")
        site.sleep_through(960)

        assert not reboots(site, "mail")
        assert site.told("Down: erp-app (changed, rebooted).")
        assert site.told("Left: mail. The change waits, because erp-app did not come back")
        assert "Probably done" not in site.type("qlop status")

        commit(site, names, "cpu: {cores: 2}")
        site.sleep_through(40)

        shown = " ".join(site.type("qlop status").split())
        assert "No action needed" not in shown
        assert "git revert" not in shown
        site.type("qlop report HEAD")
        assert site.exit_code == 3

        site.type(re.search(r"qlop approve erp-app --emergency[^`]+REASON", shown)[0] + " --yes")
        site.sleep_through(60)
        assert site.guest("erp-app").config["cores"] == "2"


def test_window_that_opens_with_a_backup_job_leaves_no_vm_off(tmp_path):
    window = '{name: night, days: [mon], start: "01:04", end: "02:00"}'
    with adopted(tmp_path, "erp-app") as site:
        site.in_api(
            "POST", "/cluster/backup", id="late", schedule="01:04", storage="nas", vmid="104"
        )
        site.do("guest 104 backup stall")
        site.edit("cluster", f"policy: {{timezone: UTC, windows: [{window}]}}")
        commit(site, ("erp-app",), "cpu: {cores: 3}", "changes: {impact: {reboot: window}}")
        site.sleep_through(200)

        assert site.guest("erp-app").config["lock"] == "backup"
        assert not reboots(site, "erp-app")

        site.do("guest 104 backup flow", wait_s=120)

        assert [task.exit for task in reboots(site, "erp-app")] == ["OK"]
        assert site.guest("erp-app").is_running


def test_apply_outlasts_the_start_of_a_backup_job(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.in_api(
            "POST", "/cluster/backup", id="late", schedule="01:05", storage="nas", vmid="104"
        )
        site.stop_daemon()
        site.sleep_through(30)
        commit(site, ("erp-app",), "cpu: {cores: 3}", AT_ONCE)

        site.type("qlop apply", "y")

        (reboot,) = reboots(site, "erp-app")
        assert reboot.start_at >= site.now().replace(minute=6, second=0, microsecond=0).timestamp()
        assert site.exit_code == 0
