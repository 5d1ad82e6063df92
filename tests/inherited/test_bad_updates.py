"""An update kills an application. The round notices that, and a person's rollback stands."""

import re

import pytest

from pvesim.core.software import App
from pvesim.guests import units
from tests.inherited.examples import bench as benches
from tests.inherited.examples.bench import Bench
from tests.inherited.site import part
from tests.inherited.test_discover import apps
from tests.inherited.test_patching import commit_entry, message_after_window, rows, tasks
from tests.inherited.test_updates import is_patched

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each runs a daemon.

REPORTING = "health: [{http: {port: 80}, reportOnly: true}]"


def works(bench: Bench, name: str) -> bool:
    return units.listening(bench.world, bench.site.guest(name), None).app is App.OK


def test_rollback_undoes_the_damage_of_a_bad_update(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        bench.accident("pharmacy", "bad-update down")
        bench.site.in_gui("pharmacy", "POST", "/snapshot", snapname="before")
        assert works(bench, "pharmacy")

        bench.in_guest("pharmacy", "apt-get upgrade")
        assert (is_patched(bench, "pharmacy"), works(bench, "pharmacy")) == (True, False)

        bench.site.in_gui("pharmacy", "POST", "/snapshot/before/rollback")
        assert (is_patched(bench, "pharmacy"), works(bench, "pharmacy")) == (False, True)


def begin_round(bench: Bench) -> None:
    commit_entry(bench)
    bench.grant_as_printed()
    bench.skip_to("tue", 22, week=2)


def roll_back(bench: Bench, name: str) -> None:
    (snapshot,) = bench.site.guest(name).snapshots
    bench.site.in_gui(name, "POST", f"/snapshot/{snapshot}/rollback", start="1")
    assert not is_patched(bench, name)
    bench.site.sleep_through(420)


def approve_as_printed(bench: Bench, text: str) -> None:
    bench.run(re.findall(r"`(qlop approve [^`]+)`", text)[0])


@pytest.mark.parametrize("watched_s", [0, 420], ids=["during-watch", "after-watch"])
def test_rollback_by_a_person_stands_until_a_new_installation_is_approved(tmp_path, watched_s):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        site = bench.site
        bench.accident("pharmacy", "bad-update down")
        begin_round(bench)
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))
        site.sleep_through(30 + watched_s)

        roll_back(bench, "pharmacy")
        assert works(bench, "pharmacy")
        bench.skip_to("tue", 23)
        site.sleep_through(300)

        assert works(bench, "pharmacy")
        row = rows(bench)["pharmacy"]
        assert (row["state"], row["packages"]) == ("not-reached", 0)
        assert "rolled back" in row["reason"]
        assert not site.view().status.awaiting_approval

        approve_as_printed(bench, row["reason"])
        site.sleep_through(480)
        assert is_patched(bench, "pharmacy")
        assert rows(bench)["pharmacy"]["state"] == "updated"


def test_new_attempt_keeps_the_extended_snapshot_of_the_first(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        site = bench.site
        begin_round(bench)
        site.sleep_through(480)
        ((first, taken),) = site.guest("pharmacy").snapshots.items()
        bench.run(f"qlop snapshot pharmacy {first} --extend 14d")
        roll_back(bench, "pharmacy")
        bench.skip_to("tue", 23, 30)
        site.sleep_through(120)

        approve_as_printed(bench, rows(bench)["pharmacy"]["reason"])
        site.sleep_through(480)

        snapshots = site.guest("pharmacy").snapshots
        assert is_patched(bench, "pharmacy")
        assert (len(snapshots), snapshots[first]["snaptime"]) == (2, taken["snaptime"])


def test_swapped_guest_is_not_updated_again_before_the_next_round(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        site, old = bench.site, bench.site.guest("pharmacy")
        begin_round(bench)
        site.sleep_through(480)
        assert is_patched(bench, "pharmacy")

        shown = site.type("qlop restore pharmacy --swap", "pharmacy")
        assert bench.running("pharmacy") not in (None, old), shown
        bench.run("qlop backup pharmacy")
        site.sleep_through(600)

        assert not is_patched(bench, "pharmacy")
        assert "rolled back or restored" in rows(bench)["pharmacy"]["reason"]
        bench.skip_to("wed", 5)
        site.wait(60)
        bench.skip_to("tue", 22, week=2)
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))


