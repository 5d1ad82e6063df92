"""Choose names for new services: valid in DNS, and unique."""

import re

from qlop.manifest.schema.values.pve_limits import LABEL_LENGTH_MAX, LABEL_PATTERN
from qlop.model.guest.guest import GuestKind
from qlop.model.observed.state import ObservedGuest


def name_for(guest: ObservedGuest, taken: frozenset[str]) -> str:
    """Return the name of the service for ``guest``, based on the name of the guest.

    If this name is already taken, the VMID is added.
    """
    kind = "vm" if guest.kind is GuestKind.VM else "ct"
    wanted = _label(guest.name) or f"{kind}-{guest.vmid}"
    if wanted not in taken:
        return wanted
    tail = f"-{guest.vmid}"
    name = f"{wanted[: LABEL_LENGTH_MAX - len(tail)].rstrip('-')}{tail}"
    while name in taken:
        name = f"{name[: LABEL_LENGTH_MAX - 2].rstrip('-')}-x"
    return name


def _label(name: str) -> str:
    found = re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-")[:LABEL_LENGTH_MAX].rstrip("-")
    return found if re.fullmatch(LABEL_PATTERN, found) else ""
