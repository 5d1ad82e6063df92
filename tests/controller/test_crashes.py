"""With default settings, a crashed guest is started within seconds, and waiting needs few calls."""

import asyncio

import pytest

from qlop.ports import ErrorKind, PortError
from tests.controller.adopted_site import FIRST, AdoptedSite

LIST = "/nodes/{node}/qemu"


@pytest.mark.parametrize(("vms", "containers", "longest_s"), [(9, 1, 10), (3, 3, 20)])
async def test_crashed_guest_is_started_soon(vms, containers, longest_s):
    site = AdoptedSite(vms, containers)
    async with site.running():
        await asyncio.sleep(60)
        assert await site.idle_calls(minutes=4) <= 50
        seconds = [await site.reaction_s(vmid) for vmid in site.vmids]

    assert max(seconds[:vms]) <= 10
    assert max(seconds) <= longest_s


@pytest.mark.parametrize("fault", ["hangs", "denied", "invalid"])
async def test_failing_list_is_asked_rarely_and_hides_no_crash(fault):
    failed = []

    class Site(AdoptedSite):
        async def call(self, call):
            if call.route != LIST or call.at["node"] != "pve3":
                return await super().call(call)
            failed.append(call)
            if fault == "denied":
                raise PortError(ErrorKind.DENIED, "no")
            return await asyncio.sleep(600 if fault == "hangs" else 0, "text")

    site = Site(3)
    async with site.running():
        await asyncio.sleep(60)
        assert await site.reaction_s(FIRST) <= 45
        assert await site.reaction_s(FIRST + 1) <= 10

    assert len(failed) == 2  # The pause doubles.


async def test_guest_that_is_stopped_for_a_moment_is_not_started():
    site = AdoptedSite(1)
    async with site.running():
        await asyncio.sleep(15.9)
        site.events.clear()
        site.do(f"guest {FIRST} crash")
        cycles = len(site.results)
        await asyncio.sleep(1)
        site.do(f"guest {FIRST} start")
        await asyncio.sleep(5)

    assert len(site.results) > cycles
    assert site.started() == []
