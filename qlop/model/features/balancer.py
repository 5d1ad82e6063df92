"""The values of load balancers: routes, servers, and what HAProxy reports."""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import Enum, auto
from hashlib import sha256

from qlop.model.features.firewall import Allowed
from qlop.model.ids import NodeName, ReplicaId, ServiceName, VmId
from qlop.model.value_class import value_class

# Describe the request with which qlop tests a route of a load balancer.

OWN_ADDRESS = "127.0.0.1"
"""The test requests come from here. ``allowFrom`` does not apply to them."""
ANSWER_HEADER = "Qlop-Answer"
"""HAProxy adds this header if a server has answered a test request."""
REQUEST_NOTE = f"# qlop sends test requests from {OWN_ADDRESS}."
"""A configuration with this line has the rules for test requests."""
REQUEST_S = 2
"""The time limit of a test request. The cycle waits for it."""


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class RouteRequest:
    """The test request that a guest of a balancer sends through a route."""

    service: ServiceName
    protocol: str
    listen: int
    host: str
    has_own_host: bool = True
    """Otherwise qlop does not know which name clients use."""
    certificate: str = ""
    path: str = "/"
    expected: tuple[int, int] = (200, 399)
    """The lowest and highest status that the health check accepts."""
    selects_clients: bool = False
    """Lines in ``publish.haproxy`` may refuse this request, and admit those of users."""


# Describe a load balancer, and the services that it publishes.

CONFIG_FILE = "/etc/haproxy/haproxy.cfg"
SOCKET = "/run/qlop-haproxy.sock"
STATUS_PORT = 8404
"""HAProxy serves ``/healthz`` and ``/metrics`` here."""
CLIENTS_KEPT = timedelta(days=7)
"""How long HAProxy remembers a client of a service with ``allowFrom``."""
CHALLENGE_PORT = 8402
"""The ACME client answers here, also to the other guests of the balancer."""


@value_class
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
    request: RouteRequest | None = None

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


@value_class
class Balancer:
    """A load balancer. ``address`` is shared by its guests, with a prefix; it may be empty."""

    address: str = ""
    ports: tuple[int, ...] = ()
    """The ports for clients."""
    routes: tuple[Route, ...] = ()


# Find the endpoints in a configuration of HAProxy, and those that a new one ends.

_FRONTEND = re.compile(r"^frontend port\.([0-9]{1,5})\n((?:  .*\n)+)", re.MULTILINE)
_HOST = r"if (?:TRUE|\{ \S+ -i ([\w.-]+) \})"
_CHOICE = re.compile(rf"use_backend ([\w-]+)\.writes {_HOST}")
_REDIRECT = re.compile(rf"redirect scheme https code 308 {_HOST}")
_TCP = re.compile(r"default_backend ([\w-]+)")


@value_class
class Endpoint:
    """Where clients reach a service. Without ``host``, they can use every name."""

    service: ServiceName
    protocol: str
    port: int
    host: str = ""

    @property
    def url(self) -> str:
        """Return the address for clients."""
        return f"{self.protocol}://{self.host or '*'}:{self.port}"

    @property
    def text(self) -> str:
        """Return the endpoint for people: ``simrs at https://simrs.example:443``."""
        return f"{self.service} at {self.url}"


def parse_config(text: str) -> Iterator[Endpoint]:
    """Yield the endpoints in a configuration that ``manifest.generated.balancer.haproxy`` has written."""
    redirected = {*_REDIRECT.findall(text)}
    for port, section in _FRONTEND.findall(text):
        protocol = "https" if f"bind :{port} ssl" in section else "http"
        for service in _TCP.findall(section):
            yield Endpoint(service=service, protocol="tcp", port=int(port))
        for service, host in _CHOICE.findall(section):
            yield Endpoint(service=service, protocol=protocol, port=int(port), host=host)
            if port == "443" and host in redirected:
                yield Endpoint(service=service, protocol="http", port=80, host=host)


def ended(old: tuple[Endpoint, ...], config: str) -> list[Endpoint]:
    """Return the endpoints that a new configuration lacks, although it has their services."""
    new = {*parse_config(config)}
    services = {one.service for one in new}
    return [
        one for one in old if one.service in services and not new & {one, replace(one, host="")}
    ]


# Describe a guest as a server of a load balancer.

REPLICA, RESERVE = "replica-", "reserve-"
"""Each guest has two slots in HAProxy. The reserve gets requests only if no replica works."""
STATE_FILE = "/etc/haproxy/qlop-servers.state"
"""The servers. HAProxy reads them at each start and reload, so a drained server stays drained."""
SLOT_HOST = "unused.invalid"
"""HAProxy takes an address from the state file only for a server with a host name."""


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class Server:
    """A guest in a load balancer. If it is drained, it gets requests only if no other one works."""

    service: ServiceName
    index: int
    address: str
    port: int
    is_drained: bool = False

    @property
    def replica(self) -> ReplicaId:
        """Return the service and index of the guest."""
        return self.service, self.index


