"""A question about a change by hand meets backups, crashes, healing and restores."""

import asyncio

import pytest

from pvesim.accidents import commands
from tests.guests.by_hand.test_by_hand import ASK, KEYS, events, guest, press
from tests.laws.recovery.adopted import OLD, add_job, adopt, made_by_hand
from tests.laws.recovery.clinic import BACKUP, SWAP, UNDO, Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster


@pytest.fixture
def site(tmp_path) -> Clinic:
    return Clinic(tmp_path, vm(more=ASK + KEYS))


def test_shutdown_by_a_backup_does_not_keep_a_crashed_guest_off(site):
    add_job(site, vmid="10000", mode="stop")
    site.days("good")

    site.do("guest 10000 crash")
    site.qlop("apply")

    assert (guest(site).is_running, events(site)) == (True, [])


def test_stop_before_the_rollback_of_a_snapshot_does_not_keep_a_crashed_guest_off(site):
    path = f"/nodes/{guest(site).node}/qemu/10000/snapshot"
    site.call("POST", path, snapname="pre", vmstate="1")
    press(site, "stop"), site.call("POST", f"{path}/pre/rollback"), site.wait(120)
    site.qlop("apply")

    site.do("guest 10000 crash")
    site.qlop("apply")

    assert guest(site).is_running


def test_hung_guest_is_healed_while_a_pending_change_by_hand_waits(tmp_path):
    heal = "agent: {}, health: [{agent: true, heal: {mode: act, restart: true, reset: true}}],"
    site = Clinic(tmp_path, vm(more=ASK + heal) + vm("web", "agent: {}, health: [{agent: true}],"))
    site.configure(10000, memory="2048")

    async def hang(_cycles):
        await asyncio.sleep(400)
        commands.do(site.cluster, "guest 10000 hang", site.machine.now().timestamp())
        await asyncio.sleep(1500)

    site.machine.serve(hang)

    assert "qmreset" in {task.type for task in site.world.tasks.values()}


@pytest.mark.parametrize("options", [{}, {"todisk": "1"}])
def test_paused_guest_is_not_offered_to_the_import(site, options):
    manifest = next((site.machine.root / "desired").rglob("*.yaml"))
    before = manifest.read_text()
    site.call("POST", f"/nodes/{guest(site).node}/qemu/10000/status/suspend", **options)

    said = site.qlop("status", None)
    site.qlop("import db", None)

    assert "qlop import" not in said
    assert manifest.read_text() == before
    site.follow(said, "suspend db", "")


def test_question_about_a_deleted_disk_says_that_it_would_come_back_empty(site):
    site.delete_disk()

    said = site.qlop("status", None)

    assert "disk scsi1 removed [data loss]" in said
    assert "If you undo it: scsi1 had data and is gone, so it comes back empty." in said


def test_swap_names_a_change_by_hand_and_its_undo_does_not_lose_it(tmp_path):
    site = Clinic(tmp_path, vm(more=BACKUP + ASK + KEYS))
    site.days("good")
    site.configure(10000, tags="qlop;a;b")

    assert "To keep these changes, first run `qlop import db`" in site.qlop(f"{SWAP} --dry-run", 2)
    site.qlop(SWAP, None), site.qlop(UNDO, None), site.qlop("apply", None)

    assert "tags: [a, b]" in site.qlop("import db --undone --dry-run", None)


def test_backups_of_a_deleted_guest_are_not_shown_for_an_adopted_one_with_its_vmid(tmp_path):
    site = made_by_hand(tmp_path)
    site.days("other")
    site.call("POST", f"/nodes/pve1/qemu/{OLD}/status/stop")
    site.call("DELETE", f"/nodes/pve1/qemu/{OLD}")
    site.call("POST", "/nodes/pve1/qemu", vmid=str(OLD), name="db", memory="1024", start="1")

    assert " on nas" not in adopt(site).qlop("backups", None)


def test_change_that_a_commit_has_brought_back_is_no_longer_offered(tmp_path):
    site = Clinic(tmp_path, vm(more=KEYS))
    site.configure(10000, tags="qlop;a;b"), site.qlop("apply")
    assert "--undone" in site.qlop("status", None)

    site.qlop("import db --undone"), site.qlop("apply")

    assert "--undone" not in site.qlop("status", None)
