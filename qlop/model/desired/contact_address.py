"""Find the address of a guest in its manifest."""

from collections.abc import Sequence
from ipaddress import ip_interface

from qlop.model.desired.state import DesiredGuest, DesiredNic
from qlop.model.guest.guest import GuestKind, Properties


def static_address(want: DesiredGuest) -> str:
    """Return the address that a guest should have. To contact it, use ``present_address``."""
    return first_address([addresses_of(want, nic) for nic in want.nics])


def first_address(configs: Sequence[Properties]) -> str:
    """Return the first fixed address of some NICs, IPv4 before IPv6. Empty if they have none."""
    for key in ("ip", "ip6"):
        for found in configs:
            address, slash, _ = found.get(key, "").partition("/")
            if slash:
                return address
    return ""


def gateway(want: DesiredGuest) -> str:
    """Return the gateway that a guest should have, with its prefix."""
    return first_gateway([addresses_of(want, nic) for nic in want.nics])


def first_gateway(configs: Sequence[Properties]) -> str:
    """Return the gateway of the first fixed IPv4 address, with its prefix (``10.0.0.1/24``).

    Without a gateway, return another address of its network. Empty without a fixed address.
    """
    for found in configs:
        _, slash, prefix = found.get("ip", "").partition("/")
        if slash:
            own = ip_interface(found["ip"])
            others = (str(host) for host in own.network.hosts() if host != own.ip)
            address = found.get("gw") or next(others, "")
            return f"{address}/{prefix}" if address else ""
    return ""


def addresses_of(want: DesiredGuest, nic: DesiredNic) -> Properties:
    """Return the address properties of a network interface, also if qlop does not write them."""
    return nic.stated or ip_config(want, nic)


def ip_config(want: DesiredGuest, nic: DesiredNic) -> Properties:
    """Return the address properties that qlop writes for an interface (``ip``, ``gw``, ``ip6``, …).

    For containers they are in the interface, for VMs in the cloud-init options.
    """
    if want.kind is GuestKind.CONTAINER:
        return nic.properties
    value = want.options.get(nic.slot.replace("net", "ipconfig"), {})
    return {} if isinstance(value, str) else value
