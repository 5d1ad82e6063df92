"""Ask an offline node and its guests whether they still run."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_members import Members, parse_members
from qlop.adapters.settings.settings import Settings
from qlop.adapters.settings.values import Address
from qlop.adapters.system import silence
from qlop.cycle.observer.health.confined import network_prober
from qlop.daemon.wiring import reading
from qlop.model.guest.health import Answer, Reply
from qlop.model.ids import NodeName, VmId
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.ports import PortError
from qlop.recovery.site_restore import life_signs, open_ports
from qlop.recovery.site_restore.life_signs import Signs
from qlop.recovery.site_restore.open_ports import Answers, Target
from qlop.watch.oversight.run.node_memory import NodeMemory, SeenNode
from qlop.watch.oversight.run.node_services import ServiceWatch

__all__ = ["Signs", "ask", "failed_service"]

STATUS_S: Final = 3.0
CONNECT_S: Final = 2.0
"""Linux repeats a lost first packet after one second."""


def ask(
    settings: Settings,
    inputs: PlanInput,
    node: NodeName,
    moved: Collection[VmId] = (),
    *,
    reused: Collection[str] = (),
) -> Signs:
    """Return the signs of life of a node and of its guests.

    ``moved`` are the guests whose configurations have left the node. ``reused`` are the addresses
    that other machines have now, as a person says.
    """
    guests = life_signs.guest_targets(inputs, node, moved, reused)
    return asyncio.run(_ask(settings, node, guests, reused))


def failed_service(settings: Settings, inputs: PlanInput, node: NodeName) -> str:
    """Return the service that the daemon's alarm would name for an offline node, empty if none."""
    listed = inputs.observed.nodes.get(node)
    if listed is None or listed.online:
        return ""
    seen = SeenNode()

    async def judge() -> None:
        with reading.open_api(settings, None) as api:
            watch = ServiceWatch(api, NodeMemory(nodes={node: seen}))
            await watch.read_due(replace(inputs.observed, nodes={node: listed}), inputs.now)

    asyncio.run(judge())
    return seen.silent_service


async def _ask(
    settings: Settings, node: NodeName, guests: Sequence[Target], reused: Collection[str]
) -> Signs:
    of_guests = asyncio.create_task(_connect(settings, guests))
    endpoints = settings.api.endpoints
    found = await asyncio.gather(*(_status(settings, one) for one in endpoints))
    statuses = dict(zip(endpoints, found, strict=True))
    target = life_signs.node_target(node, statuses, reused)
    answers = {**await _connect(settings, [target]), **await of_guests}
    return life_signs.judge(target, statuses, guests, answers)


async def _status(settings: Settings, endpoint: Address) -> Members | None:
    """Return the status from one endpoint. Its certificate is verified before it gets the token."""
    only = {"endpoints": (endpoint,), "timeout": timedelta(seconds=STATUS_S)}
    single = settings.model_copy(update={"api": settings.api.model_copy(update=only)})
    with reading.open_api(single, None) as api:
        try:
            async with silence.timeout(STATUS_S):
                found = parse_members(await api.call(read_calls.cluster_status()))
        except PortError, TimeoutError:
            return None
    return found.value if isinstance(found, Known) else None


async def _connect(settings: Settings, targets: Sequence[Target]) -> Answers:
    if settings.simulated_mirror and not settings.simulated_network:
        # Real machines may have the addresses of a simulated cluster.
        return {place: Answer(reply=Reply.NOT_SENT) for one in targets for place in one.places}
    return await open_ports.connect(network_prober(settings), targets, CONNECT_S)
