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


@pytest.mark.guide("health.md#healing", "Restart a guest yourself")
def test_each_restart_is_done_when_its_command_ends(guide: Guide, tmp_path: Path) -> None:
    with opened(tmp_path, guests=GUESTS[:1]) as office:
        [guest] = office.cluster.world.guests.values()
        lines = guide.take("qlop restart").replace("simrs-2", guest.config["name"]).splitlines()

        for line, task in zip(lines, ("qmreboot", "qmreset"), strict=True):
            office.type(line.partition("#")[0], terminal=False)
            ended = {
                done.type for done in office.cluster.world.tasks.values() if done.exit == "OK"
            }
            assert (office.exit_code, task in ended) == (0, True)
