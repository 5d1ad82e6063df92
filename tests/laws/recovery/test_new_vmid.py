"""Before a guest gets another VMID, qlop names what refers to the old one. Its backups follow it."""

import ast
from pathlib import Path

import pytest

from pvesim.messages import SimResponse
from tests.laws.recovery.adopted import (
    NEW,
    OLD,
    add_job,
    adopt,
    clone,
    made_by_hand,
    run_as_root,
    saved,
)
from tests.laws.recovery.clinic import ALL, SWAP, UNDO, Clinic, vm

PROBLEM = "have not followed"
GOOD = f"{SWAP} --at yesterday"
LOCAL_DISKS = {"with-local-disks": "1"}


def damaged(root, **job):
    site = adopt(made_by_hand(root, **job))
    site.days("good", "bad")
    return site


def _other_template(site):
    clone(site, 9100, "other", storage="nas", target="pve2")
    site.call("POST", "/nodes/pve2/qemu/9100/template")
    site.edit("debian-12-cloud", "other")


def status(site):
    return site.qlop("status", None)


def test_printed_command_gives_the_old_job_the_restored_guest(tmp_path):
    site = damaged(tmp_path)

    said = site.qlop(GOOD)
    assert f"Backup job nightly lists guest {OLD}" in said
    assert f"db ({NEW}): job nightly saves the old guest {OLD}" in said
    assert saved(site, OLD) == ["good*", "bad"]

    run_as_root(site, status(site), "pvesh set")
    assert PROBLEM not in status(site)
    site.days("new", "newer")

    assert (saved(site, OLD), saved(site, NEW)) == (["good*", "bad"], ["new", "newer"])
    assert PROBLEM not in status(site)
    assert site.world.jobs["nightly"]["vmid"] == f"800,{NEW}"
    site.qlop("apply", None), site.days("newest")
    assert saved(site, OLD) == ["good", "bad"]


def test_good_backup_and_the_problem_stay_if_nobody_acts_and_the_journal_is_lost(tmp_path):
    site = damaged(tmp_path)
    site.qlop(GOOD), site.lose_journal(), site.days("new", "newer")

    site.qlop("apply", None)

    assert saved(site, OLD) == ["good*", "bad", "bad"]
    assert f"--vmid 800,{NEW}`" in status(site)


def test_backup_is_protected_before_it_is_restored(tmp_path):
    site = damaged(tmp_path)
    handle, seen = site.cluster.handle, []

    def watched(request, now):
        if "archive" in request.params:
            seen.append(saved(site, OLD))
        return handle(request, now)

    site.cluster.handle = watched
    site.qlop(GOOD)

    assert seen == [["good*", "bad"]]


def test_backup_by_hand_does_not_end_the_problem_of_the_job(tmp_path):
    site = damaged(tmp_path)
    site.qlop(GOOD), site.qlop("backup db --storage nas --wait")

    assert "job nightly saves the old guest" in status(site)


def test_guest_without_a_job_gets_the_command_for_a_backup(tmp_path):
    site = damaged(tmp_path)
    site.call("DELETE", "/cluster/backup/nightly"), site.qlop(GOOD)
    site.wait(86400)  # No daemon runs, which would make the first backup.

    assert "no job saves it" in status(site)
    site.follow(status(site), "backup db", "--wait")

    assert PROBLEM not in status(site)
    assert (saved(site, OLD), saved(site, NEW)) == (["good", "bad"], ["good"])


def test_protection_by_a_person_never_ends(tmp_path):
    site = damaged(tmp_path)
    next(one for one in site.backups() if one.vmid == OLD).protected = True
    run_as_root(site, site.qlop(GOOD).split(PROBLEM)[1], "pvesh set")

    site.days("new"), site.qlop("apply", None)

    assert saved(site, OLD) == ["good*", "bad"]


def test_limit_of_protected_backups_is_a_warning_and_holds_no_swap(tmp_path):
    site = damaged(tmp_path)
    site.world.storages["nas"].options["max-protected-backups"] = "0"

    site.qlop(GOOD)

    assert site.in_use() == ["good"]
    said = site.qlop("explain db")
    assert "is not protected, so a job may delete it" in said
    assert "limited to 0" in said