def test_rollback_stands_in_a_window_of_the_service_too(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        bench.paste(
            'policy: {windows: [{name: own, days: [tue], start: "20:00", end: "23:00"}]}',
            "cluster",
        )
        bench.edit("pharmacy", "osUpdates: {window: own}")
        bench.grant_as_printed()
        bench.skip_to("tue", 20)
        bench.site.sleep_through(480)
        assert is_patched(bench, "pharmacy")

        roll_back(bench, "pharmacy")

        assert not is_patched(bench, "pharmacy")
        approve_as_printed(bench, bench.run("qlop status --all"))
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))


def test_checks_that_only_report_fail_updates_and_stop_the_round(tmp_path):
    names = ("booking", "intranet", "pharmacy", "zabbix")
    with benches.opened(tmp_path, part(*names)) as bench:
        site = bench.site
        for name in names:
            bench.paste(REPORTING, name)
            bench.accident(name, "bad-update down")
        bench.paste("osUpdates: {rollback: auto}", "booking")
        begin_round(bench)
        site.sleep_through(15 * 60)

        assert [works(bench, name) for name in names] == [False, False, False, True]
        for name in names[:3]:
            (snapshot,) = site.guest(name).snapshots
            assert tasks(bench, name) == ["qmsnapshot"]
            assert snapshot in rows(bench)[name]["remedy"]

        roll_back(bench, "pharmacy")
        assert works(bench, "pharmacy")
        assert "rolled back" in rows(bench)["pharmacy"]["reason"]
        assert "3 failed, 1 not reached" in message_after_window(bench)

        bench.run("qlop approve booking")  # A new attempt does not repair the application.
        site.sleep_through(480)
        assert rows(bench)["booking"]["state"] == "failed"
        assert len(site.guest("booking").snapshots) == 2


def test_failed_update_that_a_person_rolled_back_waits_for_its_id(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        site = bench.site
        bench.paste(REPORTING, "pharmacy")
        bench.accident("pharmacy", "bad-update down")
        begin_round(bench)
        site.sleep_through(300)
        roll_back(bench, "pharmacy")

        bench.edit("pharmacy", "memory: 1GiB")
        site.wait(60)
        site.type("qlop approve pharmacy --yes", terminal=False)
        site.sleep_through(120)
        assert bench.option("pharmacy", "memory") == "1024"
        assert not is_patched(bench, "pharmacy")
        assert not site.view().status.awaiting_approval

        approve_as_printed(bench, rows(bench)["pharmacy"]["remedy"])
        site.sleep_through(300)
        assert is_patched(bench, "pharmacy")
        snapshot = [*site.guest("pharmacy").snapshots][-1]
        site.in_gui("pharmacy", "POST", f"/snapshot/{snapshot}/rollback", start="1")
        bench.skip_to("wed", 5)
        site.wait(60)
        site.forget_messages()
        bench.skip_to("tue", 22, week=2)
        site.sleep_through(900)
        assert not is_patched(bench, "pharmacy")

        (message,) = site.told("The update of packages failed on pharmacy")
        approve_as_printed(bench, " ".join(message.split()))
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))


@pytest.mark.parametrize("by_qlop", [True, False], ids=["by-qlop", "by-person"])
def test_name_approves_a_new_attempt_only_after_qlops_own_rollback(tmp_path, by_qlop):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        site, mode = bench.site, ", rollback: auto" if by_qlop else ""
        bench.paste(
            'policy: {windows: [{name: own, days: [tue], start: "20:00", end: "23:00"}]}',
            "cluster",
        )
        bench.edit("pharmacy", "health: [{http: {port: 80}}]")
        bench.edit("pharmacy", f"osUpdates: {{window: own{mode}}}")
        bench.accident("pharmacy", "bad-update down")
        bench.grant_as_printed()
        bench.skip_to("tue", 20)
        site.sleep_through(420)
        if by_qlop:  # It asks first, because the guest was in use.
            approve_as_printed(bench, bench.status())
            site.sleep_through(120)
        else:
            roll_back(bench, "pharmacy")
        assert not is_patched(bench, "pharmacy")
        assert bool(site.view().status.awaiting_approval) == by_qlop

        if by_qlop:
            site.type("qlop approve pharmacy --yes", terminal=False)
        else:
            approve_as_printed(bench, bench.status())
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))


