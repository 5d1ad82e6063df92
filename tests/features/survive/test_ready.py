"""`ready` ends when a failover would fail, and returns after the remedy."""

import asyncio
import re
from pathlib import Path

import pytest

from tests.laws.availability.promise_site import SNIPPET, Case, play
from tests.simulated import node_commands

pytestmark = pytest.mark.slow  # plays stories

TWO = {"nodes": 2, "qdevice": True}


@pytest.mark.parametrize(
    ("accident", "more", "state", "said", "repair"),
    [
        ("disarm-freeze", {}, "broken", "is disarmed", ""),
        ("disarm-ignore", {}, "broken", "is disarmed", ""),
        ("manager", {}, "broken", "start pve-ha-crm", "crm up"),
        ("own-lrm", {}, "broken", "pve-ha-lrm` on pve1", "node pve1 lrm up"),
        ("other-lrm", {}, "broken", "pve-ha-lrm` on pve2", "node pve2 lrm up"),
        ("dead-qdevice", TWO, "broken", "Connect failed", "qdevice up"),
        ("dead-qdevice", {"qdevice": True}, "broken", "Connect failed", "qdevice up"),
        ("no-qdevice", TWO, "broken", "no third vote", "qdevice up"),
        ("blind", {}, "unknown", "could not be read", "faults clear"),
    ],
)
def test_guest_is_not_ready_until_pve_ha_could_recover_it(accident, more, state, said, repair):
    case = Case(accidents=(accident,), **more)

    async def course(site):
        assert site.outlook().state.value == state
        assert said in site.said()
        await site.do(sim=repair or f"root pve1 {site.said().split('`')[1]}")
        await site.until(lambda: site.said().startswith("ready"), limit=150)
        assert await site.cut_power(case) == 1

    play(case, course)


def test_ha_service_of_a_node_that_has_just_started_is_not_called_broken():
    async def course(site):
        await site.do(sim="node pve2 down")
        await site.after(120)
        await site.do(sim="node pve2 up")
        await site.do(sim="node pve2 lrm down")
        await site.after(90)
        assert "of pve2 does not report. After a boot of pve2, wait two minutes." in site.said()

    play(Case(), course)


def test_dead_node_needs_a_person_while_pve_ha_is_disarmed():
    async def course(site):
        await site.do(sim="node pve1 down")
        assert "arm-ha" in (await site.held("node-offline", "db")).remedy

    play(Case(accidents=("disarm-ignore",)), course)


@pytest.mark.parametrize("tie", ["snippet", "hook", "cpu", "kvm", "cores"])
def test_node_that_cannot_start_the_guest_leaves_the_rule(tie):
    case = Case(ties=((tie, "pve2"),), waits_s=30)

    async def course(site):
        assert site.allowed() == "pve1,pve3"
        assert await site.cut_power(case) == 1

    play(case, course)


def test_snippet_of_one_node_holds_the_protection_and_the_drain():
    async def course(site):
        assert site.said().startswith("broken: If pve1 dies now, db stays down.")
        assert f"pve2 lacks the file {SNIPPET}" in site.hold("survive/db").message
        assert SNIPPET in site.last.status.node_failures[0].unplaced[0].message
        await site.do(order="drain pve1 1m")
        assert f"`pvesm path {SNIPPET}`" in (await site.held("drain", "db")).remedy

    play(Case(ties=(("snippet", "pve2 pve3"),), waits_s=0), course)


def test_node_that_loses_a_snippet_keeps_its_copy():
    async def course(site):
        assert (site.allowed(), site.targets()) == ("pve1,pve3", ["pve2", "pve3"])

    play(Case(storage="tank", ties=(("snippet", ""),), accidents=("lost-snippet",)), course)


def test_hidden_snippet_is_unknown_until_the_command_of_the_manual_has_run():
    manual = (Path(__file__).parents[3] / "docs/nodes.md").read_text()

    async def course(site):
        assert site.said().startswith("unknown")
        assert "Datastore.Allocate on /storage/local" in site.said()
        node_commands.run(site.cluster, re.search("`(pveum role add QlopSnip.*)`", manual)[1])
        await site.until(lambda: site.said().startswith("ready"), limit=150)
        assert site.outlook().targets == ("pve3",)

    play(Case(ties=(("snippet", "pve2"),), is_root=False, waits_s=0), course)


def test_failover_avoids_a_device_in_use():
    case = Case(ties=(("device", ""),), accidents=("rival",), waits_s=60)

    async def course(site):
        assert site.allowed() == "pve1:1,pve2,pve3:1"
        assert await site.cut_power(case) == 1

    play(case, course)


def test_two_guests_of_a_node_cannot_both_get_the_last_device():
    async def course(site):
        assert all(site.said(name).startswith("broken") for name in ("db", "web"))
        assert len(site.last.status.node_failures[0].unplaced) == 1

    play(Case(guests=("db", "web"), ties=(("device", "pve3"),), waits_s=0), course)


@pytest.mark.parametrize("version", ["8.4.5", "9.1.5"])
def test_failover_takes_the_fresh_copy_and_the_guest_does_not_move_back(version):
    case = Case(storage="tank", version=version, waits_s=0, qlop_dies_too=False)

    async def course(site):
        site.ha.rule_edits_need_resources = True
        await site.do(sim="storage tank@pve2 fill 100%")
        await site.after(330)
        assert site.allowed() == "pve1:1,pve2,pve3:1"
        assert site.said().startswith("late: If pve1 dies now, db starts on pve3 and")
        assert await site.cut_power(case) == 1
        assert site.cluster.world.truth.failovers[0].lost_s < 120
        await site.do(sim="storage tank@pve2 fill 1%")
        await site.do(sim="node pve1 up")
        await site.until(lambda: site.said().startswith("ready") and ":" not in site.allowed())
        assert not [one for one in site.cluster.world.tasks.values() if one.type == "qmigrate"]

    play(case, course)


def test_late_copy_leaves_the_rule_where_pve_allows_no_priorities():
    async def course(site):
        rule = "rule=apart type=resource-affinity affinity=negative resources=vm:500,vm:10000"
        await site.do(hand="POST /nodes/pve4/qemu vmid=500")
        await asyncio.sleep(5)
        await site.do(hand="POST /cluster/ha/resources sid=vm:500")
        await site.do(hand=f"POST /cluster/ha/rules {rule}")
        await site.do(sim="storage tank@pve2 fill 100%")
        await site.after(330)
        assert (site.allowed(), site.outlook().state.value) == ("pve1,pve3", "late")

    play(Case(nodes=4, storage="tank", waits_s=0), course)


def test_removed_line_is_remembered_after_a_lost_quorum():
    async def course(site):
        await site.edit(', "survive": {"maxDataLoss": "5m"}, "ha": {"maxRelocate": 0}', "")
        await site.holds("approval")
        await site.do(sim="quorum lose")
        await site.after(0)
        await site.do(sim="quorum restore")
        await site.after(60)
        assert [one.action.subject for one in site.last.plan.awaiting_approval] == ["ha/vm:10000"]

    play(Case(waits_s=0), course)


def test_memory_that_is_no_multiple_of_the_huge_pages_is_not_written():
    async def course(site):
        await site.edit('"2GiB"', '"2560MiB"')
        await site.after(60)
        assert site.guest(10000).config["memory"] == "2048"
        assert "memory" not in site.guest(10000).pending
        assert "multiple of 1GiB" in site.hold("db").remedy

    play(Case(ties=(("pages", ""),), waits_s=30), course)
