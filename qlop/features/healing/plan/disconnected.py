"""Find the disconnected NICs that can explain a failed check. No restart connects them."""

from collections.abc import Collection
from datetime import datetime, timedelta

from qlop.model.desired.contact_address import addresses_of, first_address, static_address
from qlop.model.desired.state import DesiredGuest
from qlop.model.history.by_hand import HandState, Watched
from qlop.model.observed.state import GuestConfig

_NOTICED_IN = timedelta(minutes=10)
"""A check that fails so soon after a disconnection may fail because of it."""


def suspects(
    want: DesiredGuest,
    have: GuestConfig,
    kept: Collection[str],
    *,
    uses_network: bool,
    is_own_fault: bool,
) -> list[str]:
    """Return these NICs. A spare NIC, or a guest that is isolated on purpose, stops no healing.

    For the NICs in ``kept``, the manifest shows no such purpose, because qlop has written it.
    """
    address = static_address(want)
    main = next(
        (nic.slot for nic in want.nics if first_address([addresses_of(want, nic)]) == address),
        min(have.nics, default=""),
    )
    down = {slot for slot, nic in have.nics.items() if nic.properties.get("link_down") == "1"}
    declared = {nic.slot for nic in want.nics if nic.properties.get("link_down") == "1"}
    by_hand = down - declared.difference(kept)
    found = {main} & (down if uses_network else by_hand)
    return sorted(found | by_hand if uses_network and not is_own_fault else found)


def kept_since(watched: Watched | None, failed_at: datetime) -> list[str]:
    """Return the NICs whose disconnection qlop itself has committed, if it can explain a failure."""
    if watched is None:
        return []
    slots = []
    for change in watched.changes:
        slot, _, part = change.field.partition(".")
        is_own_commit = change.state is HandState.KEPT and change.origin and change.origin.sent
        if part == "link_down" and is_own_commit and failed_at < change.noticed_at + _NOTICED_IN:
            slots.append(slot)
    return slots
