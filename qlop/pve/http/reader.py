"""Send GET requests to PVE from the event loop, on connections that stay open.

The first cycle reads every guest. With requests and a thread, a read costs several times more CPU.
Only a new connection is made in a thread. No redirection is followed, nothing is unpacked, and
proxies of the environment are not used.
"""

import asyncio
import contextlib
import re
import socket
import ssl
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import Executor, Future
from http.client import BadStatusLine, HTTPException, IncompleteRead, RemoteDisconnected
from urllib.parse import urlencode

from qlop.ports import PveCall
from qlop.pve.http import no_answer, tls, wire
from qlop.pve.http.answer import HttpAnswer, NoAnswerError, date_of, utf8_reason
from qlop.settings.connections import ApiSettings

_RECORD_BYTES = 16 * 1024
"""The largest record of TLS."""
_HEAD_BYTES_MAX = 64 * 1024
_STATUS_LINE = re.compile(r"HTTP/1\.([01]) ([1-9]\d\d)(?: (.*))?")
_LENGTH = re.compile(r"[0-9]{1,18}")
_CHUNK_SIZE = re.compile(rb"([0-9A-Fa-f]{1,16})[ \t]*(?:;.*)?")
_HEADERS = "".join(f"{name}: {value}\r\n" for name, value in wire.HEADERS.items())


class Reader:
    """Sends reads. Each connection has one request at a time."""

    def __init__(self, settings: ApiSettings, context: ssl.SSLContext, threads: Executor) -> None:
        self._settings, self._context, self._threads = settings, context, threads
        self._addresses = {one.authority: (one.host, one.port) for one in settings.endpoints}
        self._idle: dict[str, list[_Connection]] = defaultdict(list)
        self._busy: set[_Connection] = set()
        self._is_closed = False

    async def exchange(
        self, authority: str, call: PveCall, timeout_s: float
    ) -> HttpAnswer | NoAnswerError:
        """Send ``call`` to ``authority``, and return the answer or the error."""
        deadline = asyncio.get_running_loop().time() + timeout_s
        try:
            request = self._request(authority, call)
            connection = self._kept(authority) or await self._connect(authority, timeout_s)
        except (OSError, ValueError) as error:
            return no_answer.unsent(authority, error)
        self._busy.add(connection)
        try:
            async with asyncio.timeout_at(deadline):
                return await connection.exchange(request)
        except (OSError, HTTPException) as error:
            return no_answer.lost(call, authority, error)
        finally:
            self._busy.remove(connection)
            if connection.is_reusable and not self._is_closed:
                self._idle[authority].append(connection)
            else:
                connection.sock.close()

    def close(self) -> None:
        """End all reads, and close all connections."""
        self._is_closed = True
        for connection in self._busy:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(connection.sock, socket.SHUT_RDWR)
        for connections in self._idle.values():
            while connections:
                connections.pop().sock.close()

    def _request(self, authority: str, call: PveCall) -> bytes:
        token = f"{self._settings.token_id}={self._settings.token_secret.get_secret_value()}"
        if not token.isprintable():
            raise ValueError("the API token contains a control character")
        query = urlencode(wire.parameters(call), doseq=True) if call.params or call.arrays else ""
        host = authority if authority.isascii() else authority.encode("idna").decode()
        return (
            f"GET /api2/json{call.path}{query and '?'}{query} HTTP/1.1\r\nHost: {host}\r\n"
            f"{_HEADERS}Authorization: PVEAPIToken={token}\r\n\r\n"
        ).encode()

    def _kept(self, authority: str) -> "_Connection | None":
        """Return an idle connection. PVE closes them after five seconds."""
        idle = self._idle[authority]
        while idle:
            connection = idle.pop()
            if connection.is_silent():
                return connection
            connection.sock.close()
        return None

    async def _connect(self, authority: str, timeout_s: float) -> "_Connection":
        limit_s = max(0.1, min(wire.CONNECT_TIMEOUT_S, timeout_s))
        opening = self._threads.submit(self._open, self._addresses[authority], limit_s)
        try:
            return _Connection(await asyncio.wrap_future(opening))
        except asyncio.CancelledError:
            opening.add_done_callback(_close_unused)
            raise

    def _open(self, address: tuple[str, int], limit_s: float) -> ssl.SSLSocket:
        """Return a connection to a trusted server. This runs in a thread."""
        try:
            plain = socket.create_connection(address, limit_s)
        except TimeoutError:
            raise no_answer.ConnectTimeoutError from None
        with plain:
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock = self._context.wrap_socket(plain, server_hostname=address[0].removesuffix("."))
        try:
            tls.check_pins(sock, self._settings.fingerprints)
        except OSError:
            sock.close()
            raise
        sock.settimeout(0)
        return sock


def _close_unused(opening: Future[ssl.SSLSocket]) -> None:
    if not opening.cancelled() and opening.exception() is None:
        opening.result().close()


