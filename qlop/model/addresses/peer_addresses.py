"""Let the guests of a load balancer reach each other at the addresses that they have."""

import re
from collections.abc import Iterable
from dataclasses import replace

from qlop.model.addresses.guest_addresses import present_address
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.files import DesiredFile
from qlop.model.observed.state import ObservedGuest

KEEPALIVED_FILE = "/etc/keepalived/keepalived.conf"


def with_present_peers(
    file: DesiredFile, guests: Iterable[tuple[DesiredGuest, ObservedGuest | None]]
) -> DesiredFile:
    """Return keepalived.conf with the present addresses of ``guests``, and other files unchanged."""
    if not file.is_generated or file.path != KEEPALIVED_FILE:
        return file
    present = {static_address(want): present_address(want, guest) for want, guest in guests}
    content = re.sub(r"\S+", lambda word: present.get(word[0]) or word[0], file.content)
    return replace(file, content=content)
