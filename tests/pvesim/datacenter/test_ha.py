"""The HA manager starts, stops, migrates and recovers guests as PVE's manager does."""

from dataclasses import replace
from typing import Any

import pytest

from pvesim import cluster_spec
from pvesim.ha.lrm import WATCHDOG_S
from pvesim.lab import Lab

RESOURCE = "/cluster/ha/resources/vm:101"
ROUNDS_S = 60


def managed(*, node: str = "pve1", state: str = "started", **options: object) -> Lab:
    """Return a cluster in which guest 101, on shared storage, is under HA."""
    lab = Lab()
    form = {"newid": 101, "full": 1, "storage": "nas", "target": node}
    assert lab.do("POST", "/nodes/pve1/qemu/9000/clone", **form) == "OK"
    lab.must("POST", "/cluster/ha/resources", sid="vm:101", state=state, **options)
    lab.later(ROUNDS_S)
    return lab


@pytest.fixture
def lab() -> Lab:
    return managed()


def where(lab: Lab) -> tuple[str, str, str]:
    """Return a guest's node, status and HA state as the resource list shows them."""
    row = lab.listed(101)
    return row["node"], row["status"], row["hastate"]


def test_started_resource_runs(lab: Lab) -> None:
    assert where(lab) == ("pve1", "running", "started")


def test_task_of_stop_request_ends_before_guest_stops(lab: Lab) -> None:
    assert lab.do("POST", "/nodes/pve1/qemu/101/status/shutdown") == "OK"
    assert lab.get("/nodes/pve1/qemu/101/status/current")["status"] == "running"
    lab.later(ROUNDS_S)
    assert lab.get(RESOURCE)["state"] == "stopped"
    assert where(lab) == ("pve1", "stopped", "stopped")


def test_migration_keeps_the_guest_running_and_a_relocation_stops_it(lab: Lab) -> None:
    lab.must("POST", f"{RESOURCE}/migrate", node="pve2")
    lab.later(ROUNDS_S)
    assert where(lab) == ("pve2", "running", "started")
    lab.must("POST", f"{RESOURCE}/relocate", node="pve3")
    lab.later(2 * ROUNDS_S)
    assert where(lab) == ("pve3", "running", "started")
    tasks = [row["type"] for row in lab.get("/cluster/tasks") if row["id"] == "101"]
    assert tasks.count("qmigrate") == 2
    assert tasks.count("qmshutdown") == 1


def test_node_with_services_resets_itself_without_quorum(lab: Lab) -> None:
    lab.by_hand("quorum lose")
    lab.later(WATCHDOG_S - 15)
    assert lab.cluster.world.nodes["pve1"].up
    lab.later(30)
    up = {name: node.up for name, node in lab.cluster.world.nodes.items()}
    assert up == {"pve1": False, "pve2": True, "pve3": True}
    assert not lab.cluster.world.guests[101].is_running


def test_guest_starts_only_with_quorum_after_reset(lab: Lab) -> None:
    lab.by_hand("quorum lose")
    lab.later(4 * WATCHDOG_S)
    assert lab.cluster.world.nodes["pve1"].up
    assert not lab.cluster.world.guests[101].is_running
    lab.by_hand("quorum restore")
    lab.later(ROUNDS_S)
    assert where(lab) == ("pve1", "running", "started")


def test_short_loss_of_quorum_resets_no_node(lab: Lab) -> None:
    lab.by_hand("quorum lose")
    lab.later(WATCHDOG_S / 2)
    lab.by_hand("quorum restore")
    lab.later(2 * WATCHDOG_S)
    assert where(lab) == ("pve1", "running", "started")


def test_ha_migration_to_unknown_node_is_ignored(lab: Lab) -> None:
    lab.must("POST", f"{RESOURCE}/migrate", node="nosuch")
    lab.later(ROUNDS_S)
    assert where(lab) == ("pve1", "running", "started")