class _Connection:
    """A connection that speaks HTTP/1.1. It belongs to no event loop."""

    def __init__(self, sock: ssl.SSLSocket) -> None:
        self.sock = sock
        self.is_reusable = False
        """True only after a complete answer, so that no request gets the answer of another."""
        self._received = bytearray()

    def is_silent(self) -> bool:
        """Return whether the server has neither closed the connection nor sent anything."""
        try:
            self.sock.recv(1)
        except OSError as error:
            return isinstance(error, ssl.SSLWantReadError)
        return False

    async def exchange(self, request: bytes) -> HttpAnswer:
        """Send a request, and return its answer."""
        self.is_reusable = False
        await self._send(request)
        while True:
            first, *lines = (await self._until(b"\r\n\r\n")).decode("latin-1").split("\r\n")
            if (found := _STATUS_LINE.fullmatch(first)) is None:
                raise BadStatusLine(first[:60])
            if (status := int(found[2])) >= 200:
                break
        headers: dict[str, str] = {}
        for line in lines:
            name, _, value = line.partition(":")
            name, value = name.lower(), value.strip()
            headers[name] = f"{headers[name]}, {value}" if name in headers else value
        body = b"" if status in {204, 304} else await self._body(headers)
        # pveproxy adds its own header to that of pvedaemon, so there may be two.
        is_last = found[1] == "0" or "close" in headers.get("connection", "").lower()
        self.is_reusable = not is_last and not self._received
        return HttpAnswer(
            status=status,
            reason=utf8_reason(found[3]).strip(" "),
            content_type=headers.get("content-type", "").lower(),
            body=body,
            date=date_of(headers.get("date")),
            headers=headers,
        )

    async def _body(self, headers: dict[str, str]) -> bytes:
        if "chunked" in headers.get("transfer-encoding", "").lower():
            return await self._chunks()
        if "content-length" not in headers:
            while await self._receive():
                wire.check_length(len(self._received))
            return await self._exactly(len(self._received))
        length, *others = {*headers["content-length"].split(", ")}
        if others or not _LENGTH.fullmatch(length):
            raise HTTPException("invalid Content-Length")
        return await self._exactly(int(length))

    async def _chunks(self) -> bytes:
        """Return a body in chunks. PVE sends none, but a proxy in front of it may."""
        body = bytearray()
        while found := _CHUNK_SIZE.fullmatch(await self._until(b"\r\n")):
            size = int(found[1], 16)
            if size == 0:
                while await self._until(b"\r\n"):
                    pass  # Headers after the body.
                return bytes(body)
            wire.check_length(len(body) + size)
            body += await self._exactly(size)
            if await self._exactly(2) != b"\r\n":
                break
        raise HTTPException("invalid chunk")

    async def _until(self, end: bytes) -> bytes:
        """Return the bytes before the next ``end``, and drop ``end``."""
        while (length := self._received.find(end)) < 0:
            if len(self._received) > _HEAD_BYTES_MAX:
                raise HTTPException("the headers are too long")
            if not await self._receive():
                raise RemoteDisconnected("Remote end closed connection without response")
        return self._take(length + len(end))[:length]

    async def _exactly(self, length: int) -> bytes:
        wire.check_length(length)
        while (missing := length - len(self._received)) > 0:
            if not await self._receive(at_once=missing > _RECORD_BYTES):
                raise IncompleteRead(bytes(self._received), missing)
        return self._take(length)

    def _take(self, length: int) -> bytes:
        taken = bytes(memoryview(self._received)[:length])
        del self._received[:length]
        return taken

    async def _send(self, data: bytes) -> None:
        while data:
            try:
                data = data[self.sock.send(data) :]
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                await self._wait(to_write=isinstance(error, ssl.SSLWantWriteError))

    async def _receive(self, *, at_once: bool = False) -> bool:
        """Receive more bytes. Return False if the server has closed the connection.

        Except for a long body of known length, this waits for the loop first. So an endless answer
        can't block the loop. One call takes a whole record, so no bytes stay in the buffer of TLS,
        where the loop would not see them.
        """
        to_write = False
        while True:
            if not at_once:
                await self._wait(to_write=to_write)
            try:
                more = self.sock.recv(_RECORD_BYTES)
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                at_once, to_write = False, isinstance(error, ssl.SSLWantWriteError)
            else:
                self._received += more
                return bool(more)

    async def _wait(self, *, to_write: bool) -> None:
        loop, number = asyncio.get_running_loop(), self.sock.fileno()
        ready: asyncio.Future[None] = loop.create_future()
        add: Callable[..., None] = loop.add_writer if to_write else loop.add_reader
        add(number, _wake, ready)
        try:
            await ready
        finally:
            (loop.remove_writer if to_write else loop.remove_reader)(number)


def _wake(ready: asyncio.Future[None]) -> None:
    if not ready.done():
        ready.set_result(None)
