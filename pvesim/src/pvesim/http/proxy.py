"""Answer HTTP requests as the proxy of a simulated node: decode, carry out, encode."""

import asyncio
import datetime as dt
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from urllib.parse import unquote

import orjson

from pvesim.accidents import commands
from pvesim.cluster import Cluster
from pvesim.http import form_decoding
from pvesim.http.http import Cut, HttpAnswer, HttpRequest
from pvesim.http.pvedaemon_queue import Daemons
from pvesim.messages import ApiError, ScriptError, SimRequest, SimResponse, extjs
from pvesim.outside import Clock, Json

_LOCK_POLL = dt.timedelta(seconds=0.25)
_JSON = "application/json;charset=UTF-8"
_UNAUTHORIZED = 401
_TIMEOUT = dt.timedelta(seconds=30)
"""How long a proxy waits for the answer of a daemon (``proxy_request`` in
``PVE/APIServer/AnyEvent.pm``)."""
_TIMED_OUT = SimResponse(status=596, reason="Connection timed out", empty=True)
"""The answer of ``AnyEvent::HTTP`` after a timeout."""
_FORMATTERS = frozenset({"json", "extjs"})

Reply = HttpAnswer | Awaitable[HttpAnswer]


class Proxy:
    """The proxies of all nodes. The contacted port says which node answers.

    ``update_ports`` is called after a command of ``pvesim do``, which may have stopped a node.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        *,
        speed: float,
        update_ports: Callable[[], Awaitable[None]],
    ) -> None:
        self._cluster = cluster
        self._clock = clock
        self._speed = speed
        self._began = time.monotonic(), cluster.now
        self._update_ports = update_ports
        self._daemons = Daemons()
        self._timed_out: set[asyncio.Future[HttpAnswer]] = set()
        self.ports: dict[str, int] = {}

    def answer(self, request: HttpRequest) -> Reply:
        """Return the answer, or an awaitable for it if it takes time."""
        path, _, query = request.target.partition("?")
        path = unquote(path)
        if path == "/sim/do" and request.method == "POST":
            return self._do(request)
        if path == "/sim/state" and request.method == "GET":
            return self._state()
        _, api, formatter, rest = [*path.split("/", 3), "", "", ""][:4]
        if api != "api2":
            return self._plain(500, f"no such file '{path}'\n")
        if formatter not in _FORMATTERS:
            return self._plain(501, f"no formatter for uri /{rest}, {formatter}")
        node = self._node_at(request.port)
        try:
            simulated = self._read(request, query, node, f"/{rest.strip('/')}")
        except ApiError as error:
            return self._refused(request, error)
        if not self._daemons.are_idle:
            node = self._cluster.daemon_of(simulated)
            if self._daemons.is_full(node):
                return self._with_timeout(
                    simulated, self._answer_queued(simulated, node, formatter)
                )
        response = self._cluster.handle(simulated, self._now())
        if response.blocked or response.delay_s > 0:
            reply = self._answer_later(simulated, response, formatter)
            is_long = response.delay_s >= _TIMEOUT.total_seconds()
            return self._with_timeout(simulated, reply) if is_long else reply
        return self._answer(response, formatter)

    def _refused(self, request: HttpRequest, error: ApiError) -> Reply:
        """Answer an invalid request. Credentials are checked first."""
        try:
            self._cluster.world.access.identify(
                form_decoding.authorization(request.headers),
                self._cluster.world.stamp(),
                is_mutation=request.method not in {"GET", "HEAD"},
            )
        except ApiError as unknown:
            return self._wait(self._answer(unknown.response(), "json"), unknown.delay_s)
        text = error.text if error.bare else f"{error.text}\n"
        return self._plain(error.status, text)

    def _node_at(self, port: int) -> str:
        return next((name for name, own in self.ports.items() if own == port), "")

    def _read(self, request: HttpRequest, query: str, node: str, path: str) -> SimRequest:
        content_type = request.headers.get("content-type", "")
        length = int(request.headers.get("content-length", "0") or "0")
        if length and request.method not in {"PUT", "POST"}:
            raise ApiError(
                f"Unexpected content for method '{request.method}'", status=501, bare=True
            )
        if length > len(request.body):
            raise ApiError("for data too large", status=501, bare=True)
        is_upload = content_type.startswith("multipart/")
        return SimRequest(
            method=request.method,
            path=path,
            params=form_decoding.parameters(request.method, query, request.headers, request.body),
            authorization=form_decoding.authorization(request.headers),
            node=node,
            upload=form_decoding.uploaded(content_type, request.body) if is_upload else b"",
        )

    def cancel_timed_out(self) -> None:
        """Cancel calls that still run after their timeout."""
        for work in self._timed_out:
            work.cancel()

    async def _with_timeout(self, request: SimRequest, reply: Awaitable[HttpAnswer]) -> HttpAnswer:
        """Wait for a daemon's answer as long as the proxy does.

        The daemon completes the call anyway. A connection in its queue is served when a worker is
        free. The worker does not notice that the proxy has stopped waiting.
        """
        if not self._cluster.is_handed_on(request):
            return await reply
        work = asyncio.ensure_future(reply)
        timer = asyncio.ensure_future(self._clock.sleep(_TIMEOUT))
        try:
            await asyncio.wait({work, timer}, return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            work.cancel()
            raise
        finally:
            timer.cancel()
        if work.done():
            return work.result()
        self._timed_out.add(work)
        work.add_done_callback(self._timed_out.discard)
        return self._answer(_TIMED_OUT, "json")

    async def _answer_later(
        self, request: SimRequest, response: SimResponse, formatter: str
    ) -> HttpAnswer:
        """Answer after the call's time. Its worker is busy until then.

        Only the proxy delays an answer 401, and it serves other clients meanwhile.
        """
        is_refused = response.status == _UNAUTHORIZED
        async with self._daemons.worker("" if is_refused else self._cluster.daemon_of(request)):
            return await self._finish(request, response, formatter)

    async def _answer_queued(self, request: SimRequest, node: str, formatter: str) -> HttpAnswer:
        """Answer a call that waits for a free worker. It is carried out only then."""
        async with self._daemons.worker(node):
            response = self._cluster.handle(request, self._now())
            return await self._finish(request, response, formatter)

    async def _finish(
        self, request: SimRequest, response: SimResponse, formatter: str
    ) -> HttpAnswer:
        waited_s = 0.0
        while response.blocked:
            await self._clock.sleep(_LOCK_POLL)
            waited_s += _LOCK_POLL.total_seconds()
            response = self._cluster.handle(replace(request, waited_s=waited_s), self._now())
        return await self._wait(self._answer(response, formatter), response.delay_s)

    async def _wait(self, answer: HttpAnswer, seconds: float) -> HttpAnswer:
        await self._clock.sleep(dt.timedelta(seconds=seconds))
        return replace(answer, at=self._stamp())

    def _answer(self, response: SimResponse, formatter: str) -> HttpAnswer:
        if response.status == 0 or response.lost:
            return HttpAnswer(status=0, reason="", at=0.0, cut=Cut.ALL)
        if formatter == "extjs":
            response = extjs(response)
        body = response.body()
        return HttpAnswer(
            status=response.status,
            reason=response.reason.replace("\r", " ").replace("\n", " "),
            at=self._stamp(),
            body=body,
            content_type=_content_type(response, body),
            file=response.file,
            is_stream=response.is_stream,
            hops=response.hops,
            cut=Cut.HALF if response.half else Cut.NOT,
        )

    def _plain(self, status: int, text: str) -> HttpAnswer:
        return HttpAnswer(
            status=status, reason=text.split("\n", 1)[0], at=self._stamp(), body=text.encode()
        )

    def _now(self) -> float:
        return self._clock.now().timestamp()

    def _stamp(self) -> float:
        """Return the time of the ``Date`` header.

        It is as fast as the client's clock, even if simulated time is faster. Otherwise every
        client would report a difference between the clocks.
        """
        world = self._cluster.world
        if self._speed == 1:
            return world.stamp()
        began, at = self._began
        return at + (time.monotonic() - began) + world.clock_offset_s

    async def _do(self, request: HttpRequest) -> HttpAnswer:
        try:
            text = commands.do(self._cluster, request.body.decode(), self._now())
        except ScriptError as error:
            return self._plain(400, f"{error}\n")
        await self._update_ports()
        return self._plain(200, f"{text}\n")

    def _state(self) -> HttpAnswer:
        world = self._cluster.world
        self._cluster.advance(self._now())
        state: dict[str, Json] = {
            "now": self._now(),
            "speed": self._speed,
            "quorate": world.is_quorate(),
            "nodes": {
                name: {"up": node.up, "port": self.ports.get(name, 0)}
                for name, node in world.nodes.items()
            },
            "guests": {
                str(guest.vmid): {
                    "node": guest.node,
                    "kind": guest.kind.value,
                    "running": guest.is_running,
                    "lock": guest.lock,
                }
                for guest in world.guests.values()
            },
            "tasks_running": [task.upid for task in world.tasks.values() if task.end_at is None],
            "faults": [fault.effect.value for fault in world.faults],
        }
        return HttpAnswer(
            status=200,
            reason="OK",
            at=self._stamp(),
            body=orjson.dumps(state),
            content_type="application/json",
        )


def _content_type(response: SimResponse, body: bytes) -> str:
    if response.is_stream:
        return "application/octet-stream"
    if response.file:
        return "text/plain"
    # PVE formats errors of parameters even if the body is empty.
    return _JSON if body or response.status == 400 else ""