# Read from the generated files of a load balancer the settings on which its users depend.
#
# The files in the guest are the only record of what is in use. So a lost journal, or a guest from
# a backup, hides no change.


ON, OFF = "on", "off"


class Key(Enum):
    """The keys of manifests whose changes can cut users off."""

    PORT = "publish.port"
    STICKY = "publish.sticky"
    TIMEOUT = "publish.timeout"
    LINES = "publish.haproxy"
    ACME = "publish.tls.acme"
    WAF = "publish.waf"
    WAF_MODE = "publish.waf.mode"
    PARANOIA = "publish.waf.paranoia"
    MAX_BODY = "publish.waf.maxBody"
    EXCEPTIONS = "publish.waf.exceptions"
    ADDRESS = "address"
    INTERFACE = "interface"
    DIRECTORY = "acme.directory"


@value_class
class Setting:
    """A value in a file. ``service`` is empty for the balancer itself. A list has only digests."""

    service: str
    key: Key
    value: str


_NUMBER = "([0-9]{1,20})"
_BACKEND = re.compile(r"^backend ([\w-]+)\n((?:  .*\n)+)", re.MULTILINE)
_WAF_SERVICE = re.compile(r"^# service ([\w-]+) \S+ (report|block) ", re.MULTILINE)
_EXCEPTION = re.compile(
    r"""^  modsecurity_rules 'SecRule \S+ "@rx (\S+)" "(\S+)"';$""", re.MULTILINE
)
_OF_BALANCER = {
    "/etc/keepalived/keepalived.conf": {
        Key.ADDRESS: r"^  virtual_ipaddress \{\n    (\S{1,40})$",
        Key.INTERFACE: r"^  interface (\S{1,40})$",
    },
    "/etc/qlop-guest/acme.sh": {Key.DIRECTORY: r" --server (\S+)"},
}


def parse_file(path: str, data: bytes) -> tuple[Setting, ...]:
    """Return the settings in a file that ``manifest.generated`` has generated."""
    found: Iterator[tuple[str, Key, str | None]]
    if path == "/etc/haproxy/haproxy.cfg":
        found = _of_routes(data.decode(errors="replace"))
    elif path.startswith("/etc/qlop-guest/waf/"):
        found = _of_waf(data.decode(errors="replace"))
    else:
        patterns = _OF_BALANCER.get(path, {}).items()
        found = (("", key, _first(one, data.decode(errors="replace"))) for key, one in patterns)
    return tuple(
        Setting(service=service, key=key, value=value)
        for service, key, value in found
        if value is not None
    )


def port_of(settings: Sequence[Setting], service: str) -> int | None:
    """Return ``publish.port`` of a service, None if the settings lack it."""
    ports = (one.value for one in settings if (one.service, one.key) == (service, Key.PORT))
    return next(map(int, ports), None)


def _of_routes(config: str) -> Iterator[tuple[str, Key, str | None]]:
    hosts = {str(one.service): one.host for one in parse_config(config)}
    acme_hosts = {*re.findall(r" crt /etc/haproxy/qlop-certificates/(\S+)", config)}
    filtered = {*re.findall(r"^backend ([\w-]+)\.waf$", config, re.MULTILINE)}
    for service, section in _BACKEND.findall(config):
        own, _, rest = section.partition("  default-server ")
        lines, _, slots = rest.partition("\n")[2].rpartition("  server-template replica-")
        yield service, Key.PORT, _first(rf"\A[^:\n]*:{_NUMBER} ", slots)
        yield service, Key.STICKY, ON if "  balance source\n" in own else OFF
        yield service, Key.TIMEOUT, _first(rf"^  timeout server {_NUMBER}s$", own)
        yield service, Key.LINES, _digest(lines)
        yield service, Key.ACME, ON if hosts.get(service) in acme_hosts else OFF
        yield service, Key.WAF, ON if service in filtered else OFF


def _of_waf(text: str) -> Iterator[tuple[str, Key, str | None]]:
    if (found := _WAF_SERVICE.search(text)) is None:
        return
    service, mode = found.groups()
    yield service, Key.WAF_MODE, mode
    yield service, Key.MAX_BODY, _first(rf"^  client_max_body_size {_NUMBER};$", text)
    if mode == "block":  # Otherwise the rules refuse nothing.
        yield service, Key.PARANOIA, _first(rf"paranoia_level={_NUMBER}", text)
        exceptions = (
            _digest(f"{path} {action}")
            for path, actions in _EXCEPTION.findall(text)
            for action in actions.split(",ctl:")[1:]
        )
        yield service, Key.EXCEPTIONS, " ".join(sorted(exceptions))


