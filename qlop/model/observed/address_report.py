"""Describe what a guest has said about its addresses."""

from datetime import datetime

from qlop.model.value_class import value_class


@value_class
class CardAddress:
    """An address that uses the network card with this MAC. A PCI card has no known MAC."""

    address: str
    mac: str
    vlan: str = ""
    """The tag that the guest itself adds."""
    interface: str = ""
    may_float: bool = False


@value_class
class AddressReport:
    """The addresses that a guest has reported for its own cards."""

    addresses: tuple[CardAddress, ...]
    at: datetime
    possible: tuple[CardAddress, ...] = ()
    """Addresses that may use a card too. They only keep a new guest from taking them."""
    is_outdated: bool = False
    """Since then, the guest was started, has got other cards, or has reported no address."""


@value_class
class SharedAddresses:
    """The addresses that a guest has had at the same time as another one, while both ran."""

    addresses: frozenset[str]
    fixed: frozenset[str]
    """Its fixed addresses in these networks. If a person changes them, its report is outdated."""
