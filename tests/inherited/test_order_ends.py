"""An order ends when people expect it: at its printed time, or after an hour under a hold."""

import pytest

from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

HOUR_S = 3600


def test_suspensions_and_a_freeze_end_at_their_time_while_qlop_is_off(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.type("qlop suspend wiki --from 02:00 --for 2h")
        site.type("qlop suspend wiki --for 2h")
        site.type("qlop suspend --all --for 2h -r upgrade")
        site.stop_daemon()
        site.sleep_through(4 * HOUR_S)
        site.start_daemon()

        site.do(f"guest {site.guest('wiki').vmid} crash", wait_s=180)

        assert site.guest("wiki").is_running
