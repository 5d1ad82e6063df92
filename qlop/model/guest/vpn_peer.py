"""Describe the list of peers in a VPN gateway, and find out whom a new list cuts off."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime

KEY_PATTERN = r"^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$"
LIST_PATH = "/etc/qlop-guest/vpn.conf"
LIST_MODE = "0600"

CUT_OFF_MAX = 3
"""A change that cuts off more peers, or all of several peers, is probably a mistake."""

_PEER = re.compile(
    r"^peer ([a-z0-9-]{1,63}) ([!-~]{44}) ([0-9.]{7,15}) (-|[0-9]{1,11})$", re.MULTILINE
)
_GATEWAY = re.compile(r"^(?:public-key|port) ([!-~]+)$", re.MULTILINE)
_ADDRESS = re.compile(r"^address ([0-9./]{1,18})$", re.MULTILINE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Peer:
    """A device that may connect. ``ends_at`` is None if its access has no end."""

    name: str
    public_key: str
    address: str
    ends_at: datetime | None = None

    def has_access(self, now: datetime) -> bool:
        """Return whether the access has not ended."""
        return self.ends_at is None or now < self.ends_at


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerList:
    """The peers of a gateway. ``gateway`` has the settings that all their devices know."""

    gateway: tuple[str, ...]
    peers: tuple[Peer, ...]
    address: str = ""
    """The address of the gateway in the tunnel. No server in its network can be reached."""


def line_of(peer: Peer) -> str:
    """Return the line of a peer in the list."""
    end = "-" if peer.ends_at is None else int(peer.ends_at.timestamp())
    return f"peer {peer.name} {peer.public_key} {peer.address} {end}\n"


def parse_list(text: str) -> PeerList:
    """Return the list in the text of a file. Invalid lines are left out."""
    peers = tuple(
        Peer(
            name=name,
            public_key=key,
            address=address,
            ends_at=None if end == "-" else datetime.fromtimestamp(int(end), UTC),
        )
        for name, key, address, end in _PEER.findall(text)
    )
    address = "".join(_ADDRESS.findall(text)[:1])
    return PeerList(gateway=tuple(_GATEWAY.findall(text)), peers=peers, address=address)


def cut_off(old: PeerList, new: PeerList, now: datetime) -> list[str]:
    """Return the names of the peers that can connect with the old list, and not with the new."""
    stay = {(peer.public_key, peer.address) for peer in new.peers if peer.has_access(now)}
    return [
        peer.name
        for peer in old.peers
        if peer.has_access(now)
        and (old.gateway != new.gateway or (peer.public_key, peer.address) not in stay)
    ]


def needs_approval(old: PeerList, new: PeerList, now: datetime) -> bool:
    """Return whether the new list cuts off many peers, or changes the gateway under a peer."""
    number, active = len(cut_off(old, new, now)), sum(peer.has_access(now) for peer in old.peers)
    if (old.gateway, old.address) != (new.gateway, new.address):
        return active > 0
    return number > CUT_OFF_MAX or 1 < number == active
