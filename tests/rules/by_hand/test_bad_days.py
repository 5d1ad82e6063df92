"""A question about a change by hand meets backups, crashes, healing and restores."""

import asyncio
import re

import pytest

from pvesim.accidents import commands
from qlop.model.guest.guest import GuestKind
from qlop.model.history.by_hand import Watched
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import GuestsSeen
from tests.laws.recovery.adopted import OLD, add_job, adopt, made_by_hand
from tests.laws.recovery.clinic import BACKUP, SWAP, UNDO, Clinic, vm
from tests.rules.by_hand.test_by_hand import ASK, KEYS, events, guest, press
from tests.simulated import node_commands
from tests.virtual_time import BEGAN
from tests.watch.risks.office import DAY_S, Office, spec_of
from tests.watch.risks.office import vm as office_vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

BIG = office_vm(103, "erp", scsi0="san:200")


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


@pytest.mark.parametrize(
    ("change", "is_restarted"), [({"memory": "2048"}, True), ({"delete": "scsi1"}, False)]
)
def test_hung_guest_is_restarted_with_pending_memory_but_not_without_its_disk(
    tmp_path, change, is_restarted
):
    heal = "agent: {}, health: [{agent: true, heal: {mode: act, restart: true, reset: true}}],"
    site = Clinic(tmp_path, vm(more=ASK + heal) + vm("web", "agent: {}, health: [{agent: true}],"))
    (
        site.configure(10000, hotplug="network"),
        press(site, "reboot"),
        site.configure(10000, **change),
    )

    async def hang(_cycles):
        await asyncio.sleep(400)
        commands.do(site.cluster, "guest 10000 hang", site.machine.now().timestamp())
        await asyncio.sleep(1500)

    site.machine.serve(hang)

    tasks = [task.type for task in site.world.tasks.values()]
    assert "qmreset" in tasks  # It applies nothing that is pending.
    assert (tasks.count("qmreboot") > 1) == is_restarted
    assert "scsi1" in guest(site).config


def test_pending_removal_of_a_disk_is_not_called_lost_data(site):
    site.configure(10000, hotplug="network"), press(site, "reboot")
    site.configure(10000, delete="scsi1")

    said = site.qlop("status", None)

    assert "The next start detaches scsi1." in said
    assert "is gone" not in said
    node_commands.run(site.cluster, re.search("`(qm set .*?)`", said)[1], guest(site).node)
    site.qlop("apply")


@pytest.mark.parametrize("looks_after_s", [0, 7200])
def test_shutdown_by_root_while_a_job_saves_another_guest_stays(tmp_path, looks_after_s):
    office = Office(tmp_path, spec_of([office_vm(102, "files"), BIG]), reads_only=False)
    office.run("import", "--all", "--out", f"{tmp_path}/desired"), office.run("adopt", "--all")
    office.do("volume san:103/vm-103-disk-0.raw write 190G"), office.run("apply")
    job = "pvesh create /cluster/backup --schedule 05:00 --storage nas --mode stop --vmid 102,103"
    office.root_runs(job)
    office.wait(5 * 3600 + 120 - office.machine.now().timestamp() % DAY_S)
    assert office.world.guests[103].config["lock"] == "backup"

    office.root_runs("qm shutdown 102"), office.wait(looks_after_s), office.run("apply")

    assert not office.world.guests[102].is_running
    assert "by root@pam: power running -> stopped" in office.text()


@pytest.mark.parametrize("options", [{}, {"todisk": "1"}])
def test_paused_guest_is_not_offered_to_the_import(site, options):
    manifest = next((site.machine.root / "desired").rglob("*.yaml"))
    before = manifest.read_text()
    site.call("POST", f"/nodes/{guest(site).node}/qemu/10000/status/suspend", **options)

    said = site.qlop("status", None)
    site.qlop("keep db", None)

    assert "qlop keep" not in said
    assert manifest.read_text() == before
    site.follow(said, "suspend db", "")


def test_question_about_a_deleted_disk_says_that_it_would_come_back_empty(site):
    site.delete_disk()

    said = site.qlop("status", None)

    assert "disk scsi1 removed. Undoing this loses data." in said
    assert "If you undo it: scsi1 had data and is gone, so it comes back empty." in said


def test_swap_names_a_change_by_hand_and_its_undo_does_not_lose_it(tmp_path):
    site = Clinic(tmp_path, vm(more=BACKUP + ASK + KEYS))
    site.days("good")
    site.configure(10000, tags="qlop;a;b")

    assert "keeps these settings, and qlop asks again" in site.qlop(f"{SWAP} --dry-run", 2)
    site.qlop(SWAP, None)
    assert "those of the backup" not in site.qlop(UNDO, None)
    site.qlop("apply", None)

    assert "tags: [a, b]" in site.qlop("keep db --undone --dry-run", None)


