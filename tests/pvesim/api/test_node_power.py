"""A node shuts down or reboots through the API."""

import pytest

from pvesim.lab import Lab


@pytest.mark.parametrize(("command", "later"), [("reboot", 200), ("shutdown", 595)])
def test_node_goes_away_and_returns_only_after_a_reboot(command, later):
    lab = Lab()

    assert lab.must("POST", "/nodes/pve2/status", command=command) is None
    lab.later(30)
    assert lab.call("GET", "/nodes/pve2/status").status == 595
    lab.later(60)
    assert lab.call("GET", "/nodes/pve2/status").status == later
