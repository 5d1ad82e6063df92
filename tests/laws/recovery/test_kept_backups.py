"""After an accident or a restore, the guest in use is backed up, and the last good backups stay."""

import re

import pytest

from tests.laws.recovery.clinic import BACKUP, SWAP, UNDO, Clinic, vm


def test_swap_and_undo_without_a_daemon_give_the_job_the_guest_in_use(tmp_path):
    site = Clinic(tmp_path)
    site.days("good", "bad")

    site.qlop(f"{SWAP} --at yesterday"), site.days("new", "newer")
    assert site.saved() == ["good", "bad", "new", "newer"]

    site.qlop(UNDO), site.days("back")
    assert site.saved() == ["bad", "new", "newer", "back"]


def test_backup_before_a_protected_one_is_protected_if_that_is_damaged(tmp_path):
    site = Clinic(tmp_path)
    site.days("good", "damaged"), site.damage_newest(), site.delete_disk(), site.qlop("apply", 3)

    site.do("pbs pbs verify"), site.qlop("apply", 3), site.days("", "", "")

    assert site.saved() == ["good"]


def test_last_backup_of_an_exchanged_disk_stays(tmp_path):
    site = Clinic(tmp_path)
    site.days("last")
    site.configure(10000, delete="scsi1"), site.configure(10000, scsi1="local-lvm:1")
    site.configure(10000, delete="unused0"), site.days("other")

    site.qlop("apply"), site.days("other", "other")

    assert site.saved() == ["last", "other", "other"]


def test_lost_disk_is_found_on_the_former_backup_storage(tmp_path):
    site = Clinic(tmp_path)
    site.days("last"), site.edit("storage: pbs", "storage: nas"), site.qlop("apply")
    site.delete_disk()

    site.follow(site.qlop("apply", 3), "restore db --swap")

    assert site.in_use() == ["last"]


def test_backup_of_a_deleted_guest_stays_after_the_claim_of_another_one(tmp_path):
    site = Clinic(tmp_path)
    site.days("last"), site.do("guest 10000 destroy"), site.qlop("apply", 3)
    disks = dict.fromkeys(["scsi0", "scsi1"], "local-lvm:1")
    site.call("POST", "/nodes/pve1/qemu", vmid="10000", name="db", **disks)

    site.qlop("claim db 10000"), site.qlop("apply", None), site.days("other", "other")

    assert site.saved() == ["last", "other", "other"]


def test_journal_from_before_a_disk_does_not_take_the_lost_disk_for_a_new_one(tmp_path):
    site = Clinic(tmp_path, vm().replace("scsi1", "scsi2"))
    old = site.journal()
    site.edit("scsi2", "scsi1"), site.qlop("apply"), site.days("last")
    site.delete_disk(), site.lose_journal(old)

    site.qlop("apply", 3), site.days("", "")

    assert (site.in_use(), site.saved()) == ([None], ["last"])


def test_job_deletes_no_backup_while_its_guest_is_in_doubt(tmp_path):
    site = Clinic(tmp_path)
    site.days("marked"), site.do("guest 10000 notes"), site.qlop("apply", 3), site.days("a", "b")
    assert site.saved() == ["marked", "a", "b"]

    site.qlop("claim db 10000"), site.follow(site.qlop("apply", 3), "approve", "")
    site.qlop("apply"), site.days("c")
    assert site.saved() == ["b", "c"]


def test_freeze_names_the_backup_that_it_leaves_unprotected(tmp_path):
    site = Clinic(tmp_path)
    site.days("last"), site.qlop("suspend --all --for 4d"), site.delete_disk()

    assert f"may delete {site.backups()[0].volid}" in site.qlop("apply", 3)


@pytest.mark.parametrize("backup", [BACKUP, ""], ids=["declared", "no longer declared"])
def test_stranger_with_the_vmid_leaves_the_job_at_once(tmp_path, backup):
    site = Clinic(tmp_path)
    site.edit(BACKUP, backup)
    site.days("a", "b"), site.do("guest 10000 reuse shop")

    site.qlop("apply", 3), site.wait(2 * 86400)

    assert site.saved() == ["a", "b"]


def test_job_deletes_nothing_while_the_backups_of_a_lost_disk_are_not_listed(tmp_path):
    site = Clinic(tmp_path)
    site.days("last"), site.delete_disk()
    site.do("fault 5xx 'route=GET */storage/pbs/content' status=500 times=1000")

    site.qlop("apply", 3), site.days("", "")

    assert site.saved() == ["last"]


