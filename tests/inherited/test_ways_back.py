"""A guest that may be down keeps its old disks and snapshots, and their end interrupts nobody."""

import contextlib
import re
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.rules.removal import waiting_for_deletion
from tests.inherited import test_failback as failback
from tests.inherited.examples import bench as benches
from tests.inherited.site import adopted, part, watched
from tests.inherited.test_failback import flat
from tests.inherited.test_patching import commit_entry, rows, tasks
from tests.inherited.test_updates import is_patched

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.

APP = "erp-app"
HTTP = "health: [{http: {port: 80}}]"
QUESTION = "still need its snapshot"


@contextlib.contextmanager
def before_round(root, *names):
    with benches.opened(root, part(*names)) as bench:
        commit_entry(bench)
        bench.grant_as_printed()
        yield bench


def patch(bench, wait_s=480):
    bench.skip_to("tue", 22, week=2)
    bench.site.sleep_through(wait_s)


def end_snapshot_as_printed(site):
    (command,) = {*re.findall(r"early: `([^`]+)`", flat(site.type("qlop status --all")))}
    site.type(command)


@pytest.mark.parametrize("enter", [watched, adopted])
def test_failback_keeps_the_old_guest_while_its_successor_hangs(tmp_path, enter):
    with enter(tmp_path, APP) as site:
        failback.lose_node(site)
        if site.is_watched:
            failback.restore_by_hand(site)
        site.do("node pve2 up", wait_s=120)
        failback.back_up(site)
        vmid = max(site.cluster.world.guests)
        assert "whether its application works" in flat(site.type("qlop failback pve2 --dry-run"))
        site.do(f"guest {vmid} hang")

        command = "qlop failback pve2 --yes --free-old-disks --no-wait"
        said = flat(site.type(command))

        assert "( node=" not in said
        assert f"`--works {vmid}`" in said
        assert "qm destroy 104" in site.type(f"{command} --works {vmid}")


def test_replaced_guest_outlives_its_grace_while_its_successor_hangs(tmp_path, monkeypatch):
    monkeypatch.setattr(waiting_for_deletion, "KEPT_AFTER_RESTORE", timedelta())  # not a week
    with adopted(tmp_path, APP) as site:
        site.add("cluster", "policy: {prune: {mode: destroy, grace: 10m, backup: notNeeded}}")
        site.type(f"qlop restore {APP} --swap --yes --wait")
        site.wait(400)
        site.do("guest 10000 hang")
        site.wait(420)
        assert 104 in site.cluster.world.guests
        assert site.told("which has replaced it, does not answer")

        site.as_root("qm reset 10000", wait_s=200)

        assert 104 not in site.cluster.world.guests, site.type("qlop status --all")


@pytest.mark.parametrize("check", ["agent: true", "http: {port: 80}"])
def test_no_check_ends_a_snapshot_with_the_rule_ask(tmp_path, check):
    with adopted(tmp_path, APP) as site:
        site.add(APP, f"health: [{{{check}}}]")
        site.type(f"qlop snapshot {APP} --for 1m --at-end ask")

        site.wait(180)

        assert site.guest(APP).snapshots
        assert site.told(QUESTION)


def test_snapshot_of_a_patch_ends_with_what_is_known_of_its_guest(tmp_path):
    names = ("booking", APP, "intranet", "zabbix")
    with before_round(tmp_path, *names) as bench:
        site = bench.site

        def with_snapshot():
            return [name for name in names if site.guest(name).snapshots]

        bench.edit(APP, HTTP)
        patch(bench, 720)
        assert all(is_patched(bench, name) for name in names)
        assert with_snapshot() == [*names]
        site.type("qlop snapshot zabbix --keep")

        bench.skip_to("fri", 21, 45)
        site.wait(120)
        bench.accident("booking", "hang")
        site.wait(600)
        assert with_snapshot() == [*names]
        assert site.told("Its packages were updated at")
        bench.skip_to("fri", 22, 20)
        site.wait(120)

        assert with_snapshot() == ["booking", "zabbix"]
        assert len(site.told(QUESTION)) == 1
        site.in_gui("booking", "POST", "/status/reset")
        for _ in range(15):  # The reset leaves the short task list of the cluster.
            site.in_gui(APP, "POST", "/snapshot", snapname="busy")
            site.in_gui(APP, "DELETE", "/snapshot/busy")
        site.wait(90)
        assert with_snapshot() == ["booking", "zabbix"]


def test_snapshot_on_a_nas_does_not_wait_silently_for_the_next_month(tmp_path):
    with before_round(tmp_path, "files") as bench:
        patch(bench)

        bench.skip_to("sat", 9)
        bench.site.wait(90)

        assert bench.site.guest("files").snapshots
        assert bench.site.told("Choose a quiet time")


