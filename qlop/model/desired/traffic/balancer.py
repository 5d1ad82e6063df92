"""Describe a load balancer, and the services that it publishes."""

from dataclasses import dataclass
from datetime import timedelta

from qlop.model.ids import ServiceName

CONFIG_FILE = "/etc/haproxy/haproxy.cfg"
STATE_FILE = "/etc/haproxy/qlop-servers.state"
"""The servers. HAProxy reads them at each start and reload, so a drained server stays drained."""
SOCKET = "/run/qlop-haproxy.sock"
STATUS_PORT = 8404
"""HAProxy serves ``/healthz`` and ``/metrics`` here."""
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


@dataclass(frozen=True, slots=True, kw_only=True)
class Balancer:
    """A load balancer. ``address`` is shared by its guests, with a prefix; it may be empty."""

    address: str = ""
    ports: tuple[int, ...] = ()
    """The ports for clients."""
    routes: tuple[Route, ...] = ()
