"""Find the service of PVE that does not work on an online node.

Each call for a node needs its pveproxy, and a ``protected`` one also its pvedaemon
(``rest_handler``, PVE/HTTPServer.pm). Only pvestatd reports to the list of the cluster.
"""

import asyncio
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from qlop.features.oversight.run.node_memory import NodeMemory
from qlop.features.oversight.run.stop_reads import TIMEOUT_S
from qlop.model.ids import NodeName
from qlop.model.observed.node import ObservedNode
from qlop.model.observed.state import Observed
from qlop.ports import NOT_CONNECTED, PortError, PveApi, PveCall
from qlop.pve.calls import oversight, read_calls

EVERY = timedelta(minutes=1)
IN_DOUBT_EVERY = timedelta(seconds=20)
DEAD_AFTER = timedelta(minutes=2)
"""An upgrade or a boot starts the services in less time."""


@dataclass(slots=True)
class ServiceWatch:
    """A service stays dead until it has answered."""

    api: PveApi
    memory: NodeMemory
    _asked_at: dict[NodeName, datetime] = field(default_factory=dict)
    _silent_since: dict[NodeName, datetime] = field(default_factory=dict)

    async def read_due(self, observed: Observed, now: datetime) -> None:
        """Ask the nodes whose turn it is."""
        for name, node in observed.nodes.items():
            if not node.online:
                self._silent_since.pop(name, None)
                continue
            is_in_doubt = name in self._silent_since or not observed.complete
            pause = IN_DOUBT_EVERY if is_in_doubt else EVERY
            if name not in self._asked_at or now - self._asked_at[name] >= pause:
                self._asked_at[name] = now
                self._note(name, await self._silent_service(node), now)

    def _note(self, name: NodeName, service: str | None, now: datetime) -> None:
        if not service:
            self._silent_since.pop(name, None)
        seen = self.memory.nodes.get(name)
        if service is None or seen is None:
            return
        seen.silent_service = service
        if not service:
            seen.is_service_dead = False
            seen.silent_since = None
        elif now - self._silent_since.setdefault(name, now) >= DEAD_AFTER:
            seen.is_service_dead = True
            seen.silent_since = seen.silent_since or self._silent_since[name]

    async def _silent_service(self, node: ObservedNode) -> str | None:
        """Return the service, empty if all work, None if qlop does not reach the cluster."""
        if await self._answers(oversight.through_pvedaemon(node.name)):
            return "" if node.has_report else "pvestatd"
        if await self._answers(read_calls.node_time(node.name)):
            return "pvedaemon"
        if await self._answers(read_calls.version()):
            return "pveproxy"
        return None

    async def _answers(self, call: PveCall) -> bool:
        """Return whether a call has arrived. From 595, errors are those of the way to a service."""
        try:
            async with asyncio.timeout(TIMEOUT_S):
                await self.api.call(call)
        except PortError as error:
            return error.status is not None and error.status < NOT_CONNECTED
        except TimeoutError:
            return False
        return True
