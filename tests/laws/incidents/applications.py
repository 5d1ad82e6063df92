"""Describe the applications of the site ``inherited-apps``, and give qlop its checks for them."""

from enum import Enum

from pvesim.core.engine import World
from pvesim.core.software import Protocol, Unit
from pvesim.core.state import Guest
from pvesim.guests import applications, power, units
from tests.inherited.site import InheritedSite
from tests.laws.incidents.truth import name_of

SITE = "inherited-apps"
SLOW = ("erp-db", "pacs", "intranet", "helpdesk")
SLOW_START_S = 120
"""The applications of these guests need so long after each boot."""
WITHOUT_AGENT = ("firewall", "billing", "pbx", "cctv")
BEHIND_START_PAGE = "pharmacy"
PAIR = ("dc1", "dc2")
FLOATING = "10.10.20.70"
"""The first guest of the pair has this address, until it fails."""
BRIDGED = "files"
"""This VM has had its address on a bridge since before the discovery."""
CONNECTIONS_MAX = {104: 0, 631: 0, 2575: 0, 9100: 0, 11112: 0, 3306: 1}
"""Printers, DICOM and HL7 are never probed. The discovery may look for MariaDB once."""

_UNCHECKED = frozenset(
    {Protocol.MYSQL, Protocol.DICOM, Protocol.HL7, Protocol.PRINTER, Protocol.OTHER}
)


class Apps(Enum):
    """Whether the guests have their own applications, and whether qlop checks them."""

    NONE = "none"
    UNCHECKED = "unchecked"
    CHECKED = "checked"


def make_untidy(site: InheritedSite) -> None:
    """Give the guests their slow starts, their bridge and their floating address."""
    for guest in site.cluster.world.guests.values():
        if name_of(guest) in SLOW:
            site.do(f"guest {guest.vmid} slow-start {SLOW_START_S}")
        if name_of(guest) == BRIDGED:
            site.do(f"guest {guest.vmid} stack eth0 br0")
        if name_of(guest) == PAIR[0]:
            site.do(f"guest {guest.vmid} floating {FLOATING}/32")


def _can_be_checked(unit: Unit) -> bool:
    """Return whether a service has a port that answers without a login, and without harm."""
    ports = (port for port, protocol in unit.protocols if protocol not in _UNCHECKED)
    return any(port not in CONNECTIONS_MAX for port in ports)


def first_service(world: World, guest: Guest) -> Unit:
    return power.installed(world, guest).units[0]


def _checked_services(world: World, guest: Guest) -> list[Unit]:
    """Return the services that discovery finds. A start page hides the application behind it."""
    installed = power.installed(world, guest).units
    if any(isinstance(unit, units.WebServer) for unit in installed):
        installed = installed[1:]
    return [*filter(_can_be_checked, installed)]


def has_proof(world: World, guest: Guest) -> bool:
    """Return whether a discovered check asks the application of a guest."""
    return first_service(world, guest) in _checked_services(world, guest)


def fails_check(world: World, guest: Guest) -> bool:
    """Return whether a discovered check would fail now."""
    ports = (unit.ports[0] for unit in _checked_services(world, guest))
    good = applications.Served(status=200)
    return any(applications.serves(world, guest, port) != good for port in ports)


def discover(site: InheritedSite) -> None:
    """Let qlop find the checks. A person then names the addresses that PVE does not know."""
    site.type("qlop discover --yes")
    for guest in [*site.cluster.world.guests.values()]:
        if name_of(guest) in WITHOUT_AGENT:
            _, address, _ = next(applications.addresses(guest))
            site.type(f"qlop discover {guest.vmid} --address {address} --yes")
