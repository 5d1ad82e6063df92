"""Let aiohttp use and remember the known addresses of hosts."""

import asyncio
import socket
from typing import Any, override

import aiohttp
from aiohttp.abc import ResolveResult
from aiohttp.connector import Connection

from qlop.adapters.system.known_addresses import KnownAddresses


class KnownConnector(aiohttp.TCPConnector):
    """Chooses only the address. aiohttp still verifies the certificate against the name."""

    def __init__(self, addresses: KnownAddresses) -> None:
        super().__init__(resolver=_Resolver(addresses))
        self._addresses = addresses

    @override
    async def connect(self, req: aiohttp.ClientRequest, *args: Any, **kwargs: Any) -> Connection:
        connection = await super().connect(req, *args, **kwargs)
        peer = connection.transport.get_extra_info("peername") if connection.transport else None
        if peer is not None:  # The host may have reset the connection already.
            self._addresses.note(str(req.url.raw_host), peer[0])
        return connection


class _Resolver(aiohttp.ThreadedResolver):
    def __init__(self, addresses: KnownAddresses) -> None:
        super().__init__()
        self._addresses = addresses

    @override
    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        results: list[ResolveResult] = []
        for address in await asyncio.to_thread(self._addresses.find, host):
            results += await super().resolve(address, port, family)
        return results
