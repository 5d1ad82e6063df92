"""Describe the applications of the site ``inherited-apps``, and give qlop its checks for them."""

from enum import Enum

from pvesim.core.engine import World
from pvesim.core.software import Protocol, Unit
from pvesim.core.state import Guest
from pvesim.guests import applications, power
from tests.inherited.site import InheritedSite
from tests.laws.incidents.truth import name_of

SITE = "inherited-apps"
SLOW = ("erp-db", "pacs", "intranet", "helpdesk")
SLOW_START_S = 120
"""The applications of these guests need so long after each boot."""
WITHOUT_AGENT = ("firewall", "billing", "pbx", "cctv")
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


def slow_down(site: InheritedSite) -> None:
    for guest in site.cluster.world.guests.values():
        if name_of(guest) in SLOW:
            site.do(f"guest {guest.vmid} slow-start {SLOW_START_S}")


def can_be_checked(unit: Unit) -> bool:
    """Return whether a service has a port that answers without a login, and without harm."""
    ports = (port for port, protocol in unit.protocols if protocol not in _UNCHECKED)
    return any(port not in CONNECTIONS_MAX for port in ports)


def first_service(world: World, guest: Guest) -> Unit:
    return power.installed(world, guest).units[0]


def discover(site: InheritedSite) -> None:
    """Let qlop find the checks. A person then names the addresses that PVE does not know."""
    site.type("qlop discover --yes")
    for guest in [*site.cluster.world.guests.values()]:
        if name_of(guest) in WITHOUT_AGENT:
            _, address, _ = next(applications.addresses(guest))
            site.type(f"qlop discover {guest.vmid} --address {address} --yes")
