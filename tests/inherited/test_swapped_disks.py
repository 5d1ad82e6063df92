"""A swap that is cancelled, can't move a disk, or can't stay on its node."""

import re
from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from tests.inherited.site import adopted, part
from tests.laws.incidents.swaps import DataDisk, in_gui, offered

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.

MOVE, EMPTY = "--keep-disks files", "--from-backup files"


def test_swap_that_is_cancelled_after_the_move_returns_the_disk(tmp_path):
    with adopted(tmp_path, "files") as site:
        disk = DataDisk(site, "files", "scsi1")
        order = re.search(r"order (\w+):", disk.swap(f"{MOVE} --no-wait"))[1]
        tasks = site.cluster.world.tasks
        for _ in range(6000):
            if any(task.type == "qmmove" for task in tasks.values()):
                break
            site.wait(0.05)
        site.stop_daemon()
        site.type(f"qlop revoke {order}")
        assert not disk.is_in(disk.original)

        site.start_daemon()
        site.wait(120)

        assert disk.running() is disk.original
        assert disk.is_in(disk.original)
        assert disk.original.config["onboot"] == "1"
        status = site.type("qlop status --all")
        assert "ONLY COPY" not in status
        assert "Stopped, and no backup" not in status


def test_snapshots_keep_a_disk_in_its_guest_until_they_are_deleted(tmp_path):
    with adopted(tmp_path, "files") as site:
        disk = DataDisk(site, "files", "scsi1")
        site.in_gui("files", "POST", "/snapshot", snapname="before")
        site.wait(60)
        refusal = disk.swap(MOVE, fails=True)
        assert "guest 105 has snapshots (the last one is before)" in refusal
        assert offered(refusal) == [EMPTY]

        site.in_gui("files", "DELETE", "/snapshot/before")
        site.wait(60)
        assert MOVE in disk.swap("--dry-run")
        assert "scsi1 moves to the restored guest" in disk.swap(MOVE)
        restored = disk.running()
        in_gui(site, restored, "POST", "/snapshot", snapname="after")
        site.wait(60)
        assert "scsi1 can't return to guest 105" in disk.undo(fails=True)
        assert disk.running() is restored

        in_gui(site, restored, "DELETE", "/snapshot/after")
        site.wait(60)
        assert "scsi1 returns to guest 105" in disk.undo()
        assert disk.is_in(disk.running())


def test_refusal_names_the_schedule_that_would_take_a_snapshot_again(tmp_path):
    with adopted(tmp_path, "files") as site:
        disk = DataDisk(site, "files", "scsi1")
        site.add("files", "snapshots: {schedule: '01:05'}")
        site.sleep_through(400)
        assert "Remove snapshots.schedule from the manifest" in disk.swap(MOVE, fails=True)

        site.revert()
        site.wait(60)
        assert "from the manifest" not in disk.swap(MOVE, fails=True)
        for snapshot in [*disk.original.snapshots]:
            site.in_gui("files", "DELETE", f"/snapshot/{snapshot}")
            site.wait(60)

        assert "done: " in disk.swap(MOVE)
        assert disk.is_in(disk.running())


def test_second_swap_names_the_data_that_the_first_one_has_left_behind(tmp_path):
    with adopted(tmp_path, "files") as site:
        disk = DataDisk(site, "files", "scsi1")
        assert "ONLY COPY" not in disk.swap(EMPTY)

        question = disk.swap(fails=True)

        assert "Guest 105 has the ONLY COPY of scsi1. After this swap" in question
        assert "first run `qlop restore files --undo`" in question


def test_undo_whose_move_fails_advises_no_further_undo(tmp_path):
    with adopted(tmp_path, "files") as site:
        disk = DataDisk(site, "files", "scsi1")
        disk.swap(MOVE)
        site.do("fault 5xx route='POST */move_disk' times=all")
        with capture_logs() as log:
            site.type("qlop restore files --undo --yes --no-wait")
            site.sleep_through(100)
            shown = " ".join(site.type("qlop explain files").split())
            site.stop_daemon()

        assert {line["verb"] for line in log if line["log_level"] == "error"} == {"hand-over"}
        assert "tries again" in shown
        assert "To return to guest 10000" not in shown


def test_protection_in_the_backup_does_not_keep_the_volume_from_the_restored_container(tmp_path):
    spec = part("wiki")
    (wiki,) = spec.guests
    wiki = replace(wiki, config={**wiki.config, "mp0": "local-lvm:20,mp=/srv", "protection": "1"})
    with adopted(tmp_path, spec=replace(spec, guests=(wiki,))) as site:
        disk = DataDisk(site, "wiki", "mp0")
        assert "has the option Protection" in disk.question()
        site.add("wiki", "protection: false")
        site.wait(120)

        assert "done: " in disk.swap("--keep-disks wiki")

        assert disk.is_in(disk.running())
        assert disk.running().config["protection"] == "0"


def test_disk_that_is_added_during_a_swap_holds_it_until_a_person_chooses(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        original = site.guest("erp-app")
        site.type("qlop restore erp-app --swap --yes --no-wait")
        in_gui(site, original, "PUT", "/config", scsi1="local-lvm:10")
        disk, booted = DataDisk(site, "erp-app", "scsi1"), original.run
        site.wait(600)
        assert len(disk.guests()) == 2
        assert original.run is booted
        move, _ = offered(" ".join(site.type("qlop status").split()))

        assert "done: " in disk.swap(move)

        assert len(disk.guests()) == 2
        assert disk.running() is not original
        assert disk.is_in(disk.running())


def test_swap_names_the_new_node_if_the_guest_cannot_stay(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        assert "can't stay" not in site.type("qlop restore erp-app --swap --dry-run")
        site.do("storage local-lvm@pve2 fill 99%", wait_s=120)

        question = " ".join(site.type("qlop restore erp-app --swap", "no", fails=True).split())
        named = re.search(r"can't stay on pve2, and is created on (\w+)\.", question)[1]
        site.type("qlop restore erp-app --swap --yes")

        assert site.cluster.world.guests[10000].node == named
        assert "must name erp-app" in site.type(
            "qlop restore erp-app --swap --keep-disks wiki", fails=True
        )
