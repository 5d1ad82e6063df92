"""A dead node is offline until a person removes it. Its guests stay listed until they are deleted."""

import pytest

from pvesim.lab import Lab
from pvesim.messages import ScriptError


def _listed(lab: Lab, path: str, key: str) -> set:
    return {row.get(key) for row in lab.must("GET", path)}


def test_dead_node_leaves_the_lists_step_by_step(lab: Lab) -> None:
    lab.clone(node="pve3")
    lab.do("POST", "/nodes/pve3/qemu/101/status/start")
    assert "pve3" in _listed(lab, "/cluster/tasks", "node")

    lab.by_hand("node pve3 down")
    lab.later(20)
    assert "pve3" not in _listed(lab, "/cluster/tasks", "node")
    assert "pve3" in _listed(lab, "/cluster/status", "name")

    lab.by_hand("node pve3 remove")
    assert "pve3" not in _listed(lab, "/cluster/status", "name")
    assert 101 in _listed(lab, "/cluster/resources", "vmid")

    lab.by_hand("node pve3 forget")
    assert 101 not in _listed(lab, "/cluster/resources", "vmid")


def test_running_node_cannot_be_removed(lab: Lab) -> None:
    with pytest.raises(ScriptError, match="First write: node pve3 down"):
        lab.by_hand("node pve3 remove")
