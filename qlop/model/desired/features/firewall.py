"""Describe the named networks of a site, and who may reach a service."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum
from functools import lru_cache
from ipaddress import ip_network

from qlop.model.ids import GuestName, ServiceName

INTERNET = "internet"
"""The network with all addresses."""
OWN_NETWORK = "qlop"
"""The network with the machines on which qlop runs. It may reach every service."""

EVERY_ADDRESS = ("0.0.0.0/1", "128.0.0.0/1", "8000::/1", "::/1")
"""PVE refuses the prefix /0 in an IP set."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Network:
    """Addresses with a name. Probes start in ``guest`` or on ``ssh_host``, if one is set."""

    addresses: tuple[str, ...]
    guest: GuestName | None = None
    ssh_host: str = ""
    ssh_port: int = 22


class AccessMode(Enum):
    """What happens to connections that are not declared."""

    REPORT = "report"
    ENFORCE = "enforce"


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class Allowed:
    """A network or service that may connect. Without ``protocol``, it may use all ports."""

    source: str
    protocol: str = ""
    ports: tuple[int, int] = (0, 65535)
    """The first and the last port."""
    addresses: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        """Return the source and its ports: ``wards``, ``office to 22/tcp``."""
        ports = "-".join(map(str, dict.fromkeys(self.ports)))
        return f"{self.source} to {ports}/{self.protocol}" if self.protocol else self.source

    def opens(self, protocol: str, ports: tuple[int, int]) -> bool:
        """Return whether all of these ports are allowed."""
        is_within = self.ports[0] <= ports[0] and ports[1] <= self.ports[1]
        return is_within and self.protocol in {"", protocol}


@dataclass(frozen=True, slots=True, kw_only=True)
class Access:
    """Who may reach a service. ``allowed`` includes qlop, the replicas and the load balancer."""

    mode: AccessMode
    allowed: tuple[Allowed, ...]
    balancer: ServiceName | None = None
    """The load balancer that publishes the service."""
    probe_ports: tuple[int, ...] = ()
    probe_addresses: tuple[str, ...] = ()
    public_endpoints: tuple[tuple[str, int], ...] = ()
    """The addresses and ports that the probe in the internet tries."""


def canonical(addresses: Iterable[str]) -> tuple[str, ...]:
    """Return addresses and networks with a prefix, sorted, each once."""
    return tuple(sorted({str(ip_network(address, strict=False)) for address in addresses}))


@lru_cache(maxsize=4096)
def contains(addresses: tuple[str, ...], address: str) -> bool:
    """Return whether one of ``addresses`` contains this address, or this whole network."""
    inner = ip_network(address)
    return any(inner[0] in outer and inner[-1] in outer for outer in map(ip_network, addresses))


def permits(
    allowed: Iterable[Allowed], address: str, protocol: str, ports: tuple[int, int]
) -> bool:
    """Return whether an address or a whole network may use these ports."""
    return any(one.opens(protocol, ports) and contains(one.addresses, address) for one in allowed)
