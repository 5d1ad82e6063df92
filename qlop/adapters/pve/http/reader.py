"""Send GET requests to PVE from the event loop, on connections that stay open.

The first cycle reads every guest. With requests and a thread, a read costs several times more CPU.
Only a new connection is made in a thread. No redirection is followed, nothing is unpacked, and
proxies of the environment are not used.
"""

import asyncio
import contextlib
import socket
import ssl
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import Executor, Future
from http.client import HTTPException, IncompleteRead, RemoteDisconnected
from urllib.parse import urlencode

from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser

from qlop.adapters.pve.http import no_answer, tls, wire
from qlop.adapters.pve.http.answer import HttpAnswer, NoAnswerError, date_of, utf8_reason
from qlop.adapters.settings.connections import ApiSettings
from qlop.ports import PveCall

_RECORD_BYTES = 16 * 1024
"""The largest record of TLS."""
_HEAD_BYTES_MAX = 64 * 1024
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
        except (OSError, HTTPException, HttpParserError, HttpParserUpgrade) as error:
            return no_answer.lost(call, authority, error)
        finally:
            self._busy.remove(connection)
            if connection.is_reusable and not self._is_closed:
                self._idle[authority].append(connection)
            else:
                connection.close()

    def send(self, authority: str, call: PveCall) -> ssl.SSLSocket:
        """Send ``call`` on a new blocking connection. The caller reads the answer, and closes it.

        Raises:
            NoAnswerError: if the call could not be sent.
        """
        try:
            with contextlib.ExitStack() as stack:
                request, limit_s = self._request(authority, call), wire.CONNECT_TIMEOUT_S
                sock = stack.enter_context(self._open(self._addresses[authority], limit_s))
                sock.settimeout(limit_s)
                sock.sendall(request)
                stack.pop_all()
        except (OSError, ValueError) as error:
            raise no_answer.unsent(authority, error) from None
        return sock

    def close(self) -> None:
        """End all reads, and close all connections."""
        self._is_closed = True
        for connection in self._busy:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(connection.sock, socket.SHUT_RDWR)
        for connections in self._idle.values():
            while connections:
                connections.pop().close()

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

    def _kept(self, authority: str) -> _Connection | None:
        """Return an idle connection. PVE closes them after five seconds."""
        idle = self._idle[authority]
        while idle:
            connection = idle.pop()
            if connection.is_silent():
                return connection
            connection.close()
        return None

    async def _connect(self, authority: str, timeout_s: float) -> _Connection:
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
    """A connection that speaks HTTP/1.1. It belongs to no event loop.

    httptools parses the answers, and calls the methods whose names begin with ``on_``.
    """

    def __init__(self, sock: ssl.SSLSocket) -> None:
        self.sock = sock
        self.is_reusable = False
        """True only after a complete answer, so that no request gets the answer of another."""
        self._parser = HttpResponseParser(self)
        self._answer: HttpAnswer | None = None
        self._forget_message()

    def _forget_message(self) -> None:
        self._status = self._length = self._head_bytes = 0
        self._reason, self._body = "", bytearray()
        self._headers: dict[str, str] = {}

    def close(self) -> None:
        """Close the socket, and free a partial answer. The parser keeps this object alive."""
        self.sock.close()
        self._forget_message()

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
        while self._answer is None:
            missing = self._length - len(self._body)
            if data := await self._receive(at_once=missing > _RECORD_BYTES):
                self._parse(data)
            elif missing > 0:
                raise IncompleteRead(bytes(self._body), missing)
            elif not self._status or "transfer-encoding" in self._headers:
                raise RemoteDisconnected("Remote end closed connection without response")
            else:
                self.on_message_complete()  # A body without a length ends with the connection.
        answer, self._answer = self._answer, None
        wire.check_length(len(answer.body))
        return answer

    def _parse(self, data: bytes) -> None:
        if not self._status and not self._head_bytes and (end := data.find(b"\r\n")) > 0:
            # PVE copies the first line of an error into the status line, even with a CR in it.
            data = data[:end].replace(b"\r", b" ") + data[end:]
        self._head_bytes += len(data)
        try:
            self._parser.feed_data(data)
        except HttpParserError:
            self.is_reusable = False
            if self._answer is None:
                raise
        wire.check_length(max(self._length, len(self._body)))
        if self._head_bytes > _HEAD_BYTES_MAX:
            raise HTTPException("the headers are too long")

    def on_message_begin(self) -> None:
        if self._answer is not None:
            raise HTTPException("more than one answer")

    def on_status(self, part: bytes) -> None:
        self._reason += part.decode("latin-1")

    def on_header(self, name: bytes, value: bytes) -> None:
        key, text = name.decode("latin-1").lower(), value.decode("latin-1").strip()
        self._headers[key] = f"{self._headers[key]}, {text}" if key in self._headers else text

    def on_headers_complete(self) -> None:
        self._status = self._parser.get_status_code()
        self._length = int(self._headers.get("content-length", 0))

    def on_body(self, part: bytes) -> None:
        self._body += part
        self._head_bytes = 0

    def on_message_complete(self) -> None:
        if self._status >= 200:
            self.is_reusable = self._parser.should_keep_alive()
            self._answer = HttpAnswer(
                status=self._status,
                reason=utf8_reason(self._reason).strip(" "),
                content_type=self._headers.get("content-type", "").lower(),
                body=bytes(self._body),
                date=date_of(self._headers.get("date")),
                headers=self._headers,
            )
        self._forget_message()

    async def _send(self, data: bytes) -> None:
        while data:
            try:
                data = data[self.sock.send(data) :]
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                await self._wait(to_write=isinstance(error, ssl.SSLWantWriteError))

    async def _receive(self, *, at_once: bool) -> bytes:
        """Return the next bytes, or none if the server has closed the connection.

        Except for a long body of known length, this waits for the loop first. So an endless answer
        can't block the loop. One call takes a whole record, so no bytes stay in the buffer of TLS,
        where the loop would not see them.
        """
        to_write = False
        while True:
            if not at_once:
                await self._wait(to_write=to_write)
            try:
                return self.sock.recv(_RECORD_BYTES)
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                at_once, to_write = False, isinstance(error, ssl.SSLWantWriteError)

    async def _wait(self, *, to_write: bool) -> None:
        loop, number = asyncio.get_running_loop(), self.sock.fileno()
        ready = asyncio.Event()
        add: Callable[..., None] = loop.add_writer if to_write else loop.add_reader
        add(number, ready.set)
        try:
            await ready.wait()
        finally:
            (loop.remove_writer if to_write else loop.remove_reader)(number)
