"""Slow answers do not delay an observation."""

import asyncio
from datetime import timedelta
from typing import override

from qlop.adapters.pve.reads.limits import ObserverLimits
from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import GuestConfig, Observed
from qlop.model.reading import Known, Reading, Unknown
from qlop.ports import Json, PveCall
from tests.cycle.observer.fake_cluster import (
    NO_EXTRAS,
    PVE1,
    PVE2,
    Cluster,
    config_of,
    observed_once,
    observer,
    powers,
)


async def test_guests_that_were_not_read_in_time_are_read_next_time() -> None:
    cluster = Cluster(guests=50)
    cluster.read_s = 1.0
    limits = ObserverLimits(concurrency=2, reading_time=timedelta(seconds=5.5))
    reader = observer(cluster, options=limits)

    first = await reader.observe(NO_EXTRAS)
    await asyncio.sleep(10)
    second = await reader.observe(NO_EXTRAS)

    def known(observed: Observed) -> int:
        return sum(isinstance(guest.config, Known) for guest in observed.guests.values())

    assert (known(first), first.gaps) == (
        10,
        (
            (
                "40 guests could not be read in time (110, 111, 112 and 37 more);"
                " they are read in the next cycle"
            ),
        ),
    )
    assert first.guests[VmId(149)].config == Unknown("not read yet")
    assert known(second) == 30


async def test_slow_reads_continue_after_the_observation() -> None:
    cluster = Cluster(guests=4)
    reader = observer(cluster, options=ObserverLimits(reading_time=timedelta(seconds=15)))
    await reader.observe(NO_EXTRAS)
    cluster.read_s = 16.0
    for vmid in (100, 101):
        cluster.edit(vmid, memory="2048")
        reader.touch(VmId(vmid))

    first = await reader.observe(NO_EXTRAS)
    await asyncio.sleep(15)
    second = await reader.observe(NO_EXTRAS)

    changed = Unknown("it has changed, and is being read again")
    assert [first.guests[VmId(vmid)].config for vmid in (100, 101)] == [changed] * 2
    assert first.gaps == (
        "2 guests could not be read in time (100, 101); they are read in the next cycle",
    )
    assert [config_of(second, vmid).options["memory"] for vmid in (100, 101)] == ["2048"] * 2
    assert second.gaps == ()


async def test_node_that_does_not_answer_does_not_delay_other_nodes() -> None:
    cluster = Cluster(guests=20)
    reader = observer(cluster, options=ObserverLimits(concurrency=2))
    cluster.hung = "pve2"

    first = await reader.observe(NO_EXTRAS)
    second = await reader.observe(NO_EXTRAS)

    def known(observed: Observed) -> set[NodeName]:
        guests = observed.guests.values()
        return {guest.node for guest in guests if isinstance(guest.config, Known)}

    assert len(known(first)) <= 1
    assert known(second) == {PVE1}
    read = [one for one in second.guests.values() if isinstance(one.config, Known)]
    assert len(read) == 10
    cluster.hung = ""
    await asyncio.sleep(60)
    third = await reader.observe(NO_EXTRAS)
    assert known(third) == {PVE1, PVE2}
    assert third.gaps == ()


async def test_power_that_was_not_read_in_time_is_read_next_time() -> None:
    cluster = Cluster(guests=3)
    options = ObserverLimits(concurrency=1, reading_time=timedelta(seconds=3))
    reader = observer(cluster, options=options)
    await reader.observe(NO_EXTRAS)
    cluster.read_s = 2.0
    for vmid in (100, 101, 102):
        cluster.guests[VmId(vmid)].status = {"status": "stopped"}
        reader.touch(VmId(vmid))

    await reader.observe(NO_EXTRAS)
    await asyncio.sleep(10)
    cluster.read_s = 0.0
    seen = await reader.observe(NO_EXTRAS)

    assert powers(seen) == dict.fromkeys((100, 101, 102), Power.STOPPED)


async def test_configuration_is_unknown_until_a_change_was_read() -> None:
    cluster = Cluster(guests=1)
    reader = observer(cluster, options=ObserverLimits(reading_time=timedelta(seconds=3)))
    await reader.observe(NO_EXTRAS)
    cluster.read_s = 5.0
    cluster.edit(100, memory="2048")
    reader.touch(VmId(100))

    seen = await reader.observe(NO_EXTRAS)

    reading: Reading[GuestConfig] = seen.guests[VmId(100)].config
    assert reading == Unknown("it has changed, and is being read again")


async def test_guest_deleted_during_the_observation_is_unknown_until_the_next_list() -> None:
    cluster = Cluster(guests=2)
    reader, _ = await observed_once(cluster)
    gone = cluster.guests[VmId(100)]

    def vanish(call: PveCall) -> None:
        if call.route == "/cluster/log":
            cluster.guests.pop(VmId(100), None)

    reader.touch(VmId(100))
    cluster.before = vanish
    seen = await reader.observe(NO_EXTRAS)
    after = await reader.observe(NO_EXTRAS)

    assert gone.row["vmid"] == 100
    assert isinstance(seen.guests[VmId(100)].config, Unknown)
    assert set(after.guests) == {101}


async def test_read_without_answer_ends_after_its_time_limit() -> None:
    cluster = Cluster(guests=1)
    reader, _ = await observed_once(cluster)
    forever = asyncio.Event()

    class Hanging(Cluster):
        @override
        async def call(self, call: PveCall) -> Json:
            if call.route == "/cluster/status":
                await forever.wait()
            return await cluster.call(call)

    seen = await observer(Hanging()).observe(NO_EXTRAS)

    assert not seen.complete
    assert seen.gaps == (
        "it is unknown whether the cluster has a quorum: /cluster/status: no answer in 60 s",
    )
    assert reader is not None
