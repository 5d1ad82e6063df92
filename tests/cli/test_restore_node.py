"""`qlop restore --node` for a node with several guests, and its options."""

import asyncio
import json
import re
import shlex

import pytest

from pvesim.accidents import commands
from tests.laws.recovery.clinic import BACKUP, SWAP, UNDO, Clinic, vm
from tests.simulated import node_commands
from tests.simulated.pasted_block import block_in, paste

ON_PVE3 = "placement: {preferred: [pve3]}, onBoot: true,"
SAVED = ON_PVE3 + BACKUP
REPLICATED = SAVED + "replication: {every: 15m, nodes: [pve2, pve3]},"
NODE = "restore --node pve3"
REPLICA = "--from-replica db"


def living(root, *manifests):
    site = Clinic(root, "".join(manifests))
    site.days("saved")
    site.write("copied"), site.wait(1000), site.qlop("apply"), site.write("last")
    return site


def dead(root, *manifests):
    site = living(root, *manifests)
    site.do("node pve3 down")
    return site


def ordered(site, more=""):
    ended = site.machine.run(shlex.split(f"{NODE} --node-is-off --no-wait {more}"))
    assert ended.code == 0, ended.output
    return re.sub(r"\x1b\[[\d;]*m", "", ended.output)


def brought_back(site, more="", code=0):
    assert paste(site.cluster, block_in(ordered(site, more))).status == 0
    return site.qlop(f"{NODE} {more}", code)


def fail_back(site, more=""):
    ended = site.machine.run(shlex.split(f"failback pve3 --yes --no-wait {more}"))
    pasted = paste(
        site.cluster, block_in(re.sub(r"\x1b\[[\d;]*m", "", ended.output)), "pve3", wait=site.wait
    )
    assert pasted.status == 0, pasted.output
    site.wait(30)


def as_root(site, text, beginning, node="pve1"):
    for command in re.findall(f"`({beginning}[^`]*)`", text):
        node_commands.run(site.cluster, command, node)
        site.wait(30)


def test_more_guests_than_the_fuse_allows_come_back_after_one_question(tmp_path):
    cache = vm("cache", f"{ON_PVE3} whenMissing: recreate,").replace(", persistent: true", "")
    site = dead(tmp_path, *(vm(name, SAVED) for name in "abcd"), cache, vm("new", ON_PVE3))

    assert "6 of 6 services are back" in brought_back(site, "--empty new")

    assert site.in_use().count("saved") == 4
    assert len(site.in_use()) == 6


@pytest.mark.parametrize(("flags", "code"), [("--dry-run", 2), ("--yes --old-servers-off", 1)])
def test_only_the_new_flag_confirms(tmp_path, flags, code):
    site = dead(tmp_path, vm("web", SAVED, "nas"))

    said = site.qlop(f"{NODE} {flags}", code)

    assert "from shared storage loses no more than a power cut" in said
    assert "/etc/pve" not in said
    assert "pve3 is off," not in site.qlop("history")


def test_an_option_without_an_effect_is_named(tmp_path):
    site = dead(tmp_path, vm("web", SAVED, "nas"))

    assert "do not apply" in site.qlop(f"{NODE} --dry-run --from-backup web", 2)


def test_nothing_is_planned_without_a_quorum(tmp_path):
    site = dead(tmp_path, vm("web", SAVED, "nas"))
    site.do("node pve2 down")

    assert "quorum" in site.qlop(f"{NODE} --node-is-off", 1)


def test_skipped_guests_and_those_without_a_backup_return_with_the_node(tmp_path):
    site = dead(tmp_path, vm("a", SAVED), vm("b", SAVED), vm("c", ON_PVE3))

    assert "`--empty c`" in brought_back(site, "--skip b", 3)
    site.do("node pve3 up")

    assert site.in_use() == ["last", "last", "saved"]


