"""Connections are closed if they are idle for too long."""

import asyncio

import pytest
from aiohttp import web

from qlop.daemon.web.connections import ANSWER_S, REQUEST_S, Connections
from qlop.model.desired.offer import WRITE_S
from tests import virtual_time

pytestmark = pytest.mark.real

REQUEST = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
KEEP = REQUEST.replace(b"GET /", b"POST /keep")


@pytest.mark.parametrize(
    ("sent", "seconds", "is_open"),
    [
        pytest.param(b"", REQUEST_S - 1, True, id="no-request-yet"),
        pytest.param(b"", REQUEST_S + 1, False, id="no-request"),
        pytest.param(REQUEST[:-2], REQUEST_S + 1, False, id="incomplete-request"),
        pytest.param(REQUEST, REQUEST_S + 1, True, id="answer-takes-time"),
        pytest.param(REQUEST, ANSWER_S + 1, False, id="answer-takes-too-long"),
        pytest.param(KEEP, WRITE_S - 1, True, id="commit-takes-time"),
        pytest.param(KEEP, WRITE_S + 1, False, id="commit-takes-too-long"),
    ],
)
def test_slow_connection_is_closed(sent: bytes, seconds: float, is_open: bool) -> None:  # noqa: FBT001
    clock = [0.0]
    asked = asyncio.Event()

    async def run() -> bool:
        async def never(request: web.BaseRequest) -> web.StreamResponse:
            async def wait(_: web.BaseRequest) -> web.StreamResponse:
                asked.set()
                await asyncio.sleep(3600)
                return web.Response()

            return await connections.answered(request, wait)

        server = web.Server(never)
        connections = Connections(server, lambda: clock[0])
        listening = await asyncio.get_running_loop().create_server(
            connections.open, "127.0.0.1", 0
        )
        async with listening:
            port = listening.sockets[0].getsockname()[1]
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(sent)
            while not server.connections or (sent in {REQUEST, KEEP} and not asked.is_set()):  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            clock[0] = seconds
            connections.close_overdue()
            try:
                # Only silence needs a limit. A busy machine may take long to close.
                async with asyncio.timeout(0.2 if is_open else 60):
                    closed = await reader.read() == b""
            except TimeoutError:
                closed = False
            except ConnectionResetError:
                closed = True
            writer.close()
            await server.shutdown(0.1)
        return not closed

    assert asyncio.run(run()) is is_open


def test_listener_looks_for_slow_connections_only_while_it_has_some():
    looks = []

    async def never(_):
        raise AssertionError

    async def run():
        loop = asyncio.get_running_loop()

        def now():
            looks.append(loop.time())
            return loop.time()

        connections = Connections(web.Server(never), now)
        sweeping = asyncio.create_task(connections.sweep())
        await asyncio.sleep(60)
        assert looks == []

        connections.open()  # The client is gone at once.
        await asyncio.sleep(60)
        sweeping.cancel()

    virtual_time.run(run())

    assert 0 < looks[-1] - looks[0] < 5