def test_guest_that_cannot_start_is_tried_on_other_node_then_in_error() -> None:
    lab = managed(state="stopped", max_restart=1, max_relocate=1)
    lab.by_hand("fault task-fails task=qmstart vmid=101 times=all seconds=0.1 text=broken")
    lab.must("PUT", RESOURCE, state="started")
    lab.later(3 * ROUNDS_S)
    assert where(lab)[2] == "error"
    starts = [row["node"] for row in lab.get("/cluster/tasks") if row["type"] == "qmstart"]
    assert len(starts) == 4
    assert len(set(starts)) == 2


def test_ha_error_remains_until_resource_is_disabled() -> None:
    lab = managed(state="stopped", max_restart=0, max_relocate=0)
    lab.by_hand("fault task-fails task=qmstart vmid=101 times=1 seconds=0.1 text=broken")
    lab.must("PUT", RESOURCE, state="started")
    lab.later(ROUNDS_S)
    assert where(lab)[2] == "error"
    exit_text = lab.do("POST", "/nodes/pve1/qemu/101/status/start")
    assert exit_text.endswith("failed: exit code 255")
    lab.must("PUT", RESOURCE, state="disabled")
    lab.later(ROUNDS_S)
    lab.must("PUT", RESOURCE, state="started")
    lab.later(ROUNDS_S)
    assert where(lab) == ("pve1", "running", "started")


def test_guests_leave_a_node_in_maintenance_and_come_back(lab: Lab) -> None:
    lab.by_hand("node pve1 maintenance on")
    lab.later(ROUNDS_S)
    assert where(lab)[0] != "pve1"
    lab.by_hand("node pve1 maintenance off")
    lab.later(4 * ROUNDS_S)
    assert where(lab) == ("pve1", "running", "started")


def test_failed_node_is_fenced_before_its_guests_are_recovered() -> None:
    lab = managed(node="pve2")
    lab.by_hand("node pve2 down")
    lab.later(100)
    assert lab.listed(101)["node"] == "pve2"
    lab.later(100)
    assert where(lab)[0] != "pve2"
    kinds = [row["type"] for row in lab.get("/cluster/tasks")]
    assert "qmigrate" not in kinds


def test_guest_migrates_to_node_of_affinity_rule(lab: Lab) -> None:
    form = {"rule": "there", "type": "node-affinity", "resources": "vm:101", "nodes": "pve3"}
    lab.must("POST", "/cluster/ha/rules", **form, strict=1)
    lab.later(ROUNDS_S)
    assert where(lab) == ("pve3", "running", "started")


def test_negative_affinity_separates_guests(lab: Lab) -> None:
    form = {"newid": 102, "full": 1, "storage": "nas"}
    assert lab.do("POST", "/nodes/pve1/qemu/9000/clone", **form) == "OK"
    lab.must("POST", "/cluster/ha/resources", sid="vm:102", state="started")
    lab.later(ROUNDS_S)
    assert lab.listed(102)["node"] == "pve1"
    rule = {"rule": "apart", "type": "resource-affinity", "affinity": "negative"}
    lab.must("POST", "/cluster/ha/rules", **rule, resources="vm:101,vm:102")
    lab.later(2 * ROUNDS_S)
    assert lab.listed(101)["node"] != lab.listed(102)["node"]
    assert lab.listed(101)["status"] == lab.listed(102)["status"] == "running"


@pytest.mark.parametrize(
    ("form", "text"),
    [
        ({"type": "node-affinity"}, "missing value for required option 'nodes'"),
        (
            {"type": "node-affinity", "nodes": "nosuch"},
            "create ha rule failed: cannot use non-existant node(s) nosuch.",
        ),
        (
            {"type": "resource-affinity", "affinity": "positive"},
            "create ha rule failed: 400 Rule 'one' is invalid.",
        ),
    ],
)
def test_invalid_ha_rule_is_refused(lab: Lab, form: dict[str, str], text: str) -> None:
    response = lab.call("POST", "/cluster/ha/rules", rule="one", resources="vm:101", **form)
    assert (response.status, response.reason) == (500, text)


