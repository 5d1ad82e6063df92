"""qlop derives jobs, resources and rules in a safe order, and keeps them."""

import asyncio
import re
from dataclasses import replace

import pytest

from tests.features.survive.plan.site import ALL, DB, LINE, PLAIN, SPEC, on_site
from tests.simulated import node_commands

pytestmark = pytest.mark.slow  # plays stories

PVE_8 = replace(SPEC, nodes=tuple(replace(node, version="8.4.5") for node in SPEC.nodes))
DISK = "size: 8GiB}"
WRITES = (
    "POST /cluster/replication",
    "POST /cluster/ha/resources",
    "POST /cluster/ha/rules",
    "PUT /cluster/ha/resources/{sid}",
    "DELETE /cluster/ha/resources/{sid}",
    "DELETE /cluster/replication/{id}",
)


@on_site(runs_in=10000)
async def test_guest_of_qlop_is_protected_by_the_same_line(site):
    await site.protected()
    assert (site.targets(), site.allowed(), site.state()) == (["pve2", "pve3"], ALL, "started")


@on_site()
async def test_failover_only_ranks_the_dead_node_lower_and_replication_is_mended(site):
    await site.protected()
    before = len(site.sent)
    await site.do(sim="node pve1 down")
    await asyncio.sleep(900)
    assert site.guest(10000).node != "pve1"
    assert site.guest(10000).is_running
    assert site.sent[before:] == ["PUT /cluster/ha/rules/qlop-10000"]
    assert site.allowed() == "pve1,pve2:1,pve3:1"
    await site.do(sim="node pve1 up")
    await asyncio.sleep(240)
    jobs = site.cluster.world.replications.values()
    assert [job.fail_count for job in jobs] == [0, 0]
    assert ("pve1" in site.targets(), site.allowed()) == (True, ALL)


@on_site(db=DB.replace("storage: tank", "storage: nas").replace("cpu:", "power: stopped\n  cpu:"))
async def test_stopped_guest_on_shared_storage_gets_no_jobs_and_stays_stopped(site):
    await site.protected()
    assert (site.targets(), site.allowed(), site.state()) == ([], ALL, "stopped")


@on_site(spec=PVE_8, grants=("HA", "REPLICATION_BEFORE_9"))
async def test_pve_8_gets_a_restricted_group(site):
    await site.protected()
    assert (site.allowed(), site.ha.groups["qlop-10000"]["restricted"]) == (ALL, "1")
    assert site.ha.of(10000).options["group"] == "qlop-10000"
    await site.edit(LINE, "")
    await site.protected()
    assert site.removed() == ["ha", "ha-group", "replication"]


@on_site()
async def test_new_disk_takes_nodes_out_of_the_rule_until_they_have_it_or_for_good(site):
    await site.protected()
    await site.edit(DISK, DISK + "\n    - {slot: scsi1, storage: tank, size: 1GiB}")
    await site.until(lambda: site.allowed() == "pve1")
    await site.until(lambda: site.allowed() == ALL)
    volumes = site.cluster.world.volumes.values()
    assert sum(one.volid == "tank:vm-10000-disk-1" for one in volumes) == 3

    added = "size: 1GiB}"
    await site.edit(
        added, added + "\n    - {slot: scsi2, storage: tank, size: 1GiB, replicate: false}"
    )
    assert "replicate: false" in (await site.holds("no-storage")).message
    await site.until(lambda: site.allowed() == "pve1")


@on_site()
async def test_node_leaves_the_rule_before_its_job_goes(site):
    await site.protected()
    await site.edit("preferred: [pve1]", "nodes: [pve1, pve2]")
    await site.until(lambda: site.targets() == ["pve2"])
    assert site.allowed() == "pve1,pve2"
    assert site.text.index("edit ha-rule/") < site.text.index("remove replication/")


@on_site()
async def test_changes_by_hand_are_corrected(site):
    await site.protected()
    await site.do(hand="PUT /cluster/replication/10000-0 disable=1 schedule=*/30")
    await site.do(hand="PUT /cluster/ha/rules/qlop-10000 type=node-affinity disable=1 strict=0")
    await asyncio.sleep(150)
    job, rule = site.cluster.world.replications["10000-0"], site.ha.rules["qlop-10000"]
    assert (job.options.get("disable"), job.options["schedule"]) == (None, "*/1")
    assert (rule.get("disable"), rule["strict"]) == (None, "1")
    await site.do(hand="PUT /cluster/ha/resources/vm:10000 state=ignored")
    await site.holds("ha-managed")
    assert site.state() == "ignored"


