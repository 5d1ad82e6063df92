"""Describe a load balancer, and the services that it publishes."""

from dataclasses import dataclass, field
from datetime import timedelta

from qlop.model.desired.features.firewall import Allowed
from qlop.model.guest.balancer_request import RouteRequest
from qlop.model.ids import ServiceName

CONFIG_FILE = "/etc/haproxy/haproxy.cfg"
SOCKET = "/run/qlop-haproxy.sock"
STATUS_PORT = 8404
"""HAProxy serves ``/healthz`` and ``/metrics`` here."""
CLIENTS_KEPT = timedelta(days=7)
"""How long HAProxy remembers a client of a service with ``allowFrom``."""
CHALLENGE_PORT = 8402
"""The ACME client answers here, also to the other guests of the balancer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """A published service. Clients connect to ``listen``, and the guests answer on ``port``."""

    service: ServiceName
    port: int
    check_port: int
    listen: int
    host: str = ""
    certificate: str = ""
    """The file with the certificate in the balancer's guests, empty without TLS."""
    drain_timeout: timedelta = timedelta(minutes=1)
    request: RouteRequest | None = field(default=None, repr=False)

    @property
    def allow_file(self) -> str:
        """Return the file with the addresses that may use the service, if it has ``allowFrom``."""
        return f"/etc/haproxy/qlop-allow.{self.service}"

    @property
    def client_table(self) -> str:
        """Return the table of HAProxy with the clients of the service."""
        return f"qlop/{self.service}"

    def admits(self, allowed: Allowed) -> bool:
        """Return whether a source of the service may also come through the balancer."""
        return any(allowed.opens("tcp", (port, port)) for port in (self.listen, self.port))


@dataclass(frozen=True, slots=True, kw_only=True)
class Balancer:
    """A load balancer. ``address`` is shared by its guests, with a prefix; it may be empty."""

    address: str = ""
    ports: tuple[int, ...] = ()
    """The ports for clients."""
    routes: tuple[Route, ...] = ()