def _first(pattern: str, text: str) -> str | None:
    found = re.search(pattern, text, re.MULTILINE)
    return found[1] if found else None


def _digest(text: str) -> str:
    """Return a digest instead of text, into which a person may have written a secret."""
    return sha256(text.encode()).hexdigest()[:12]


# Describe the servers in the HAProxy of one guest.


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class BalancerQuestion:
    """A guest whose HAProxy is read. ``is_urgent``: in every cycle, because a change waits."""

    vmid: VmId
    node: NodeName
    certificates: tuple[str, ...] = ()
    is_urgent: bool = False
    requests: tuple[RouteRequest, ...] = ()


class RequestResult(Enum):
    """What became of the test request through a route."""

    WORKS = auto()
    UNKNOWN = auto()
    """The answer says nothing about the requests of users."""
    REFUSED = auto()
    """HAProxy or the WAF has ended the request."""
    SERVER_ERROR = auto()
    NOT_UNDERSTOOD = auto()
    """The server does not accept the host name or the protocol."""
    NO_ANSWER = auto()
    WRONG_CERTIFICATE = auto()


@value_class
class RouteAnswer:
    """The answer to a test request. ``status`` is 0 without an HTTP answer."""

    result: RequestResult
    status: int = 0
    is_repeated: bool = False
    """The requests have failed for some time."""

    @property
    def has_failed(self) -> bool:
        """Return whether the route must not count as working."""
        return self.result not in {RequestResult.WORKS, RequestResult.UNKNOWN}


@value_class
class Slot:
    """The place of a replica in HAProxy. ``server`` is None if the place is free."""

    server: Server | None = None
    is_up: bool = False
    """The server gets requests: it is not drained, and passes the check of HAProxy."""
    requests: int = 0
    age_s: int = 0
    """The time since the state last changed."""
    is_new: bool = False
    """The state is too new to be the result of checks: after a reload or a join, a server is up."""


@value_class
class ObservedBalancer:
    """A running HAProxy."""

    slots: Mapping[ReplicaId, Slot]
    is_saved: bool = True
    """A restart would not change the servers."""
    certificates: Mapping[str, tuple[datetime, datetime]] = field(default_factory=dict)
    """From when and until when the loaded certificates are valid, by file."""
    answers: Mapping[ServiceName, RouteAnswer] = field(default_factory=dict)
    """The answers to the test requests, for the services with a server that is up."""

    @property
    def servers(self) -> tuple[Server, ...]:
        """Return the servers, sorted."""
        return tuple(sorted(slot.server for slot in self.slots.values() if slot.server))

    def with_servers(self, servers: Iterable[Server]) -> ObservedBalancer:
        """Return the balancer after a change, if all servers work and have no requests."""
        used = {one.replica: Slot(server=one, is_up=not one.is_drained) for one in servers}
        return replace(self, slots=dict.fromkeys(self.slots, Slot()) | used, is_saved=True)

    @property
    def servers_digest(self) -> str:
        """Return the digest by which the journal names these servers."""
        return digest_of(self.servers)


def state_file(servers: Iterable[Server]) -> str:
    """Return the enabled slots in the format of ``show servers state`` (HAProxy's management.txt).

    ``2 4`` means: running, and enabled although the configuration disables it. A slot without a
    line stays disabled. ``checks`` are the status, result, health and state of the check.
    """
    return "1\n" + "".join(
        f"0 {one.service} 0 {slot}{one.index} {one.address} 2 4 1 1 0 {checks} 0 0 0"
        f" {SLOT_HOST} {one.port} -\n"
        for one in servers
        for slot, checks in ((REPLICA, "6 3 2 6"), (RESERVE, "1 0 2 0"))
        if slot == RESERVE or not one.is_drained
    )


def saving_command(servers: Iterable[Server], then: tuple[str, ...]) -> tuple[str, ...]:
    """Return a command that saves the servers for the next reload, and runs ``then``."""
    new = f"{STATE_FILE}.new"
    script = f'printf %s "$1" > {new} && sync {new} && mv -f {new} {STATE_FILE}'
    return (
        "sh",
        "-c",
        f"{script} && {shlex.join(then) or 'true'}",
        "qlop",
        state_file(sorted(servers)),
    )


def digest_of(servers: Iterable[Server]) -> str:
    """Return the digest of the state file with these servers."""
    return sha256(state_file(servers).encode()).hexdigest()
