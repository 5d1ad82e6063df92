"""Volumes with the right name are no replica, and those that block a guest are named."""

import re
from dataclasses import replace

import pytest

from tests.laws.recovery.clinic import BACKUP, RESTORE, Clinic, vm
from tests.simulated import node_commands

ON_PVE2 = BACKUP + "placement: {preferred: [pve2, pve3]}, cloudInit: {user: admin},"
NODE = "restore --node pve2 --yes --old-servers-off"
LIVE = {"online": "1", "with-local-disks": "1"}


def on(site, node):
    found = site.world.volumes.values()
    return sorted(one.volid for one in found if one.vmid == 10000 and one.node == node)


def cut_migration(site, *targets):
    """Kill a migration to each target when its disks exist there, as the death of pve2 does."""
    for target in targets:
        site.begin("POST", "/nodes/pve2/qemu/10000/migrate", target=target, **LIVE)
        for _ in range(1000):
            if len(on(site, target)) == len(on(site, "pve2")):
                break
            site.wait(0.1)
        site.do("task qmigrate 10000 kill", "unlock 10000")


def free(site, said):
    """Run each `pvesm free` of a text on its node, and return the volumes."""
    found = [
        (volume, part[1])
        for part in re.finditer(r"[Rr]un on (pve\d): ((?:`[^`]+`(?:, )?)+)", said)
        for volume in re.findall(r"`pvesm free ([^`]+)`", part[2])
    ]
    for volume, node in dict.fromkeys(found):
        node_commands.run(site.cluster, f"pvesm free {volume}", node)
        site.wait(5)
    return sorted({volume for volume, _ in found})


@pytest.mark.parametrize("storage", ["local-lvm", "zfs"])
def test_leftovers_of_a_cut_migration_keep_no_guest_out_of_a_restore(tmp_path, storage):
    site = Clinic(tmp_path, vm(more=ON_PVE2, storage=storage))
    site.days("saved"), cut_migration(site, "pve3"), site.lose_node("pve2")
    left = on(site, "pve3")

    for said in (site.qlop("apply", 3), site.qlop(NODE)):
        assert f"{storage}:vm-10000-disk-1 on pve3. They may be half-copied" in said
        assert "10000.conf" not in said

    assert site.in_use() == ["saved"]
    assert (site.guests()[0].node, on(site, "pve3")) == ("pve1", left)


def test_leftovers_do_not_hide_the_offer_of_an_empty_guest(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2.removeprefix(BACKUP)))
    cut_migration(site, "pve3"), site.lose_node("pve2")

    assert "--empty db" in site.qlop("restore --node pve2 --dry-run", None)


def test_restore_names_the_old_drive_if_each_node_has_one(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2))
    site.days("saved"), cut_migration(site, "pve1", "pve3"), site.lose_node("pve2")

    assert free(site, site.qlop(NODE, 3)) == ["local-lvm:vm-10000-cloudinit"]
    site.qlop(NODE)

    assert site.in_use() == ["saved"]


@pytest.mark.parametrize("doubt", ["own jobs", "unread jobs", "no journal"])
def test_person_chooses_if_a_replica_is_not_proven(tmp_path, doubt):
    declared = "replication: {nodes: [pve2, pve3]}," if doubt == "own jobs" else ""
    site = Clinic(tmp_path, vm(more=ON_PVE2 + declared, storage="zfs"))
    if not declared:
        site.call("POST", "/cluster/replication", id="10000-0", type="local", target="pve3")
    site.days("saved"), site.qlop("apply"), site.lose_node("pve2"), site.qlop("apply", 3)
    if doubt == "unread jobs":
        site.do("fault 5xx 'route=GET /cluster/replication' times=1000")
    if doubt == "no journal":
        site.lose_journal(), site.world.replications.clear()
    copy = on(site, "pve3")

    said = site.qlop(NODE, None)
    assert "qlop can't tell whether these volumes are complete" in said
    assert site.guests() == []

    site.follow(said, "restore db", "--wait")
    assert site.in_use() == ["saved"]
    assert {*copy} <= {*on(site, "pve3")}


def test_replica_with_a_job_keeps_its_guest_out_of_the_restore(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2, storage="zfs"))
    site.call("POST", "/cluster/replication", id="10000-0", type="local", target="pve3")
    site.days("saved"), site.lose_node("pve2")

    said = site.qlop(NODE, None)

    assert "A replication job has left a replica" in said
    assert site.guests() == []


def blocked_move(site):
    site.edit("preferred: [pve2, pve3]", "nodes: [pve3]")
    site.work(25)
    return site.qlop("plan", None)


def test_move_goes_on_after_its_leftovers_are_freed(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2))
    site.write("live"), cut_migration(site, "pve3")
    left = on(site, "pve3")

    said = blocked_move(site)

    assert "pve3 has an old cloud-init drive" in said
    assert on(site, "pve3") == left == free(site, said)
    site.wait(600), site.qlop("apply")
    assert (site.guests()[0].node, site.in_use()) == ("pve3", ["live"])


def test_volume_that_another_guest_uses_is_not_offered(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2))
    cut_migration(site, "pve3")
    site.call("POST", "/nodes/pve3/qemu", vmid="700", scsi0="local-lvm:vm-10000-disk-1")

    freed = free(site, blocked_move(site))

    assert freed == ["local-lvm:vm-10000-cloudinit", "local-lvm:vm-10000-disk-0"]


def test_replica_is_not_offered_with_the_drive_that_blocks_a_move(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2, storage="zfs"))
    site.call("POST", "/cluster/replication", id="10000-0", type="local", target="pve3")
    site.wait(1000), cut_migration(site, "pve3")

    assert free(site, blocked_move(site)) == ["zfs:vm-10000-cloudinit"]
    site.wait(600), site.qlop("apply")
    assert site.guests()[0].node == "pve3"


def test_restore_names_the_old_drive_on_a_shared_storage(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2, storage="nas"))
    site.days("saved"), site.lose_node("pve2")

    (freed,) = free(site, site.qlop(RESTORE, 3))
    site.qlop("apply")

    assert freed.startswith("nas:10000/vm-10000-cloudinit")
    assert site.in_use() == ["saved"]


def test_killed_restore_goes_on_after_its_drive_is_freed(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2))
    site.days("saved"), site.do("guest 10000 destroy"), site.qlop("restore db --no-wait")
    before = site.world.spec
    site.world.spec = replace(
        site.world.spec, timing=replace(site.world.spec.timing, backup_s_per_gib=1000)
    )
    site.work(20)
    site.do("task qmrestore 10000 kill", "unlock 10000"), site.wait(600)
    site.world.spec = before

    assert free(site, site.qlop("apply", 3)) == ["local-lvm:vm-10000-cloudinit"]
    site.wait(600), site.qlop("apply", None)
    assert site.in_use() == ["saved"]