@pytest.mark.parametrize("job", [{"vmid": str(OLD)}, {"all": "1"}], ids=["list", "all"])
def test_job_follows_the_undo_too(tmp_path, job):
    site = damaged(tmp_path, **job)
    run_as_root(site, site.qlop(GOOD), "pvesh set")
    site.days("new")

    before, after = site.qlop(UNDO).split(PROBLEM)
    assert "Backup job nightly" in before
    run_as_root(site, after, "pvesh set"), site.days("back")

    assert (saved(site, OLD)[-1], saved(site, NEW)) == ("back", ["new"])
    assert PROBLEM not in status(site)


def test_job_for_a_pool_and_permissions_follow_with_their_commands(tmp_path):
    site = damaged(tmp_path, pool="erp")
    site.call("POST", "/access/users", userid="ani@pve")
    site.call("PUT", "/access/acl", path=f"/vms/{OLD}", users="ani@pve", roles="PVEVMUser")

    said = site.qlop(GOOD)
    assert f"User ani@pve has the role PVEVMUser on /vms/{OLD}" in said
    assert "Backup job nightly is for pool erp" in said
    run_as_root(site, status(site), "pveum pool")
    site.days("new", "newer")

    assert (saved(site, OLD)[0], saved(site, NEW)) == ("good*", ["new", "newer"])
    assert [one.who for one in site.world.access.acl if one.path == f"/vms/{NEW}"] == ["ani@pve"]
    assert "pveum" not in status(site)


def test_dry_run_names_exclusions_ha_and_replication_and_changes_nothing(tmp_path):
    site = Clinic(tmp_path, vm(storage="zfs"))
    add_job(site, all="1", exclude="800,10000"), site.days("good")
    site.call("POST", "/cluster/replication", id="10000-0", target="pve3", type="local")
    site.call("POST", "/cluster/ha/resources", sid="vm:10000")
    rule = {"rule": "near", "type": "node-affinity", "nodes": "pve1", "resources": "vm:10000"}
    site.call("POST", "/cluster/ha/rules", **rule)

    said = site.qlop("restore db --swap --dry-run", 2)

    assert "Backup job nightly excludes guest 10000" in said
    assert "Backup job qlop-db lists guest 10000. qlop changes this job itself." in said
    assert "PVE HA has vm:10000, also in the rules near" in said
    assert "Replication job 10000-0 copies guest 10000 to pve3" in said
    assert "Orders" not in status(site)


def test_what_cannot_be_read_is_named_and_holds_no_swap(tmp_path):
    site = damaged(tmp_path)
    handle = site.cluster.handle
    site.cluster.handle = lambda request, now: (
        SimResponse(status=500, reason="broken")
        if request.path.endswith(("/access/acl", "/cluster/replication"))
        else handle(request, now)
    )

    said = site.qlop(GOOD)

    assert f"qlop can't tell which permissions refer to guest {OLD}" in said
    assert f"qlop can't tell which replication jobs refer to guest {OLD}" in said
    assert site.in_use() == ["good"]


def test_approval_stays_valid_when_the_references_change(tmp_path):
    site = Clinic(tmp_path, vm(more=""))
    _other_template(site)
    site.qlop("approve db"), add_job(site, vmid="10000")

    site.qlop("apply", None)

    assert [one.vmid for one in site.guests() if one.is_running] == [10001]


# Each way to another VMID. It returns the command that comes before the step, and the step.


def _swap(_site):
    return "restore db --swap --dry-run", SWAP


def _undo(site):
    site.qlop(SWAP), site.call("PUT", "/cluster/backup/nightly", vmid="10001")
    return "restore db --undo --dry-run", UNDO


def _replacement(site):
    _other_template(site)
    assert "Backup job nightly lists" in status(site)
    site.qlop("approve db")
    return "plan", "apply"


def _recreation(site):
    site.do("guest 10000 destroy"), site.qlop("apply", 3)
    return "recreate db --yes --no-wait", "apply"


def _recreation_by_policy(site):
    site.edit("type: vm", "whenMissing: recreate, type: vm")
    site.edit(", persistent: true", ""), site.do("guest 10000 destroy")
    return "plan", "apply"