def test_static_page_in_place_of_the_application_fails_the_update(tmp_path):
    with benches.opened(tmp_path, apps("intranet")) as bench:
        site = bench.site
        site.type("qlop discover --yes")
        site.push("Add the checks")
        site.wait(60)
        begin_round(bench)
        bench.wait_until(lambda: is_patched(bench, "intranet"))
        site.wait(20)

        bench.accident("intranet", "unit docker 80/http/app")
        site.sleep_through(480)

        row = rows(bench)["intranet"]
        assert (row["state"], "only the web server" in row["reason"]) == ("failed", True)
        bench.skip_to("sat", 9)
        site.sleep_through(120)
        assert site.guest("intranet").snapshots
        assert site.view().status.awaiting_approval


def test_outage_in_the_watch_is_no_lasting_failure_of_the_update(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        site = bench.site
        bench.paste("health: [{http: {port: 80}, startPeriod: 5m, reportOnly: true}]", "pharmacy")
        begin_round(bench)
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))
        site.sleep_through(100)

        bench.accident("pharmacy", "app wrong")  # As while its database reboots.
        site.sleep_through(200)
        assert rows(bench)["pharmacy"]["state"] == "running"
        site.sleep_through(180)
        assert rows(bench)["pharmacy"]["state"] == "failed"

        bench.accident("pharmacy", "recover")
        site.sleep_through(400)
        assert rows(bench)["pharmacy"]["state"] == "failed"  # It may have been repaired by hand.
        bench.skip_to("wed", 5)
        site.sleep_through(420)
        assert rows(bench)["pharmacy"]["state"] == "updated"
        assert not site.view().status.awaiting_approval

        bench.skip_to("fri", 23)
        site.sleep_through(900)
        (snapshot,) = site.guest("pharmacy").snapshots
        assert site.told(f"{snapshot}, from before the failed update"), site.messages


def test_crash_loop_fails_the_update_and_keeps_the_snapshot(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        site = bench.site
        bench.paste("health: [{http: {port: 80}, startPeriod: 5m, reportOnly: true}]", "pharmacy")
        begin_round(bench)
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))
        site.sleep_through(70)

        for _ in range(3):
            bench.accident("pharmacy", "app down")
            site.sleep_through(230)
            bench.accident("pharmacy", "recover")
            site.sleep_through(75)
            assert site.guest("pharmacy").snapshots

        assert rows(bench)["pharmacy"]["state"] == "failed"


def test_check_that_failed_before_fails_no_update_but_keeps_the_snapshot(tmp_path):
    with benches.opened(tmp_path, part("pharmacy", "zabbix")) as bench:
        for name in ("pharmacy", "zabbix"):
            bench.paste(REPORTING, name)
        bench.accident("pharmacy", "app down")
        begin_round(bench)
        bench.site.sleep_through(15 * 60)

        assert {row["state"] for row in rows(bench).values()} == {"updated"}
        assert bench.site.guest("pharmacy").snapshots


def test_failure_is_found_although_qlop_was_off_during_the_watch(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        bench.paste(REPORTING, "pharmacy")
        bench.accident("pharmacy", "bad-update wrong")
        begin_round(bench)
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))

        bench.skip_to("tue", 23)
        bench.site.sleep_through(300)

        assert rows(bench)["pharmacy"]["state"] == "failed"
        assert bench.site.guest("pharmacy").snapshots


def test_snapshot_before_a_change_stays_when_the_broken_guest_is_switched_off(tmp_path):
    with benches.opened(tmp_path, part("pharmacy")) as bench:
        site, bench.approves = bench.site, True
        bench.accident("pharmacy", f"app needs memory={site.guest('pharmacy').config['memory']}")
        bench.edit("pharmacy", f"{REPORTING}\nrollback: {{mode: auto}}")
        bench.edit("pharmacy", "memory: 1GiB")
        bench.wait_until(lambda: bench.option("pharmacy", "memory") == "1024")
        site.sleep_through(600)
        assert tasks(bench, "pharmacy") == ["qmsnapshot", "qmreboot"]

        bench.edit("pharmacy", "power: stopped")
        bench.wait_until(lambda: not site.guest("pharmacy").is_running)
        site.sleep_through(120)

        (snapshot,) = site.guest("pharmacy").snapshots
        assert f"{snapshot} is kept" in " ".join(bench.run("qlop status --all").split())
