"""Send one HTTP request to a server other than PVE, with limits of time and size.

Redirects are not followed, because they could carry a credential to another server.
"""

import asyncio
import io
import ssl
from collections.abc import Mapping
from dataclasses import dataclass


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
    """``timeout_s`` is for a whole request. ``uses_proxy``: the one that the environment names."""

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
    ) -> Answer:
        """Return the answer, or raise ``HttpError``. A body other than bytes is sent as JSON."""
        import aiohttp  # noqa: PLC0415 - its import would delay every command

        data, value = (io.BytesIO(body), None) if isinstance(body, bytes) else (None, body)
        try:
            async with (
                asyncio.timeout(self.timeout_s),
                aiohttp.ClientSession(headers=headers, trust_env=self.uses_proxy) as session,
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
        except TimeoutError:
            raise HttpError(f"no answer within {self.timeout_s:g} s") from None
        except aiohttp.ClientConnectorCertificateError as error:
            raise UntrustedError(str(error)) from None
        except aiohttp.ClientConnectorError as error:  # It names only the host and the port.
            raise HttpError(str(error)) from None
        except (aiohttp.NonHttpUrlClientError, ValueError):
            raise InvalidRequestError("the URL or a header is invalid") from None
        except (aiohttp.ClientError, OSError) as error:
            raise HttpError(f"no valid answer: {type(error).__name__}") from None
        kept = read[: self.bytes_max]
        return Answer(answer.status, answer.reason or "", answer.content_type, kept, kept != read)
