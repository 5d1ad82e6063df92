"""What can't be promised is said with the smallest change. Objects of others are respected."""

import asyncio
from dataclasses import replace

import pytest

from tests.features.survive.plan.site import ALL, CLUSTER, DB, LINE, PLAIN, SPEC, on_site
from tests.simulated import node_commands

pytestmark = pytest.mark.slow  # plays stories

RULE = "POST /cluster/ha/rules rule=mine type=node-affinity"


@on_site(db=DB.replace("storage: tank", "storage: local-lvm"))
async def test_local_lvm_is_reported_before_the_guest_exists(site):
    await site.holds("no-storage")
    first = next(one.plan for one in site.cycles if one.plan)
    assert "can replicate only ZFS" in first.object_verdicts["survive/db"].verdict.message
    await asyncio.sleep(300)
    assert (site.targets(), site.state()) == ([], None)


@on_site(db=DB.replace(LINE, "ha: {}"))
async def test_ha_on_local_disks_needs_jobs_of_any_owner(site):
    assert "no replication" in (await site.holds("no-storage")).message
    await asyncio.sleep(60)
    await site.do(hand="POST /cluster/replication id=10000-5 type=local target=pve3")
    await site.protected()
    assert site.allowed() == "pve1,pve3"


@on_site()
async def test_local_cd_ties_the_guest_until_it_is_ejected(site):
    await site.protected()
    iso = next(v.volid for v in site.cluster.world.volumes.values() if "local:iso/" in v.volid)
    await site.do(hand=f"PUT /nodes/pve1/qemu/10000/config ide0={iso},media=cdrom")
    assert "Empty the drive" in (await site.holds("no-device")).remedy
    await site.until(lambda: site.allowed() == "pve1")
    await site.do(hand="PUT /nodes/pve1/qemu/10000/config ide0=none,media=cdrom")
    await site.until(lambda: site.allowed() == ALL)


@on_site(
    spec=replace(
        SPEC,
        storages=tuple(
            replace(s, nodes=("pve1",)) if s.name == "tank" else s for s in SPEC.storages
        ),
    )
)
async def test_storage_of_one_node_is_reported(site):
    assert "pve2 has no active storage tank" in (await site.holds("no-node")).message


@on_site(
    spec=replace(
        SPEC, nodes=SPEC.nodes[:2], guests=tuple(g for g in SPEC.guests if g.node != "pve3")
    ),
    cluster=CLUSTER.replace(", pve3", ""),
)
async def test_two_nodes_without_a_third_vote_get_no_ha(site):
    assert "QDevice" in (await site.holds("no-node")).remedy
    await asyncio.sleep(300)
    assert (site.state(), site.last.plan.awaiting_approval) == (None, ())


@on_site()
async def test_copy_without_a_common_snapshot_is_made_again_after_an_approval(site):
    await site.protected()
    await site.until(lambda: not site.cluster.world.replications["10000-0"].pid)
    job = site.cluster.world.replications["10000-0"]
    job.error, job.fail_count = "No common base snapshot on volume(s)", 4
    job.last_try = job.last_sync
    await site.until(lambda: site.allowed() == "pve1,pve3", limit=200)
    assert site.targets() == ["pve2", "pve3"]
    await site.approve()
    await site.until(lambda: site.allowed() == ALL)
    assert site.removed() == ["replication"]


@on_site(db=DB.replace("5m", "1m"))
async def test_too_short_promise_is_reported_and_the_guest_is_protected(site):
    await site.approve()
    assert "maxDataLoss: 4m" in (await site.holds("no-storage")).remedy
    assert site.state() == "started"


@on_site(grants=())
async def test_missing_privileges_come_with_commands_that_work(site):
    held = await site.holds("denied")
    assert "consoles of the nodes" in held.message
    for command in held.remedy.split("`")[1::2]:
        node_commands.run(site.cluster, command)
    await site.protected()
    assert site.state() == "started"


@on_site(db=DB.replace("2GiB", "12GiB"))
async def test_new_guest_leaves_the_memory_for_a_failover_free(site):
    await site.protected()
    big = PLAIN.replace("name: db", "name: big").replace("preferred: [pve1]", "nodes: [pve2]")
    await site.do(write={"big.yaml": big.replace("2GiB", "20GiB")})
    assert "12.0GiB free for a failover" in (await site.held("no-capacity", "big")).message
    for number, node in enumerate(("pve2", "pve3"), start=500):
        await site.do(hand=f"POST /nodes/{node}/qemu vmid={number} memory=20000 start=1")
    assert "If pve1 fails" in (await site.holds("no-capacity")).message


@on_site()
async def test_offline_node_and_failing_copy_are_named(site):
    await site.until(lambda: 10000 in site.cluster.world.guests)
    await site.do(sim="node pve3 down")
    await site.do(sim="storage tank@pve2 fill 100%")
    await site.approve()
    assert "first copy to pve2 has failed" in (await site.holds("backoff")).message
    assert site.state() is None
    await site.do(sim="storage tank@pve2 fill 1%")
    assert "pve3 is offline" in (await site.holds("node-offline")).message
    assert (site.allowed(), site.state()) == ("pve1,pve2", "started")
    assert "run replication/10000-0 again" in site.text


@on_site(db=PLAIN)
async def test_job_resource_and_rule_of_others_are_adopted_after_approvals(site):
    await site.green()
    await site.do(hand="POST /cluster/replication id=10000-7 type=local target=pve2")
    await site.do(hand="POST /cluster/ha/resources sid=vm:10000 comment=mine")
    await site.do(hand=f"{RULE} resources=vm:10000 nodes=pve1 strict=1")
    await site.do(write={"db.yaml": DB})
    for subject in ("ha/vm:10000", "ha-rule/mine", "replication/10000-7"):
        await site.until(lambda: site.last.plan.awaiting_approval)
        assert [one.action.subject for one in site.last.plan.awaiting_approval] == [subject]
        await site.approve()
    await site.green()
    assert site.ha.of(10000).options["comment"] == "mine [qlop/v1 clinic ha/vm:10000]"
    assert site.targets() == ["pve2", "pve3"]
    await site.until(lambda: site.ha.rules["mine"]["nodes"] == ALL, limit=150)  # pve2 was late.


@on_site(db=PLAIN)
async def test_shared_rule_of_others_is_used_only_if_it_is_safe(site):
    await site.green()
    await site.do(hand="POST /nodes/pve1/qemu vmid=500")
    await asyncio.sleep(10)
    for vmid in (500, 10000):
        await site.do(hand=f"POST /cluster/ha/resources sid=vm:{vmid}")
    await site.do(hand=f"{RULE} resources=vm:500,vm:10000 nodes=pve1,pve3 strict=1")
    await site.do(write={"db.yaml": DB})
    await site.protected()
    assert list(site.ha.rules) == ["mine"]
    await site.edit("preferred: [pve1]", "nodes: [pve1, pve2]")
    assert "--resources vm:500`" in (await site.holds("not-ours")).remedy
    assert site.targets() == ["pve2", "pve3"]
