"""Send one HTTP request, and read only as much of the answer as the check needs.

A full HTTP client needed much more processor time for this, which matters with thousands of
guests. httptools would refuse sloppy headers, and qlop would then restart a guest that works.
"""

import contextlib
import re
from collections.abc import AsyncGenerator, Mapping
from dataclasses import replace
from urllib.parse import quote

from qlop.cycle.observer.health.protocols.connection import Connection
from qlop.cycle.observer.health.protocols.page import Page
from qlop.cycle.observer.health.protocols.verdicts import ForeignError
from qlop.model.guest.health import Answer, HttpCheck, Reply
from qlop.model.guest.http_answers import (
    PAGE_MAX,
    TITLE_END,
    is_cached,
    is_file,
    missing_text,
    title_in,
    wrong_status,
)

_STATUS = re.compile(rb"HTTP/1\.\d ([1-9]\d\d)[ \r\n]")
_CHUNK_SIZE = re.compile(rb"[0-9A-Fa-f]{1,16}")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_IN_PATHS = "/?%:@!$&'()*+,;="
_USUAL_PORTS = {"http": 80, "https": 443}
_HEADERS_MAX = 256 * 1024
_WITHOUT_BODY = (204, 304)


def request_of(address: str, check: HttpCheck) -> bytes | None:
    """Return the request of a check, None if a header is invalid."""
    host = f"[{address}]" if ":" in address else address
    if check.port != _USUAL_PORTS[check.scheme]:
        host = f"{host}:{check.port}"
    headers = {"Host": check.host or host, "User-Agent": "qlop", "Accept": "*/*"}
    headers |= {name.title(): str(value) for name, value in check.headers}
    lines = [f"{name}: {value}" for name, value in headers.items()]
    if any(map(_CONTROL.search, lines)):
        return None
    first = f"GET {quote(check.path.partition('#')[0], safe=_IN_PATHS)} HTTP/1.1"
    return "\r\n".join((first, *lines, "Connection: close", "", "")).encode()


async def ask(connection: Connection, check: HttpCheck, request: bytes) -> Answer:
    """Send the request, and judge the status and the page."""
    connection.bytes_left = _HEADERS_MAX
    connection.send(request)
    status, headers = await _read_head(connection)
    answer = Answer(
        reply=Reply.GOOD, status=status, is_file=is_file(headers), is_cached=is_cached(headers)
    )
    if text := wrong_status(check, status):
        return replace(answer, reply=Reply.WRONG, text=text)
    if not check.contains:
        return answer
    page = Page(check.contains, headers)
    if status not in _WITHOUT_BODY:
        connection.bytes_left = 4 * PAGE_MAX  # Chunks need room for their sizes.
        async with contextlib.aclosing(_body(connection, headers)) as pieces:
            async for piece in pieces:
                page.add(piece)
                if page.is_decided:
                    break
    if check.contains == TITLE_END:
        answer = replace(answer, title=title_in(page.source()))
    if page.has_text():
        return answer
    return replace(answer, reply=Reply.WRONG, text=missing_text(check, is_cut=page.is_full))


async def _read_head(connection: Connection) -> tuple[int, dict[bytes, bytes]]:
    """Return the status and the headers of the final answer, in lower case."""
    while found := _STATUS.match(await connection.line()):
        headers = {}
        with contextlib.suppress(EOFError):
            while line := (await connection.line()).strip():
                name, _, value = line.lower().partition(b":")
                headers[name] = value.strip()
        if int(found[1]) >= 200:
            return int(found[1]), headers
    raise ForeignError


async def _body(connection: Connection, headers: Mapping[bytes, bytes]) -> AsyncGenerator[bytes]:
    """Yield the body in pieces, until it or the connection ends."""
    is_chunked = b"chunked" in headers.get(b"transfer-encoding", b"")
    length = headers.get(b"content-length", b"")
    left = int(length) if length.isdigit() and len(length) < 20 else connection.bytes_left
    with contextlib.suppress(EOFError, ConnectionError):
        if is_chunked:
            left = await _chunk_size(connection)
        while left:
            piece = await connection.some(min(left, PAGE_MAX))
            yield piece
            left -= len(piece)
            if is_chunked and not left:
                await connection.line()
                left = await _chunk_size(connection)


async def _chunk_size(connection: Connection) -> int:
    if not (size := _CHUNK_SIZE.match(await connection.line())):
        raise ForeignError
    return int(size[0], 16)
