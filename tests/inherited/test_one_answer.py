"""The facts about a guest are the same whether qlop watches it or has adopted it."""

import re

import pytest

from tests.inherited.answers import down_s, probe
from tests.inherited.site import adopted, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # The daemon has a socket and a port.


def crashes(site):
    return [(crash.name, crash.started_by) for crash in site.view().status.seen.crashes]


def test_hang_is_downtime_from_its_beginning_and_stop_does_not_end_it(enter):
    with enter("erp-app") as site:
        site.do("guest 104 hang", wait_s=600)
        assert 480 <= down_s(site, "erp-app") <= 630
        assert probe(site)

        site.in_gui("erp-app", "POST", "/status/stop")
        site.sleep_through(300)

        assert not site.guest("erp-app").is_running
        assert probe(site)
        assert site.told("Resolved") == []


def test_crash_that_ha_mends_between_two_cycles_is_counted(enter):
    with enter("pacs") as site:
        for _ in range(2):
            site.do("guest 107 crash", wait_s=247)

        assert crashes(site) == [("pacs", "PVE HA")] * 2
        assert 0 < down_s(site, "pacs") <= 180


def test_crash_that_qlop_mends_is_counted_once_across_a_restart(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.do("guest 104 crash", wait_s=90)
        site.do("guest 121 crash", wait_s=90)
        site.stop_daemon()
        site.start_daemon()
        site.sleep_through(90)

        assert crashes(site) == [("erp-app", "qlop"), ("wiki", "qlop")]


@pytest.mark.parametrize("name", ["erp-app", "pacs", "wiki"])
def test_start_after_the_work_of_a_person_follows_no_crash(enter, name):
    with enter(name) as site:
        for step in ("reboot", "shutdown", "start", "stop", "start"):
            site.in_gui(name, "POST", f"/status/{step}")
            site.sleep_through(20 if step == "stop" else 180)

        assert site.guest(name).is_running
        assert (crashes(site), site.messages) == ([], [])


def test_full_file_systems_and_stale_locks_are_sent_until_they_end(enter):
    with enter("erp-app", "wiki", "dns") as site:
        site.do("guest 104 load disk 99")
        site.do("guest 121 load disk 100")
        site.do("lock 120 backup", wait_s=1100)
        assert len(site.told("A file system of erp-app")) == 1
        assert len(site.told("A file system of wiki")) == 1
        assert len(site.told("pct unlock 120")) == 1

        site.do("guest 104 load disk 20")
        site.as_root("pct unlock 120", wait_s=500)

        ended = re.findall(r"Resolved: .*?(erp-app|wiki|dns)", "\n".join(site.messages))
        assert sorted(ended) == ["dns", "erp-app"]


def test_backup_hides_a_hang_for_less_than_half_an_hour(enter):
    with enter("erp-app") as site:
        site.as_root("pvesh create /nodes/pve2/vzdump --vmid 104 --storage nas --bwlimit 10")
        site.do("guest 104 hang", wait_s=1200)
        assert site.messages == []

        site.sleep_through(600)

        assert site.guest("erp-app").config["lock"] == "backup"
        assert len(site.told("PVE is still running a backup of the guest")) == 1


@pytest.mark.parametrize("booted_s", [2, 4])
def test_start_before_the_first_report_of_a_booted_node_follows_no_crash(enter, booted_s):
    with enter("dc2") as site:
        site.do("node pve2 down", wait_s=20)
        site.do("node pve2 up", wait_s=booted_s)

        site.ask_for_cycle()
        site.sleep_through(120)

        assert site.guest("dc2").is_running
        assert crashes(site) == []


def test_guest_waits_for_its_turn_after_the_boot_of_its_node(enter):
    with enter("dc2", "erp-app") as site:
        site.do("guest 102 set startup=order=1,up=800")
        site.do("node pve2 down", wait_s=20)
        site.do("node pve2 up", wait_s=780)
        assert not site.guest("erp-app").is_running

        site.sleep_through(300)

        assert site.guest("erp-app").is_running
        assert (site.told("is not running"), crashes(site)) == ([], [])


@pytest.mark.parametrize("name", ["erp-app", "wiki"])
def test_restore_in_the_gui_is_no_finding(enter, name):
    with enter(name) as site:
        vmid = site.guest(name).vmid
        site.do(f"backup {vmid} nas")
        site.as_root("pvesh set /storage/local-lvm --bwlimit restore=3000")
        site.in_gui(name, "POST", "/status/shutdown")
        site.sleep_through(20)

        site.do(f"restore {vmid} by budi@pve", wait_s=180)
        assert "net0" not in site.cluster.world.guests[vmid].config
        while "net0" not in site.cluster.world.guests[vmid].config:
            assert probe(site) == []
            site.sleep_through(20)
        site.sleep_through(15)
        assert not site.guest(name).is_running
        site.in_gui(name, "POST", "/status/start")
        site.sleep_through(200)

        assert (site.messages, down_s(site, name)) == ([], 0)


def test_backup_of_a_stopped_vm_is_no_crash(enter):
    with enter("old-his") as site:
        site.do("guest 116 backup stall")
        site.as_root("pvesh create /nodes/pve2/vzdump --vmid 116 --storage nas")
        site.do("guest 116 monitor busy", wait_s=100)
        site.do("guest 116 backup flow", wait_s=600)

        assert "lock" not in site.guest("old-his").config
        assert (site.messages, probe(site)) == ([], [])


@pytest.mark.parametrize("accident", ["sleep", "pause", "prelaunch"])
def test_vm_that_stands_still_without_a_task_is_told(enter, accident):
    with enter("erp-app") as site:
        site.do(f"guest 104 {accident}", wait_s=240)
        assert len(site.told("erp-app")) == 1
        assert bool(site.told("to sleep")) is (accident == "sleep")

        if site.guest("erp-app").run.paused:
            assert site.told("qm resume 104")
            site.as_root("qm resume 104", wait_s=200)
        assert not site.guest("erp-app").run.paused
        assert probe(site) == []
        assert down_s(site, "erp-app") > 0


def test_crashed_vm_that_hangs_at_its_boot_is_never_resolved(enter):
    with enter("erp-app") as site:
        site.do("guest 104 hang-at-boot")
        site.do("guest 104 crash", wait_s=180)
        if not site.guest("erp-app").is_running:
            site.in_gui("erp-app", "POST", "/status/start")
        site.sleep_through(720)

        assert site.told("Resolved") == site.told("works again") == []
        assert site.told("qm reset 104" if site.is_watched else "qlop restart erp-app --reset")
        assert down_s(site, "erp-app") > 850


def test_restored_vm_that_never_boots_is_not_back(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.do("backup 104 nas", wait_s=120)
        site.type("qlop restore erp-app --swap --yes --no-wait")
        guests = site.cluster.world.guests
        while not (new := [vmid for vmid in guests.keys() - {104} if guests[vmid].is_running]):
            site.wait(1)
        site.do(f"guest {new[0]} hang", wait_s=720)

        assert site.told("qlop restart erp-app --reset")


def test_damaged_pool_that_vanishes_is_not_resolved(enter):
    with enter("wiki") as site:
        site.do("zpool pve2 tank DEGRADED", wait_s=450)
        site.do("zpool pve2 tank gone", wait_s=450)
        assert site.told("tank on pve2 is missing")

        site.type("qlop accept tank@pve2 -r destroyed")
        site.sleep_through(450)

        assert site.told("Resolved") == []
        assert site.view().status.seen.pools == ()


def test_failover_that_does_not_come_is_sent_again(enter):
    with enter("erp-db") as site:
        rule = "--resources vm:103 --nodes pve2,pve3 --strict 1"
        site.as_root(f"ha-manager rules add node-affinity erp {rule}", wait_s=330)
        site.do("node pve3 down", wait_s=100)
        site.do("crm down", wait_s=900)

        assert not site.guest("erp-db").is_running
        assert "PVE HA" in site.messages[0]
        assert "Bring node pve3 back" in site.told("Still down")[-1]


def test_vm_with_an_accepted_agent_has_worked_until_its_crash(enter):
    with enter("pacs") as site:
        site.do("guest 107 agent hang", wait_s=500)
        site.type("qlop accept pacs silent-agent -r removed")
        site.sleep_through(600)
        before_s = down_s(site, "pacs")

        site.do("guest 107 crash", wait_s=200)

        assert len(site.told("crashed, and works again")) == 1
        assert 0 < down_s(site, "pacs") - before_s <= 120
        assert "pacs (107) crashed" in site.type("qlop explain pacs")


def test_hang_that_a_person_resets_at_once_is_told_and_counted(enter):
    with enter("erp-app") as site:
        site.in_gui("erp-app", "POST", "/status/reset")
        site.sleep_through(200)
        assert site.messages == []

        site.do("guest 104 hang", wait_s=240)
        site.in_gui("erp-app", "POST", "/status/reset")
        site.sleep_through(200)

        assert len(site.told("stopped answering, and works again")) == 1
        assert 180 <= down_s(site, "erp-app") <= 330


@pytest.mark.parametrize("with_qlop", [True, False])
def test_power_cut_that_blinds_qlop_is_downtime(enter, with_qlop):
    with enter("dns", "erp-app", "wiki") as site:
        if with_qlop:
            site.stop_daemon()
        site.do("node pve2 down")
        site.do("node pve3 down", wait_s=1200)
        site.do("node pve2 up")
        site.do("node pve3 up", wait_s=60)
        if with_qlop:
            site.start_daemon()
        site.sleep_through(200)

        counted = [down_s(site, name) for name in ("erp-app", "wiki")]
        assert counted == pytest.approx([1220, 1220], abs=90)
        assert down_s(site, "dns") == 0
        assert "went offline with its node" in site.type("qlop history wiki")


def test_import_of_a_crashed_guest_does_not_end_its_outage(tmp_path):
    with adopted(tmp_path, "dns", "wiki") as site:
        site.do("guest 121 clone 130", wait_s=30)
        site.do("guest 130 rename docs")
        site.do("guest 130 notes")
        site.as_root("pct set 130 --net0 name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:01", "pve3")
        site.do("guest 130 start", wait_s=90)
        site.do("guest 130 crash", wait_s=200)

        site.type("qlop import 130 --out .")
        site.push("Import docs")
        site.type("qlop adopt docs")
        site.sleep_through(120)

        assert probe(site) == ["Guest docs is not running."]
        site.type("qlop accept docs stays-off -r retired")
        site.sleep_through(60)
        assert probe(site) == []


def test_early_stop_of_a_hung_vm_ends_no_outage(enter):
    with enter("erp-app") as site:
        site.do("guest 104 hang", wait_s=200)
        site.in_gui("erp-app", "POST", "/status/stop")
        site.sleep_through(200)

        assert site.told("It did not work, and then somebody has stopped it.")
        assert down_s(site, "erp-app") > 300


def test_short_failure_of_a_check_is_told_and_its_removal_hides_no_hang(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        site.add("intranet", "health: [{tcp: {port: 22}, interval: 5s}]")
        site.sleep_through(300)
        site.do("guest 114 hang", wait_s=55)
        site.do("guest 114 recover", wait_s=200)
        assert len(site.told("became unhealthy, and works again")) == 1

        site.do("guest 114 hang", wait_s=300)
        site.revert()
        site.sleep_through(600)

        assert site.told("Resolved") == []
        assert site.told("qlop restart intranet --reset")


def test_stopped_guest_that_a_person_starts_has_users(enter):
    with enter("test") as site:
        site.in_gui("test", "POST", "/status/start")
        site.sleep_through(200)

        site.do("guest 117 hang", wait_s=600)
        site.do("guest 117 crash", wait_s=300)

        assert site.told("qm reset 117")
        assert site.told("qm start 117")
        assert probe(site)


def test_hung_vm_with_a_check_is_still_down_after_a_restart_of_qlop(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("erp-app", "health: [{tcp: {port: 22}}]")
        site.sleep_through(300)
        site.stop_daemon()
        site.do("guest 104 hang")
        site.start_daemon()
        site.sleep_through(600)

        assert site.told("qlop restart erp-app --reset")
        assert down_s(site, "erp-app") > 500

        site.type("qlop accept erp-app silent-agent -r removed")
        site.sleep_through(60)
        assert probe(site) == ["qlop can't see whether guest erp-app works."]


def test_imported_guest_is_judged_as_before_until_its_adoption(tmp_path):
    with watched(tmp_path, "mail") as site:
        site.type("qlop import --all --cluster hospital --out .")

        assert "newest known backup" in site.type("qlop backups mail")
        site.stop_daemon()
        site.sleep_through(23 * 3600)
        site.type(f"qlop handbook --out {tmp_path}/book")
        pages = "".join(page.read_text() for page in (tmp_path / "book").rglob("*.md"))
        assert "found for 1 of 1" in pages


@pytest.mark.parametrize("until_stop_s", [0, 300])
def test_timed_acceptance_of_a_hang_hides_no_stop(enter, until_stop_s):
    with enter("erp-app") as site:
        site.do("guest 104 hang", wait_s=500)
        site.type("qlop accept erp-app silent-agent --for 5m -r later")
        site.sleep_through(100)
        assert probe(site) == []
        site.sleep_through(until_stop_s)

        site.in_gui("erp-app", "POST", "/status/stop")
        site.sleep_through(120)

        assert probe(site)


def test_flapping_check_causes_no_flood_and_delays_no_outage(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        site.add("intranet", "health: [{tcp: {port: 22}, interval: 5s}]")
        site.type("qlop suspend intranet --for 8m --reason upgrade")
        site.sleep_through(300)
        site.do("guest 114 hang", wait_s=55)
        site.do("guest 114 recover", wait_s=200)
        assert site.messages == []

        for _ in range(5):
            site.do("guest 114 hang", wait_s=55)
            site.do("guest 114 recover", wait_s=100)
        assert len(site.messages) == 3

        site.do("guest 114 hang", wait_s=200)

        assert site.told("Guest intranet is unhealthy")


def test_reboot_at_the_end_of_a_gap_is_downtime_only_from_the_shutdown(enter):
    with enter("wiki") as site:
        site.stop_daemon()
        site.sleep_through(7200)
        site.do("node pve3 reboot", wait_s=200)
        site.start_daemon()
        site.sleep_through(100)

        assert 0 < down_s(site, "wiki") < 120


def test_short_hibernation_is_no_crash(enter):
    with enter("erp-app") as site:
        site.as_root("pvesh create /nodes/pve2/qemu/104/status/suspend --todisk 1", wait_s=1)
        while site.guest("erp-app").is_running:
            site.wait(1)
        site.as_root("qm start 104", "pve2", wait_s=200)

        assert (site.messages, crashes(site)) == ([], [])
