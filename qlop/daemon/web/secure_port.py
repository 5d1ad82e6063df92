"""Accept connections with TLS, and send a browser that comes without it to ``https://``.

A TLS server of asyncio has no limit for unfinished handshakes, and can't answer plain HTTP.
"""

import asyncio
import contextlib
import re
import socket
import ssl
from collections.abc import AsyncIterator, Callable
from typing import Final, override

from qlop.adapters.settings.values import Address
from qlop.daemon.web.connections import BACKLOG, CONNECTIONS_MAX, REQUEST_S, MakeProtocol
from qlop.model.value_class import value_class

HANDSHAKE_S: Final = 10.0
HANDSHAKES_MAX: Final = 64
SOCKETS_MAX: Final = 2 * (HANDSHAKES_MAX + CONNECTIONS_MAX)
"""This includes closed connections whose client has not confirmed the end of TLS."""
ACCEPT_PAUSE_S: Final = 0.1
HEAD_BYTES_MAX: Final = 16 * 1024

_TLS_HANDSHAKE: Final = b"\x16"
_HOST: Final = re.compile(rb"\r\nhost: *((?:[\w.-]+|\[[0-9a-f:.]+\])(?::\d+)?)\r\n", re.IGNORECASE)

FindContext = Callable[[], ssl.SSLContext | None]


@value_class
class SecurePort:
    """A TCP port with TLS. Each connection gets the newest ``context``."""

    address: Address
    context: FindContext

    @property
    def name(self) -> str:
        """Return the setting and its value."""
        return f"web.https_listen {self.address.authority}"

    @contextlib.asynccontextmanager
    async def open(self, protocol: MakeProtocol) -> AsyncIterator[int]:
        """Listen until the context ends, and yield the number of the port.

        Raises:
            OSError: if this fails.
        """
        choices = await asyncio.get_running_loop().getaddrinfo(
            self.address.host, self.address.port, type=socket.SOCK_STREAM
        )
        family, _, _, _, address = min(choices)  # IPv4, if a name has both.
        with socket.create_server(
            address, family=family, backlog=BACKLOG, dualstack_ipv6=self._is_for_both_versions()
        ) as server:
            server.setblocking(False)
            accepting = asyncio.create_task(_Handshakes(protocol, self.context).accept(server))
            try:
                yield server.getsockname()[1]
            finally:
                accepting.cancel()
                await asyncio.wait([accepting])

    def _is_for_both_versions(self) -> bool:
        return self.address.host == "::" and socket.has_dualstack_ipv6()

    def is_lost(self) -> bool:
        """Return False, because a port remains open."""
        return False


class _Handshakes:
    """The connections that the web server does not know yet."""

    def __init__(self, protocol: MakeProtocol, context: FindContext) -> None:
        self._protocol, self._context = protocol, context
        self._tasks: list[asyncio.Task[None]] = []
        self._sockets: list[socket.socket] = []

    async def accept(self, server: socket.socket) -> None:
        try:
            while True:
                await _readable(server)
                try:
                    client, _ = server.accept()
                except OSError:  # The client is gone, or no file descriptor is free.
                    await asyncio.sleep(ACCEPT_PAUSE_S)
                else:
                    self._begin(client)
        finally:
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)

    def _begin(self, client: socket.socket) -> None:
        self._sockets = [known for known in self._sockets if known.fileno() >= 0]
        if len(self._sockets) >= SOCKETS_MAX:
            client.close()
            return
        self._tasks = [task for task in self._tasks if not task.done()]
        if len(self._tasks) >= HANDSHAKES_MAX:  # Silent clients must not keep people out.
            self._tasks.pop(0).cancel()
        self._sockets.append(client)
        self._tasks.append(asyncio.create_task(self._greet(client)))

    async def _greet(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as closing:
            closing.enter_context(client)
            client.setblocking(False)
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            async with asyncio.timeout(HANDSHAKE_S):
                await _readable(client)
                if client.recv(1, socket.MSG_PEEK) != _TLS_HANDSHAKE:
                    await _redirect(client)
                elif (context := self._context()) is not None:
                    closing.pop_all()  # From here on, asyncio closes the socket.
                    await asyncio.get_running_loop().connect_accepted_socket(
                        lambda: _AfterHandshake(self._protocol),
                        client,
                        ssl=context,
                        ssl_shutdown_timeout=REQUEST_S,
                    )


class _AfterHandshake(asyncio.Protocol):
    """Passes a connection to the web server, whose limits begin only then."""

    def __init__(self, protocol: MakeProtocol) -> None:
        self._protocol = protocol

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        protocol = self._protocol()
        transport.set_protocol(protocol)
        protocol.connection_made(transport)


async def _readable(source: socket.socket) -> None:
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(source, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(source)


async def _redirect(client: socket.socket) -> None:
    head = b""
    while b"\r\n\r\n" not in head and len(head) < HEAD_BYTES_MAX:
        await _readable(client)
        part = client.recv(HEAD_BYTES_MAX)
        if not part:
            return
        head += part
    client.send(answer_without_tls(head))


def answer_without_tls(head: bytes) -> bytes:
    """Return the answer to plain HTTP.

    Only the page is redirected. A program would follow silently, and send its token unencrypted
    each time.
    """
    start = b"400 Bad Request"
    host = _HOST.search(head)
    if host is not None and head.startswith((b"GET / ", b"HEAD / ")):
        start = b"307 Temporary Redirect\r\nLocation: https://%b/" % host[1]
    headers = b"Content-Type: text/plain\r\nConnection: close"
    text = b"This port uses HTTPS. Write https:// at the start of the address.\n"
    return b"HTTP/1.1 %b\r\n%b\r\n\r\n%b" % (start, headers, text)
