"""Talk to a server that may send too much, or nothing."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator

from qlop.model.guest.health import Certificate
from qlop.observer.health.protocols.verdicts import FailedError

ANSWER_MAX = 16 * 1024
"""Bytes of an answer, unless a protocol allows more."""
_READ_MIN = 32
"""Each read uses up at least so many bytes, because many tiny reads need processor time."""
_COURTESY_S = 0.5
_HANDSHAKE_S = 86400.0
"""asyncio needs a limit for the TLS handshake, but that of the check decides."""
_TOO_LONG = "sends an answer that is too long"


class Connection:
    """One connection of a check.

    Its reads raise ``EOFError`` if the server has closed it, and ``FailedError`` after too much.
    """

    def __init__(
        self, address: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.address = address
        self.bytes_left = ANSWER_MAX
        self.has_heard = False
        """A part of the answer has arrived."""
        self.goodbye: bytes | None = None
        """The last words for the server. With None, qlop does not wait until the server closes."""
        self.certificate: Certificate | None = None
        self._reader = reader
        self._writer = writer
        self._socket = writer.transport

    def send(self, data: bytes) -> None:
        """Send a few bytes."""
        self._writer.write(data)

    async def line(self) -> bytes:
        """Return the next line with its end. The last one may have none."""
        try:
            line = await self._reader.readline()
        except ValueError:
            raise FailedError(_TOO_LONG) from None
        return self._counted(line)

    async def some(self, most: int) -> bytes:
        """Return the next bytes as soon as there are any."""
        return self._counted(await self._reader.read(most))

    async def exactly(self, size: int) -> bytes:
        """Return the next ``size`` bytes."""
        if size > self.bytes_left:
            raise FailedError(_TOO_LONG)
        data = b""
        while len(data) < size:
            data += await self.some(size - len(data))
        return data

    async def start_tls(self, context: ssl.SSLContext, host: str) -> bytes | None:
        """Encrypt the connection, and return the certificate of the server."""
        await self._writer.start_tls(
            context, server_hostname=host, ssl_handshake_timeout=_HANDSHAKE_S
        )
        session: ssl.SSLObject | None = self._writer.get_extra_info("ssl_object")
        return session.getpeercert(binary_form=True) if session else None

    async def leave(self) -> None:
        """Say goodbye, and let the server close. Otherwise it would log a reset."""
        if self.goodbye is None or self._socket.is_closing():
            return
        async with briefly():
            if self.goodbye:
                self.send(self.goodbye)
            elif self._writer.can_write_eof():
                self._writer.write_eof()
            else:
                self._writer.close()  # TLS has a goodbye of its own.
            while True:
                await self.some(ANSWER_MAX)

    def close(self) -> None:
        """Close the socket at once."""
        self._socket.abort()

    def _counted(self, data: bytes) -> bytes:
        if not data:
            raise EOFError
        self.has_heard = True
        self.bytes_left -= max(len(data), _READ_MIN)
        if self.bytes_left < 0:
            raise FailedError(_TOO_LONG)
        return data


@contextlib.asynccontextmanager
async def briefly() -> AsyncIterator[None]:
    """Give a moment to a step that is only polite. Its failure does not change the result."""
    with contextlib.suppress(OSError, EOFError, FailedError):
        async with asyncio.timeout(_COURTESY_S):
            yield