@pytest.mark.parametrize(("more", "data"), [(REPLICA, "copied"), ("--from-backup db", "saved")])
def test_a_person_chooses_between_replica_and_backup(tmp_path, more, data):
    site = dead(tmp_path, vm("db", REPLICATED, "zfs"))

    brought_back(site, more)

    assert site.in_use() == [data]


@pytest.mark.parametrize(
    ("more", "code", "said"),
    [
        (f"{REPLICA}@pve1", 3, "It has no usable replica on pve1"),
        ("--keep-disks db", 3, "It has no disk on shared storage"),
        (f"{REPLICA} --from-backup db", 1, "Two options choose a copy of db"),
    ],
)
def test_an_impossible_choice_takes_no_other_copy(tmp_path, more, code, said):
    site = dead(tmp_path, vm("db", REPLICATED, "zfs"))

    assert said in site.qlop(f"{NODE} --dry-run {more}", code)


def test_the_replica_of_a_disabled_job_may_be_of_any_age(tmp_path):
    site = dead(tmp_path, vm("db", REPLICATED, "zfs"))
    node_commands.run(site.cluster, "pvesr disable 10000-0")

    said = site.qlop(f"{NODE} --dry-run", 3)

    assert "replica on pve2, of unknown age" in said
    assert "`--from-backup db`" in said


def test_a_disk_that_the_journal_lacks_stops_the_start_and_gets_a_new_plan(tmp_path):
    site = living(tmp_path, vm("db", SAVED, "nas"))
    site.configure(10000, scsi2="local-lvm:1")
    site.do("node pve3 down")
    paste(site.cluster, block_in(ordered(site)))

    assert f"run `qlop {NODE}` again" in site.qlop("apply", 3)
    assert "Its backup lacks scsi2" in site.qlop(NODE, 3)
    site.qlop(f"{NODE} --node-is-off --from-backup db")

    assert site.in_use() == ["saved"]


def test_the_old_guest_of_an_earlier_swap_is_no_obstacle(tmp_path):
    site = living(tmp_path, vm("db", SAVED))
    site.qlop(SWAP), site.qlop("apply", None), site.days("swapped"), site.qlop("apply", None)
    site.do("node pve3 down")

    brought_back(site)

    assert site.in_use() == ["swapped"]


def test_unmanaged_guests_get_commands_that_work(tmp_path):
    site = living(tmp_path, vm("web", SAVED, "nas"))
    site.call("POST", "/nodes/pve3/qemu", vmid="300", name="old", scsi0="nas:1", onboot="1")
    site.qlop("apply"), site.do("node pve3 down")

    said = ordered(site, "--json")
    document = json.loads(said[said.index('{\n  "') :])
    (old,) = (one for one in document["other_guests"] if one["vmid"] == 300)
    node_commands.run(site.cluster, "\n".join(old["commands"]), old["node"])
    site.wait(30)

    assert site.world.guests[300].is_running
    assert "300 has left pve3 already" in paste(site.cluster, document["block"]).output


def test_an_unmanaged_namesake_does_not_hold_a_restore(tmp_path):
    site = living(tmp_path, vm("db", SAVED))
    site.call("POST", "/nodes/pve3/qemu", vmid="300", name="db", scsi0="local-lvm:1")
    site.wait(30), site.qlop("apply", None), site.do("node pve3 down")

    brought_back(site)

    assert site.in_use() == ["saved"]


def test_without_a_journal_the_printed_move_leads_to_a_plan(tmp_path):
    site = dead(tmp_path, vm("db", SAVED))
    site.lose_journal(), site.wait(600)

    paste(site.cluster, block_in(ordered(site)))
    site.qlop(f"{NODE} --node-is-off")

    assert site.in_use() == ["saved"]


def test_the_old_guest_returns_only_together_with_its_disks(tmp_path):
    site = dead(tmp_path, vm("db", SAVED))
    brought_back(site)
    assert "is on the offline node pve3" in site.qlop(UNDO, 1)
    site.do("node pve3 up")

    assert "`qlop failback pve3 --rescue db`" in site.qlop(UNDO, 1)
    fail_back(site, "--rescue db")
    site.qlop(UNDO)

    assert (site.in_use(), site.most_running) == (["last"], 1)
    assert "old disks" not in site.qlop("status")


