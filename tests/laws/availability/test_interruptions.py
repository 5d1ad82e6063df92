"""The oracle *interruption* objects to a reboot exactly if no person has asked for it."""

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster import Cluster
from tests.laws.edits.interruptions import Interruptions

_REBOOT = "POST /nodes/pve2/qemu/104/status/reboot {}"
_RESTART = "guest 104 stop; guest 104 start; wait 60"


@pytest.mark.parametrize(
    ("steps", "objects"),
    [
        pytest.param("wait 1", True, id="working guest"),
        pytest.param("guest 104 agent hang", True, id="only the agent has stopped"),
        pytest.param("guest 104 hang-app", False, id="failing guest"),
        pytest.param("guest 104 hang-app; guest 104 recover; wait 20", True, id="recovered guest"),
        pytest.param("commit 8192", False, id="commit"),
        pytest.param("commit 4096", True, id="commit of the running value"),
        pytest.param(f"commit 8192; guest 104 set memory=8192; {_RESTART}", True, id="old commit"),
        pytest.param("commit 8192; keep", True, id="commit that qlop has overwritten"),
        pytest.param("approve", False, id="approval"),
        pytest.param(f"approve; reboot; {_RESTART}", True, id="used approval"),
        pytest.param("approve; wait 3700", True, id="expired approval"),
    ],
)
def test_reboot_is_judged(steps: str, *, objects: bool) -> None:
    cluster = Cluster(cluster_spec.only(cluster_spec.site("inherited"), "erp-app"), seed=1, now=0)
    oracle = Interruptions(cluster.world, {"erp-app": 104})
    for step in steps.split("; "):
        match step.split():
            case ["commit", memory]:
                oracle.committed("erp-app", "memory", memory)
            case ["keep"]:
                oracle.overwritten("erp-app", "memory")
            case ["approve"]:
                oracle.ordered("erp-app")
            case ["reboot"]:
                assert [*oracle.sends("erp-app", _REBOOT)] == []
            case _:
                commands.do(cluster, step, cluster.now)
        oracle.look()

    assert bool([*oracle.sends("erp-app", _REBOOT)]) is objects
