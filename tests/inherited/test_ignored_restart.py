"""If a guest ignores the shutdown of a restart, qlop says so and offers the forced stop."""

import pytest

from tests.inherited.site import InheritedSite, adopted
from tests.inherited.test_start_after_stop import said

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def ignore_restart(site: InheritedSite, name: str) -> None:
    site.may_fail.add("restart")
    site.do(f"guest {site.guest(name).vmid} acpi deaf")
    site.type(f"qlop restart {name} --no-wait")
    site.sleep_through(500)


def approve_forced_stop(site: InheritedSite) -> None:
    key = said(site, "qlop plan").partition("To stop it by force: `qlop approve ")[2][:8]
    site.type(f"qlop approve {key}", "y")
    site.sleep_through(300)


@pytest.mark.parametrize("name", ["wiki", "erp-app"])
def test_ignored_restart_is_told_and_ends_after_an_approval(tmp_path, name):
    with adopted(tmp_path, name) as site:
        before = site.guest(name).run
        ignore_restart(site, name)
        site.sleep_through(4000)
        assert len(site.told("by force")) == 1, site.messages
        assert site.guest(name).run is before

        approve_forced_stop(site)

        assert site.guest(name).run not in (before, None)
        assert "by force" not in said(site, "qlop plan")


def test_ignored_reboot_for_a_reverted_change_offers_no_forced_stop(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.may_fail.add("reboot")
        guest = site.guest("erp-app")
        cores = guest.config["cores"]
        site.do(f"guest {guest.vmid} acpi deaf")
        site.add("erp-app", "{cpu: {cores: 3}, changes: {impact: {reboot: do}}}")
        site.wait(60)
        site.add("erp-app", f"cpu: {{cores: {cores}}}")
        site.sleep_through(300)

        assert "powerdown failed" in said(site, "qlop history")
        assert "by force" not in said(site, "qlop plan")


def test_forced_stop_applies_no_waiting_change(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("erp-app", "bios: ovmf")
        site.wait(60)
        guest = site.guest("erp-app")
        before = guest.run
        ignore_restart(site, "erp-app")

        approve_forced_stop(site)

        assert guest.run not in (before, None)
        assert guest.config.get("bios") != "ovmf"


@pytest.mark.parametrize("what", ["--all", "erp-app"])
def test_approval_of_a_change_does_not_include_the_forced_stop(tmp_path, what):
    with adopted(tmp_path, "erp-app") as site:
        site.may_fail.add("reboot")
        before = site.guest("erp-app").run
        ignore_restart(site, "erp-app")
        site.add("erp-app", "cpu: {cores: 3}")
        site.wait(60)

        answer = site.type(f"qlop approve {what} --yes", terminal=False)
        site.sleep_through(300)

        assert site.guest("erp-app").run is before
        assert "Left out, because it stops a guest by force" in answer


def test_question_ends_when_a_person_has_stopped_the_guest(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        ignore_restart(site, "wiki")
        assert "by force" in said(site, "qlop plan")
        site.stop_daemon()
        site.in_gui("wiki", "POST", "/status/stop")
        site.sleep_through(30)
        site.in_gui("wiki", "POST", "/status/start")
        site.start_daemon()
        site.sleep_through(120)

        assert "by force" not in said(site, "qlop plan")


def test_healing_offers_the_forced_stop_after_its_restart(tmp_path):
    with adopted(tmp_path, "wiki", "dns") as site:
        site.may_fail.add("restart")
        site.add("dns", "health: [{http: {port: 80}}]")
        site.add("wiki", "health: [{http: {port: 80}, heal: {restart: true, mode: act}}]")
        site.sleep_through(400)
        before = site.guest("wiki").run
        site.do("guest 121 acpi deaf")
        site.do("guest 121 crash-app")
        site.sleep_through(1200)
        assert site.told("by force"), site.messages
        assert site.guest("wiki").run is before

        approve_forced_stop(site)

        assert site.guest("wiki").run not in (before, None)
