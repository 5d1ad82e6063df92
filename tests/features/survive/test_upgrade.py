"""The protection goes on during and after the upgrade from PVE 8 to 9."""

import asyncio
import re
from dataclasses import replace

import pytest

from pvesim.accidents import commands
from pvesim.cluster import Cluster
from tests.features.survive.plan.site import ALL, CLUSTER, DB, PLAIN, SPEC, on_site
from tests.laws.blindness.virtual_machine import Machine
from tests.scenarios import setup_token
from tests.simulated import node_commands
from tests.virtual_time import BEGAN

pytestmark = pytest.mark.slow  # plays stories

PVE_8 = replace(SPEC, nodes=tuple(replace(node, version="8.4.5") for node in SPEC.nodes))
GRANTS = ("HA", "REPLICATION_BEFORE_9", "AGENT")
NODES = ALL.split(",")
DISK = "size: 8GiB}"
HEALED = "agent: true\n  health: [{agent: true, heal: {mode: act, restart: true}}]\n  placement:"


def allowed(site):
    (rule,) = {**site.ha.rules, **site.ha.groups}.values()
    return rule["nodes"]


@pytest.mark.parametrize(("upgraded", "pause_s"), [(["pve1"], 200), (NODES, 15)])
@on_site(spec=PVE_8, grants=GRANTS)
async def test_new_disk_narrows_the_rule_during_the_upgrade_and_right_after_it(
    site, upgraded, pause_s
):
    await site.protected()
    asked = len(site.cycles)
    for node in upgraded:
        await site.do(sim=f"node {node} upgrade")
    await asyncio.sleep(pause_s)
    await site.edit(DISK, DISK + "\n    - {slot: scsi1, storage: tank, size: 1GiB}")
    await site.until(lambda: "scsi1" in site.guest(10000).config)
    await asyncio.sleep(2)
    assert allowed(site) == "pve1"
    held = await site.holds("denied")
    assert "lacks VM.Replicate on /vms" in held.message
    node_commands.run(site.cluster, held.remedy.split("`")[1])
    await site.until(lambda: allowed(site) == ALL, limit=300)
    assert not any(one.plan.awaiting_approval for one in site.cycles[asked:] if one.plan)


@on_site(spec=PVE_8, grants=GRANTS, db=PLAIN.replace("placement:", HEALED))
async def test_guest_is_not_healed_because_the_token_has_lost_its_agent(site):
    await site.green()
    await site.until(lambda: site.last.status.subjects[0].health.condition.value == "healthy")
    before = len(site.sent)
    await site.do(sim="node pve1 upgrade")
    await asyncio.sleep(400)
    assert site.sent[before:] == []
    (subject,) = site.last.status.subjects
    assert "VM.GuestAgent.Audit" in str(subject.health)


def test_doctor_prints_the_privileges_that_the_upgrade_has_taken(tmp_path):
    manifests = f"{CLUSTER}---\n{DB.replace('placement:', HEALED)}"
    spec = setup_token.set_up(PVE_8, {"all.yaml": manifests}, GRANTS)
    cluster = Cluster(spec, now=BEGAN.timestamp())
    machine = Machine(cluster, tmp_path)
    (tmp_path / "desired").mkdir()
    (tmp_path / "desired" / "all.yaml").write_text(manifests)
    assert "The token can't" not in machine.run(["doctor"]).output
    for node in NODES:
        commands.do(cluster, f"node {node} upgrade", machine.now().timestamp())

    output = machine.run(["doctor"]).output

    assert "VM.GuestAgent.Audit" in output
    assert "VM.Replicate" in output
    node_commands.run(cluster, "\n".join(re.findall(r"pveum .*", output)))
    assert "The token can't" not in machine.run(["doctor"]).output
