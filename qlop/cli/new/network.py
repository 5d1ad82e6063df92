"""Choose the bridge and the address of a new guest."""

import contextlib
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Interface

import typer

from qlop.cli.new.addresses import Addresses, segment_of
from qlop.cli.new.wishes import Wishes
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup.dialog import Dialog
from qlop.manifest.yaml.positions import Yaml
from qlop.model.messages.text import first_names
from qlop.model.observed.state import Observed

DHCP, FREE = "dhcp", "free"


def choose(
    wishes: Wishes,
    inherited: Mapping[str, Yaml],
    observed: Observed,
    known: Addresses,
    dialog: Dialog,
) -> dict[str, Yaml]:
    """Return the first network of the guest. ``inherited`` is the one of its profiles.

    Raises:
        CommandError: if the address is in use, or can't be chosen.
    """
    network = {key: value for key, value in inherited.items() if key not in {"address", "gateway"}}
    network["bridge"] = wishes.bridge or network.get("bridge") or _bridge(observed, known)
    if wishes.vlan is not None:
        network["vlan"] = wishes.vlan
    segment = segment_of(network["bridge"], network.get("vlan"))
    gateway = str(inherited.get("gateway") or "")
    while not wishes.address and dialog.can_ask:
        choices = f"{DHCP}, {FREE}, or one like 192.0.2.20/24"
        answer = typer.prompt(f"Address on {segment} ({choices})", default=DHCP, err=True).strip()
        try:
            chosen = replace(wishes, address=answer)
            return network | _address(chosen, segment, gateway, known, dialog)
        except CommandError as error:
            terminal.show_error(str(error))
    return network | _address(wishes, segment, gateway, known, dialog)


def _bridge(observed: Observed, known: Addresses) -> str:
    """Return a bridge with a way out: on most nodes, with most guests, with the nodes' gateway."""
    on_nodes = observed.site.bridges.values() if observed.site is not None else ()
    nodes = Counter(name for one in on_nodes for name in one if not one[name].is_closed)
    if not nodes:
        unread = observed.site.unread if observed.site is not None else ()
        raise CommandError("No bridge was found.", "\n".join([*unread, "Name one with --bridge."]))
    guests = Counter(one.segment.partition(".")[0] for one in known.neighbours if not one.is_node)
    routed = {one.segment for one in known.neighbours if one.is_node and one.gateway}
    return max(sorted(nodes), key=lambda name: (nodes[name], guests[name], name in routed))


def _address(
    wishes: Wishes, segment: str, inherited: str, known: Addresses, dialog: Dialog
) -> dict[str, Yaml]:
    if wishes.address in {"", DHCP}:
        if wishes.gateway:
            raise CommandError("--gateway requires a fixed address.", "Add --address.")
        return {"address": DHCP}
    if wishes.gateway:
        known = replace(known, taken={**known.taken, wishes.gateway: "--gateway"})
    address = known.free(segment) if wishes.address == FREE else _given(wishes.address, known)
    gateway = wishes.gateway or known.gateway(segment, address)
    if not wishes.gateway and _is_gateway(inherited, address):
        gateway = inherited
    if not gateway and dialog.can_ask:
        gateway = typer.prompt(f"Gateway of {address.network}", err=True).strip()
    if not gateway:
        raise CommandError(f"The gateway of {address.network} is unknown.", "Add --gateway.")
    if not _is_gateway(gateway, address):
        raise CommandError(f"The gateway must be another address in {address.network}.")
    unread = f" {first_names(known.unread, 5)} could not be read." if known.unread else ""
    terminal.show_note(
        f"No manifest, guest or node has {address.ip}.{unread} qlop does not know"
        " other devices, addresses inside VMs without an agent, or the range of your DHCP server."
    )
    return {"address": str(address), "gateway": gateway}


def _given(text: str, known: Addresses) -> IPv4Interface:
    try:
        address = IPv4Interface(text)
    except ValueError:
        address = None
    if address is None or "/" not in text:
        raise CommandError(
            f"{text!r} is not a valid address with a prefix.",
            f"Write {DHCP}, {FREE}, or an IPv4 address like 192.0.2.20/24.",
        )
    if place := known.taken.get(str(address.ip)):
        raise CommandError(
            f"{address.ip} is in use: see {place}.", f"Choose another one, or --address {FREE}."
        )
    return address


def _is_gateway(text: str, address: IPv4Interface) -> bool:
    with contextlib.suppress(ValueError):
        return IPv4Address(text) in address.network and IPv4Address(text) != address.ip
    return False
