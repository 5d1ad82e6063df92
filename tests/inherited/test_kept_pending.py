"""A commit of qlop makes no reboot and no healing step due."""

import pytest

from pvesim.guests.applications import guest_at
from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

REBOOTS_FREELY = "changes: {impact: {reboot: do, disconnect: do}}"
HEALED = "health: [{http: {port: 80}, heal: {restart: true, mode: act}}]"
OLD, NEW = "10.10.20.114", "10.10.20.214"


def edit_address(site: InheritedSite, address: str) -> None:
    site.in_gui("intranet", "PUT", "/config", ipconfig0=f"ip={address}/24,gw=10.10.20.1")
    site.sleep_through(400)
    assert f"{address}/24" in site.in_git("intranet.yaml")


def keep_new_address(site: InheritedSite) -> None:
    site.add("wiki", "health: [{tcp: {port: 22}}]")
    site.add("intranet", f"{HEALED}\n{REBOOTS_FREELY}")
    edit_address(site, NEW)


def verbs(site: InheritedSite, name: str) -> list[str]:
    return [task.type for task in site.tasks(name)]


def waits_for_reboot(site: InheritedSite, name: str) -> bool:
    return f"qlop approve {name}" in " ".join(site.type("qlop status").split())


def test_vm_keeps_running_at_its_old_address_until_the_reboot_is_approved(tmp_path):
    with adopted(tmp_path, "intranet", "wiki", keeps=True) as site:
        keep_new_address(site)
        edit_address(site, "10.10.20.215")
        site.stop_daemon()
        site.start_daemon()
        site.in_gui(
            "intranet", "POST", "/migrate", target="pve1", online="1", **{"with-local-disks": "1"}
        )
        site.sleep_through(900)

        assert site.guest("intranet").node == "pve1"
        assert guest_at(site.cluster.world, OLD) is site.guest("intranet")
        assert verbs(site, "intranet") == []
        assert site.told("is unhealthy") == []
        assert waits_for_reboot(site, "intranet")

        site.type("qlop approve intranet")
        site.sleep_through(300)

        assert guest_at(site.cluster.world, "10.10.20.215") is site.guest("intranet")
        assert verbs(site, "intranet").count("qmreboot") == 1
        assert site.told("is unhealthy") == []
        assert not waits_for_reboot(site, "intranet")


def test_reboot_in_the_gui_ends_the_wait(tmp_path):
    with adopted(tmp_path, "intranet", "wiki", keeps=True) as site:
        keep_new_address(site)
        site.in_gui("intranet", "POST", "/status/reboot")
        site.sleep_through(300)

        assert guest_at(site.cluster.world, NEW) is site.guest("intranet")
        assert verbs(site, "intranet") == []
        assert not waits_for_reboot(site, "intranet")


def test_address_that_is_taken_back_needs_no_reboot(tmp_path):
    with adopted(tmp_path, "intranet", "wiki", keeps=True) as site:
        keep_new_address(site)
        edit_address(site, OLD)

        assert verbs(site, "intranet") == []
        assert site.told("is unhealthy") == []
        assert not waits_for_reboot(site, "intranet")


def test_lost_journal_heals_no_vm_with_a_kept_address(tmp_path):
    with adopted(tmp_path, "intranet", "wiki", keeps=True) as site:
        keep_new_address(site)
        restart_without_journal(site)

        assert verbs(site, "intranet") == []


def restart_without_journal(site: InheritedSite) -> None:
    site.stop_daemon()
    for file in (site.root / "state").glob("journal.db*"):
        file.unlink()
    site.start_daemon()
    site.sleep_through(900)


def test_pending_value_asks_after_a_lost_journal(tmp_path):
    with adopted(tmp_path, "erp-app", keeps=True) as site:
        site.add("erp-app", REBOOTS_FREELY)
        site.in_gui("erp-app", "PUT", "/config", memory="6144")
        site.sleep_through(400)
        assert "6GiB" in site.in_git("erp-app.yaml")
        restart_without_journal(site)

        assert verbs(site, "erp-app") == []
        assert site.guest("erp-app").pending

        site.type("qlop approve erp-app")
        site.sleep_through(120)
        assert site.guest("erp-app").pending == {}


def test_commit_of_a_person_still_reboots_after_a_lost_journal(tmp_path):
    with adopted(tmp_path, "erp-app", keeps=True) as site:
        site.add("erp-app", REBOOTS_FREELY)
        restart_without_journal(site)
        site.add("erp-app", "memory: 6GiB")
        site.sleep_through(120)

        assert "qmreboot" in verbs(site, "erp-app")


def test_disconnection_makes_no_restart_due(tmp_path):
    with adopted(tmp_path, "erp-app", "lis", keeps=True) as site:
        site.add("lis", "health: [{agent: true}]")
        site.add("erp-app", "health: [{agent: true, heal: {restart: true, mode: act}}]")
        nic = site.guest("erp-app").config["net0"]
        site.in_gui("erp-app", "PUT", "/config", net0=f"{nic},link_down=1")
        site.do("guest 104 agent hang", wait_s=600)

        assert "linkDown: true" not in site.in_git("erp-app.yaml")
        assert site.told("net0 is disconnected")
        assert verbs(site, "erp-app") == []
