"""Speak HTTP/1.1 as PVE's own server does.

It follows ``PVE/APIServer/AnyEvent.pm``. A connection ends after a hundred requests, after five
idle seconds, or with a status of 400 and above. Clients may send requests before earlier ones are
answered. Large bodies are compressed if the client accepts it. An answer that passed through other
daemons has their ``Connection`` headers beside its own.
"""

import asyncio
import gzip
import zlib
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, field
from email.utils import formatdate
from enum import Enum
from functools import lru_cache
from typing import override

from pvesim.http.form_decoding import MAX_BODY_BYTES

REQUESTS_MAX = 100
"""Requests on one connection. The last answer has ``Connection: close`` (``keep_alive`` in
``PVE/Service/pveproxy.pm``)."""
IDLE_S = 5.0
"""How long a connection may be idle (``timeout`` in ``AnyEvent.pm``)."""
HEAD_BYTES_MAX = 8 * 1024
_LINES_MAX = 64
_COMPRESSED_OVER_BYTES = 1024
_LINGER_S = 1.0
"""How long data from a refused client is still read and ignored."""
_METHODS = frozenset({"GET", "HEAD", "POST", "PUT", "DELETE"})
_END = b"\r\n\r\n"


class Cut(Enum):
    """Where an answer breaks off."""

    NOT = "it arrives"
    HALF = "in the middle of the body"
    ALL = "before its first byte"


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpRequest:
    """A received request. ``target`` is not decoded, names of ``headers`` are in lower case.

    ``body`` is empty if it was too long to be read. ``content-length`` has its length.
    """

    method: str
    target: str
    headers: Mapping[str, str]
    body: bytes = b""
    port: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpAnswer:
    """An answer to send. ``at`` is the server's time in epoch seconds.

    ``file`` is the name for a download, ``location`` the target of a redirection. These and
    ``content_type`` are omitted if empty. ``hops`` are the ``Connection`` headers of the daemons
    that passed the answer on. An answer that ends the connection does not contain them.
    """

    status: int
    reason: str
    at: float
    body: bytes = b""
    content_type: str = ""
    file: str = ""
    is_stream: bool = False
    location: str = ""
    hops: tuple[str, ...] = ()
    cut: Cut = Cut.NOT


Responder = Callable[[HttpRequest], HttpAnswer | Awaitable[HttpAnswer]]


@dataclass(slots=True)
class _Head:
    """The head of a request.

    ``refusal`` is the answer to an invalid one: status, text, and whether it has a body.
    """

    method: str = ""
    target: str = ""
    version: str = "HTTP/1.0"
    headers: dict[str, str] = field(default_factory=dict)
    refusal: tuple[int, str, bool] | None = None

    @property
    def length(self) -> int:
        """Return the length of the body according to the head."""
        text = self.headers.get("content-length", "0")
        return int(text) if text.isdecimal() else 0

    @property
    def is_too_long(self) -> bool:
        """Return whether the body is too long to be read."""
        is_form = not self.headers.get("content-type", "").startswith("multipart/")
        return is_form and self.length > MAX_BODY_BYTES

    @property
    def ends(self) -> bool:
        """Return whether the connection ends after this request, as after an upload."""
        if self.headers.get("content-type", "").startswith("multipart/"):
            return True
        option = self.headers.get("connection", "").lower()
        return "close" in option if option else self.version == "HTTP/1.0"


