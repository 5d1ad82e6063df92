"""Nodes are upgraded one by one. HA groups become rules after the last one."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.accidents.upgrade import upgrade
from pvesim.lab import Lab
from pvesim.messages import ScriptError

RULES, GROUPS = "/cluster/ha/rules", "/cluster/ha/groups"


@pytest.fixture
def lab() -> Lab:
    """Return a cluster with a guest in a group. Only pve3 still has PVE 8."""
    spec = cluster_spec.hospital()
    lab = Lab(replace(spec, nodes=tuple(replace(one, version="8.4.5") for one in spec.nodes)))
    assert lab.do("POST", "/nodes/pve1/qemu/9000/clone", newid=101, full=1, storage="nas") == "OK"
    lab.must("POST", GROUPS, group="left", nodes="pve1:1,pve2", restricted=1, nofailback=1)
    lab.must("POST", GROUPS, group="unused", nodes="pve3")
    lab.must("POST", "/cluster/ha/resources", sid="vm:101", group="left")
    for node in ("pve1", "pve2"):
        upgrade(lab.cluster.world, node)
    lab.later(120)
    return lab


def test_rules_of_groups_are_listed_but_cannot_change_before_the_last_node(lab: Lab) -> None:
    refused = lab.call("PUT", f"{RULES}/ha-group-left", type="node-affinity", nodes="pve1")

    assert [one["rule"] for one in lab.get(RULES)] == ["ha-group-left"]
    assert "ha groups have not been migrated yet" in refused.reason
    lab.must("PUT", f"{GROUPS}/left", nodes="pve1")


def test_groups_in_use_become_rules_when_the_last_node_has_left_its_maintenance(lab: Lab) -> None:
    world = lab.cluster.world
    world.ha.maintenance.add("pve3")
    upgrade(world, "pve3")
    lab.later(120)
    assert len(lab.get(GROUPS)) == 2
    world.ha.maintenance.clear()
    lab.later(120)

    (rule,), (resource,) = lab.get(RULES), lab.get("/cluster/ha/resources")
    assert (rule["rule"], rule["nodes"], rule["strict"]) == ("ha-group-left", "pve1:1,pve2", 1)
    assert rule["comment"] == "Generated from HA group 'left'."
    assert (resource.get("group"), resource["failback"]) == (None, 0)
    assert "have been migrated to rules" in lab.call("GET", GROUPS).reason


@pytest.mark.parametrize("version", ["8.4.5", "9", "latest"])
def test_older_or_invalid_version_is_refused(lab: Lab, version: str) -> None:
    with pytest.raises(ScriptError, match=r"from 9\.1\.5 on"):
        upgrade(lab.cluster.world, "pve1", version)
