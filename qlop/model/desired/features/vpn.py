"""Describe a WireGuard gateway and its peers."""

from dataclasses import dataclass

from qlop.model.guest.vpn_peer import Peer


@dataclass(frozen=True, slots=True, kw_only=True)
class Vpn:
    """A gateway. Peers reach it at ``endpoint`` and ``port``, and through it the ``routes``."""

    endpoint: str
    port: int
    public_key: str
    subnet: str
    routes: tuple[str, ...]
    dns: tuple[str, ...]
    has_nat: bool
    peers: tuple[Peer, ...]
