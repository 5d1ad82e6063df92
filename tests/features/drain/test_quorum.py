"""A drain and a maintenance count the real votes, with those of a QDevice."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster import Cluster
from qlop.model.features.drain import DrainState
from tests.features.survive.plan.site import CLUSTER, PLAIN, SPEC, on_site
from tests.laws.blindness.virtual_machine import Machine
from tests.scenarios import setup_token
from tests.virtual_time import BEGAN

pytestmark = pytest.mark.slow  # runs commands and stories

TWO = replace(SPEC, nodes=SPEC.nodes[:2], guests=(), qdevice=True)
TWO_NODES = CLUSTER.replace(", pve3", "")
HEAVY = replace(SPEC, nodes=(replace(SPEC.nodes[0], votes=3), *SPEC.nodes[1:]))
DEAD = "The QDevice does not vote (Connect failed), so the remaining nodes would have no quorum."
UNREAD = "fault 5xx route=*/config/qdevice times=all"


def maintain(root, spec: cluster_spec.ClusterSpec, accident: str) -> tuple[int, str]:
    manifests = f"{TWO_NODES if len(spec.nodes) == 2 else CLUSTER}---\n{PLAIN}"
    cluster = Cluster(setup_token.set_up(spec, {"all.yaml": manifests}, ()), now=BEGAN.timestamp())
    machine = Machine(cluster, root)
    (root / "desired").mkdir()
    (root / "desired" / "all.yaml").write_text(manifests)
    assert machine.run(["apply"]).code == 0
    commands.do(cluster, accident, machine.now().timestamp())
    ended = machine.run(["maintain", "--all", "--dry-run"])
    return ended.code, " ".join(ended.output.split())


@pytest.mark.parametrize(
    ("spec", "accident", "code", "said"),
    [
        (TWO, "qdevice up", 0, "While pve1 is down, the quorum needs the vote of the QDevice."),
        (TWO, "qdevice down", 3, f"{DEAD} Start corosync-qnetd"),
        (TWO, "qdevice remove", 3, "no quorum. Add a node or a QDevice,"),
        (TWO, UNREAD, 3, "The votes could not be read"),
        (replace(SPEC, qdevice=True), "qdevice down", 3, DEAD),
        (HEAVY, "wait 1", 3, "A reboot of pve1 may end the quorum."),
    ],
)
def test_maintenance_needs_a_quorum_without_each_node(tmp_path, spec, accident, code, said):
    ended, output = maintain(tmp_path, spec, accident)

    assert (ended, said in output) == (code, True), output


@on_site(spec=TWO, cluster=TWO_NODES, db=PLAIN)
async def test_drain_warns_only_while_the_qdevice_may_not_vote(site):
    def warning():
        drains = site.last.status.drains
        return drains[0].warning if drains and drains[0].state is DrainState.DRAINED else None

    await site.green()
    await site.do(order="drain pve2 1m")
    await site.until(lambda: warning() is not None)
    note = warning()
    assert note.startswith("While pve2 is down, the quorum needs the vote of the QDevice.")
    await site.do(sim="qdevice down")
    await site.until(lambda: warning() != note, limit=100)
    assert warning().startswith(f"WARNING: a reboot of pve2 may end the quorum. {DEAD}")
    await site.do(sim="qdevice up")
    await site.until(lambda: warning() == note, limit=100)
    await site.do(sim=UNREAD)
    await site.until(lambda: warning() != note, limit=100)
    assert "The votes could not be read" in warning()
