"""A drain waits for a guest that has just appeared, and blames no node that is online."""

from dataclasses import replace

import pytest

from qlop.model.features.drain import MoveState
from qlop.model.reading import CHANGED, NOT_READ, Unknown
from qlop.planner.planner import plan
from tests.features.drain.plan.clusters import cluster, ours
from tests.features.drain.plan.test_drain import seen


@pytest.mark.parametrize(
    ("config", "state"),
    [
        (NOT_READ, MoveState.WAITING),
        (CHANGED, MoveState.WAITING),
        (Unknown("403"), MoveState.BLOCKED),
    ],
)
def test_only_a_failed_read_blocks_a_drain(config, state):
    other = replace(ours(), vmid=777, name="other", node="pve2", config=config)
    source = seen(cluster(ours()), guests={one.vmid: one for one in (ours(), other)})

    (guest,) = plan(source).drains[0].guests

    assert guest.state is state
    assert ("VM.Audit" in guest.remedy) is (state is MoveState.BLOCKED)
    assert "Bring" not in guest.remedy