def test_ignored_resource_is_not_started(lab: Lab) -> None:
    lab.must("PUT", RESOURCE, state="ignored")
    lab.later(ROUNDS_S)
    assert lab.do("POST", "/nodes/pve1/qemu/101/status/stop") == "OK"
    lab.later(ROUNDS_S)
    assert where(lab) == ("pve1", "stopped", "ignored")


def test_managed_guest_is_destroyed_only_with_purge() -> None:
    lab = managed(state="stopped")
    lab.later(ROUNDS_S)
    refused = lab.call("DELETE", "/nodes/pve1/qemu/101")
    assert refused.reason == (
        "unable to remove VM 101 - used in HA resources and purge parameter not set."
    )
    assert lab.do("DELETE", "/nodes/pve1/qemu/101", purge=1) == "OK"
    assert lab.get("/cluster/ha/resources") == []


def test_guests_with_positive_affinity_migrate_together(lab: Lab) -> None:
    form = {"newid": 102, "full": 1, "storage": "nas"}
    assert lab.do("POST", "/nodes/pve1/qemu/9000/clone", **form) == "OK"
    lab.must("POST", "/cluster/ha/resources", sid="vm:102", state="started")
    lab.later(ROUNDS_S)
    rule = {"rule": "together", "type": "resource-affinity", "affinity": "positive"}
    lab.must("POST", "/cluster/ha/rules", **rule, resources="vm:101,vm:102")
    answer = lab.must("POST", f"{RESOURCE}/migrate", node="pve2")
    assert answer["comigrated-resources"] == ["vm:102"]
    lab.later(ROUNDS_S)
    assert lab.listed(101)["node"] == lab.listed(102)["node"] == "pve2"


def test_manager_shows_old_timestamp_of_offline_node(lab: Lab) -> None:
    lab.by_hand("node pve3 down")
    lab.later(ROUNDS_S)
    rows = {row["id"]: row["status"] for row in lab.get("/cluster/ha/status/current")}
    assert rows["lrm:pve3"].startswith("pve3 (old timestamp - dead?, ")
    assert rows["lrm:pve1"].startswith("pve1 (active, ")
    assert rows["lrm:pve2"].startswith("pve2 (idle, ")


def of_version(version: str) -> Lab:
    """Return a cluster with guest 101 on pve1, not under HA yet."""
    spec = cluster_spec.hospital()
    lab = Lab(replace(spec, nodes=[replace(node, version=version) for node in spec.nodes]))
    assert lab.do("POST", "/nodes/pve1/qemu/9000/clone", newid=101, full=1, storage="nas") == "OK"
    return lab


@pytest.mark.parametrize(("version", "node"), [("9.2.5", "pve1"), ("9.2.6", "pve3")])
def test_negative_node_rule_keeps_a_guest_away_from_its_nodes(version: str, node: str) -> None:
    lab = of_version(version)
    lab.must("POST", "/cluster/ha/resources", sid="vm:101")
    rule: dict[str, Any] = {
        "type": "node-affinity",
        "affinity": "negative",
        "nodes": "pve1,pve2",
        "strict": "1",
    }

    lab.call("POST", "/cluster/ha/rules", rule="away", resources="vm:101", **rule)
    lab.later(2 * ROUNDS_S)

    assert where(lab)[0] == node


def test_pve_8_has_groups_instead_of_rules() -> None:
    lab = of_version("8.4.5")

    lab.must("POST", "/cluster/ha/groups", group="third", nodes="pve3", restricted=1)
    lab.must("POST", "/cluster/ha/resources", sid="vm:101", group="third")
    lab.later(2 * ROUNDS_S)

    assert where(lab)[0] == "pve3"
    assert lab.call("GET", "/cluster/ha/rules").status == 501
