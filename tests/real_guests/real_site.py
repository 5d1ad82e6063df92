"""Serve a simulated cluster whose VMs are real guests, in a closed network."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from ipaddress import IPv4Interface
from pathlib import Path

from pvesim.cluster_spec import ClusterSpec
from pvesim.core.state import Guest
from pvesim.real.guests import RealGuests
from pvesim.real.machine import Machine
from pvesim.real.network import Network, closed_network
from qlop.model.guest.guest import GuestKind
from tests.e2e import served
from tests.e2e.served import Site


@dataclass(frozen=True, slots=True, kw_only=True)
class RealSite:
    """A site, its network, and the machines of its guests."""

    site: Site
    network: Network
    guests: RealGuests

    def guest(self, name: str) -> Machine:
        """Wait until a guest has booted, and return its machine. Each boot has a new one."""
        served.wait_until(lambda: self.guests.machine(name), why=lambda: f"{name} does not run")
        machine = self.guests.machine(name)
        assert machine is not None
        machine.sh("true")
        return machine


@contextlib.contextmanager
def real_site(
    home: Path,
    spec: ClusterSpec | None = None,
    *,
    speed: float = 5.0,
    chosen: Callable[[Guest], bool] = lambda _: True,
) -> Iterator[RealSite]:
    """Serve a cluster. This thread, and all that it starts, is in the closed network meanwhile."""
    with (
        closed_network() as network,
        contextlib.ExitStack() as after_server,
        served.serve_site(home, spec or served.spec(), speed=speed) as site,
    ):
        site.environment["QLOP_SIMULATED_GUESTS_ARE_REAL"] = "true"
        guests = RealGuests(site.cluster.world, network, chosen)
        after_server.callback(guests.close)
        yield RealSite(site=site, network=network, guests=guests)


def vm(name: str, address: str, **changes: str) -> str:
    """Return the manifest of a running Debian VM. ``address`` may contain ``{index}``."""
    gateway = IPv4Interface(address.format(index=1)).network[1]
    fields = {
        "source": "{clone: {template: debian-12-cloud, full: true, storage: nas}}",
        "disks": "",
        "power": "running",
        "agent": "true",
        "networks": f"[{{bridge: vmbr0, firewall: true, address: '{address}', gateway: {gateway}}}]",
    }
    return served.service(name, GuestKind.VM, **(fields | changes))
