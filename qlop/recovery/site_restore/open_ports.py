"""Find out whether a machine has an address, without sending it any data.

The machine is unknown, and the path or a header of a health check may be secret. So qlop only
opens a connection. This also finds a server that hangs.
"""

import asyncio
from collections.abc import Iterable, Mapping
from typing import Final

from qlop.adapters.system import silence
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.guest.health import Answer, Check, NetworkCheck, Reply, TcpCheck, check_text
from qlop.model.value_class import value_class
from qlop.ports import Prober

CONNECTIONS_MAX: Final = 512
"""Half of the usual limit of open files."""
OTHER_SITE_S: Final = 5.0

Answers = Mapping[tuple[str, int], Answer]
"""The result for each address and port."""


@value_class
class Target:
    """A node or a guest, and where it would accept connections."""

    name: str
    addresses: tuple[str, ...]
    ports: tuple[int, ...]

    @property
    def places(self) -> list[tuple[str, int]]:
        """Return each address with each port."""
        return [(address, port) for address in self.addresses for port in self.ports]


def ports_of(checks: Iterable[Check]) -> tuple[int, ...]:
    """Return the ports of the health checks that use the network."""
    return tuple(dict.fromkeys(one.port for one in checks if isinstance(one, NetworkCheck)))


async def connect(prober: Prober, targets: Iterable[Target], timeout_s: float) -> Answers:
    """Try all ports of the targets at the same time."""
    limit = asyncio.Semaphore(CONNECTIONS_MAX)

    async def answer(address: str, port: int) -> Answer:
        try:
            async with limit, silence.timeout(timeout_s):
                return await prober.probe(address, TcpCheck(port=port))
        except TimeoutError:
            return Answer(reply=Reply.SILENT)

    places = dict.fromkeys(place for target in targets for place in target.places)
    return dict(zip(places, await asyncio.gather(*(answer(*one) for one in places)), strict=True))


def accepted(target: Target, answers: Answers) -> dict[str, str]:
    """Return a sentence for each address of a target that has accepted a connection."""
    found: dict[str, str] = {}
    for address, port in target.places:
        if answers[address, port].reply is Reply.GOOD:
            check = check_text(TcpCheck(port=port))
            found.setdefault(address, f"{address}, the address of {target.name}, answers {check}.")
    return found


async def of_missing_guests(
    desired: Desired, missing: Iterable[DesiredGuest], prober: Prober
) -> list[str]:
    """Return a sentence for each missing guest whose address answers on a port of its checks."""
    targets = [
        Target(
            name=want.name,
            addresses=(address,),
            ports=ports_of(desired.services[want.service].all_checks),
        )
        for want in missing
        if (address := static_address(want))
    ]
    answers = await connect(prober, targets, OTHER_SITE_S)
    return [sentence for one in targets for sentence in accepted(one, answers).values()]
