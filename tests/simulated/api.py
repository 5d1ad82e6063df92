"""Call the simulated cluster through the port ``PveApi``, in virtual time.

    api = InProcessApi(cluster, clock)
    rows = await api.call(PveCall(method=Method.GET, route="/cluster/resources"))

The time that a call takes (three seconds for a 401, a hanging agent, a lock) passes on the given
clock. The cluster uses the same clock.
"""

import sys
from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from urllib.parse import unquote

from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN
from pvesim.lab import LOCK_POLL_S
from pvesim.messages import SimRequest, SimResponse
from qlop.adapters.system import progress
from qlop.ports import Clock, ErrorKind, Json, PortError, PveCall, port_error

_TIMEOUT_S = 60.0
"""How long a client waits for an answer that does not come."""


class InProcessApi:
    """A ``PveApi`` for a simulated cluster.

    ``token`` is the text after ``PVEAPIToken=``. ``node`` is the contacted node. ``None``: the
    first one that is up. ``calls`` counts the calls by method and route.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        *,
        token: str = DEFAULT_TOKEN,
        node: str | None = None,
    ) -> None:
        self._cluster = cluster
        self._clock = clock
        self._token = token
        self._node = node or ""
        self.calls: dict[str, int] = {}

    async def call(self, call: PveCall) -> Json:
        """Return the ``data`` of the cluster's answer.

        Raises:
            PortError: with the kind that ``port_error`` determines. ``AMBIGUOUS`` if the answer to a change
                is lost, ``TRANSIENT`` if the answer to a read is lost.
        """
        if call.endpoint_of not in {"", self._node}:
            raise PortError(ErrorKind.TRANSIENT, f"no endpoint of {call.endpoint_of} answers")
        name = f"{call.method.value} {call.route}"
        self.calls[name] = self.calls.get(name, 0) + 1
        request = SimRequest(
            method=call.method.value,
            path=unquote(call.path),
            params={
                **_parameters(call.params),
                **{name: [*values] for name, values in call.arrays.items()},
            },
            authorization=f"PVEAPIToken={self._token}",
            node=self._node,
            upload=b"".join(call.upload.parts()) if call.upload else b"",
        )
        with progress.waiting():  # As in the real client.
            response = await self._answer(request)
            if response.lost or response.half:
                await self._sleep(_TIMEOUT_S if response.lost else 0.0)
        if response.lost or response.half:
            kind = ErrorKind.AMBIGUOUS if call.is_mutation else ErrorKind.TRANSIENT
            raise PortError(kind, f"{name}: the answer was lost")
        if response.status == 0:
            raise PortError(ErrorKind.TRANSIENT, f"{name}: connection refused")
        if response.status != 200:
            raise port_error(
                call, status=response.status, reason=response.reason, fields=response.errors
            )
        return response.value()

    async def _answer(self, request: SimRequest) -> SimResponse:
        response = self._handle(request)
        waited_s = 0.0
        while response.blocked:
            await self._sleep(LOCK_POLL_S)
            waited_s += LOCK_POLL_S
            response = self._handle(replace(request, waited_s=waited_s))
        await self._sleep(response.delay_s)
        return response

    def _handle(self, request: SimRequest) -> SimResponse:
        """Pause the tracer of coverage: it slows down the simulator, which is not measured."""
        now, tracer = self._clock.now().timestamp(), sys.gettrace()
        if type(tracer).__name__ != "CTracer":
            return self._cluster.handle(request, now)
        sys.settrace(None)
        try:
            return self._cluster.handle(request, now)
        finally:
            sys.settrace(tracer)

    async def _sleep(self, seconds: float) -> None:
        if seconds > 0:
            await self._clock.sleep(timedelta(seconds=seconds))


def _parameters(params: Mapping[str, str | int | float]) -> dict[str, Json]:
    """Return the parameters as text, as in a form."""
    return {name: str(value) for name, value in params.items()}
