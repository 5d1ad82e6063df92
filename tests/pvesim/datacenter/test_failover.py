"""What a guest with local disks has after its node has failed, and what HA and replication do."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.cluster_spec import StorageSpec
from pvesim.lab import Lab

ZFS = StorageSpec(name="tank", type="zfspool", content=("images", "rootdir"))
DISK = "tank:vm-101-disk-0"
RESOURCE = "/cluster/ha/resources/vm:101"
RECOVERED_S = 170
LIVE = {"online": 1, "with-local-disks": 1}


def protected(*targets, state="started", version=None, **config):
    """Return a cluster in which guest 101 on pve1 is in HA, and is copied every five minutes."""
    spec = cluster_spec.hospital()
    nodes = tuple(replace(node, version=version or node.version) for node in spec.nodes)
    lab = Lab(replace(spec, nodes=nodes, storages=(*spec.storages, ZFS)))
    assert lab.do("POST", "/nodes/pve1/qemu", vmid=101, scsi0="tank:8", **config) == "OK"
    for number, target in enumerate(targets):
        job = {"id": f"101-{number}", "type": "local", "target": target, "schedule": "*/5"}
        lab.must("POST", "/cluster/replication", **job)
    lab.must("POST", "/cluster/ha/resources", sid="vm:101", state=state)
    lab.later(400)
    return lab


def where(lab):
    world = lab.cluster.world
    return world.guests[101].node, world.guests[101].is_running, world.ha.of(101).state


def fail(lab, node="pve1"):
    lab.by_hand(f"node {node} down")
    lab.later(RECOVERED_S)


def rule(lab, name, **options):
    options.setdefault("type", "node-affinity")
    return lab.call("POST", "/cluster/ha/rules", rule=name, **options)


def test_failover_loses_the_writes_since_the_last_copy():
    lab = protected("pve2")
    age_s = lab.cluster.now - lab.get("/nodes/pve1/replication/101-0/status")["last_sync"]

    fail(lab)

    (failover,) = lab.cluster.world.truth.failovers
    assert (failover.source, failover.target, failover.missing) == ("pve1", "pve2", ())
    assert failover.lost_s == pytest.approx(age_s, abs=1)
    assert age_s > 10
    assert where(lab) == ("pve2", True, "started")


def test_state_of_jobs_is_lost_with_the_node_whose_disks_are_then_overwritten():
    lab = protected("pve2", "pve3")
    fail(lab)
    lab.later(60)

    jobs = lab.get("/nodes/pve2/replication")
    lab.by_hand("node pve1 up")
    lab.later(400)

    assert [(job["target"], job["last_sync"] > 0, job["fail_count"]) for job in jobs] == [
        ("pve1", False, 1),
        ("pve3", True, 0),
    ]
    assert [job["fail_count"] for job in lab.get("/nodes/pve2/replication")] == [0, 0]
    assert lab.cluster.world.volumes[DISK, "pve1"].written_until > lab.cluster.now - 300


def test_recovery_to_a_node_without_the_disks_ends_in_error():
    lab = protected("pve3")

    fail(lab)
    lab.later(120)

    assert lab.cluster.world.truth.failovers[0].missing == (DISK,)
    assert where(lab) == ("pve2", False, "error")
    assert "in error state" in lab.call("PUT", RESOURCE, comment="x").reason
    assert "in error state" in lab.call("POST", f"{RESOURCE}/migrate", node="pve3").reason
    assert lab.call("PUT", RESOURCE, state="disabled").status == 200


@pytest.mark.parametrize(("state", "node"), [("stopped", "pve2"), ("disabled", "pve1")])
def test_stopped_resource_is_recovered_unless_it_is_disabled(state, node):
    lab = protected("pve2", state=state)

    fail(lab)

    assert where(lab) == (node, False, "stopped")


def test_node_that_returns_while_it_is_fenced_loses_its_guests():
    lab = protected("pve2")
    lab.by_hand("node pve1 down")
    lab.later(90)
    lab.by_hand("node pve1 up")

    lab.later(90)

    assert where(lab) == ("pve2", True, "started")
    assert lab.cluster.world.nodes["pve1"].up


@pytest.mark.parametrize("has_watchdog", [True, False])
def test_guest_of_an_isolated_node_runs_twice_only_without_a_watchdog(has_watchdog):
    lab = protected("pve2")
    lab.cluster.world.ha.has_watchdog = has_watchdog
    lab.by_hand("node pve1 isolate")

    lab.later(RECOVERED_S)

    assert where(lab) == ("pve2", True, "started")
    assert [vmid for _, vmid in lab.cluster.world.truth.ran_twice] == [101] * (not has_watchdog)


def test_cloud_init_drive_is_created_again_and_the_old_one_blocks_the_way_back():
    lab = protected("pve2", ide2="tank:cloudinit")
    fail(lab)
    lab.by_hand("node pve1 up")
    lab.later(400)

    lab.must("POST", f"{RESOURCE}/migrate", node="pve1")
    lab.later(90)
    blocked = where(lab)
    lab.do("DELETE", "/nodes/pve1/storage/tank/content/tank:vm-101-cloudinit")
    lab.must("POST", f"{RESOURCE}/migrate", node="pve1")
    lab.later(90)

    assert (blocked, where(lab)) == (("pve2", True, "started"), ("pve1", True, "started"))


def test_migration_runs_the_job_and_leaves_all_writes_on_the_old_node():
    lab = protected("pve2")
    asked_at = lab.cluster.now
    lab.must("POST", f"{RESOURCE}/migrate", node="pve2")
    lab.later(60)

    (job,) = lab.get("/nodes/pve2/replication")

    assert (job["target"], job["last_sync"] > asked_at) == ("pve1", True)
    assert lab.cluster.world.volumes[DISK, "pve1"].written_until > job["last_sync"]


def test_ha_migrates_to_a_node_without_a_job_and_breaks_the_other_jobs():
    lab = protected("pve2")
    lab.must("POST", f"{RESOURCE}/migrate", node="pve3")
    lab.later(400)

    (job,) = lab.get("/nodes/pve3/replication")

    assert job["error"].startswith("No common base snapshot")


def test_kept_copy_blocks_a_new_job_and_a_removal_waits_for_its_target():
    lab = protected("pve2", "pve3")
    lab.by_hand("node pve3 down")
    lab.must("DELETE", "/cluster/replication/101-0", keep=1)
    lab.must("DELETE", "/cluster/replication/101-1")
    lab.later(130)
    left = [job["id"] for job in lab.get("/cluster/replication")]
    lab.by_hand("node pve3 up")
    lab.later(70)
    lab.must("POST", "/cluster/replication", id="101-0", type="local", target="pve2")
    lab.later(70)

    (job,) = lab.get("/nodes/pve1/replication")

    assert left == ["101-1"]
    assert job["error"].startswith("No common base snapshot")


def test_replication_fails_while_the_target_is_full():
    lab = protected("pve2")
    lab.cluster.world.storages["tank"].fill_bytes["pve2"] = 2**60
    lab.later(310)

    assert lab.get("/nodes/pve1/replication/101-0/status")["fail_count"] == 1


def test_rule_that_breaks_another_is_refused_and_one_with_errors_is_dropped():
    lab = protected("pve3")
    assert lab.do("POST", "/nodes/pve2/qemu", vmid=102) == "OK"
    lab.must("POST", "/cluster/ha/resources", sid="vm:102", state="disabled")
    both = "vm:101,vm:102"
    rule(lab, "data", resources=both, nodes="pve3,pve1", strict=1)
    rule(lab, "apart", type="resource-affinity", affinity="negative", resources=both)

    refused = lab.call("PUT", "/cluster/ha/rules/data", type="node-affinity", nodes="pve1")
    stored = lab.get("/cluster/ha/rules/data")["nodes"]
    lab.cluster.world.ha.rules["data"]["nodes"] = "pve3"
    fail(lab)

    assert refused.reason.endswith("Rule 'data' is invalid.")
    assert stored == "pve1,pve3"
    assert all("errors" in row for row in lab.get("/cluster/ha/rules"))
    assert lab.cluster.world.truth.failovers[0].target == "pve2"


def test_restricted_group_of_pve_8_decides_and_is_removed_only_without_resources():
    lab = protected("pve3", version="8.4.5")
    unknown = lab.call("PUT", RESOURCE, group="data")
    lab.must("POST", "/cluster/ha/groups", group="data", nodes="pve1,pve3", restricted=1)
    lab.must("PUT", RESOURCE, group="data")

    fail(lab)
    used = lab.call("DELETE", "/cluster/ha/groups/data")
    lab.must("PUT", RESOURCE, delete="group")
    lab.must("DELETE", "/cluster/ha/groups/data")

    assert unknown.reason == "HA group 'data' does not exist"
    assert where(lab) == ("pve3", True, "started")
    assert used.reason.endswith("ha group is used by service 'vm:101'")
    assert lab.get("/cluster/ha/groups") == []


@pytest.mark.parametrize(("full_s", "error"), [(0, ""), (700, "No common base snapshot")])
def test_third_node_keeps_a_common_snapshot_only_for_one_run_after_a_failover(full_s, error):
    lab = protected("pve2", "pve3")
    lab.by_hand("node pve1 down")
    lab.later(100)
    lab.by_hand("node pve1 up")
    lab.cluster.world.storages["tank"].fill_bytes["pve3"] = 2**60 * bool(full_s)
    lab.later(full_s)
    lab.cluster.world.storages["tank"].fill_bytes.clear()
    lab.later(1900)

    to_pve1, to_pve3 = lab.get("/nodes/pve2/replication")

    assert (to_pve1["fail_count"], to_pve3.get("error", "")[: len(error) or None]) == (0, error)
