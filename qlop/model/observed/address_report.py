"""Describe what a guest has said about its addresses."""

from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class CardAddress:
    """An address on the network card with this MAC."""

    address: str
    mac: str


@dataclass(frozen=True, slots=True, kw_only=True)
class AddressReport:
    """The addresses that a guest has reported for its own cards."""

    addresses: tuple[CardAddress, ...]
    at: datetime
    is_outdated: bool = False
    """Since then, the guest was started, has got other cards, or has reported no address."""
