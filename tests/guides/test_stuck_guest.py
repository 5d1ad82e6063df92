"""The pages for a guest that hangs, and for a guest that stays locked, repair the guest."""

from pathlib import Path

import pytest

from tests.guides.guide import Guide
from tests.guides.office import opened
from tests.guides.test_daily import GUESTS
from tests.simulated import node_commands

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]  # runs a daemon


@pytest.mark.guide("emergencies/hung-guest.md")
@pytest.mark.guide("emergencies/locked-guest.md")
def test_guest_is_unlocked_restarted_and_reset(guide: Guide, tmp_path: Path) -> None:
    with opened(tmp_path, guests=GUESTS[:1]) as office:
        [(vmid, guest)] = office.cluster.world.guests.items()
        name = guest.config["name"]
        office.do(f"lock {vmid} backup")
        unlock = guide.take("unlock").strip().replace("10000", str(vmid))
        node_commands.run(office.cluster, unlock)

        office.type(guide.take("qlop restart").replace("app", name))
        office.wait(120)
        office.do(f"guest {vmid} hang")
        office.type(guide.take("--reset").replace("app", name), f"{name}\n")
        office.wait(60)

        assert {"qmreboot", "qmreset"} <= {
            task.type for task in office.cluster.world.tasks.values()
        }
        assert guest.is_running
