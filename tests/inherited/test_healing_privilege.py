"""A healing step that PVE refuses names its privilege."""

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_disk_rollbacks import failing_actions

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

HEALTH = """
health:
  - {http: {port: 80}, heal: {restartUnit: app, restart: true, mode: act}}
  - {agent: true}
"""


def test_refused_restart_of_a_unit_is_sent_with_its_privilege(tmp_path):
    with adopted(tmp_path, "erp-app", "lis") as site:
        site.add("lis", "health: [{tcp: {port: 22}}]")
        site.add("erp-app", HEALTH)
        site.wait(300)

        with failing_actions():
            site.do("guest 104 crash-app", wait_s=400)

        assert site.told("VM.GuestAgent.Unrestricted")
