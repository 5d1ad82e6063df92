"""List the fixed addresses and MACs that a guest has or should have."""

from collections.abc import Iterator, Mapping

from qlop.model.desired.contact_address import ip_config
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Properties
from qlop.model.observed.last_known import AddressClaim
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known


def desired_addresses(want: DesiredGuest | None) -> Iterator[AddressClaim]:
    """Yield the fixed addresses and MACs in the manifest of a guest."""
    if want is None:
        return
    for nic in want.nics:
        yield from _claims(nic.properties, ip_config(want, nic), nic.mac or "")


def observed_addresses(guest: ObservedGuest | None) -> Iterator[AddressClaim]:
    """Yield the fixed addresses and MACs in the configuration of a guest."""
    if guest is None or not isinstance(guest.config, Known):
        return
    for slot, nic in guest.config.value.nics.items():
        addresses: object = nic.properties
        if guest.kind is GuestKind.VM:
            addresses = guest.config.value.options.get(slot.replace("net", "ipconfig"))
        yield from _claims(
            nic.properties, addresses if isinstance(addresses, Mapping) else {}, nic.mac
        )


def _claims(nic: Properties, addresses: Properties, mac: str) -> Iterator[AddressClaim]:
    network = nic.get("bridge", ""), nic.get("tag", "")
    for key in ("ip", "ip6"):
        address, slash, _ = addresses.get(key, "").partition("/")
        if slash:
            yield address, *network
    if mac:
        yield mac.upper(), *network
