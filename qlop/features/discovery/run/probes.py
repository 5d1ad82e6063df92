"""Try the ports of the targets, a few at a time for each address."""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from qlop.features.discovery.plan import proposals, targets
from qlop.features.discovery.plan.proposals import Tried
from qlop.model.features.discovery import Probed, Proposal, Remark, Target
from qlop.model.guest.health import Answer, NetworkCheck, Reply
from qlop.ports import Prober
from qlop.system import silence

AT_ONE_ADDRESS = 6
"""If an address drops all packets, its ports take three rounds of five seconds."""
AT_ONCE = 256
"""A process may usually have 1024 open files."""


async def probe(prober: Prober, chosen: Sequence[Target]) -> Probed:
    """Return the checks that the targets pass now."""
    results = await asyncio.gather(*map(_Probes(prober).of_target, chosen))
    remarks = tuple(remark for _, own in results for remark in own)
    return Probed(proposals=tuple(proposal for proposal, _ in results), remarks=remarks)


class _Probes:
    def __init__(self, prober: Prober) -> None:
        self._prober = prober
        self._all = asyncio.Semaphore(AT_ONCE)
        self._at = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(AT_ONE_ADDRESS))

    async def of_target(self, target: Target) -> tuple[Proposal, list[Remark]]:
        cards: dict[str, list[str]] = {}
        for place in target.places:
            cards.setdefault(place.card, []).append(place.address)
        work = (
            self._strictest(addresses, [replace(check, card=card) for check in forms])
            for card, addresses in cards.items()
            for forms in targets.trials(target)
            if forms[0] not in target.carried or forms[0].card == card
        )
        return proposals.judged(target, await asyncio.gather(*work))

    async def _strictest(self, addresses: Sequence[str], forms: Sequence[NetworkCheck]) -> Tried:
        """Return the first form that passes. A port that fails the last form gets only that one."""
        tolerant = await self._try(addresses, forms[-1])
        if not tolerant.passes:
            return tolerant
        for check in forms[:-1]:
            if (tried := await self._try(addresses, check)).passes:
                return tried
        return tolerant

    async def _try(self, addresses: Sequence[str], check: NetworkCheck) -> Tried:
        answers = await asyncio.gather(*(self._ask(address, check) for address in addresses))
        return Tried(check=check, answers=tuple(answers))

    async def _ask(self, address: str, check: NetworkCheck) -> Answer:
        async with self._at[address], self._all:
            try:
                async with silence.timeout(check.timeout.total_seconds()):
                    return await self._prober.probe(address, check)
            except TimeoutError:
                return Answer(reply=Reply.SILENT, text=f"{address} does not answer")
