"""Read files from the servers that publish images, or from the simulated mirror."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import override

from qlop.adapters.system import http_client
from qlop.ports import Download, ErrorKind, Mirrors, PortError


@dataclass(frozen=True, slots=True)
class HttpMirrors(Mirrors):
    """The servers that publish images, reached over HTTP or HTTPS.

    With ``simulated``, all requests go to this address. If it is empty, none is sent.
    """

    simulated: str | None = None

    @override
    @asynccontextmanager
    async def open(self, url: str, *, is_verified: bool) -> AsyncIterator[Download]:
        failed = f"qlop can't read {url.partition('?')[0]}"
        if self.simulated == "":
            raise PortError(ErrorKind.TRANSIENT, f"{failed}: simulated_mirror is not set")
        if self.simulated and not url.startswith(f"{self.simulated}/"):
            url = f"{self.simulated}/{url.partition('://')[2]}"
        try:
            async with http_client.stream(
                url, uses_proxy=self.simulated is None, may_downgrade=is_verified
            ) as body:
                if body.status != 200:
                    raise PortError(ErrorKind.NOT_FOUND, f"{failed}: ERROR {body.status}")
                yield body
        except http_client.HttpError as error:
            raise PortError(ErrorKind.TRANSIENT, f"{failed}: {error}") from None
