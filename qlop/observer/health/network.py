"""Check guests over the network.

An HTTP check sends one request and reads only the status. A full HTTP client needed much more
processor time for this, which matters with thousands of guests. httptools would refuse sloppy
headers, and qlop would then restart a guest that works.
"""

import asyncio
import contextlib
import errno
import os
import re
import ssl
from urllib.parse import quote

from typing_extensions import override

from qlop.model.guest.health import (
    GOOD,
    UNSENT_ERRORS,
    Answer,
    HttpCheck,
    NetworkCheck,
    Reply,
)
from qlop.ports import Prober
from qlop.settings.connections import SimulatedNetworkSettings
from qlop.system.tls import client_context, unverified_context

_STATUS = re.compile(rb"HTTP/1\.\d ([1-9]\d\d)[ \r\n]")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_IN_PATHS = "/?%:@!$&'()*+,;="
_USUAL_PORTS = {"http": 80, "https": 443}


class NetworkProber(Prober):
    """Checks guests, each time with a new connection, and without proxies or redirects."""

    def __init__(self, simulated: SimulatedNetworkSettings | None = None) -> None:
        self._simulated = simulated
        self._contexts: dict[bool, ssl.SSLContext] = {}

    async def close(self) -> None:
        """Let the connections of cancelled checks close."""
        await asyncio.sleep(0)

    @override
    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        if not isinstance(check, HttpCheck):
            return await self._connect(address, check.port)
        return await self._get(address, check)

    async def _get(self, address: str, check: HttpCheck) -> Answer:
        where, request = f"{address}:{check.port}", _request(address, check)
        if request is None:
            return Answer(reply=Reply.NOT_SENT, text="a header contains a control character")
        tls = self._context(check) if check.scheme == "https" else None
        try:
            reader, writer = await self._open(address, check.port, tls, check.host or address)
        except (ssl.SSLError, ValueError) as error:
            return Answer(reply=Reply.WRONG, text=f"TLS with {where}: {error}")
        except OSError as error:
            return _unconnected(error, f"{where}: {error.strerror or repr(error)}")
        try:
            writer.write(request)
            return _judged(await _read_status(reader), check)
        except (OSError, ValueError) as error:
            return Answer(reply=Reply.WRONG, text=f"{where} does not speak HTTP: {error}")
        finally:
            writer.transport.abort()

    async def _connect(self, address: str, port: int) -> Answer:
        try:
            _, writer = await self._open(address, port)
        except OSError as error:
            return _unconnected(error, f"{address}:{port}: {error.strerror or error}")
        writer.close()
        with contextlib.suppress(
            OSError
        ):  # The connection was accepted, which is all that matters.
            await writer.wait_closed()
        return GOOD

    async def _open(
        self, address: str, port: int, tls: ssl.SSLContext | None = None, host: str = ""
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        if self._simulated is None:
            name = host if tls else None
            return await asyncio.open_connection(address, port, ssl=tls, server_hostname=name)
        reader, writer = await asyncio.open_unix_connection(self._simulated.socket)
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(writer.transport.abort)
            writer.write(f"{address} {port}\n".encode())
            if (answer := await reader.readline()) != b"OK\n":
                text = answer.decode(errors="replace").strip()
                is_refused = text == os.strerror(errno.ECONNREFUSED)
                raise OSError(errno.ECONNREFUSED if is_refused else 0, text)
            if tls:
                await writer.start_tls(tls, server_hostname=host)
            on_failure.pop_all()
        return reader, writer

    def _context(self, check: HttpCheck) -> ssl.SSLContext:
        if check.verify not in self._contexts:
            context = client_context(None) if check.verify else unverified_context()
            self._contexts[check.verify] = context
        return self._contexts[check.verify]


def _unconnected(error: OSError, text: str) -> Answer:
    reply = Reply.NOT_SENT if error.errno in UNSENT_ERRORS else Reply.SILENT
    return Answer(reply=reply, text=text, errno=error.errno)


def _request(address: str, check: HttpCheck) -> bytes | None:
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


async def _read_status(reader: asyncio.StreamReader) -> int:
    """Return the status of the final answer, after its headers.

    Raises:
        ValueError: if the answer is not HTTP. Its text is not shown: it may repeat a secret.
    """
    while found := _STATUS.match(line := await reader.readline()):
        while (await reader.readline()).strip():
            continue
        if int(found[1]) >= 200:
            return int(found[1])
    raise ValueError("the answer has no status" if line else "the connection was closed")


def _judged(status: int, check: HttpCheck) -> Answer:
    if check.lowest <= status <= check.highest:
        return GOOD
    is_one = check.lowest == check.highest
    expected = f"{check.lowest}" if is_one else f"{check.lowest} to {check.highest}"
    return Answer(reply=Reply.WRONG, text=f"{check.path} answers {status}, not {expected}")
