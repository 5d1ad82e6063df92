"""Open real ports on the loopback network for the applications of simulated guests.

``pvesim do guest VMID address 127.A.B.C PORT…`` gives a guest such an address. The port is open
while the guest runs, and answers like its application: correctly, slowly, with an error or never.
"""

import asyncio
import contextlib

from pvesim.cluster import Cluster
from pvesim.core.state import Guest
from pvesim.guests import start_pages
from pvesim.guests.applications import serves

_REQUEST_BYTES = 64 * 1024
_REQUEST_S = 10.0

Place = tuple[str, int]


class GuestPorts:
    """The open ports of a cluster's guests. ``update`` opens and closes them."""

    def __init__(self, cluster: Cluster, *, speed: float) -> None:
        """Serve guests of ``cluster``. ``speed`` is simulated seconds per real second."""
        self._cluster = cluster
        self._speed = speed
        self._open: dict[Place, asyncio.Server] = {}
        self._held: set[asyncio.StreamWriter] = set()

    async def update(self) -> None:
        """Open ports of running guests, and close the others."""
        wanted = {
            (guest.address, port): guest
            for guest in self._cluster.world.guests.values()
            if guest.address
            for port in guest.ports
            if self._is_served(guest, port)
        }
        for place in set(self._open) - set(wanted):
            self._open.pop(place).close()
        for place, guest in wanted.items():
            if place not in self._open:
                with contextlib.suppress(OSError):  # Another program uses the port.
                    self._open[place] = await self._listen(place, guest)

    async def close(self) -> None:
        """Close all ports and connections."""
        for server in self._open.values():
            server.close()
        for writer in self._held:
            writer.close()
        self._open.clear()

    def _is_served(self, guest: Guest, port: int) -> bool:
        world = self._cluster.world
        served = serves(world, guest, port)
        return world.nodes[guest.node].up and served is not None and served.connects

    async def _listen(self, place: Place, guest: Guest) -> asyncio.Server:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            self._held.add(writer)
            try:
                await self._answer(guest, place[1], reader, writer)
            except OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError, TimeoutError:
                pass  # The client has disconnected, or does not speak HTTP.
            finally:
                self._held.discard(writer)
                writer.close()

        return await asyncio.start_server(answer, *place, limit=_REQUEST_BYTES)

    async def _answer(
        self, guest: Guest, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        async with asyncio.timeout(_REQUEST_S):
            path = start_pages.path_of(await reader.readuntil(b"\r\n\r\n"))
        page = start_pages.at(start_pages.pages(self._cluster.world, guest, port), path)
        if page is None:
            return
        served = page.served
        if served.status is None:
            await reader.read()  # Until the client disconnects.
            return
        await asyncio.sleep(served.delay_s / self._speed)
        reason = "OK" if served.status == 200 else "Internal Server Error"
        head = f"HTTP/1.1 {served.status} {reason}\r\nContent-Length: 0\r\nConnection: close\r\n"
        writer.write(f"{head}{page.headers}\r\n".encode())
        await writer.drain()
