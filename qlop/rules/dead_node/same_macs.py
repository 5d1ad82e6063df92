"""Find the copy of a guest that a person has restored in PVE. It has the same MAC address."""

import re
from collections.abc import Iterator
from functools import cached_property

from qlop.model.addresses.guest_addresses import observed_addresses
from qlop.model.ids import VmId
from qlop.model.observed.last_known import AddressClaim, KnownGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known

_MAC = re.compile(r"(?:[0-9A-F]{2}:){5}[0-9A-F]{2}")


class SameMacs:
    """The guests of each MAC address. The journal has those of the guests that can't be read."""

    def __init__(self, source: PlanInput) -> None:
        self._source = source

    def anywhere(self, known: KnownGuest) -> set[VmId]:
        """Return the guests that have a MAC address of this guest, in any network."""
        return {guest.vmid for guest, _ in self._sharing(known)}

    def twins(self, known: KnownGuest) -> list[ObservedGuest]:
        """Return the other guests that have such an address in the same network."""
        return [
            guest
            for guest, claim in self._sharing(known)
            if guest.vmid != known.vmid and claim in known.claims and not guest.template
        ]

    def _sharing(self, known: KnownGuest) -> Iterator[tuple[ObservedGuest, AddressClaim]]:
        for address, _, _ in known.claims:
            if _MAC.fullmatch(address):
                yield from self._users.get(address, ())

    @cached_property
    def _users(self) -> dict[str, list[tuple[ObservedGuest, AddressClaim]]]:
        users: dict[str, list[tuple[ObservedGuest, AddressClaim]]] = {}
        for vmid, guest in self._source.observed.guests.items():
            claims = tuple(observed_addresses(guest))
            known = self._source.history.last_known.get(vmid)
            if known is not None and not isinstance(guest.config, Known):
                claims = known.claims
            for claim in claims:
                users.setdefault(claim[0], []).append((guest, claim))
        return users
