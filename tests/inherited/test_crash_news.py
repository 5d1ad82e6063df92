"""A crash is told once, and many crashes cause no flood."""

import re

import pytest

from tests.inherited.site import adopted, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

HOUR_S = 3600


def restart(site, off_s=0):
    site.stop_daemon()
    site.sleep_through(off_s)
    site.start_daemon()
    site.wait(180)


def test_crash_that_qlop_has_mended_is_told_once(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.do("guest 121 crash", wait_s=180)
        restart(site)

        assert site.guest("wiki").is_running
        (message,) = site.told("Guest wiki crashed, and works again")
        assert re.search(r"down for about \w+\. qlop started it again", message)
        assert re.search(r"wiki +crashed", site.type("qlop status"))


def test_managing_daemon_does_not_repeat_the_crashes_of_its_watcher(tmp_path):
    with watched(tmp_path, "pacs", "wiki") as site:
        site.do("guest 107 crash")
        site.do("guest 121 crash", wait_s=180)
        site.do("guest 121 start", wait_s=180)
        assert re.search(r"pacs \(107\) +crashed", site.type("qlop status"))
        site.type("qlop import --all --cluster hospital --out .")
        site.is_watched = False
        restart(site)

        assert len(site.view().status.seen.crashes) == 2
        (message,) = site.told("works again")
        assert "PVE HA started it again" in message
        assert len(site.told("Resolved: Guest wiki")) == 1


def test_series_is_one_problem_and_hides_no_long_outage(tmp_path):
    with watched(tmp_path, "wiki") as site:
        for _ in range(6):
            site.do("guest 121 crash", wait_s=240)
            site.do("guest 121 start", wait_s=180)
        assert len(site.told("Guest wiki")) == 5  # Two outages with their ends, and the series.
        assert len(site.told("NEEDS YOU: Guest wiki (121) crashed again and again")) == 1
        site.forget_messages()

        site.do("guest 121 crash", wait_s=720)
        assert len(site.told("is not running")) == 1

        site.do("guest 121 start", wait_s=180)
        restart(site, 11 * HOUR_S)
        assert not site.told("again and again")
        restart(site, HOUR_S)
        assert len(site.told("Resolved: Guest wiki (121) crashed again and again")) == 1
        assert not site.told("crashed, and works again")


def test_more_crashes_than_qlop_keeps_send_three_messages(tmp_path):
    with watched(tmp_path, "wiki") as site:
        for _ in range(60):
            site.do("guest 121 crash", wait_s=30)
            site.do("guest 121 start", wait_s=30)

        assert len(site.told("Guest wiki")) == 3


def test_accepted_series_is_silent(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        for _ in range(3):
            site.do("guest 121 crash", wait_s=180)
        assert len(site.told("Guest wiki crashed")) == 3
        site.type("qlop accept wiki crashes-often -r 'It shuts itself down'")
        site.forget_messages()

        site.do("guest 121 crash", wait_s=180)

        assert site.guest("wiki").is_running
        assert not site.told("Guest wiki")
        assert "crashed 4 times" in site.type("qlop status")