def test_round_leaves_out_a_guest_without_room_for_three_days(tmp_path):
    with before_round(tmp_path, APP) as bench:
        bench.site.in_gui(APP, "PUT", "/config", scsi5="local-lvm:4000")
        bench.site.do("storage local-lvm fill 80%")

        patch(bench, 60)

        assert not is_patched(bench, APP)
        assert "for the snapshots of three days" in rows(bench)[APP]["reason"]


@pytest.mark.parametrize(("name", "seconds"), [(APP, 400), ("erp-db", 250)])
def test_slow_reboot_is_no_crash_and_no_failed_update(tmp_path, name, seconds):
    with before_round(tmp_path, name, "zabbix") as bench:
        bench.site.may_fail.add("reboot")
        bench.in_guest(name, "touch /run/reboot-required")
        bench.accident(name, f"slow-shutdown {seconds}")
        patch(bench, seconds)
        assert tasks(bench, "zabbix") == []

        bench.site.sleep_through(600)

        assert bench.running(name), (tasks(bench, name), bench.status())
        assert [row["state"] for row in rows(bench).values()] == ["updated"] * 2
        assert bench.site.told("crashed") == bench.site.told("failed") == []


def test_dead_node_during_the_watch_is_no_failed_update(tmp_path):
    with before_round(tmp_path, APP) as bench:
        patch(bench, 90)

        bench.site.do("node pve2 down", wait_s=300)
        bench.site.do("node pve2 up", wait_s=480)

        assert rows(bench)[APP]["state"] == "updated", rows(bench)


@pytest.mark.parametrize("has_window", [False, True])
def test_snapshot_on_a_nas_pauses_its_vm_only_in_a_window_or_on_request(tmp_path, has_window):
    spec = part("files")
    spec = replace(spec, timing=replace(spec.timing, qcow2_pause_s_per_gib=0.1))
    with adopted(tmp_path, spec=spec) as site:
        site.add("files", HTTP)
        if has_window:
            window = "{name: quiet, days: [mon], start: '01:15', end: '02:00'}"
            site.add("cluster", f"policy: {{windows: [{window}]}}")
        assert "can pause the VM" in flat(site.type("qlop snapshot files --for 2m"))
        site.wait(420)
        assert site.guest("files").snapshots
        assert bool(site.told(QUESTION)) is not has_window

        if not has_window:
            site.type("qlop snapshot files --delete --no-wait")
        has_paused = False
        for _ in range(30):
            has_paused |= site.guest("files").run.hung
            site.wait(15)

        assert (has_paused, site.guest("files").snapshots) == (True, {})


def test_commit_sends_no_migration_that_a_snapshot_prevents(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.type(f"qlop snapshot {APP} --for 3d")
        site.add(APP, "placement: {nodes: [pve1]}")
        site.wait(60)
        assert [task.type for task in site.tasks(APP)] == ["qmsnapshot"]

        end_snapshot_as_printed(site)
        site.wait(600)

        assert site.guest(APP).node == "pve1"


def test_drain_says_how_to_end_the_snapshot_of_a_patch(tmp_path):
    with before_round(tmp_path, APP) as bench:
        patch(bench)
        bench.site.type("qlop drain pve2 --yes --no-wait")

        end_snapshot_as_printed(bench.site)

        bench.wait_until(lambda: bench.site.guest(APP).node != "pve2")


ROLLBACK = "rollback: {mode: auto, disks: true}\nchanges: {impact: {reboot: do}}"


def test_snapshot_of_a_change_stays_if_the_application_fails_between_two_checks(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(
            APP, f"{ROLLBACK}\nhealth: [{{http: {{port: 80}}, interval: 1m, startPeriod: 30s}}]"
        )
        site.wait(40)
        site.add(APP, "memory: 3GiB")
        site.wait(290)  # The watch is nearly over.
        assert site.guest(APP).snapshots

        site.do("guest 104 hang", wait_s=100)

        assert site.guest(APP).snapshots


def test_snapshot_of_a_change_on_a_nas_waits_for_a_person_without_a_window(tmp_path):
    with adopted(tmp_path, "files") as site:
        site.add("files", f"{ROLLBACK}\n{HTTP}")
        site.wait(40)
        site.add("files", "memory: 3GiB")
        site.wait(600)
        assert site.guest("files").snapshots
        assert site.told("choose a quiet time")

        site.type("qlop snapshot files --delete")

        assert not site.guest("files").snapshots
