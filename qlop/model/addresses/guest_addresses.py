"""Find the fixed addresses and MACs that a guest has or should have."""

from collections.abc import Iterator, Mapping

from qlop.model.desired.contact_address import addresses_of, first_address, first_gateway
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, OptionValue, Properties
from qlop.model.guest.option import canonical
from qlop.model.history.trial import Trial
from qlop.model.observed.last_known import AddressClaim
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.reading import Known


def present_address(want: DesiredGuest, guest: ObservedGuest | None) -> str:
    """Return the fixed address at which a guest is reached now. Empty if it has none.

    It differs from the manifest while a change waits, and after a rollback. For a guest that is
    missing, unreadable or without a NIC, only the manifest is known.
    """
    return first_address(_present(want, guest))


def present_gateway(want: DesiredGuest, guest: ObservedGuest) -> str:
    """Return the gateway for ``present_address``, with its prefix."""
    return first_gateway(_present(want, guest))


def gateways_by_address(want: DesiredGuest, guest: ObservedGuest) -> dict[str, str]:
    """Return the gateway with its prefix for each fixed or stated address of a guest."""
    cards = _present(want, guest)
    if isinstance(guest.config, Known):
        have = guest.config.value
        cards = [*(address_in_effect(guest.kind, have, slot) for slot in have.nics), *cards]
    return {first_address([card]): first_gateway([card]) for card in cards}


def _present(want: DesiredGuest, guest: ObservedGuest | None) -> list[Properties]:
    """Return the address properties in effect, in the order of the manifest.

    An address that the manifest leaves to others is left out: the guest may not use it at all.
    """
    wanted = {nic.slot: addresses_of(want, nic) for nic in want.nics}
    stated = {nic.slot: nic.stated for nic in want.nics}
    have = guest.config.value if guest is not None and isinstance(guest.config, Known) else None
    if guest is None or have is None or not have.nics or not any(wanted.values()):
        return [*wanted.values()]
    removed = sorted({*have.nics, *have.running_nics} - wanted.keys())
    found: list[Properties] = []
    for slot in (*wanted, *removed):
        unnamed = {"ip", "ip6"} - wanted[slot].keys() if slot in wanted else set()
        values = stated.get(slot) or address_in_effect(guest.kind, have, slot)
        if slot in have.nics or slot in have.running_nics:
            found.append({name: one for name, one in values.items() if name not in unnamed})
    return found


def desired_addresses(
    want: DesiredGuest | None, *, only_connected: bool = False
) -> Iterator[AddressClaim]:
    """Yield the fixed addresses and MACs in the manifest of a guest."""
    if want is None:
        return
    for nic in want.nics:
        if not (only_connected and nic.properties.get("link_down") == "1"):
            yield from claims_of(nic.properties, addresses_of(want, nic), nic.mac or "")


def observed_addresses(guest: ObservedGuest | None) -> Iterator[AddressClaim]:
    """Yield the fixed addresses and MACs that a guest has now, or gets at its next start."""
    if guest is None or not isinstance(guest.config, Known):
        return
    have = guest.config.value
    found: list[AddressClaim] = []
    if have.pending:
        for slot, nic in {**have.nics, **have.running_nics}.items():
            found += claims_of(nic.properties, address_in_effect(guest.kind, have, slot), nic.mac)
    for slot, nic in have.nics.items():
        key = address_option(guest.kind, slot)
        found += claims_of(nic.properties, _properties(have, key), nic.mac)
    yield from dict.fromkeys(found)


def disconnected_addresses(guest: ObservedGuest) -> Iterator[AddressClaim]:
    """Yield those of ``observed_addresses`` whose NIC has *Disconnect* in effect."""
    if not isinstance(guest.config, Known):
        return
    have = guest.config.value
    for slot, nic in {**have.nics, **have.running_nics}.items():
        if nic.properties.get("link_down") == "1":
            yield from claims_of(
                nic.properties, address_in_effect(guest.kind, have, slot), nic.mac
            )


def known_addresses(want: DesiredGuest | None, guest: ObservedGuest | None) -> list[AddressClaim]:
    """Return ``observed_addresses``, and the addresses that only the manifest of a VM states."""
    claims = [*observed_addresses(guest)]
    if want is None or guest is None:
        return claims
    for nic in want.nics:
        if not isinstance(guest.config, Known):
            claims += claims_of(nic.properties, nic.stated, "")
        elif present := guest.config.value.nics.get(nic.slot):
            claims += claims_of(present.properties, nic.stated, "")
    return claims


def rollback_addresses(guest: ObservedGuest, trial: Trial | None) -> Iterator[AddressClaim]:
    """Yield the addresses that a guest gets back if its trial fails."""
    if trial is None or not isinstance(guest.config, Known):
        return
    have, before = guest.config.value, trial.before
    for slot in sorted({*have.nics, *(key for key in before if key.startswith("net"))}):
        nic, addresses = (
            written_properties(guest.kind, have, before, key)
            for key in (slot, address_option(guest.kind, slot))
        )
        yield from claims_of(nic, addresses, "")


def address_in_effect(kind: GuestKind, have: GuestConfig, slot: str) -> Properties:
    """Return the address properties that a card has now, without its pending changes."""
    key = address_option(kind, slot)
    return _properties(_in_effect(have, key), key)


def written_properties(
    kind: GuestKind, have: GuestConfig, written: Mapping[str, str], key: str
) -> Properties:
    """Return the properties of an option after some options are written."""
    if key in written:
        return _as_properties(canonical(kind, key, written[key]))
    return _properties(have, key)


def address_option(kind: GuestKind, slot: str) -> str:
    """Return the option that has the addresses of a card."""
    return slot.replace("net", "ipconfig") if kind is GuestKind.VM else slot


def _in_effect(have: GuestConfig, key: str) -> GuestConfig:
    return have.running if have.running is not None and key in have.pending else have


def _properties(config: GuestConfig, key: str) -> Properties:
    nic = config.nics.get(key)
    return nic.properties if nic is not None else _as_properties(config.options.get(key))


def _as_properties(value: OptionValue | None) -> Properties:
    return value if isinstance(value, Mapping) else {}


def claims_of(nic: Properties, addresses: Properties, mac: str) -> Iterator[AddressClaim]:
    """Yield the fixed addresses and the MAC of a card."""
    network = nic.get("bridge", ""), nic.get("tag", "")
    for key in ("ip", "ip6"):
        address, slash, _ = addresses.get(key, "").partition("/")
        if slash:
            yield address, *network
    if mac:
        yield mac.upper(), *network
