"""qlop asks before it undoes a change of what a manifest names beside the options of its guest."""

import re

import pytest

from tests.laws.recovery.clinic import BACKUP, Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

ASK = "changes: {byHand: ask}, placement: {nodes: [pve1, pve2], preferred: [pve1]},"
HA = "ha: {maxRestart: 2}, replication: {every: 5m},"
RULES = "allowFrom: [{source: qlop, ports: [22]}], access: {mode: report},"
VM, JOB = "/nodes/pve1/qemu/10000", "/cluster/backup/qlop-db"
CASES = {
    "backup": (BACKUP, f"PUT {JOB} schedule=04:00", f"PUT {JOB} enabled=0", f"DELETE {JOB}"),
    "ha": (
        HA,
        "PUT /cluster/ha/resources/vm:10000 max_restart=5",
        "PUT /cluster/ha/rules/qlop-10000 type=node-affinity resources=vm:10000 strict=0",
        "DELETE /cluster/ha/resources/vm:10000",
    ),
    "replication": (
        "replication: {every: 5m},",
        "PUT /cluster/replication/10000-0 schedule=*/30",
        "PUT /cluster/replication/10000-0 disable=1",
        "DELETE /cluster/replication/10000-0",
    ),
    "allowFrom": (
        RULES,
        "POST /cluster/firewall/groups/qlop-db type=in action=ACCEPT enable=1",
        f"PUT {VM}/firewall/options enable=0",
        f"DELETE {VM}/firewall/rules/0",
    ),
    "snapshots": ("snapshots: {keep: [clean]},", f"DELETE {VM}/snapshot/clean"),
    "placement": ("", f"POST {VM}/migrate target=pve3 online=1 with-local-disks=1"),
}


def settled(site: Clinic) -> None:
    for _ in range(2):
        site.qlop("apply", None), site.wait(300)
    site.qlop("apply")


def site_with(tmp_path, keys: str) -> Clinic:
    site = Clinic(tmp_path, vm(more=ASK, storage="zfs").replace("vmbr0", "vmbr0, firewall: true"))
    site.edit(
        "interval: 30s", "interval: 30s\n  networks: [{name: qlop, addresses: [10.10.10.10]}]"
    )
    site.edit(ASK, ASK + keys)
    for path in ("/", "/vms"):
        grantees = {"users": "qlop@pve", "tokens": "qlop@pve!daemon"}
        site.call("PUT", "/access/acl", path=path, roles="Administrator", **grantees)
    if keys == RULES:
        site.call("PUT", "/cluster/firewall/options", enable="1", policy_in="ACCEPT")
    if keys == HA:  # The first resource of a cluster needs an approval.
        site.follow(site.qlop("apply", 3), "approve", "")
    settled(site)
    return site


def by_hand(site: Clinic, call: str) -> None:
    method, path, *params = call.split()
    site.call(method, path, **dict(one.split("=", 1) for one in params))
    site.wait(300)


@pytest.mark.parametrize("key", CASES)
def test_change_stays_until_the_offered_approval_undoes_it(tmp_path, key):
    keys, *calls = CASES[key]
    site = site_with(tmp_path, keys)
    for call in calls:
        by_hand(site, call)
        site.qlop("apply", 3)

        asked = re.search(r"Undo it: (.*)", site.qlop("apply", 3))

        assert asked, call
        site.follow(asked[1], "undo", "")
        settled(site)


KEPT = [
    (BACKUP, f"PUT {JOB} schedule=4:00", "4:00"),
    (BACKUP, f"PUT {JOB} schedule=mon..fri", "thu,fri"),
    (BACKUP, f"PUT {JOB} storage=nas mode=stop", "mode: stop"),
    (BACKUP, f"PUT {JOB} prune-backups=keep-daily=9", "daily: 9"),
    (BACKUP, f"DELETE {JOB}", "enabled: false"),
    (HA, "PUT /cluster/ha/resources/vm:10000 max_restart=5", "maxRestart: 5"),
    (HA, "DELETE /cluster/ha/resources/vm:10000", "enabled: false"),
    (*CASES["replication"][:2], "every: 30m"),
    (CASES["replication"][0], "DELETE /cluster/replication/10000-0", "enabled: false"),
    (*CASES["snapshots"], "keep: []"),
    (*CASES["placement"], "nodes: [pve1, pve2, pve3]"),
]


@pytest.mark.parametrize(("keys", "call", "written"), KEPT, ids=[case[1] for case in KEPT])
def test_keep_writes_the_key_and_ends_the_question(tmp_path, keys, call, written):
    site = site_with(tmp_path, keys)
    by_hand(site, call)
    assert "Keep it: `qlop keep db`" in site.qlop("apply", 3)

    site.qlop("keep db")

    assert any(written in file.read_text() for file in tmp_path.rglob("*.yaml"))
    settled(site)


def test_keep_says_why_no_manifest_can_have_an_edit(tmp_path):
    site = site_with(tmp_path, BACKUP)
    by_hand(site, f"PUT {JOB} node=pve2")

    assert "qlop keep" not in site.qlop("apply", 3)
    assert "No manifest can say that node is pve2" in site.qlop("keep db", 1)


def test_commit_goes_on_beside_an_edit_of_the_job_and_another_one_keeps_the_edit(tmp_path):
    site = site_with(tmp_path, BACKUP)
    by_hand(site, f"PUT {JOB} storage=nas")

    site.edit("last: 2", "last: 3"), site.qlop("apply", 3)

    job = repr(site.world.jobs["qlop-db"])
    assert ("keep-last=3" in job, "'nas'" in job) == (True, True)
    site.edit("storage: pbs", "storage: nas"), site.qlop("apply")


@pytest.mark.parametrize(
    ("keys", "old", "new"),
    [
        (HA, "2}, replication: {every: 5m", "3}, replication: {every: 10m"),
        (RULES, "[22]", "[22, 80]"),
        (BACKUP, "nodes: [pve1, pve2], preferred: [pve1]", "nodes: [pve3]"),
    ],
)
def test_commit_and_its_revert_are_no_changes_by_hand(tmp_path, keys, old, new):
    site = site_with(tmp_path, keys)

    site.edit(old, new)
    assert "Undo it" not in site.qlop("apply")
    site.edit(new, old)
    assert "Undo it" not in site.qlop("apply")
