"""Simulate a bridge, bond or VLAN interface inside a VM, which holds the address of a card.

systemd gives a new bridge or bond a MAC of its own (``MACAddressPolicy=persistent``). The kernel
gives the cards of a bond the bond's MAC, and a VLAN interface the MAC of its card.
"""

import re
from collections.abc import Mapping
from dataclasses import replace

from pvesim.core.engine import World
from pvesim.core.state import Guest, Kind
from pvesim.guests import power
from pvesim.messages import ScriptError

HELP = """\
guest VMID stack CARD INTERFACE | none           the address of eth0 moves to br0, bond0 or eth0.30
"""

_CARD = re.compile(r"eth\d+")


def checked(stacks: Mapping[str, str]) -> dict[str, str]:
    """Return the interface on top of each card.

    Raises:
        ValueError: a name is invalid.
    """
    for card, name in stacks.items():
        if not _CARD.fullmatch(card) or _CARD.fullmatch(name):
            raise ValueError("write a card such as eth0, and br0, bond0 or eth0.30")
    return dict(stacks)


def macs(guest: Guest, card: str, mac: str, name: str) -> tuple[str, str]:
    """Return the MACs that a card and the interface ``name`` on top of it show."""
    if name.startswith(f"{card}."):
        return mac, mac
    own = f"02:5d:{guest.vmid.to_bytes(4)[1:].hex(':')}:{int(card[3:]):02x}"
    return own if name.startswith("bond") else mac, own


def command(world: World, guest: Guest, words: list[str]) -> str:
    """Run ``guest VMID stack CARD INTERFACE``, and return a message."""
    card, name = words
    volume = power.root_volume(world, guest)
    if guest.kind is not Kind.QEMU or volume is None or f"net{card[3:]}" not in guest.config:
        raise ScriptError(f"guest {guest.vmid} is not a VM with a disk and the card {card}")
    software = power.installed(world, guest)
    stacks = checked({**software.stacks, card: name})
    if name == "none":
        del stacks[card]
    volume.software = replace(software, stacks=stacks)
    return f"guest {guest.vmid} has the address of {card} on {stacks.get(card, card)}"
