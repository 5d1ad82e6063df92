"""Connect to guests over the network. This is the only file with an HTTP client for them."""

import asyncio
import contextlib
import ssl

import aiohttp
from typing_extensions import override

from qlop.model.guest.health import GOOD, Answer, HttpCheck, NetworkCheck, Reply, TcpCheck
from qlop.ports import Prober


class NetworkProber(Prober):
    """Checks guests, each time with a new connection. ``close`` it at the end.

    Proxies in the environment, cookies and ``.netrc`` are not used. Only the status of an answer
    is read.
    """

    def __init__(self) -> None:
        self._session: aiohttp.ClientSession | None = None

    async def close(self) -> None:
        """Close all connections."""
        if self._session is not None:
            await self._session.close()
            self._session = None

    @override
    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        if isinstance(check, TcpCheck):
            return await _connect(address, check.port)
        return await self._get(address, check)

    async def _get(self, address: str, check: HttpCheck) -> Answer:
        session = self._open_session()
        where = f"[{address}]" if ":" in address else address
        url = f"{check.scheme}://{where}:{check.port}{check.path}"
        headers = {"Host": check.host} if check.host else {}
        headers |= {name: str(value) for name, value in check.headers}
        try:
            async with session.get(
                url,
                headers=headers,
                allow_redirects=False,
                ssl=check.verify,
                server_hostname=check.host or None,
            ) as response:
                status = response.status
        except (ssl.SSLError, aiohttp.ClientSSLError) as error:
            return Answer(reply=Reply.WRONG, text=f"TLS with {address}:{check.port}: {error}")
        except aiohttp.ClientConnectorError as error:
            return Answer(reply=Reply.SILENT, text=f"{address}:{check.port}: {error.strerror}")
        except (aiohttp.ClientError, OSError, ValueError) as error:
            text = (
                f"{address}:{check.port} does not speak HTTP: {str(error) or type(error).__name__}"
            )
            return Answer(reply=Reply.WRONG, text=text)
        if check.lowest <= status <= check.highest:
            return GOOD
        expected = (
            f"{check.lowest}"
            if check.lowest == check.highest
            else f"{check.lowest} to {check.highest}"
        )
        text = f"{check.path} answers {status}, not {expected}"
        return Answer(reply=Reply.WRONG, text=text)

    def _open_session(self) -> aiohttp.ClientSession:
        if self._session is None:
            # `CheckRunner` limits the number of connections. A check needs a new connection.
            connector = aiohttp.TCPConnector(limit=0, force_close=True)
            self._session = aiohttp.ClientSession(
                connector=connector,
                cookie_jar=aiohttp.DummyCookieJar(),
                timeout=aiohttp.ClientTimeout(total=None),
                headers={"User-Agent": "qlop"},
            )
        return self._session


async def _connect(address: str, port: int) -> Answer:
    try:
        _, writer = await asyncio.open_connection(address, port)
    except OSError as error:
        return Answer(reply=Reply.SILENT, text=f"{address}:{port}: {error.strerror or error}")
    writer.close()
    with contextlib.suppress(OSError):  # The connection was accepted, which is all that matters.
        await writer.wait_closed()
    return GOOD
