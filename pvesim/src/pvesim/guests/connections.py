"""Decide what becomes of a connection to a guest from a machine outside the cluster."""

import errno
from dataclasses import dataclass, field, replace

from pvesim.core.engine import World
from pvesim.core.software import Protocol
from pvesim.core.state import Guest, Kind
from pvesim.firewall import incoming
from pvesim.guests import applications, drives, start_pages, units
from pvesim.guests.applications import Served
from pvesim.guests.units import page_of

UNTAGGED = "untagged"
"""The name of the VLAN of cards without a tag."""

MAX_CONNECT_ERRORS = 100
"""MariaDB blocks an address after so many connections without a login."""

_YEAR_S = 365 * 86_400.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Accepted:
    """A connection that a service has accepted."""

    served: Served
    protocol: Protocol | None
    """None: the description of the port names no protocol."""
    page: str
    certificate: tuple[float, float]
    """When the self-signed certificate of the service begins and ends."""
    is_blocked: bool = False
    """MariaDB greets this client with an error."""
    pages: dict[str, start_pages.Page] = field(default_factory=dict, compare=False)
    headers: str = ""
    """The header lines of a static file."""

    def at(self, path: str) -> Accepted:
        """Return the connection as an HTTP request for ``path`` sees it."""
        if (page := start_pages.at(self.pages, path)) is None:
            return self
        return replace(self, served=page.served, page=page.text, headers=page.headers)


def connect(
    world: World, source: str, address: str, port: int, guest: Guest | None
) -> Accepted | int:
    """Record a connection to ``guest``, which has ``address``. Return it, or the error number.

    ``ETIMEDOUT`` means that the packets are dropped, so the client waits as long as it likes.
    """
    if guest is None:
        world.truth.other_connections[address, port] += 1
        return errno.EHOSTUNREACH
    world.truth.connections[guest.vmid, port] += 1
    run = guest.run
    if world.dropped_vlans and vlan_of(guest, address) in world.dropped_vlans:
        return errno.ETIMEDOUT
    if run is None or run.paused or world.now < run.booted_at or not world.nodes[guest.node].up:
        return errno.EHOSTUNREACH
    if not incoming.connect(world, guest, source, address, port):
        return errno.ETIMEDOUT
    served, unit = applications.serves(world, guest, port), units.listening(world, guest, port)
    protocol = unit.protocol_of(port) if unit is not None else None
    if run.hung and not (guest.kind is Kind.LXC and units.has_protocols(world, guest)):
        return errno.ETIMEDOUT  # For a container, the kernel of its node still answers.
    if served is None or unit is None:
        return errno.ECONNREFUSED
    if protocol is Protocol.MYSQL and served.status is not None:
        run.connect_errors[source] += 1  # No client of pvesim logs in.
        if run.connect_errors[source] >= MAX_CONNECT_ERRORS:
            world.truth.blocked.add((guest.vmid, source))
    return Accepted(
        served=served,
        protocol=protocol,
        page=page_of(unit),
        pages=start_pages.pages(world, guest, port),
        certificate=unit.certificate
        or (world.started_at - _YEAR_S, world.started_at + 9 * _YEAR_S),
        is_blocked=protocol is Protocol.MYSQL and run.connect_errors[source] > MAX_CONNECT_ERRORS,
    )


def vlan_of(guest: Guest, address: str) -> str:
    """Return the VLAN tag of the card that has an address."""
    cards = {ip: f"net{name[3:]}" for name, ip, _ in applications.addresses(guest)}
    card = guest.config.get(cards.get(address, "net0"), "")
    return drives.parse(card, "model").get("tag", UNTAGGED)
