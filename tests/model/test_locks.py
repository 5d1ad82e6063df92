"""Each lock is ended by the command that belongs to it."""

from dataclasses import replace

import pytest

from qlop.model.guest.guest import GuestKind
from qlop.model.observed.locks import unlock_remedy
from tests import builders as b


@pytest.mark.parametrize(("lock", "verb"), [("mounted", "unmount"), ("backup", "unlock")])
def test_remedy_ends_the_lock_of_a_container(lock, verb):
    guest = replace(b.guest(), kind=GuestKind.CONTAINER, lock=lock)

    assert f"`pct {verb} {guest.vmid}`" in unlock_remedy(guest)