@on_site()
async def test_removed_line_needs_one_approval_and_a_truncated_manifest_changes_nothing(site):
    await site.protected()
    await site.do(cut={"db.yaml": DB.index(LINE)})
    await site.holds("approval")
    await asyncio.sleep(600)
    assert (site.removed(), site.state()) == ([], "started")
    await site.approve()
    await site.until(lambda: not site.targets())
    assert site.removed() == ["ha", "replication"]
    assert (site.ha.rules, site.guest(10000).is_running) == ({}, True)


@on_site(db=DB.replace(LINE, "replication: {every: 2h, nodes: [pve1, pve3], rate: 5}"))
async def test_replication_alone_adds_no_resource_and_asks_before_its_end(site):
    await site.until(lambda: site.targets() == ["pve3"])
    options = site.cluster.world.replications["10000-0"].options
    assert (options["schedule"], options["rate"], site.state()) == ("*/2:00", "5", None)
    await site.do(write={"db.yaml": PLAIN})
    await site.approve()
    await site.until(lambda: not site.targets())


@on_site()
async def test_jobs_stay_while_ha_relies_on_them(site):
    await site.protected()
    await site.edit(LINE, "ha: {maxRestart: 3}")
    assert "are kept" in (await site.holds("ha-managed")).message
    assert (site.allowed(), site.ha.of(10000).options["max_restart"]) == (ALL, "3")


@on_site(db=DB.replace("cpu:", "replicas: 2\n  cpu:").replace("preferred: [pve1]", "spread: true"))
async def test_replicas_are_kept_apart_only_while_a_node_is_left_over(site):
    await site.protected()
    await site.until(lambda: "qlop-apart-db" in site.ha.rules)
    assert site.ha.rules["qlop-apart-db"]["resources"] == "vm:10000,vm:10001"
    await site.edit("replicas: 2", "replicas: 3")
    await site.until(
        lambda: site.state(10002) == "started" and "qlop-apart-db" not in site.ha.rules
    )


@on_site()
async def test_suspended_guest_keeps_its_objects_unchanged(site):
    await site.protected()
    await site.do(order="suspend db 1h")
    await site.edit("5m", "1h")
    await site.holds("suspended")
    assert site.cluster.world.replications["10000-0"].options["schedule"] == "*/1"


@on_site(db=DB.replace("cpu:", "vmid: 10000\n  cpu:"))
async def test_released_guest_stays_protected_without_marks(site):
    await site.protected()
    await site.do(order="release db 1h")
    await asyncio.sleep(120)
    jobs = [job.options for job in site.cluster.world.replications.values()]
    objects = [*jobs, site.ha.rules["qlop-10000"], site.ha.of(10000).options]
    assert ["[qlop/" in one.get("comment", "") for one in objects] == [False] * 4


@on_site()
async def test_removed_guest_that_keeps_running_stays_protected(site):
    await site.protected()
    await site.do(
        write={"web.yaml": PLAIN.replace("name: db", "name: web").replace("2GiB", "1GiB")}
    )
    await asyncio.sleep(120)
    await site.do(delete="db.yaml")
    await asyncio.sleep(900)
    assert (site.removed(), site.state()) == ([], "started")


@on_site(db=DB.replace("cpu:", "vmid: 10000\n  guestName: db\n  cpu:"))
async def test_guest_that_lost_its_notes_keeps_the_marks_of_its_objects(site):
    await site.protected()
    before = len(site.sent)
    await site.do(hand="PUT /nodes/pve1/qemu/10000/config description=hello")
    await asyncio.sleep(600)
    assert site.sent[before:] == []


@on_site()
async def test_unreadable_lists_hold_the_protection(site):
    await site.do(sim="fault 5xx route='GET /cluster/ha/rules' times=all")
    await site.holds("observation-incomplete")
    await asyncio.sleep(300)
    assert site.targets() == []
    await site.do(sim="faults clear")
    await site.protected()


@on_site()
async def test_vanished_guest_leaves_ha_and_keeps_its_copies(site):
    await site.protected()
    del site.cluster.world.guests[10000]
    await site.until(lambda: not site.targets() and not site.ha.services)
    volumes = site.cluster.world.volumes.values()
    assert sum(one.volid == "tank:vm-10000-disk-0" for one in volumes) == 3


