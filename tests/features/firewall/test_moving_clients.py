"""A guest whose address changes keeps its access to other services."""

from pathlib import Path

import pytest

from tests.features.firewall.clinic import OUTSIDER, WARD, manifests, running

pytestmark = pytest.mark.slow  # each test runs a daemon for some simulated minutes


async def test_old_address_is_removed_only_after_the_guest_has_left_it(tmp_path: Path) -> None:
    async with running(tmp_path) as clinic:
        await clinic.enforce("[ward]")
        await clinic.declare(manifests("[ward]").replace(WARD, OUTSIDER))
        assert (clinic.hold_text, clinic.clients()) == ("", {WARD, OUTSIDER})

        await clinic.order("approve ward 1h")
        assert f"will no longer accept ward ({WARD}/32)" in clinic.hold_text
        await clinic.order()
        assert clinic.clients() == {OUTSIDER}


async def test_address_that_is_set_by_hand_gets_no_access(tmp_path: Path) -> None:
    async with running(tmp_path) as clinic:
        await clinic.enforce("[ward]")
        node = clinic.cluster.world.guests[10001].node
        await clinic.by_hand(
            "PUT", f"/nodes/{node}/qemu/10001/config", ipconfig0=f"ip={OUTSIDER}/24"
        )
        await clinic.wait()
        assert clinic.clients() == {WARD}
