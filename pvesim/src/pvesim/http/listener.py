"""Accept connections on the port of a node, with TLS or plain HTTP.

The first byte shows which it is: a TLS client begins with a handshake record. PVE does the same
with ``tls_autostart`` of ``AnyEvent::Handle`` in ``PVE/APIServer/AnyEvent.pm``.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Callable

from pvesim.http.http import IDLE_S, Connection

_HANDSHAKE = b"\x16"
_BACKLOG = 512


class Listener:
    """A listening socket.

    ``connect`` creates the connection of a client. Its argument is true if the client does not use
    TLS.
    """

    def __init__(
        self, host: str, port: int, context: ssl.SSLContext, connect: Callable[[bool], Connection]
    ) -> None:
        """Start to listen. Port 0: any free port. Raises ``OSError`` if the port is in use."""
        self._socket = socket.create_server((host, port), backlog=_BACKLOG)
        self._socket.setblocking(False)
        self.port: int = self._socket.getsockname()[1]
        self._context = context
        self._connect = connect
        self._handshakes: set[asyncio.Task[None]] = set()
        asyncio.get_running_loop().add_reader(self._socket, self._accept)

    def close(self) -> None:
        """Stop listening, and drop clients that have not completed their handshake."""
        asyncio.get_running_loop().remove_reader(self._socket)
        self._socket.close()
        for task in self._handshakes:
            task.cancel()

    async def closed(self) -> None:
        """Wait until all handshakes have ended, after ``close``."""
        await asyncio.gather(*self._handshakes, return_exceptions=True)

    def _accept(self) -> None:
        """Accept one client. Not in a task: if it were cancelled, the client could be lost."""
        try:
            client, _ = self._socket.accept()
        except OSError:
            return  # The client has disconnected already.
        client.setblocking(False)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        task = asyncio.get_running_loop().create_task(self._handshake(client))
        self._handshakes.add(task)

        def end(task: asyncio.Task[None]) -> None:
            self._handshakes.discard(task)
            if task.cancelled():
                client.close()  # The task may have been cancelled before it began.

        task.add_done_callback(end)

    async def _handshake(self, client: socket.socket) -> None:
        try:
            async with asyncio.timeout(IDLE_S):
                first = await _first_byte(client)
        except OSError, TimeoutError:
            client.close()  # The client has disconnected, or sends nothing.
            return
        except asyncio.CancelledError:
            client.close()
            raise
        is_plain = first != _HANDSHAKE
        connection = self._connect(is_plain)
        context = None if is_plain else self._context
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: connection, client, ssl=context
            )
        except OSError as error:  # The client has no compatible TLS version, or has disconnected.
            connection.connection_lost(error)
        except asyncio.CancelledError:
            connection.abort()  # After a complete handshake, asyncio would wait for the client.
            connection.connection_lost(None)
            raise


async def _first_byte(client: socket.socket) -> bytes:
    """Return the first byte, and keep it in the buffer. Empty: the client has disconnected."""
    loop = asyncio.get_running_loop()
    with contextlib.suppress(BlockingIOError):
        return client.recv(1, socket.MSG_PEEK)
    readable: asyncio.Future[None] = loop.create_future()

    def set_readable() -> None:
        if not readable.done():
            readable.set_result(None)

    loop.add_reader(client, set_readable)
    try:
        await readable
    finally:
        loop.remove_reader(client)
    return client.recv(1, socket.MSG_PEEK)