@on_site()
async def test_idle_cycles_ask_pve_ha_and_each_node_with_jobs_once_a_minute(site):
    await site.protected()
    await asyncio.sleep(120)
    calls = await _calls_during(site, 600)
    paths = {
        path for path in calls if re.search("replication|/ha/|/cluster/config|/network", path)
    }
    of_ha = {f"/cluster/ha/{path}" for path in ("status/current", "rules", "resources")}
    assert paths == {"/nodes/pve1/replication", *of_ha}
    assert all(8 <= calls.count(path) <= 10 for path in paths)


@on_site(db=PLAIN)
async def test_idle_cycles_of_other_clusters_ask_nothing(site):
    await site.green()
    await asyncio.sleep(60)
    calls = await _calls_during(site, 600)
    assert calls
    assert not [path for path in calls if "replication" in path or "/ha/" in path]


async def _calls_during(site, seconds):
    calls, api = [], site.environment.api
    send = api.call

    async def call(one):
        calls.append(one.path)
        return await send(one)

    api.call = call
    await asyncio.sleep(seconds)
    return list(calls)


@pytest.mark.parametrize("effect", ["lose-answer", "5xx"])
@pytest.mark.parametrize("routes", [*zip(WRITES), WRITES], ids=[*WRITES, "all"])
@on_site()
async def test_protection_is_added_and_removed_after_faults(site, effect, routes):
    async def until(condition):
        while not condition():
            await site.until(lambda: condition() or site.last.plan.awaiting_approval)
            if not condition():
                await site.approve()

    for route in routes:
        await site.do(sim=f"fault {effect} route='{route}'")
    faults = [*site.cluster.world.faults]
    await until(lambda: site.state() == "started" and site.is_green)
    assert (site.targets(), site.allowed()) == (["pve2", "pve3"], ALL)
    await site.edit(LINE, "")
    await until(lambda: not site.targets())
    assert (site.ha.rules, site.state()) == ({}, None)
    await asyncio.sleep(60)
    assert [one.hits for one in faults] == [1] * len(routes)
    assert "action-failed" in site.text or "lost" in site.text or "unknown" in site.text, site.text


@pytest.mark.parametrize("moment", ["sending", "sent"])
@pytest.mark.parametrize("verbs", ["add", "edit", "add edit"])
@on_site()
async def test_protection_is_complete_after_kills(site, verbs, moment):
    for verb in verbs.split():
        await site.do(kill_when=f"{verb} {moment}")
    await site.protected()
    assert site.environment.kill_points == []
    assert (site.targets(), site.allowed(), site.state()) == (["pve2", "pve3"], ALL, "started")


@on_site(
    spec=PVE_8,
    grants=("HA", "REPLICATION_BEFORE_9"),
    db=DB.replace("cpu:", "cloudInit: {user: admin}\n  cpu:"),
)
async def test_move_back_after_a_failover_keeps_the_cloud_init_drive_on_pve_8(site):
    await site.protected()
    drive = site.guest(10000).config["ide2"]
    await site.do(sim="node pve1 down")
    await site.until(lambda: site.guest(10000).node != "pve1")
    await site.do(sim="node pve1 up")
    await asyncio.sleep(300)
    await site.do(order="drain pve3 1m")
    await asyncio.sleep(10)
    await site.do(order="drain pve2 1m")

    await site.until(lambda: "pve1 has an old cloud-init drive" in site.text)
    node_commands.run(site.cluster, "pvesm free tank:vm-10000-cloudinit", "pve1")
    await site.until(lambda: site.guest(10000).node == "pve1")

    assert site.guest(10000).config["ide2"] == drive


@on_site()
async def test_copies_stay_while_pve_does_not_list_the_storage(site):
    await site.protected()
    before = len(site.sent)

    await site.do(hand="PUT /storage/tank disable=1")
    await asyncio.sleep(120)

    assert site.sent[before:] == []
    assert "storage tank" in (await site.holds("no-storage")).message
    await site.do(hand="PUT /storage/tank disable=0")
    await site.green()
    assert site.targets() == ["pve2", "pve3"]


@on_site()
async def test_hold_of_an_unlisted_storage_says_that_pve_ha_ignores_the_guest(site):
    await site.protected()
    await site.do(hand="PUT /storage/tank disable=1")
    await asyncio.sleep(60)
    assert "stays down" not in (await site.holds("no-storage")).message

    await site.edit(LINE, f"{LINE}\n  power: stopped")
    await site.approve()
    await asyncio.sleep(200)

    assert site.state() == "ignored"
    assert "stays down if its node fails" in (await site.holds("no-storage")).message