def _return(site):
    _undo(site), site.do("guest 10001 destroy"), site.qlop("apply", 3)
    return "recreate db --yes --no-wait", "apply"


def _claim(site):
    site.do("guest 10000 destroy"), site.qlop("apply", 3)
    site.call("POST", "/nodes/pve1/qemu", vmid="10077", archive=site.backups()[-1].volid)
    return "claim db 10077", "apply"


def _site(site):
    site.do("guest 10000 destroy"), site.qlop("apply", 3)
    return "restore --all --empty db --dry-run", f"{ALL} --empty db"


WAYS = {
    "creation/create_guest.py": (_recreation, _recreation_by_policy, _site),
    "replacement/handover.py": (_swap, _undo, _replacement, _return),
    "adoption/claim.py": (_claim,),
    # The old VMID is another guest's, and stays in the job: tests/inherited/test_reused_vmid.py.
    "restore/missing.py": (),
}
"""The ways through each module that chooses a VMID, or gives another guest its turn."""


@pytest.mark.parametrize("way", [way for ways in WAYS.values() for way in ways])
def test_each_way_names_the_job_before_and_reports_it_afterwards(tmp_path, way):
    site = Clinic(tmp_path, vm(more=""))
    add_job(site, vmid="10000"), site.days("data")
    before, step = way(site)

    assert "Backup job nightly lists guest" in site.qlop(before, None)
    site.qlop(step, None)

    run_as_root(site, status(site).split(PROBLEM)[1], "pvesh set")
    site.days("later")
    (running,) = (one.vmid for one in site.guests() if one.is_running)
    assert site.backups()[-1].vmid == running
    assert PROBLEM not in status(site)


def test_each_module_that_gives_a_guest_another_vmid_has_its_ways():
    root, found = Path(__file__).parents[3] / "qlop", set()
    for file in (
        file
        for part in ("rules", "cycle/planner", "features", "watch")
        for file in (root / part).rglob("*.py")
    ):
        text = file.read_text()
        nodes = ast.walk(ast.parse(text)) if "extended(" in text or ".choose(" in text else ()
        called = {ast.unparse(one.func) for one in nodes if isinstance(one, ast.Call)}
        if called & {"extended", "lineage.extended", "choose_vmid.choose"}:
            found.add(f"{file.parent.name}/{file.name}")

    # The first of these only reads the marks, and the second builds templates.
    assert found - {"ownership/lineage.py", "plan/new_vms.py"} == WAYS.keys()


def test_problem_stays_while_the_job_runs_only_on_another_node(tmp_path):
    site = damaged(tmp_path, vmid=str(OLD), node="pve1")
    assert "which saves only guests on pve1" in site.qlop(GOOD)
    run_as_root(site, status(site), "pvesh set"), site.qlop("backup db --storage nas --wait")

    def migrate(node, target):
        path = f"/nodes/{node}/qemu/{NEW}/migrate"
        site.call("POST", path, target=target, online="1", **LOCAL_DISKS)
        site.wait(600)

    migrate("pve1", "pve2")
    assert "job nightly saves only guests on pve1, and it is on pve2" in status(site)

    migrate("pve2", "pve1")
    assert PROBLEM not in status(site)


def test_job_that_would_delete_declared_backups_does_not_get_the_restored_guest(tmp_path):
    site = damaged(tmp_path)
    keep = "backup: {schedule: '02:30', storage: nas, keep: {monthly: 12}}"
    site.edit("memory: 1GiB}", f"memory: 1GiB, {keep}}}")
    assert "the command does not add db" in site.qlop(GOOD, None)

    run_as_root(site, status(site), "pvesh set")

    assert site.world.jobs["nightly"]["vmid"] == "800"
    assert PROBLEM not in status(site)


def test_job_that_deletes_nothing_gets_the_restored_guest_beside_declared_backups(tmp_path):
    site = damaged(tmp_path)
    site.call("PUT", "/cluster/backup/nightly", **{"prune-backups": "keep-all=1"})
    site.edit("memory: 1GiB}", "memory: 1GiB, backup: {schedule: '02:30', storage: nas}}")

    assert f"--vmid 800,{NEW}`" in site.qlop(GOOD, None)