def test_backups_of_a_deleted_guest_are_not_shown_for_an_adopted_one_with_its_vmid(tmp_path):
    site = made_by_hand(tmp_path)
    site.days("other")
    site.call("POST", f"/nodes/pve1/qemu/{OLD}/status/stop")
    site.call("DELETE", f"/nodes/pve1/qemu/{OLD}")
    site.call("POST", "/nodes/pve1/qemu", vmid=str(OLD), name="db", memory="1024", start="1")

    of_db, _, of_others = adopt(site).qlop("backups", None).partition("test-runner (800)")

    assert " on nas" not in of_db
    assert "Running without a backup: db." in of_others


def test_change_that_a_commit_has_brought_back_is_no_longer_offered(tmp_path):
    site = Clinic(tmp_path, vm(more=KEYS))
    site.configure(10000, tags="qlop;a;b"), site.qlop("apply")
    assert "--undone" in site.qlop("status --all", None)

    site.qlop("keep db --undone"), site.qlop("apply")

    assert "--undone" not in site.qlop("status --all", None)


def test_first_commit_after_an_adoption_is_no_change_by_hand(tmp_path):
    site = adopt(made_by_hand(tmp_path))

    site.edit("memory: 1GiB}", f"memory: 1GiB, {ASK} tags: [a]}}")
    site.qlop("apply")

    assert events(site) == []


def test_values_of_an_adoption_do_not_make_a_new_journal_a_checked_one():
    seen = BEGAN
    values = Watched(vmid=100, kind=GuestKind.VM, name="db", service="db", at=seen)

    assert not fold([GuestsSeen(at=seen, watched=(values,))]).has_seen_guests
    assert fold([GuestsSeen(at=seen)]).has_seen_guests


def test_change_that_is_imported_before_a_swap_reaches_the_restored_guest(tmp_path):
    site = Clinic(tmp_path, vm(more=BACKUP + ASK + KEYS))
    site.days("good")
    site.configure(10000, tags="qlop;a;b")

    site.follow(site.qlop(f"{SWAP} --dry-run", 2), "keep db", "")
    site.qlop(SWAP, None)

    assert "b" in site.world.guests[10001].config["tags"].split(";")


@pytest.mark.parametrize(("declared", "by_hand"), [("false", "1"), ("true", "0")])
def test_swap_keeps_an_open_change_of_start_at_boot(tmp_path, declared, by_hand):
    site = Clinic(tmp_path, vm(more=BACKUP + ASK + f"onBoot: {declared},"))
    site.days("good")
    site.configure(10000, onboot=by_hand), site.qlop("apply", 3)

    site.qlop(SWAP, None), site.qlop("apply", None)

    old, new = site.world.guests[10000], site.world.guests[10001]
    assert (new.is_running, new.config.get("onboot", "0")) == (True, by_hand)
    assert (old.is_running, old.config.get("onboot", "0")) == (False, "0")


def test_claim_after_a_new_hardware_id_undoes_nothing(tmp_path):
    site = adopt(made_by_hand(tmp_path))
    site.edit("memory: 1GiB}", f"memory: 1GiB, {ASK}}}"), site.qlop("apply")
    site.configure(OLD, smbios1="uuid=11111111-2222-4333-8444-555555555555", memory="3072")
    site.call("POST", f"/nodes/pve1/qemu/{OLD}/status/reboot")
    site.qlop("apply", None)

    site.follow(site.qlop("status", None), "claim db", "")
    site.qlop("apply", None)

    assert site.world.guests[OLD].config["memory"] == "3072"
    assert "1GiB -> 3GiB" in site.qlop("status", None)


def test_guest_whose_backups_have_no_disk_is_not_backed_up(tmp_path):
    site = adopt(made_by_hand(tmp_path))
    site.configure(OLD, efidisk0="local-lvm:1")
    site.call("POST", f"/nodes/pve1/qemu/{OLD}/status/reboot")
    config = site.world.guests[OLD].config
    site.configure(
        OLD, **{key: f"{config[key]},backup=0" for key in config if re.match(r"scsi\d", key)}
    )
    site.days("good")

    needs, _, rest = site.qlop("status", None).partition("WAITS")

    assert "Backup is turned off for all disks" in needs
    assert "Backups: 1 of 2. No recent one: db." in rest