class Connection(asyncio.Protocol):
    """A client's connection. Its requests are answered one after the other."""

    def __init__(
        self,
        responder: Responder,
        now: Callable[[], float],
        on_end: Callable[[Connection], None],
        *,
        is_plain: bool = False,
    ) -> None:
        """``responder`` returns the answer to a request. ``on_end`` is called at the end.

        A client without TLS (``is_plain``) is redirected to HTTPS.
        """
        self._is_plain = is_plain
        self._responder = responder
        self._now = now
        self._on_end = on_end
        self._buffer = bytearray()
        self._transport: asyncio.Transport | None = None
        self._port = 0
        self._requests_left = REQUESTS_MAX
        self._pending: asyncio.Task[None] | None = None
        self._closing = False
        self._idle_timer: asyncio.TimerHandle | None = None

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self._port = transport.get_extra_info("sockname")[1]
        self._start_idle_timer()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._stop_idle_timer()  # A running call continues: its worker does not notice this.
        self._on_end(self)

    @override
    def data_received(self, data: bytes) -> None:
        if self._closing:
            return
        self._buffer += data
        self._stop_idle_timer()
        self._serve()

    def abort(self) -> None:
        """Close the connection at once."""
        if self._transport is not None:
            self._transport.abort()
            self._transport = None

    def drop(self) -> None:
        """Close the connection at once, and cancel its running call."""
        self.abort()
        if self._pending is not None:
            self._pending.cancel()

    def _serve(self) -> None:
        """Answer received requests, until one is incomplete or needs time."""
        while self._pending is None and self._transport is not None and not self._closing:
            end = self._buffer.find(_END)
            if end < 0:
                if len(self._buffer) > HEAD_BYTES_MAX:
                    self.abort()  # AnyEvent.pm fails with an error, which closes the connection.
                break
            head = _head(bytes(self._buffer[:end]))
            start = end + len(_END)
            length = 0 if head.refusal or head.is_too_long else head.length
            if len(self._buffer) < start + length:
                break
            body = bytes(self._buffer[start : start + length])
            del self._buffer[: start + length]
            self._handle(head, body)
        if self._pending is None:
            self._start_idle_timer()

    def _handle(self, head: _Head, body: bytes) -> None:
        self._requests_left -= 1
        if head.refusal is not None:
            status, text, has_body = head.refusal
            self._write(
                head,
                HttpAnswer(
                    status=status,
                    reason=text,
                    body=text.encode() if has_body else b"",
                    at=self._now(),
                ),
            )
            return
        if self._is_plain:
            self._redirect(head)
            return
        answer = self._responder(
            HttpRequest(
                method=head.method,
                target=head.target,
                headers=head.headers,
                body=body,
                port=self._port,
            )
        )
        if isinstance(answer, HttpAnswer):
            self._write(head, answer)
        else:
            self._pending = asyncio.ensure_future(self._answer_later(head, answer))

    def _redirect(self, head: _Head) -> None:
        """Redirect a client without TLS to HTTPS (``ensure_tls_connection``).

        Without a ``Host`` header there is no answer, because PVE's server fails.
        """
        host = head.headers.get("host", "")
        if not host:
            return
        is_read = head.method in {"GET", "HEAD"}
        status, text = (301, "Moved Permanently") if is_read else (308, "Permanent Redirect")
        bare = host.removeprefix("http://").removeprefix("https://")
        self._write(
            head,
            HttpAnswer(
                status=status,
                reason=text,
                body=text.encode(),
                at=self._now(),
                location=f"https://{bare}{head.target}",
            ),
        )
        self._close(_LINGER_S)

    async def _answer_later(self, head: _Head, answer: Awaitable[HttpAnswer]) -> None:
        written = await answer
        self._pending = None
        self._write(head, written)
        self._serve()

    def _write(self, head: _Head, answer: HttpAnswer) -> None:
        if self._transport is None:
            return
        if answer.cut is Cut.ALL:
            self.abort()
            return
        keeps = answer.status < 400 and self._requests_left > 0 and not head.ends
        compressed, encoding = _compressed(answer, head.headers.get("accept-encoding", ""))
        lines = _lines(head.version, answer, len(compressed), encoding, keeps=keeps)
        whole = "\r\n".join([*lines, "", ""]).encode() + compressed
        if answer.cut is Cut.HALF:
            self._transport.write(whole[: len(whole) - len(compressed) // 2])
            self._close(0.0)
            return
        self._transport.write(whole)
        if not keeps or answer.is_stream:
            self._close(_LINGER_S if head.is_too_long or head.refusal else 0.0)

    def _close(self, linger_s: float) -> None:
        self._closing = True
        transport = self._transport
        if transport is None:
            return
        if linger_s:
            asyncio.get_running_loop().call_later(linger_s, transport.close)
        else:
            transport.close()

    def _start_idle_timer(self) -> None:
        """Close the connection if no request arrives for some time."""
        if self._transport is not None and not self._closing and self._idle_timer is None:
            loop = asyncio.get_running_loop()
            self._idle_timer = loop.call_later(IDLE_S, self._transport.close)

    def _stop_idle_timer(self) -> None:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
            self._idle_timer = None


def _head(data: bytes) -> _Head:
    """Return the head of a request, with an answer in ``refusal`` if it is invalid."""
    first, *rest = data.decode("latin-1").lstrip("\r\n").split("\r\n")
    words = first.split(" ")
    if len(words) != 3 or not words[2].startswith("HTTP/"):
        return _Head(refusal=(400, "bad request", True))
    head = _Head(method=words[0], target=words[1], version=words[2])
    if not head.version.startswith("HTTP/1."):
        number = head.version.removeprefix("HTTP/")
        head.refusal = (506, f"http protocol version {number} not supported", True)
        return head
    if len(rest) >= _LINES_MAX:
        head.refusal = (400, "bad request", True)
        return head
    for line in rest:
        name, colon, value = line.partition(":")
        if not colon:
            head.refusal = (506, "unable to parse request header", True)
            return head
        head.headers[name.strip().lower()] = value.strip()
    head.refusal = _refusal(head)
    return head


def _refusal(head: _Head) -> tuple[int, str, bool] | None:
    if head.method not in _METHODS:
        return 501, f"method '{head.method}' not available", False
    encoding = head.headers.get("transfer-encoding", "")
    if encoding.lower() == "chunked":
        return 501, "chunked transfer encoding not supported", True
    if encoding:
        return 501, f"Unknown transfer encoding '{encoding}'", True
    return None


def _compressed(answer: HttpAnswer, accepted: str) -> tuple[bytes, str]:
    """Return the body as it is sent, and its encoding."""
    if len(answer.body) <= _COMPRESSED_OVER_BYTES or answer.is_stream:
        return answer.body, ""
    if "gzip" in accepted:
        return gzip.compress(answer.body, 1), "gzip"
    if "deflate" in accepted:
        return zlib.compress(answer.body, 1), "deflate"
    return answer.body, ""


def _lines(
    version: str, answer: HttpAnswer, length: int, encoding: str, *, keeps: bool
) -> Iterator[str]:
    """Yield the lines of an answer's head, in the order of Perl's ``HTTP::Headers``."""
    date = _date(int(answer.at))
    yield f"{version} {answer.status} {answer.reason}"
    yield "Cache-Control: max-age=0"
    if keeps:
        for hop in answer.hops:
            yield f"Connection: {hop}"
    yield f"Connection: {'Keep-Alive' if keeps else 'close'}"
    yield f"Date: {date}"
    yield "Pragma: no-cache"
    if answer.location:
        yield f"Location: {answer.location}"
    yield "Server: pve-api-daemon/3.0"
    yield "X-Pvesim: 1"  # A client must not probe real machines at the addresses of these guests.
    if encoding:
        yield f"Content-Encoding: {encoding}"
    if length and not answer.is_stream:
        yield f"Content-Length: {length}"
    if answer.content_type:
        yield f"Content-Type: {answer.content_type}"
    yield f"Expires: {date}"
    if answer.file:
        yield f'Content-Disposition: attachment; filename="{answer.file}"'


@lru_cache(4)
def _date(seconds: int) -> str:
    return formatdate(seconds, usegmt=True)
