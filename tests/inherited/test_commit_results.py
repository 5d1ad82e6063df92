"""``qlop report`` tells a planned wait from a failure, and a message follows a window with work."""

import json
import re
from datetime import timedelta

import pytest

from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

IN_WINDOW = "changes: {impact: {reboot: window}}"
NEW_VM = """
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec: {type: vm, source: {clone: {template: debian-12-cloud}}, memory: 1GiB}
"""


def window(start: str, end: str) -> str:
    return f'policy: {{windows: [{{name: night, days: [mon], start: "{start}", end: "{end}"}}]}}'


def flat(text: str) -> str:
    return " ".join(text.split())


def reboots(site, name):
    return [task.exit for task in site.tasks(name) if task.type == "qmreboot"]


def skip_to(site, hour, minute=0):
    """Stop the daemon until this time in UTC."""
    site.stop_daemon()
    then = site.now().replace(hour=hour, minute=minute, second=0)
    site.sleep_through((then - site.now()).total_seconds())
    site.start_daemon()


def test_commit_is_scheduled_by_day_and_complete_after_its_moved_window(tmp_path):
    with adopted(tmp_path, "intranet", "booking") as site:
        site.edit("cluster", window("20:00", "21:00"))
        site.edit("booking", f"{IN_WINDOW}\ncpu: {{sockets: 2}}")
        site.push("Give booking more processors at night")
        began_at = site.now()
        assert "Scheduled for" in site.type("qlop report HEAD --wait 30m")
        assert site.exit_code == 2
        assert site.now() - began_at < timedelta(minutes=1)

        site.add("cluster", window("02:00", "02:04"))
        found = json.loads(site.type("qlop report HEAD~1 --json", terminal=False))
        assert (site.exit_code, found["result"], found["is_replaced"]) == (2, "scheduled", False)
        assert found["scheduled_at"].endswith("T02:00:00.000Z")
        assert reboots(site, "booking") == []

        skip_to(site, 1, 59)
        comment = site.type("qlop report HEAD~1 --wait 10m --markdown")
        assert site.exit_code == 0
        assert reboots(site, "booking") == ["OK"]
        assert "git revert" in comment
        assert site.titles("Maintenance window") == []

        for minute in (5, 10):  # qlop is off when the window closes, and restarts once more.
            skip_to(site, 2, minute)
            site.wait(60)
        (message,) = site.told("Maintenance window: 1 done.")
        assert re.search(r"Done: booking \(changed, rebooted, down for \d+s\)", flat(message))


def test_approval_for_later_is_a_time_and_a_guest_that_stays_down_is_a_failure(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("erp-app", "health: [{http: {port: 8080}}]")
        site.wait(30)
        site.do("guest 104 app needs cores=2")
        site.add("erp-app", "cpu: {cores: 1}")
        site.type("qlop report HEAD")
        assert site.exit_code == 3

        site.type("qlop approve erp-app --from 01:05 --for 1h")
        assert "**Scheduled for" in site.type("qlop report HEAD --markdown")
        assert site.exit_code == 2

        shown = site.type("qlop report HEAD --wait 1h", fails=True)
        assert "Failed for erp-app." in shown
        assert reboots(site, "erp-app") == ["OK"]
        assert site.now().minute < 20

        commit = shown.split()[1]
        (alarm,) = site.told(f"rebooted by qlop. Suspect: commit {commit} by Ani: Edit erp-app.")
        assert f"..{commit}`" in alarm
        assert f"Suspect: commit {commit}" in flat(site.type("qlop status"))


def test_report_prints_no_revert_that_would_remove_a_guest(tmp_path):
    with adopted(tmp_path, "wiki", "debian-12-cloud") as site:
        site.manifest("web").write_text(NEW_VM)
        site.push("Add web")

        comment = site.type("qlop report HEAD --markdown")

        assert "A revert would remove web." in comment
        assert "git revert" not in comment
