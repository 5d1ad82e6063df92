"""Send one HTTP request to a server other than PVE, with limits of time and size.

Only ``stream`` follows redirects, because they could carry a credential to another server.
"""

import asyncio
import errno
import io
import os
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass

from qlop.adapters.system import progress
from qlop.adapters.system.known_addresses import KnownAddresses
from qlop.adapters.system.tls import client_context

SILENCE_S = 60.0
"""How long a server may send nothing of a stream."""
_REDIRECTS_MAX = 10
_PART_BYTES = 1024**2


class HttpError(Exception):
    """There is no answer. The text has no path, query or header: they may be secret."""


class UntrustedError(HttpError):
    """The certificate of the server is not trusted."""


class InvalidRequestError(HttpError):
    """The URL or a header can't be sent."""


@dataclass(frozen=True, slots=True)
class Answer:
    """An answer with any status. If it ``is_cut``, ``body`` is only its beginning."""

    status: int
    reason: str
    content_type: str
    body: bytes
    is_cut: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Client:
    """An HTTP client with limits of time and size.

    ``timeout_s`` is for a whole request. ``uses_proxy``: the one that the environment names.
    """

    timeout_s: float
    bytes_max: int
    uses_proxy: bool = False

    async def send(
        self,
        method: str,
        url: str,
        *,
        tls: ssl.SSLContext | None = None,
        headers: Mapping[str, str] | None = None,
        query: Mapping[str, str] | None = None,
        body: object = None,
        addresses: KnownAddresses | None = None,
    ) -> Answer:
        """Return the answer, or raise ``HttpError``. A body other than bytes is sent as JSON."""
        import aiohttp  # noqa: PLC0415 - its import would delay every command

        from qlop.adapters.system.known_connector import KnownConnector  # noqa: PLC0415

        connector = None if addresses is None else KnownConnector(addresses)
        data, value = (io.BytesIO(body), None) if isinstance(body, bytes) else (None, body)
        with _own_errors(self.timeout_s):
            async with (
                progress.within(self.timeout_s),
                aiohttp.ClientSession(
                    connector=connector, headers=headers, trust_env=self.uses_proxy
                ) as session,
                session.request(
                    method,
                    url,
                    params=query,
                    data=data,
                    json=value,
                    ssl=tls or True,  # True verifies with the CAs of the system.
                    allow_redirects=False,
                ) as answer,
            ):
                try:
                    read = await answer.content.readexactly(self.bytes_max + 1)
                except asyncio.IncompleteReadError as end:
                    read = end.partial
        kept = read[: self.bytes_max]
        return Answer(answer.status, answer.reason or "", answer.content_type, kept, kept != read)


@dataclass(slots=True)
class Stream:
    """An answer whose body is read in parts. ``size`` is None if the server does not tell it."""

    status: int
    size: int | None
    _read: Callable[[int], Awaitable[bytes]]

    async def read(self) -> bytes:
        """Return the next part, or raise ``HttpError``. An empty result is the end."""
        with _own_errors(SILENCE_S):
            return await self._read(_PART_BYTES)


@asynccontextmanager
async def stream(url: str, *, uses_proxy: bool, may_downgrade: bool) -> AsyncIterator[Stream]:
    """Yield the answer to a GET. Only if it ``may_downgrade``, https may redirect to http."""
    import aiohttp  # noqa: PLC0415 - its import would delay every command
    from yarl import URL  # noqa: PLC0415

    tls = await asyncio.to_thread(client_context, None)
    async with aiohttp.ClientSession(
        headers={"Accept-Encoding": "identity", "User-Agent": "qlop"},
        timeout=aiohttp.ClientTimeout(connect=SILENCE_S, sock_read=SILENCE_S),
        trust_env=uses_proxy,
        auto_decompress=False,
        read_bufsize=_PART_BYTES,
    ) as session:
        with _own_errors(SILENCE_S):
            target = URL(url, encoded=True)  # Another encoding would break a signed URL.
            for _ in range(_REDIRECTS_MAX):
                answer = await session.get(target, ssl=tls, allow_redirects=False)
                if answer.status // 100 != 3 or "Location" not in answer.headers:
                    break
                answer.close()
                before, target = target, target.join(URL(answer.headers["Location"], encoded=True))
                if before.scheme == "https" != target.scheme and not may_downgrade:
                    raise HttpError("the server redirects from https to http")
            else:
                raise HttpError("the server redirects too often")
        async with answer:
            yield Stream(answer.status, answer.content_length, answer.content.read)


@contextmanager
def _own_errors(timeout_s: float) -> Iterator[None]:
    import aiohttp  # noqa: PLC0415 - its import would delay every command

    try:
        yield
    except TimeoutError:
        raise HttpError(f"no answer within {timeout_s:g} s") from None
    except aiohttp.ClientConnectorCertificateError as error:
        raise UntrustedError(str(error)) from None
    except aiohttp.ClientConnectorError as error:  # Its own text shows a Python object.
        raise HttpError(f"Cannot connect to {error.host}:{error.port}: {_reason(error)}") from None
    except aiohttp.NonHttpUrlClientError, ValueError:
        raise InvalidRequestError("the URL or a header is invalid") from None
    except (aiohttp.ClientError, OSError) as error:
        raise HttpError(f"no valid answer: {type(error).__name__}") from None


def _reason(error: OSError) -> str:
    """Return the system's words for an error. asyncio says only that its call has failed."""
    if error.errno in errno.errorcode and "Connect call failed" in str(error.strerror):
        return os.strerror(error.errno or 0)
    return error.strerror or type(error).__name__
