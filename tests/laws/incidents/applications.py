"""Describe the applications of the site ``inherited-apps``, and give qlop its checks for them."""

from enum import Enum

import yaml

from pvesim.core.engine import World
from pvesim.core.software import Protocol, Unit
from pvesim.core.state import Guest
from pvesim.guests import applications, power, units
from qlop.cli import options
from tests.inherited.site import InheritedSite
from tests.laws.incidents.truth import name_of

SITE = "inherited-apps"
SLOW = ("erp-db", "pacs", "intranet", "helpdesk")
SLOW_START_S = 120
"""The applications of these guests need so long after each boot."""
WITHOUT_AGENT = ("firewall", "billing", "pbx", "cctv")
FORBIDDEN_PORTS = frozenset({104, 631, 2575, 3306, 9100, 11112})
"""Printers, DICOM, HL7 and MariaDB."""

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
    return any(port not in FORBIDDEN_PORTS for port in ports)


def first_service(world: World, guest: Guest) -> Unit:
    return power.installed(world, guest).units[0]


def discover(site: InheritedSite) -> None:
    """Write down the addresses that PVE does not know, and let qlop find the checks."""
    world = site.cluster.world
    running = [guest for guest in world.guests.values() if guest.is_running]
    entries = []
    for guest in running:
        name = name_of(guest)
        health = []
        for unit in filter(can_be_checked, units.all_of(world, guest)):
            for port, protocol in unit.protocols:
                if protocol in _UNCHECKED:
                    continue
                one = {"protocol": {"name": protocol.value, "port": port}}
                if protocol is Protocol.TLS:
                    one["protocol"]["verify"] = False
                if protocol is Protocol.HTTP:
                    one = {"http": {"port": port}}
                if protocol is Protocol.HTTPS:
                    one = {"http": {"port": port, "scheme": "https", "verify": False}}
                health.append({**one, "interval": "30s", "startPeriod": "5m"})
        entries.append({"vmid": guest.vmid, "name": name, "health": health})
        address = next(applications.addresses(guest))[1]
        if name in WITHOUT_AGENT:
            entries[-1]["address"] = address
        if not site.is_watched:
            spec = {"health": [{**one, "reportOnly": True} for one in health]}
            if name in WITHOUT_AGENT:
                spec["networks"] = yaml.safe_load(site.manifest(name).read_text())["spec"][
                    "networks"
                ]
                spec["networks"][0]["address"] = f"{address}/24"
            site.add(name, yaml.safe_dump(spec))
    if site.is_watched:
        settings = options.settings_of(site.root / "qlop.yaml", None)
        settings.checks_file.write_text(yaml.safe_dump({"guests": entries}))
