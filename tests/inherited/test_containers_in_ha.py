"""PVE HA never stops a container by force, so qlop does not rely on it for a shutdown."""

import re
from dataclasses import replace

import pytest

from tests.inherited.site import adopted, part
from tests.inherited.test_start_after_stop import said

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

CT, VMID, HOME = "proxy", 123, "pve2"
SURVIVE = "survive: {maxDataLoss: 5m}"


def in_own_ha(root):
    spec = part(CT)
    spec = replace(spec, guests=[replace(guest, replicated_to=()) for guest in spec.guests])
    return adopted(root, spec=spec, privileges=["HA", "REPLICATION"])


def survive(site, more: str) -> None:
    site.add(CT, f"{{{SURVIVE}, shutdown: {more}}}")
    site.sleep_through(30)
    site.type("qlop approve --all", "y")
    site.sleep_through(120)
    assert ha_state(site) == "started"


def ha_state(site) -> str:
    return site.cluster.world.ha.of(VMID).state


def follow(site, shown: str) -> None:
    """Run the commands for root that a text names, in their order."""
    for command in re.findall(r"`((?:lxc-stop|ha-manager (?:set|crm-command)) .*?)`", shown):
        site.as_root(command, node=HOME)


def test_container_that_ignores_its_shutdown_is_stopped_by_force(tmp_path):
    with in_own_ha(tmp_path) as site:
        survive(site, "{thenStop: true, timeout: 30s}")
        site.do(f"guest {VMID} acpi deaf")
        site.add(CT, "power: stopped")
        site.type(f"qlop approve {CT}", "y")
        site.sleep_through(120)

        assert (site.guest(CT).is_running, ha_state(site)) == (False, "stopped")


def test_pve_ha_recovers_a_container_whose_node_dies_in_its_move(tmp_path):
    with in_own_ha(tmp_path) as site:
        site.may_fail.add("migrate")
        survive(site, "{thenStop: true}")
        site.do(f"guest {VMID} slow-shutdown 50")
        site.type(f"qlop drain {HOME} --yes --no-wait")
        site.type(f"qlop approve {CT}", "y")
        site.sleep_through(15)
        assert ha_state(site) == "migrate"

        site.do(f"node {HOME} down", wait_s=300)

        assert (site.guest(CT).node == HOME, site.guest(CT).is_running) == (False, True)


@pytest.mark.parametrize(("fault", "questions"), [("slow-shutdown 90", 1), ("acpi deaf", 2)])
def test_container_that_was_too_slow_for_pve_ha_moves_after_all(tmp_path, fault, questions):
    with in_own_ha(tmp_path) as site:
        site.may_fail.add("migrate")
        survive(site, "{thenStop: true, timeout: 100s}")
        site.do(f"guest {VMID} {fault}")
        site.type(f"qlop drain {HOME} --yes --no-wait")
        site.type(f"qlop approve {CT}", "y")
        site.sleep_through(200)
        assert site.guest(CT).node == HOME

        for _ in range(questions):  # The second one is about force.
            assert f"`qlop approve {CT}`" in said(site, "qlop status")
            site.type(f"qlop approve {CT}", "y")
            site.sleep_through(240)

        found = site.guest(CT).node == HOME, site.guest(CT).is_running, ha_state(site)
        assert found == (False, True, "started"), said(site, "qlop status")


def test_drain_moves_a_container_that_needs_longer_than_pve_ha_waits(tmp_path):
    with in_own_ha(tmp_path) as site:
        site.may_fail.add("migrate")
        survive(site, "{timeout: 4m}")
        site.do(f"guest {VMID} slow-shutdown 90")
        site.type(f"qlop drain {HOME} --allow-restarts --yes")
        site.sleep_through(60)

        found = site.guest(CT).node == HOME, site.guest(CT).is_running, ha_state(site)
        assert found == (False, True, "started"), said(site, "qlop status")


def test_drain_says_how_to_stop_a_container_of_the_team_that_ignores_pve_ha(tmp_path):
    with adopted(tmp_path, CT) as site:
        site.in_api("POST", "/cluster/ha/resources", sid=f"ct:{VMID}", state="started")
        site.do(f"guest {VMID} acpi deaf")
        site.type(f"qlop drain {HOME} --yes --no-wait")
        site.do(f"node {HOME} maintenance on", wait_s=200)
        assert site.guest(CT).node == HOME

        shown = said(site, "qlop status")
        follow(site, shown)
        site.sleep_through(120)

        assert site.guest(CT).node != HOME, shown
        assert site.guest(CT).is_running


@pytest.mark.alternative("owner")
@pytest.mark.parametrize("is_own", [True, False])
def test_remedy_ends_the_error_of_a_shutdown_that_a_person_began(tmp_path, is_own):
    with in_own_ha(tmp_path) as site:
        if is_own:
            survive(site, "{timeout: 30s}")
        else:
            site.in_api("POST", "/cluster/ha/resources", sid=f"ct:{VMID}", state="started")
        site.do(f"guest {VMID} acpi deaf")
        site.in_gui(CT, "POST", "/status/shutdown")
        site.sleep_through(120)
        site.add(CT, "power: stopped")
        site.sleep_through(30)
        assert ha_state(site) == "error"

        shown = said(site, "qlop status")
        follow(site, shown)

        assert (site.guest(CT).is_running, ha_state(site)) == (False, "stopped"), shown


def test_remedy_for_the_error_of_a_container_of_the_team_ends_with_its_start(tmp_path):
    with adopted(tmp_path, CT) as site:
        site.in_api("POST", "/cluster/ha/resources", sid=f"ct:{VMID}", state="started")
        site.do(f"guest {VMID} acpi deaf")
        site.in_gui(CT, "POST", "/status/shutdown")
        site.sleep_through(120)
        assert ha_state(site) == "error"

        shown = said(site, f"qlop drain {HOME} --dry-run")
        follow(site, shown)

        assert (site.guest(CT).is_running, ha_state(site)) == (True, "started"), shown