def test_old_disks_are_named_although_somebody_has_deleted_their_guest(tmp_path):
    site = dead(tmp_path, vm("db", SAVED))
    brought_back(site)
    site.do("guest 10000 forget"), site.qlop("apply", None), site.do("node pve3 up")

    said = site.qlop("status")
    assert "Node pve3 has the old disks of db" in said
    site.qlop("backup db --wait", None), site.qlop("apply", None)
    fail_back(site, "--free-old-disks")

    assert not [disk for disk in site.world.volumes.values() if ":vm-10000-disk" in disk.volid]
    assert "old disks" not in site.qlop("status")


def test_a_guest_whose_disks_have_not_returned_is_restored(tmp_path):
    site = dead(tmp_path, vm("db", SAVED))
    paste(site.cluster, block_in(ordered(site)))
    site.do("node pve3 up")
    for disk in "01":
        node_commands.run(site.cluster, f"pvesm free local-lvm:vm-10000-disk-{disk}", "pve3")
    site.wait(30)

    site.follow(site.qlop("apply", 3), "restore db")

    assert site.in_use() == ["saved"]


def test_no_drain_moves_a_guest_onto_its_old_disks(tmp_path):
    site = dead(tmp_path, vm("db", REPLICATED, "zfs"))
    brought_back(site, REPLICA)
    site.do("node pve3 up")

    assert "which the move would overwrite" in site.qlop("drain pve2 --dry-run", None)


def test_a_return_before_the_restore_is_a_problem_of_its_own(tmp_path):
    site = dead(tmp_path, vm("db", SAVED))
    paste(site.cluster, block_in(ordered(site)))
    site.do("node pve3 up")

    said = site.qlop("status")
    assert "guests without their disks wait for you" in " ".join(said.split())
    fail_back(site)
    site.qlop("apply")

    assert site.in_use() == ["last"]
    assert "wait for you" not in site.qlop("status")


@pytest.mark.parametrize("verb", ["enable", "delete"])
def test_a_job_that_would_destroy_the_old_disks_is_explained_and_reported(tmp_path, verb):
    site = dead(tmp_path, vm("db", REPLICATED, "zfs"))
    brought_back(site, REPLICA)
    assert "is disabled on purpose" in site.qlop("status")

    node_commands.run(site.cluster, f"pvesr {verb} 10000-0"), site.wait(120)
    said = site.qlop("status")
    assert "The return of pve3 would destroy data of db" in said
    (
        as_root(site, said, "pvesr d"),
        site.do("node pve3 up"),
        site.qlop("apply", None),
        site.wait(1000),
    )

    assert "has the old disks of db" in site.qlop("status")


def test_a_restore_waits_for_no_change_of_a_running_dependency(tmp_path):
    db = vm("db", "placement: {preferred: [pve1]},").replace("memory: 1GiB", "memory: 3GiB")
    site = living(tmp_path, db, vm("app", f"{SAVED} dependsOn: [db],"))
    site.edit("3GiB", "4GiB"), site.qlop("apply", 3), site.do("node pve3 down")

    brought_back(site)

    assert site.in_use() == ["last", "saved"]


@pytest.mark.parametrize("storage", ["nas", "local-lvm"])
def test_room_is_needed_for_the_memory_that_a_guest_has(tmp_path, storage):
    def sized(name, more, size, where="nas"):
        return vm(name, more, where).replace("memory: 1GiB", f"memory: {size}GiB")

    site = dead(
        tmp_path,
        sized("x", "placement: {preferred: [pve1]},", 24),
        sized(
            "y",
            "power: running, placement: {preferred: [pve2]},",
            18,
        ),
        sized("db", SAVED, 12, storage),
    )
    site.edit("12GiB", "3GiB")
    assert "(12.0GiB required)" in site.qlop(f"{NODE} --dry-run", 3)

    site.edit("power: running", "power: stopped")
    site.follow(site.qlop("apply", 3), "approve", ""), site.qlop("apply", 3)

    assert "1 of 1 services are back" in brought_back(site)


