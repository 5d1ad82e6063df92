"""A restore brings back the newest data, or says where that is."""

import re

import pytest

from tests.laws.blindness.blind_api import ERROR, Fault, Mode
from tests.laws.recovery.clinic import ALL, BACKUP, RESTORE, SWAP, UNDO, Clinic, vm


@pytest.mark.parametrize("command", [ALL, RESTORE])
def test_journal_from_before_an_undo_does_not_choose_the_given_up_guest(tmp_path, command):
    site = Clinic(tmp_path)
    site.days("first")
    site.qlop(SWAP), site.qlop("apply", None), site.days("given up")
    old = site.journal()
    site.qlop(UNDO), site.qlop("apply", None), site.days("newest")
    site.lose_site(old)

    site.qlop(command)

    assert site.in_use() == ["newest"]


@pytest.mark.parametrize(("command", "code"), [(ALL, 3), (RESTORE, 1)])
def test_old_journal_does_not_pass_over_an_unreadable_backup(tmp_path, command, code):
    site = Clinic(tmp_path)
    site.days("first")
    old = site.journal()
    site.qlop(SWAP), site.qlop("apply", None), site.do("pbs pbs key new"), site.days("newest")
    site.lose_site(old), site.do("pbs pbs key lose")

    assert "`--ignore-unreadable`" in site.qlop(command, code)
    assert site.guests() == []

    site.qlop(f"{command} --ignore-unreadable")

    assert site.in_use() == ["first"]


def test_new_journal_creates_nothing_before_the_backup_storage_is_added(tmp_path):
    site = Clinic(tmp_path, vm() + vm("web", "whenMissing: recreate,"))
    site.days("newest")
    site.lose_site()
    storage = site.world.storages.pop("pbs")

    assert "storage pbs" in site.qlop("apply", 3)
    site.qlop("confirm-missing --yes"), site.qlop("apply", 3)
    assert site.guests() == []

    site.world.storages["pbs"] = storage
    site.wait(60), site.qlop("apply", 3), site.qlop(RESTORE)

    assert site.in_use() == ["newest"]


def test_confirmed_journal_creates_no_guest_whose_backup_storage_is_absent(tmp_path):
    site = Clinic(tmp_path, vm() + vm("web", ""))
    site.days("newest"), site.do("guest 10000 destroy"), site.lose_journal()
    site.world.storages.pop("pbs")
    site.wait(60), site.qlop("apply", 3), site.qlop("confirm-missing --yes")

    assert "storage pbs" in site.qlop("apply", 3)
    assert [one.config["name"] for one in site.guests()] == ["web"]


@pytest.mark.parametrize("command", [f"{ALL} --dry-run", "restore db --no-wait"])
def test_restore_without_a_disk_offers_the_backup_that_has_it(tmp_path, command):
    site = Clinic(tmp_path)
    site.days("last"), site.delete_disk(), site.qlop("apply", 3), site.days("", "", "")
    site.lose_site()

    site.follow(site.qlop(command, None), "restore db --at")

    assert site.in_use() == ["last"]


def test_swap_with_a_damaged_backup_offers_the_one_before(tmp_path):
    site = Clinic(tmp_path)
    site.days("good", "damaged"), site.damage_newest()

    said = site.qlop(SWAP, 1)
    site.follow(said, "restore db --swap --at")

    assert site.in_use() == ["good"]


@pytest.mark.parametrize("backup", [BACKUP, ""], ids=["backup", "no backup"])
@pytest.mark.parametrize("storage", ["zfs", "nas"])
def test_disks_that_outlive_their_node_are_named(tmp_path, storage, backup):
    site = Clinic(tmp_path, vm(more=backup + "placement: {preferred: [pve2]},", storage=storage))
    site.days("saved")
    if storage == "zfs":
        site.call("POST", "/cluster/replication", id="10000-0", type="local", target="pve3")
    site.wait(1000), site.lose_node("pve2")

    for said in (site.qlop("apply", 3), site.qlop("restore --node pve2 --dry-run", None)):
        assert "saved 10000.conf" in said
        assert "--empty" not in said
        assert storage == "nas" or "pve3" in said


def test_plan_for_a_node_has_only_its_own_guests_also_in_a_second_run(tmp_path):
    on = BACKUP + "placement: {preferred: [%s]},"
    site = Clinic(tmp_path, vm("db", on % "pve1") + vm("lab", on % "pve2"))
    site.days("saved"), site.do("guest 10000 destroy"), site.qlop(RESTORE), site.lose_node("pve2")

    for _ in range(2):
        said = site.qlop("restore --node pve2 --yes --old-servers-off --json")
        assert '"name": "lab"' in said
        assert '"name": "db"' not in said


def test_guest_that_a_site_restore_leaves_missing_has_a_remedy(tmp_path):
    site = Clinic(tmp_path, vm() + vm("lab", ""))
    site.days("saved"), site.lose_site(), site.qlop(ALL, 3)

    said = site.qlop("plan", None)

    assert "No action needed" not in said
    site.follow(said, "restore --all --empty", "--yes --old-servers-off")
    assert site.in_use() == ["saved", ""]


def test_site_restore_ends_if_the_backups_become_unreadable_after_its_plan(tmp_path):
    site = Clinic(tmp_path)
    site.days("saved"), site.lose_site()
    planned = site.machine.run([*ALL.split(), "--dry-run"]).api
    read = next(one for one in planned.reads if "extractconfig" in one.text)
    later = type(read)(read.text, planned.calls[read.text] + 1, read.kind, read.call)

    ended = site.machine.run(ALL.split(), Fault(later, Mode.FOR_GOOD))

    assert (ended.code, site.guests()) == (1, [])
    assert ERROR in " ".join(ended.output.split())


