"""Describe the servers in the HAProxy of one guest."""

import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import Enum, auto
from hashlib import sha256

from qlop.model.guest.balancer_request import RouteRequest
from qlop.model.guest.balancer_server import REPLICA, RESERVE, SLOT_HOST, STATE_FILE, Server
from qlop.model.ids import NodeName, ReplicaId, ServiceName, VmId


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


@dataclass(frozen=True, slots=True, kw_only=True)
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


@dataclass(frozen=True, slots=True, kw_only=True)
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


@dataclass(frozen=True, slots=True, kw_only=True)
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

    def with_servers(self, servers: Iterable[Server]) -> "ObservedBalancer":
        """Return the balancer after a change, if all servers work and have no requests."""
        used = {one.replica: Slot(server=one, is_up=not one.is_drained) for one in servers}
        return replace(self, slots=dict.fromkeys(self.slots, Slot()) | used, is_saved=True)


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
