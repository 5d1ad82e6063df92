"""The facts about a guest are the same whether qlop watches it or has adopted it."""

import contextlib
import re

import pytest

from qlop.web import health
from tests.inherited.site import adopted, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # The daemon has a socket and a port.


@pytest.fixture(params=[watched, adopted])
def enter(request, tmp_path):
    """Return what opens the site, after the first message about its risks."""

    @contextlib.contextmanager
    def opened(*names):
        with request.param(tmp_path, *names) as site:
            site.sleep_through(120)
            site.messages.clear()
            yield site

    return opened


def down_s(site, name):
    view = site.view()
    days = view.uptime.of([name, f"vmid/{site.guest(name).vmid}"], view.now, "UTC")
    return sum(day.down for day in days)


def crashes(site):
    return [(crash.name, crash.started_by) for crash in site.view().status.seen.crashes]


def probe(site):
    return health.cluster_problems(site.view(), at_most=5)


def test_hang_is_downtime_from_its_beginning_and_stop_does_not_end_it(enter):
    with enter("erp-app") as site:
        site.do("guest 104 hang", wait_s=600)
        assert 480 <= down_s(site, "erp-app") <= 630
        assert probe(site)

        site.in_gui("erp-app", "POST", "/status/stop")
        site.sleep_through(300)

        assert not site.guest("erp-app").is_running
        assert probe(site)
        assert site.told("Resolved") == []


def test_crash_that_ha_mends_between_two_cycles_is_counted(enter):
    with enter("pacs") as site:
        for _ in range(2):
            site.do("guest 107 crash", wait_s=247)

        assert crashes(site) == [("pacs", "PVE HA")] * 2
        assert 0 < down_s(site, "pacs") <= 180


def test_crash_that_qlop_mends_is_counted_once_across_a_restart(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.do("guest 104 crash", wait_s=90)
        site.do("guest 121 crash", wait_s=90)
        site.stop_daemon()
        site.start_daemon()
        site.sleep_through(90)

        assert crashes(site) == [("erp-app", "qlop"), ("wiki", "qlop")]


@pytest.mark.parametrize("name", ["erp-app", "pacs", "wiki"])
def test_start_after_the_work_of_a_person_follows_no_crash(enter, name):
    with enter(name) as site:
        for step in ("reboot", "shutdown", "start", "stop", "start"):
            site.in_gui(name, "POST", f"/status/{step}")
            site.sleep_through(20 if step in {"shutdown", "stop"} else 120)

        assert site.guest(name).is_running
        assert (crashes(site), site.messages) == ([], [])


def test_full_file_systems_and_stale_locks_are_sent_until_they_end(enter):
    with enter("erp-app", "wiki", "dns") as site:
        site.do("guest 104 load disk 99")
        site.do("guest 121 load disk 100")
        site.do("lock 120 backup", wait_s=1100)
        assert len(site.told("A file system of erp-app")) == 1
        assert len(site.told("A file system of wiki")) == 1
        assert len(site.told("pct unlock 120")) == 1

        site.do("guest 104 load disk 20")
        site.as_root("pct unlock 120", wait_s=500)

        ended = re.findall(r"Resolved: .*?(erp-app|wiki|dns)", "\n".join(site.messages))
        assert sorted(ended) == ["dns", "erp-app"]


def test_backup_hides_a_hang_for_less_than_half_an_hour(enter):
    with enter("erp-app") as site:
        site.as_root("pvesh create /nodes/pve2/vzdump --vmid 104 --storage nas --bwlimit 10")
        site.do("guest 104 hang", wait_s=1200)
        assert site.messages == []

        site.sleep_through(600)

        assert site.guest("erp-app").config["lock"] == "backup"
        assert len(site.told("PVE is still running a backup of the guest")) == 1


def test_guest_waits_for_its_turn_after_the_boot_of_its_node(enter):
    with enter("dc2", "erp-app") as site:
        site.do("guest 102 set startup=order=1,up=800")
        site.do("node pve2 down", wait_s=20)
        site.do("node pve2 up", wait_s=780)
        assert not site.guest("erp-app").is_running

        site.sleep_through(300)

        assert site.guest("erp-app").is_running
        assert (site.told("is not running"), crashes(site)) == ([], [])
