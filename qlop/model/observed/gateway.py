"""Describe what VPN gateways and web application firewalls report about themselves."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum

from qlop.model.guest.vpn_peer import Peer
from qlop.model.ids import GuestName


class GatewayKind(Enum):
    """The program in a guest. The values are the names of its files and of its command."""

    VPN = "vpn"
    WAF = "waf"


@dataclass(frozen=True, slots=True, kw_only=True)
class SeenPeer:
    """A peer as the gateway knows it. ``client`` is the address from which it came last."""

    name: str
    public_key: str
    has_access: bool
    seen_at: datetime | None
    client: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Cause:
    """How often a rule has matched. ``path`` and ``field`` come from requests: never log them."""

    service: str
    rule: int
    path: str = field(repr=False)
    field: str = field(repr=False)
    count: int
    at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayEvent:
    """An event for the audit trail. Each ``run`` of the program numbers its events from 1."""

    run: str
    number: int
    at: datetime
    event: str
    facts: Mapping[str, object]


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayReport:
    """A report. ``at`` is the time of the guest's clock."""

    at: datetime
    error: str = ""
    events: tuple[GatewayEvent, ...] = ()
    peers: tuple[SeenPeer, ...] = ()
    is_waiting: bool = False
    """The VPN was off for some time, and accepts no peers until qlop confirms its peers."""
    modes: Mapping[str, str] = field(default_factory=dict)
    """The mode of the firewall for each service."""
    causes: tuple[Cause, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayStatus:
    """A program in one guest: what the manifests declare, and its last report."""

    kind: GatewayKind
    guest: GuestName
    peers: tuple[Peer, ...] = ()
    modes: Mapping[str, str] = field(default_factory=dict)
    report: GatewayReport | None = None
    problem: str = ""
    """Why the program does not work, or why this is unknown."""

    @property
    def is_working(self) -> bool | None:
        """Return whether the program works. None before its first report."""
        return not self.problem if self.problem or self.report is not None else None

    @property
    def seen_peers(self) -> tuple[SeenPeer, ...]:
        """Return the peers in the last report."""
        return self.report.peers if self.report is not None else ()

    def unwanted_peers(self, now: datetime) -> list[SeenPeer]:
        """Return the peers that have access, although the manifests have ended it."""
        wanted = {peer.public_key for peer in self.peers if peer.has_access(now)}
        return [one for one in self.seen_peers if one.has_access and one.public_key not in wanted]
