"""Try the ports of the targets, a few at a time for each address."""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from qlop.features.discovery.plan import proposals, targets, web_servers
from qlop.features.discovery.plan.ports import takes_host
from qlop.features.discovery.plan.proposals import Tried
from qlop.model.features.discovery import Probed, Proposal, Remark, Target
from qlop.model.guest.health import Answer, HttpCheck, NetworkCheck, Reply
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
            self._of_port(addresses, [replace(check, card=card) for check in forms], target)
            for card, addresses in cards.items()
            for forms in targets.trials(target)
            if forms[0] not in target.carried or forms[0].card == card
        )
        return proposals.judged(target, await asyncio.gather(*work))

    async def _of_port(
        self, addresses: Sequence[str], forms: Sequence[NetworkCheck], target: Target
    ) -> Tried:
        """Return the first form that passes. A port that fails the last form gets only that one."""
        last = forms[-1]
        if isinstance(last, HttpCheck) and last not in target.carried:
            tolerant = await self._of_web_server(addresses, last)
        else:
            tolerant = await self._try(addresses, last)
        if tolerant.passes and forms[1:] and takes_host(tolerant.check):
            verified = await self._try(addresses, replace(tolerant.check, verify=True))
            return verified if verified.passes else tolerant
        return tolerant

    async def _of_web_server(self, addresses: Sequence[str], check: HttpCheck) -> Tried:
        """Return the check with the statuses that fit. A status that gets banned is caused once."""
        strict = web_servers.for_page(check)
        tried = await self._try(addresses, strict)
        if tried.passes:
            for text in web_servers.DEFAULT_PAGES:
                if (await self._try(addresses, replace(strict, contains=text))).passes:
                    return replace(tried, check=web_servers.for_server(check))
            return replace(tried, check=check)
        if all(web_servers.is_harmless(strict, answer) for answer in tried.answers):
            return await self._try(addresses, web_servers.for_server(check))
        return tried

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
