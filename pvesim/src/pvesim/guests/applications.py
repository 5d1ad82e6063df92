"""Simulate the applications in guests: what they answer, and at which address.

A guest answers while it runs, has booted and does not hang. The answers depend on its services.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from pvesim.core.engine import World
from pvesim.core.software import App, UnitState
from pvesim.core.state import Guest, Kind
from pvesim.guests import drives, option_rules, units

SLOW_S = 30.0
"""How long a slow application takes to answer. It is longer than any client waits."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Served:
    """An application's answer to a request: an HTTP status, after ``delay_s`` seconds.

    With ``status`` None the application never answers. Without ``connects`` it does not even accept
    the connection.
    """

    status: int | None
    delay_s: float = 0.0
    connects: bool = True


def serves(world: World, guest: Guest, port: int | None = None) -> Served | None:
    """Return the answer of a guest on ``port``. ``None``: no process listens.

    Without ``port``, the first service of the guest answers.
    """
    run = guest.run
    if run is None or run.paused or world.now < run.booted_at:
        return None
    if run.hung:
        return Served(status=None, connects=False)
    unit = units.listening(world, guest, port)
    if unit is None or world.now < run.booted_at + unit.start_s:
        return None
    state = units.state(guest, unit)
    if state in {UnitState.INACTIVE, UnitState.FAILED}:
        return None
    if state is UnitState.HUNG:
        return Served(status=None)
    key, equals, value = unit.needs.partition("=")
    if equals and run.devices.get(key, "") != value:
        return Served(status=500)
    match unit.app:
        case App.WRONG:
            return Served(status=500)
        case App.HUNG:
            return Served(status=None)
        case App.SLOW:
            return Served(status=200, delay_s=SLOW_S)
        case _:
            return Served(status=200)


def addresses(guest: Guest) -> Iterator[tuple[str, str, int]]:
    """Yield the name, address and prefix length of each network interface.

    The address is empty if DHCP can't assign one, because the card has no link or no client runs.
    """
    for key in drives.numbered(guest.config, "net"):
        number = key[3:]
        if guest.kind is Kind.LXC:
            wanted = option_rules.container_card(guest, key).get("ip", "dhcp")
        elif guest.run is not None and guest.run.addresses is not None:
            wanted = guest.run.addresses.get(f"eth{number}", "dhcp")
        else:
            wanted = option_rules.ipconfig(guest, number, booted=True).get("ip", "dhcp")
        ip, _, prefix = wanted.partition("/")
        if not prefix:
            ip = f"10.{guest.vmid // 62500 % 250}.{guest.vmid // 250 % 250}.{guest.vmid % 250 + 2}"
            ip = "" if not wanted or is_unplugged(guest, key) else ip
        if guest.address and number == "0":
            ip, prefix = guest.address, "8"
        yield f"eth{number}", ip, int(prefix or "24")


def other_interfaces(guest: Guest) -> Iterator[tuple[str, str, str]]:
    """Yield the name, MAC and address of each reported interface that is no network card."""
    cards = {name for name, _, _ in addresses(guest)}
    for number, (name, address) in enumerate(guest.reports.items()):
        if name not in cards:
            yield name, f"02:42:ac:11:00:{number:02x}", address


def guest_at(world: World, address: str) -> Guest | None:
    """Return the running guest that can be reached at ``address``."""
    for guest in list(world.guests.values()):  # Other threads call this too.
        if guest.is_running and any(
            address in (ip, guest.floating if name == "eth0" else ip)
            and _is_connected(world, guest, f"net{name[3:]}")
            for name, ip, _ in addresses(guest)
        ):
            return guest
    return None


def reached_from(world: World, source: Guest, address: str) -> Guest | None:
    """Return the guest that ``source`` reaches at ``address``.

    A bridge without a port connects only the guests of one node.
    """
    if any(address == ip for _, ip, _ in addresses(source)):
        return source
    cards = [*drives.numbered(source.config, "net")]
    bridges = {_bridge(source, card) for card in cards} - {None}
    for guest in world.guests.values():
        if (
            guest.is_running
            and guest.node == source.node
            and any(
                address == ip and _bridge(guest, f"net{name[3:]}") in bridges
                for name, ip, _ in addresses(guest)
            )
        ):
            return guest
    is_connected = any(_is_connected(world, source, card) for card in cards)
    return guest_at(world, address) if is_connected else None


def _bridge(guest: Guest, card: str) -> str | None:
    """Return the bridge of a network card, None without a link."""
    return (
        None
        if is_unplugged(guest, card)
        else drives.parse(guest.config[card], "model").get("bridge")
    )


def is_unplugged(guest: Guest, card: str) -> bool:
    """Return whether a network card has no link."""
    return drives.parse(guest.config[card], "model").get("link_down") == "1"


def _is_connected(world: World, guest: Guest, card: str) -> bool:
    """Return whether a network card is connected to other machines."""
    bridge = drives.parse(guest.config[card], "model").get("bridge")
    return not is_unplugged(guest, card) and bridge not in world.nodes[guest.node].isolated
