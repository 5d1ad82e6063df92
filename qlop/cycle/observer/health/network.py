"""Check guests over the network: connect, limit the time, and turn errors into answers."""

import asyncio
import contextlib
import errno
import os
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import override

from qlop.adapters.settings.connections import SimulatedNetworkSettings
from qlop.adapters.system import silence
from qlop.cycle.observer.health.protocols import dns, http, udp
from qlop.cycle.observer.health.protocols.connection import Connection
from qlop.cycle.observer.health.protocols.table import SPEAKERS
from qlop.cycle.observer.health.protocols.tls import Tls, reason_of
from qlop.cycle.observer.health.protocols.verdicts import FailedError, ForeignError
from qlop.model.guest.health import (
    GOOD,
    UNSENT_ERRORS,
    Answer,
    HttpCheck,
    NetworkCheck,
    ProtocolCheck,
    Reply,
    TcpCheck,
)
from qlop.model.guest.protocols import PROTOCOLS, Protocol
from qlop.ports import Prober

_OWN_SHARE = 0.96
"""The prober ends just before its caller would, because only it knows whether it has connected."""
_SIMULATED_ERRORS = {
    os.strerror(number): number for number in (errno.ECONNREFUSED, errno.EHOSTUNREACH)
}

_Talk = Callable[[Connection], Awaitable[Answer]]


class NetworkProber(Prober):
    """Checks guests, each time with a new connection, and without proxies or redirects."""

    def __init__(self, simulated: SimulatedNetworkSettings | None = None) -> None:
        self._simulated = simulated
        self._tls = Tls()

    async def close(self) -> None:
        """Let the connections of cancelled checks close."""
        await asyncio.sleep(0)

    @override
    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        if isinstance(check, TcpCheck):
            return await self._connect(address, check.port)
        if isinstance(check, HttpCheck):
            if (request := http.request_of(address, check)) is None:
                return Answer(reply=Reply.NOT_SENT, text="a header contains a control character")
            return await self._converse(address, check, partial(self._get, check, request))
        if check.protocol is Protocol.DNS and self._simulated is None:
            return await _ask_over_udp(address, check)
        return await self._converse(address, check, partial(self._speak, check))

    async def _get(self, check: HttpCheck, request: bytes, connection: Connection) -> Answer:
        if check.scheme == "https":
            await self._tls.start(connection, check)
        return await http.ask(connection, check, request)

    async def _speak(self, check: ProtocolCheck, connection: Connection) -> Answer:
        await SPEAKERS[check.protocol](connection, check, self._tls)
        return GOOD

    async def _converse(
        self, address: str, check: HttpCheck | ProtocolCheck, talk: _Talk
    ) -> Answer:
        """Connect, talk and leave. The time may end during the goodbye, after the result."""
        connection, answer = None, None
        try:
            async with silence.timeout(_OWN_SHARE * check.timeout.total_seconds()):
                try:
                    connection = Connection(address, *await self._open(address, check.port))
                except OSError as error:
                    return _unconnected(address, check.port, error)
                try:
                    answer = await talk(connection)
                except (FailedError, ForeignError, EOFError, OSError) as error:
                    answer = _failed(address, check, error, has_heard=connection.has_heard)
                await connection.leave()
        except TimeoutError:
            answer = answer or _silent(address, check, connection)
        finally:
            if connection is not None:
                connection.close()
        if connection is None or connection.certificate is None:
            return answer
        return replace(answer, certificate=connection.certificate)

    async def _connect(self, address: str, port: int) -> Answer:
        try:
            _, writer = await self._open(address, port)
        except OSError as error:
            return _unconnected(address, port, error)
        writer.close()
        with contextlib.suppress(OSError):  # Only the accepted connection matters.
            await writer.wait_closed()
        return GOOD

    async def _open(
        self, address: str, port: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        if self._simulated is None:
            return await asyncio.open_connection(address, port)
        reader, writer = await asyncio.open_unix_connection(self._simulated.socket)
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(writer.transport.abort)
            writer.write(f"{address} {port}\n".encode())
            if (answer := await reader.readline()) != b"OK\n":
                text = answer.decode(errors="replace").strip()
                raise OSError(_SIMULATED_ERRORS.get(text, 0), text)
            on_failure.pop_all()
        return reader, writer


async def _ask_over_udp(address: str, check: ProtocolCheck) -> Answer:
    timeout_s = _OWN_SHARE * check.timeout.total_seconds()
    try:
        async with silence.timeout(timeout_s):
            await dns.ask(partial(udp.exchange, address, check.port, timeout_s), check.host)
    except TimeoutError:
        return _silent(address, check, None)
    except OSError as error:
        return _unconnected(address, check.port, error)
    except (FailedError, ForeignError) as error:
        return _failed(address, check, error, has_heard=True)
    return GOOD


def _unconnected(address: str, port: int, error: OSError) -> Answer:
    is_of_system = error.errno is not None and error.errno > 0
    reason = os.strerror(error.errno or 0) if is_of_system else error.strerror or str(error)
    reply = Reply.NOT_SENT if error.errno in UNSENT_ERRORS else Reply.SILENT
    text = f"{address}:{port}: {reason[:1].lower()}{reason[1:]}"
    return Answer(reply=reply, text=text, errno=error.errno)


def _silent(address: str, check: NetworkCheck, connection: Connection | None) -> Answer:
    limit = f"in {check.timeout.total_seconds():g} s"
    if connection is None:
        return Answer(reply=Reply.SILENT, text=f"{address} does not answer {limit}")
    what = "accepts connections, but does not answer"
    if connection.has_heard:
        what = "does not finish its answer"
    text = f"{address}:{check.port} {what} {limit}"
    return Answer(reply=Reply.SILENT, text=text, has_connected=True)


def _failed(
    address: str, check: HttpCheck | ProtocolCheck, error: Exception, *, has_heard: bool
) -> Answer:
    """Return the answer for a conversation that has ended badly."""
    where = f"{address}:{check.port}"
    if isinstance(error, FailedError):
        return Answer(reply=error.reply, text=f"{where} {error}")
    title = "HTTP" if isinstance(check, HttpCheck) else PROTOCOLS[check.protocol].title
    if has_heard:
        what = f"does not speak {title}"
    elif isinstance(error, ssl.SSLError):
        what = f"ends the TLS connection: {reason_of(error)}"
    else:
        what = "closes the connection without an answer"
    return Answer(reply=Reply.WRONG, text=f"{where} {what}")