def test_protected_backup_is_from_the_time_in_use(tmp_path):
    site = Clinic(tmp_path)
    site.days("right"), site.qlop(SWAP), site.days("given up"), site.do("backup 10000 pbs")
    site.qlop(UNDO), site.delete_disk(), site.qlop("apply", 3), site.days("", "")

    site.follow(site.qlop("apply", 3), "restore db --swap")

    assert site.in_use() == ["right"]


@pytest.mark.parametrize("is_ordered", [True, False])
def test_undo_to_a_guest_without_its_disk_stops_nothing(tmp_path, is_ordered):
    site = Clinic(tmp_path)
    site.days("saved"), site.qlop(SWAP)
    if is_ordered:
        site.qlop(UNDO.replace("--wait", "--no-wait"))
    site.delete_disk(10000)

    said = site.qlop("apply", 3) if is_ordered else site.qlop(UNDO, 1)

    assert "Guest 10000 lacks scsi1" in said
    assert site.in_use() == ["saved"]


def test_claim_before_the_loss_is_recorded_keeps_the_last_backup(tmp_path):
    site = Clinic(tmp_path)
    site.days("last"), site.do("guest 10000 destroy")
    disks = dict.fromkeys(["scsi0", "scsi1"], "local-lvm:1")
    site.call("POST", "/nodes/pve1/qemu", vmid="10000", name="db", **disks)

    site.qlop("claim db 10000"), site.qlop("apply", None), site.days("other", "other")

    assert site.saved() == ["last", "other", "other"]


@pytest.mark.parametrize("is_exchanged", [True, False])
def test_new_journal_compares_a_guest_with_its_last_backup(tmp_path, is_exchanged):
    site = Clinic(tmp_path)
    site.days("last"), site.lose_journal()
    if is_exchanged:
        site.configure(10000, delete="scsi1"), site.configure(10000, scsi1="local-lvm:1")

    site.qlop("apply", None)

    assert [one.protected for one in site.backups()] == [is_exchanged]


def test_last_backup_is_protected_while_the_new_backup_storage_is_absent(tmp_path):
    site = Clinic(tmp_path)
    site.days("last"), site.edit("storage: pbs", "storage: zfs"), site.world.storages.pop("zfs")
    site.delete_disk()

    said = site.qlop("apply", 3)
    site.days("", "")

    assert (site.saved(), "restore db --swap" in said) == (["last"], True)


def test_backup_that_failed_its_restore_test_is_not_the_only_one_kept(tmp_path):
    network = "  testNetwork: {bridge: vmbr9, storage: local-lvm, vmids: 9900-9949, runner: 800}\n"
    site = Clinic(tmp_path, network + vm())
    site.days("good", "damaged"), site.damage_newest(), site.qlop("restore-test db --wait", 1)
    site.delete_disk(), site.qlop("apply", 3), site.days("", "")

    site.follow(site.qlop("apply", 3), "restore db --swap")

    assert site.in_use() == ["good"]


def test_last_backup_stays_if_the_disk_was_moved_before_its_exchange(tmp_path):
    site = Clinic(tmp_path)
    site.days("last")
    node = site.guests()[0].node
    site.call(
        "POST", f"/nodes/{node}/qemu/10000/move_disk", disk="scsi1", storage="zfs", delete="1"
    )
    site.qlop("apply", None), site.configure(10000, scsi1="zfs:1")

    site.qlop("apply", None), site.days("other", "other")

    assert site.saved() == ["last", "other", "other"]


def test_doubt_about_a_new_disk_does_not_keep_a_crashed_guest_off(tmp_path):
    site = Clinic(tmp_path)
    site.days("saved"), site.edit("scsi1", "scsi2"), site.do("guest 10000 crash")
    site.do("fault 5xx 'route=GET */storage/nas/content' status=500 times=1000")

    assert "the backups on nas" in site.qlop("apply", 3)
    assert site.in_use() == ["saved"]
    assert "scsi2" not in site.guests()[0].config


def test_printed_policy_plans_the_deletion_of_the_replaced_guest_only(tmp_path):
    site = Clinic(tmp_path)
    site.days("good", "bad"), site.qlop(f"{SWAP} --at yesterday"), site.days("new")
    (advised,) = re.findall("`(prune: .*?)`", site.qlop("apply", None))

    site.edit("  interval: 30s\n", f"  interval: 30s\n  policy: {{{advised}}}\n")
    site.qlop("apply", None)

    assert "will be destroyed with its disks" in site.qlop("explain db@10000", None)
    assert "destroyed" not in site.qlop("explain db", None).partition("History")[0]
    assert site.in_use() == ["new"]
