"""The reboot of a container stops it by force only if a person or its manifest says so."""

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_disk_moves import kinds
from tests.inherited.test_start_after_stop import said

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

CT, VMID = "wiki", 121


def test_restart_does_not_kill_a_container_that_ignores_it(tmp_path):
    with adopted(tmp_path, CT) as site:
        site.may_fail.add("restart")
        site.do(f"guest {VMID} acpi deaf")
        before = site.guest(CT).run

        shown = site.type(f"qlop restart {CT}", fails=True)

        assert site.guest(CT).run is before
        assert "thenStop" in shown
        site.add(CT, "shutdown: {thenStop: true}")
        site.type(f"qlop restart {CT}")
        assert site.guest(CT).run not in (before, None)


def test_slow_container_is_started_when_it_is_off(tmp_path):
    with adopted(tmp_path, CT) as site:
        site.may_fail.add("restart")
        site.do(f"guest {VMID} slow-shutdown 400")
        before = site.guest(CT).run
        site.type(f"qlop restart {CT} --no-wait")

        site.sleep_through(350)
        assert site.guest(CT).run is before
        site.sleep_through(250)
        assert site.guest(CT).run not in (before, None)


def test_allowed_reboot_asks_before_it_uses_force(tmp_path):
    with adopted(tmp_path, CT) as site:
        site.may_fail.add("reboot")
        site.do(f"guest {VMID} acpi deaf")
        site.add(CT, "{dns: {servers: [10.10.20.53]}, changes: {impact: {reboot: do}}}")
        before = site.guest(CT).run
        site.sleep_through(700)

        assert site.guest(CT).run is before
        assert "by force" in said(site, "qlop plan")
        site.type(f"qlop approve {CT}", "y")
        site.sleep_through(180)
        assert site.guest(CT).run not in (before, None)
        assert site.guest(CT).config["nameserver"] == "10.10.20.53"


@pytest.mark.parametrize("absent_s", [120, 7200])
def test_container_is_started_after_qlop_has_ended_between_the_calls(tmp_path, absent_s):
    with adopted(tmp_path, CT) as site:
        if absent_s > 3600:
            site.may_fail.add("restart")  # The start is then an action of its own.
        site.do(f"guest {VMID} slow-shutdown 60")
        site.type(f"qlop restart {CT} --no-wait")
        site.wait(20)
        site.stop_daemon()
        site.sleep_through(absent_s)
        assert not site.guest(CT).is_running

        site.start_daemon()
        site.sleep_through(180)

        assert site.guest(CT).is_running
        assert kinds(site, CT) == ["vzshutdown", "vzstart"]


def test_container_in_a_foreign_ha_resource_needs_an_approval(tmp_path):
    with adopted(tmp_path, CT) as site:
        site.in_api("POST", "/cluster/ha/resources", sid=f"ct:{VMID}", state="started")
        before = site.guest(CT).run
        site.type(f"qlop restart {CT} --no-wait")
        site.sleep_through(60)

        assert site.guest(CT).run is before
        assert "by force" in said(site, "qlop plan")
        site.type(f"qlop approve {CT}", "y")
        site.sleep_through(60)
        assert site.guest(CT).run not in (before, None)