def test_a_disk_comes_back_empty_only_on_request(tmp_path):
    site = dead(tmp_path, vm("db", SAVED).replace("scsi1,", "scsi1, backup: false,"))
    assert "Its backup lacks scsi1" in site.qlop(f"{NODE} --dry-run", 3)

    assert "and ALL of scsi1" in brought_back(site, "--from-backup db")
    site.do("node pve3 up")

    assert "ONLY COPY of scsi1" in site.qlop("status")


def test_the_old_guest_gets_no_backup_without_its_disks(tmp_path):
    site = dead(tmp_path, vm("db", SAVED))
    brought_back(site), site.wait(120), site.qlop("apply", None), site.days("next")

    assert "back up db@10000" not in site.qlop("apply", None)


def test_undo_is_offered_only_for_the_guest_that_it_would_start(tmp_path):
    site = dead(tmp_path, vm("db", SAVED))
    brought_back(site), site.do("node pve3 up"), site.qlop("apply", None), site.qlop(SWAP)

    site.qlop("backup db --wait", None), site.qlop("apply", None)

    said = site.qlop("failback pve3 --dry-run", None)

    assert "destroy the old guest 10000" in said
    assert "--undo" not in said


def test_a_job_for_all_guests_gets_one_command_for_all_old_guests(tmp_path):
    site = dead(tmp_path, vm("a", SAVED), vm("b", SAVED))
    site.call("POST", "/cluster/backup", id="team", all="1", schedule="03:00", storage="nas")

    said = brought_back(site)
    assert "--exclude 10000,10001`" in said
    as_root(site, said, "pvesh set")

    assert "have not followed" not in site.qlop("status")


def test_unread_tasks_prove_no_boot(tmp_path):
    site = dead(tmp_path, vm("web", SAVED, "nas"))
    paste(site.cluster, block_in(ordered(site)))
    site.do("node pve3 up", "fault 5xx route=*/nodes/pve3/tasks times=all")

    site.work(100)
    assert site.in_use() == []
    site.do("faults clear"), site.qlop("apply")

    assert site.in_use() == ["last"]


def test_a_guest_that_is_off_on_purpose_waits_unless_its_replica_is_usable(tmp_path):
    site = living(tmp_path, vm("db", f"{SAVED} changes: {{byHand: ask}},", "zfs"))
    site.configure(10000, scsi2="zfs:1,replicate=0")
    node_commands.run(
        site.cluster, "pvesr create-local-job 10000-0 pve2; qm shutdown 10000", "pve3"
    )
    site.wait(1000), site.qlop("apply", 3), site.do("node pve3 down")

    assert "It was shut down on purpose" in site.qlop(f"{NODE} --dry-run")


@pytest.mark.parametrize(
    ("disk", "code", "said"),
    [("zfs:1", 2, "from the backup of"), ("zfs:1,backup=0", 3, "NEWER, but lacks")],
)
def test_the_daemon_remembers_that_a_replica_is_older_than_the_backup(tmp_path, disk, code, said):
    site = Clinic(tmp_path, vm("db", SAVED, "zfs"))
    site.configure(10000, scsi2=disk)
    for words in ("create-local-job 10000-0 pve2", "disable 10000-0"):
        node_commands.run(site.cluster, f"pvesr {words}", "pve3"), site.wait(1000)
    site.days("new")

    async def course(_):
        await asyncio.sleep(100)
        commands.do(site.cluster, "node pve3 down", site.machine.now().timestamp())
        await asyncio.sleep(200)

    site.machine.serve(course)
    plan = site.qlop(f"{NODE} --dry-run", code)

    assert said in plan
    assert re.search(r"pve3 has been offline for \dm", plan)
