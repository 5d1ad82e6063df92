"""Send each change through a node that has a quorum, and that does not run the guest.

A node that is cut off still accepts an expired token, and stops or resets its guests. Asking for
the quorum is not enough, because qlop can be paused after the answer. But a forwarded request
passes two nodes, and each checks the token. One of them is in the majority.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_resources
from qlop.adapters.pve.reads import live_guest
from qlop.ports import ErrorKind, Json, PortError, PveApi, PveCall

ENDPOINTS_MIN = 3
"""With fewer, the failure of one node would prevent changes on the other."""
ANSWER_S = 5.0


class QuorateApi:
    """The API for a daemon with a standby. Each of ``endpoints`` talks to one node only."""

    def __init__(
        self, api: PveApi, endpoints: Iterable[PveApi], obstacle: Callable[[], str]
    ) -> None:
        self._api, self._endpoints, self._obstacle = api, deque(endpoints), obstacle

    async def call(self, call: PveCall) -> Json:
        """Send the call. A change that is not sent raises an error with ``is_unsent``."""
        if not call.is_mutation:
            return await self._api.call(call)
        reasons = []
        for endpoint in [*self._endpoints]:
            if reason := await self._objection(endpoint, call):
                reasons.append(reason)
            elif obstacle := self._obstacle():
                raise PortError(ErrorKind.TRANSIENT, obstacle)
            elif call.upload is not None:  # PVE forwards none, so the client chooses its node.
                return await self._api.call(call)
            else:
                return await endpoint.call(call)
        message = f"no node in api.endpoints can forward this change: {'; '.join(reasons)}"
        raise PortError(ErrorKind.TRANSIENT, message)

    async def _objection(self, endpoint: PveApi, call: PveCall) -> str:
        try:
            async with asyncio.timeout(ANSWER_S):
                answer = await endpoint.call(read_calls.cluster_status())
            status = live_guest.value_of(parse_resources.parse_cluster_status(answer))
        except (PortError, TimeoutError) as error:
            self._endpoints.remove(endpoint)
            self._endpoints.append(endpoint)
            return str(error) or "one node does not answer"
        if not status.quorate:
            return f"{status.answered_by} has no quorum"
        if status.answered_by == call.at.get("node") and len(self._endpoints) >= ENDPOINTS_MIN:
            return f"{status.answered_by} is the node of the guest itself"
        return ""