def restore_by_hand(site, said):
    volume = re.search(r"restore (\S+) in PVE", said)[1]
    site.call("POST", "/nodes/pve1/qemu", vmid="10050", archive=volume), site.wait(600)
    site.do("guest 10050 notes")
    site.follow(said.replace("VMID`", "10050`"), "claim", ""), site.qlop("apply", None)


@pytest.mark.parametrize("has_older", [True, False])
def test_newer_backup_without_the_owner_mark_is_named_with_a_way_back(tmp_path, has_older):
    site = Clinic(tmp_path)
    if has_older:
        site.days("first"), site.qlop(SWAP), site.qlop("apply", None)
    site.do(f"guest {site.guests()[-1].vmid} notes"), site.days("newest"), site.lose_site()

    said = site.qlop(ALL, 3 if has_older else 1)
    assert (site.guests(), "encryption key" in said) == ([], False)
    restore_by_hand(site, said)

    assert site.in_use() == ["newest"]


def test_backups_count_after_a_rename_of_the_cluster(tmp_path):
    site = Clinic(tmp_path, vm() + vm("lab", ""))
    site.days("first"), site.do("backup 10001 nas"), site.edit("clinic", "klinik")
    site.qlop("rename-cluster clinic klinik"), site.qlop("apply")
    site.days("newest"), site.lose_site()
    assert "klinik" in site.backups()[-1].notes
    site.backups()[-1].notes = site.backups()[0].notes  # The token may not change jobs.

    restore_by_hand(site, site.qlop(ALL, 3))

    assert site.in_use() == ["newest", "first"]


def test_stranger_with_the_same_name_and_vmid_hides_no_backup(tmp_path):
    site = Clinic(tmp_path)
    site.days("newest"), site.lose_site()
    site.call("POST", "/nodes/pve1/qemu", vmid="10000", name="db")

    site.follow(site.qlop("apply", 3), "not-ours", "")

    site.qlop("apply", 3)

    assert site.backups()[0].volid in site.qlop("backups db --json", None)
    assert len(site.guests()) == 1


def test_readable_backup_before_many_unreadable_ones_can_be_restored(tmp_path):
    site = Clinic(tmp_path, vm().replace("last: 2", "last: 20"))
    site.days("first", "readable"), site.do("pbs pbs key new"), site.days(*["secret"] * 10)
    site.lose_site(), site.do("pbs pbs key lose")

    site.qlop(f"{ALL} --ignore-unreadable")

    assert site.in_use() == ["readable"]


@pytest.mark.parametrize("key", ["lose", "new"], ids=["unreadable", "readable"])
def test_journal_from_before_a_service_creates_no_empty_guest_after_the_others_are_back(
    tmp_path, key
):
    site = Clinic(tmp_path, vm("lab", ""))
    old = site.journal()
    site.edit(vm("lab", ""), vm("lab", "") + vm()), site.qlop("apply")
    site.do(*["pbs pbs key new"] * (key == "lose")), site.days("saved")
    site.do("guest 10001 destroy", f"pbs pbs key {key}"), site.world.tasks.clear()
    site.lose_journal(old)

    site.qlop("apply", 3)

    assert len(site.guests()) == 1


@pytest.mark.parametrize("loses", ["site", "disk"])
def test_journal_from_before_the_first_start_is_no_proof_that_there_is_no_data(tmp_path, loses):
    site = Clinic(tmp_path, vm(more=BACKUP + "power: stopped,"))
    old = site.journal()
    site.edit("power: stopped,", ""), site.qlop("apply"), site.days("saved")
    site.lose_site() if loses == "site" else site.delete_disk()
    site.lose_journal(old)

    site.follow(site.qlop("apply", 3), "restore db")

    assert site.in_use() == ["saved"]


@pytest.mark.parametrize("command", ["backups", "backups db"])
def test_list_of_backups_opens_the_newest_one(tmp_path, command):
    site = Clinic(tmp_path)
    site.do("pbs pbs key new"), site.days("saved"), site.do("pbs pbs key lose")

    said = site.qlop(command, None)

    assert "does not have its encryption key" in said
    assert not re.search(r"\bgood\b|default for", said)


def test_backup_from_before_the_owner_mark_is_not_taken_for_none(tmp_path):
    site = Clinic(tmp_path, vm(more=""))
    site.days("saved"), site.do("guest 10000 notes", "backup 10000 nas"), site.lose_site()

    restore_by_hand(site, site.qlop("apply", 3))

    assert site.in_use() == ["saved"]


def test_restore_beside_a_dead_node_with_an_unknown_guest_names_the_way_on(tmp_path):
    site = Clinic(tmp_path)
    site.days("saved", "new")
    site.do(
        "guest 10000 clone 777", "guest 777 move pve3", "guest 10000 destroy", "node pve3 down"
    )

    assert "`qlop restore --node pve3`" in site.qlop(RESTORE, 3)
    assert "(777): qlop does not know its disks" in site.qlop("restore --node pve3", 1)
    site.lose_node("pve3"), site.qlop("apply", None)

    assert site.in_use() == ["new"]


def test_confirmation_before_the_first_cycle_counts(tmp_path):
    site = Clinic(tmp_path, vm() + vm("web", ""))
    site.days("newest"), site.do("guest 10001 destroy"), site.lose_journal(), site.wait(60)

    site.qlop("confirm-missing --yes")
    site.qlop("apply")

    assert sorted(one.config["name"] for one in site.guests()) == ["db", "web"]


def test_first_explanation_with_a_new_journal_leads_to_the_backup(tmp_path):
    site = Clinic(tmp_path)
    site.days("monday"), site.do("guest 10000 destroy"), site.lose_journal()

    site.follow(site.qlop("explain db", None), "restore db", "--wait")

    assert site.in_use() == ["monday"]
