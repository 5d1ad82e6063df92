"""PVE reboots a VM with two tasks, and qlop sends no start between them."""

import pytest

from pvesim.guests import power
from tests.rules.stops.ward import ASK, in_gui, play, runs, times

pytestmark = pytest.mark.slow  # plays stories


@pytest.mark.parametrize("lines", [[], [ASK]])
@pytest.mark.parametrize(("gap_s", "starts"), [(14, 0), (20, 0), (9000, 1)])
def test_pve_gets_time_for_its_own_start(monkeypatch, lines, gap_s, starts):
    monkeypatch.setattr(power, "REBOOT_GAP_S", gap_s)
    played = play([in_gui(100, "reboot")], until=200, web=lines)
    assert (len(times(played, "web", "start")), runs(played)) == (starts, True)
