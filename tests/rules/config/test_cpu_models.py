"""A custom CPU model needs a privilege of its own from PVE 9.2."""

from dataclasses import replace

import pytest

from pvesim.cluster import Cluster
from tests.features.survive.plan.site import CLUSTER, PLAIN, SPEC, on_site
from tests.laws.blindness.virtual_machine import Machine
from tests.scenarios import setup_token
from tests.simulated import node_commands
from tests.virtual_time import BEGAN

pytestmark = pytest.mark.slow  # runs commands and stories

NODES = tuple(replace(node, version="9.2.11") for node in SPEC.nodes)
PVE = replace(SPEC, nodes=NODES, cpu_models=("lab",))
CUSTOM = PLAIN.replace("cores: 2", "cores: 2, type: custom-lab")


def test_token_of_setup_creates_a_vm_with_a_custom_model(tmp_path):
    manifests = f"{CLUSTER}---\n{CUSTOM}"
    cluster = Cluster(setup_token.set_up(PVE, {"all.yaml": manifests}, ()), now=BEGAN.timestamp())
    machine = Machine(cluster, tmp_path)
    (tmp_path / "desired").mkdir()
    (tmp_path / "desired" / "all.yaml").write_text(manifests)

    ended = machine.run(["apply"])

    assert ended.code == 0, ended.output
    assert "custom-lab" in cluster.world.guests[10000].config["cpu"]


@on_site(spec=PVE, db=CUSTOM)
async def test_older_token_gets_the_command_for_the_privilege(site):
    held = await site.held("denied", "db")
    assert "(/mapping/cpu/lab, Mapping.Use)" in held.message
    node_commands.run(site.cluster, held.remedy.split("`")[1])
    await site.green()
