"""Find the copy of a guest that a person has restored in PVE. It has the same MAC address."""

import re
from functools import cached_property

from qlop.model.addresses.guest_addresses import observed_addresses
from qlop.model.guest.guest import Power
from qlop.model.observed.last_known import AddressClaim, KnownGuest
from qlop.model.observed.state import Observed, ObservedGuest

_MAC = re.compile(r"(?:[0-9A-F]{2}:){5}[0-9A-F]{2}")


class RunningMacs:
    """The MAC addresses of the running guests, each with its network."""

    def __init__(self, observed: Observed) -> None:
        self._observed = observed

    def copy_of(self, known: KnownGuest) -> ObservedGuest | None:
        """Return another guest that runs with the same MAC address, as after a restore in PVE."""
        for claim in known.claims:
            guest = self._users.get(claim)
            if guest and guest.vmid != known.vmid and _MAC.fullmatch(claim[0]):
                return guest
        return None

    @cached_property
    def _users(self) -> dict[AddressClaim, ObservedGuest]:
        users: dict[AddressClaim, ObservedGuest] = {}
        for guest in self._observed.guests.values():
            if guest.power is Power.RUNNING:
                users |= dict.fromkeys(observed_addresses(guest), guest)
        return users
