"""One step: a declared state is reached in the simulated cluster, and then nothing changes."""

import asyncio
from dataclasses import replace

import hypothesis
import pytest
from hypothesis import given

from qlop.model.desired.state import DesiredDisk, DesiredGuest
from qlop.model.units import GIB
from qlop.model.verdict import Hold
from tests import builders as b
from tests.laws.support.closed_loop import Simulation, converged, run, settled
from tests.laws.support.guest_strategies import FOUR_GUESTS, SMALL, guest_lists, vm, wanted


async def test_declared_guests_are_created_and_then_nothing_changes() -> None:
    simulation = Simulation(wanted(*FOUR_GUESTS))
    await settled(simulation)

    assert converged(simulation), simulation.last
    assert {name for name in simulation.guests() if " " not in name} == {
        "app",
        "db",
        "mq",
        "web",
    }
    assert await simulation.calls_during() == []


async def test_changes_by_hand_are_reverted() -> None:
    """PVE has no record of a changed container. Only qlop's full check finds the change."""
    simulation = Simulation(wanted(*FOUR_GUESTS))
    await settled(simulation)
    await simulation.edit_by_hand(10000, cores="2", onboot="1")
    await simulation.edit_by_hand(10002, memory="300", onboot="1")
    assert len(await simulation.calls_during(AUDIT_S)) == 2

    assert converged(simulation), simulation.last
    onboot = [one.config.get("onboot") for one in simulation.cluster.world.guests.values()]
    assert onboot.count("1") == 2, "undeclared options are not changed"


AUDIT_S = 900.0


async def test_disk_grows_while_another_property_waits_for_a_reboot() -> None:
    """PVE stores the pending value with the old size, and uses that size after the reboot."""
    running = vm("app", change_policy=b.DEFAULT_CHANGE_POLICY)
    simulation = Simulation(wanted(running))
    await settled(simulation)
    disk = DesiredDisk(slot="scsi0", size_bytes=6 * GIB, properties={"ssd": "1"})
    simulation.desired = wanted(replace(running, disks=(disk,)))
    await settled(simulation)

    config = simulation.cluster.world.guests[10000].config
    assert "size=6G" in config["scsi0"]
    assert await simulation.calls_during() == []


async def test_removed_guests_are_destroyed() -> None:
    simulation = Simulation(wanted(*FOUR_GUESTS))
    await settled(simulation)
    simulation.desired = wanted(*FOUR_GUESTS[:2])
    await settled(simulation)

    assert {name for name in simulation.guests() if " " not in name} == {"app", "db"}
    assert await simulation.calls_during() == []


@pytest.mark.slow  # creates the guests once for every record of its journal
@pytest.mark.timeout(120)
def test_daemon_killed_after_any_record_reaches_the_same_state() -> None:
    reference = Simulation(wanted(*SMALL))
    run(settled(reference))
    made = sorted(call for _, call in reference.sent)
    assert len(reference.records) > 15

    for cut in range(1, len(reference.records)):
        simulation = Simulation(wanted(*SMALL))

        async def story(simulation: Simulation = simulation, cut: int = cut) -> None:
            assert not await simulation.run(kill_after=cut)
            await asyncio.sleep(3)
            await settled(simulation)

        run(story())
        assert simulation.guests() == reference.guests(), cut
        assert sorted(call for _, call in simulation.sent) == made, cut


@pytest.mark.slow  # creates some lists of guests and changes each into another
@pytest.mark.timeout(120)
@given(guest_lists(), guest_lists())
@hypothesis.settings(max_examples=hypothesis.settings().max_examples * 2 // 5)
def test_any_declared_state_is_reached_from_any_other(
    first: list[DesiredGuest], second: list[DesiredGuest]
) -> None:
    async def story() -> None:
        simulation = Simulation(wanted(*first))
        await settled(simulation)
        assert converged(simulation), simulation.last
        assert await simulation.calls_during() == []
        simulation.desired = wanted(*second)
        await settled(simulation)
        assert await simulation.calls_during() == []

    run(story())


@pytest.mark.parametrize("read_s", [0.4, 1.1, 2.7])
async def test_slow_reads_cause_no_false_holds(read_s: float) -> None:
    """With slow answers, actions end in the middle of observations."""
    simulation = Simulation(wanted(*FOUR_GUESTS), read_s=read_s)
    await settled(simulation)

    assert converged(simulation), simulation.last
    assert {hold for _, hold in simulation.holds} == {Hold.IN_FLIGHT}


async def test_repeatedly_reset_option_is_written_with_backoff() -> None:
    """Something resets an option every second. qlop does not write it in every cycle."""
    simulation = Simulation(wanted(vm("app", options={"name": "app", "onboot": "1"})))
    await settled(simulation)

    async def reset() -> None:
        while True:
            await asyncio.sleep(1)
            await simulation.edit_by_hand(10000, onboot="0")

    async with asyncio.TaskGroup() as group:
        editor = group.create_task(reset())
        sent = await simulation.calls_during(600)
        editor.cancel()

    assert 5 <= len(sent) <= 12
