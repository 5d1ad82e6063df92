"""A read in a VM that boots costs a cycle no time, and the first answer of its agent is reported."""

import asyncio

import pytest

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.reads.booting_agents import BOOT_MAX, BootingAgents
from qlop.model.action.verb import Verb
from qlop.model.history.records import History
from qlop.ports import ErrorKind, PortError, PveCall
from qlop.upkeep.background import in_background
from tests import builders as b
from tests import virtual_time
from tests.virtual_time import VirtualClock, now_s

READ = read_calls.agent_file(b.PVE1, b.WEB_VMID, "/etc/app.conf")


class SlowBoot:
    """PVE with an agent that answers after ``boot_s``."""

    def __init__(self, boot_s: float) -> None:
        self.boot_s = boot_s

    async def call(self, _call: PveCall) -> str:
        if now_s() < self.boot_s:
            await asyncio.sleep(3)
            raise PortError(ErrorKind.CONFLICT, "QEMU guest agent is not running")
        return "answer"


@pytest.mark.parametrize(
    ("boot_s", "earliest_s"), [(0.5, 1), (20, 20), (999, BOOT_MAX.total_seconds())]
)
def test_wait_ends_soon_after_the_boot_or_at_its_limit(boot_s: float, earliest_s: float) -> None:
    async def main() -> None:
        ends: list[float] = []
        agents = BootingAgents(
            SlowBoot(boot_s), VirtualClock(), History, lambda _: ends.append(now_s())
        )
        async with in_background(agents.run()):
            agents.note_end(b.intended(Verb.START))
            for _ in range(2):
                with pytest.raises(PortError, match="just started"):
                    await agents.call(READ)
            assert now_s() == 0
            await asyncio.sleep(1000)

            assert await agents.call(READ) == "answer"
        (end_s,) = ends
        assert earliest_s <= end_s <= earliest_s + 7

    virtual_time.run(main())


def test_restart_of_a_unit_delays_no_read() -> None:
    async def main() -> None:
        agents = BootingAgents(SlowBoot(0), VirtualClock(), History, print)
        agents.note_end(b.intended(Verb.RESTART_UNIT))

        assert await agents.call(READ) == "answer"

    virtual_time.run(main())
