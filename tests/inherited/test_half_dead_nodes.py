"""qlop names what fails on a node, and goes on with the rest of the cluster."""

import re
from dataclasses import replace

import pytest

from qlop.model.orders.orders import Restore
from tests.inherited.full_setup import all_endpoints
from tests.inherited.site import adopted, part, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


@pytest.mark.parametrize("service", ["pve-cluster", "corosync", "pvedaemon", "pveproxy"])
def test_crashed_guest_is_started_although_the_endpoint_is_broken(tmp_path, service):
    with adopted(tmp_path, "files", "erp-app") as site, all_endpoints(site):
        site.wait(30)
        site.do(f"service pve1 {service} down", wait_s=5)
        site.do("guest 104 crash", wait_s=90)
        assert site.guest("erp-app").is_running, site.type("qlop status")
        site.wait(270)

        (message,) = site.told(f"The service {service} of node pve1")
        assert not site.told("is offline") + site.told("cluster is unknown"), site.messages
        assert f"`systemctl restart {service}` on pve1" in message
        site.do(f"service pve1 {service} up", wait_s=180)

        assert site.told(f"Resolved: The service {service}"), site.messages
        assert not site.told("Guest files"), site.messages


def test_node_without_its_link_is_called_off_only_when_it_stops_answering(tmp_path):
    with watched(tmp_path, "erp-app") as site, all_endpoints(site):
        site.do("node pve2 isolate", wait_s=180)
        assert site.told("pve2 has lost its link"), site.messages
        assert not site.told("is offline")

        site.do("service pve2 pveproxy down", wait_s=30)
        site.do("service pve2 pveproxy up", wait_s=90)
        assert "Its guests may still run" in " ".join(site.type("qlop status").split())
        assert not site.told("is not running")

        site.do("node pve2 down", wait_s=180)

        assert site.told("erp-app (104) is on node pve2, which is offline"), site.messages
        assert not site.told("Resolved")


def test_only_endpoint_without_pve_cluster_is_named(tmp_path):
    with watched(tmp_path, "erp-app") as site, all_endpoints(site, count=1):
        site.wait(30)
        site.do("service pve1 pve-cluster down", wait_s=150)

        assert site.told("`systemctl restart pve-cluster` on pve1"), site.messages


def test_report_that_stands_still_hides_no_crash(tmp_path):
    with watched(tmp_path, "erp-app") as site:
        site.do("service pve2 pvestatd down", wait_s=60)
        site.do("guest 104 crash", wait_s=120)
        assert site.told("The service pvestatd of node pve2"), site.messages
        site.wait(60)

        assert site.told("erp-app (104) is not running"), site.messages


@pytest.mark.parametrize("enter", [watched, adopted])
def test_reboot_is_sent_only_after_fifteen_minutes(tmp_path, enter):
    with enter(tmp_path, "erp-app") as site:
        site.wait(120)
        site.forget_messages()
        site.do("node pve2 shutdown", wait_s=720)
        assert "erp-app" in site.type("qlop status").partition("DOWN")[2]
        site.do("node pve2 up", wait_s=300)
        assert site.messages == []

        site.do("node pve2 shutdown", wait_s=1020)
        assert site.told("It was shut down at")
        site.do("node pve2 up", wait_s=300)

        assert site.told("It was shut down with its node"), site.messages
        assert not site.told("may be lost")


def test_forgotten_disarming_of_ha_is_told(tmp_path):
    spec = part("pacs")
    spec = replace(spec, nodes=[replace(node, version="9.2.11") for node in spec.nodes])
    with watched(tmp_path, spec=spec) as site:
        site.as_root(
            "pvesh create /cluster/ha/status/disarm-ha --resource-mode freeze", wait_s=420
        )
        assert not site.told("still disarmed")
        site.stop_daemon()
        site.sleep_through(4 * 3600)
        site.start_daemon()
        site.wait(420)

        (message,) = site.told("still disarmed")
        site.as_root(re.search(r"`(ha-manager .*?)`", message)[1], wait_s=420)
        assert site.told("Resolved: PVE HA is still disarmed")


def test_finished_restore_is_no_new_order_while_the_cluster_is_unknown(tmp_path):
    with adopted(tmp_path, "erp-app") as site, all_endpoints(site, count=1):
        site.type("qlop restore erp-app --swap --yes --wait")
        site.wait(30)
        site.do("service pve1 pve-cluster down", wait_s=60)

        assert not site.view().status.is_read
        assert not [order for order in site.view().status.orders if isinstance(order, Restore)]


@pytest.mark.parametrize("service", ["pve-cluster", "corosync"])
def test_refused_restore_names_the_stopped_service(tmp_path, service):
    with adopted(tmp_path, "erp-app") as site, all_endpoints(site):
        site.do(f"service pve2 {service} down", wait_s=60)

        said = " ".join(site.type("qlop restore --node pve2 --node-is-off", fails=True).split())

        assert f"`systemctl restart {service}` on pve2" in said
        assert "network" not in said
        assert "power" not in said
        assert site.guest("erp-app").node == "pve2"


@pytest.mark.parametrize(("enter", "way"), [(watched, "shutdown"), (adopted, "down")])
def test_guests_stay_down_when_their_node_boots_without_corosync(tmp_path, enter, way):
    with enter(tmp_path, "erp-app") as site, all_endpoints(site):
        if way == "down":
            site.stop_daemon()  # Then only the uptime of the node shows its boot.
        site.do(f"node pve2 {way}", wait_s=120)
        site.do("node pve2 up")
        site.do("service pve2 corosync down", wait_s=30)
        if way == "down":
            site.start_daemon()
        site.wait(300)

        assert not site.guest("erp-app").is_running
        assert "starts no guest" in " ".join(site.type("qlop status").split())
        assert site.told("Guest erp-app"), site.messages
        assert site.told("`systemctl restart corosync` on pve2")
        assert not site.told("may still run")


def test_failed_check_stays_an_outage_when_the_node_leaves_the_cluster(tmp_path):
    with adopted(tmp_path, "erp-app") as site, all_endpoints(site):
        site.add("erp-app", "health: [{tcp: {port: 443}}]")
        site.wait(60)
        site.do("guest 104 crash-app", wait_s=120)
        site.do("service pve2 corosync down", wait_s=90)

        assert "erp-app is unhealthy" in site.type("qlop status")


def test_guest_that_does_not_return_from_a_reboot_is_sent_soon(tmp_path):
    with watched(tmp_path, "erp-app") as site:
        site.do("guest 104 unset onboot", wait_s=30)
        site.do("node pve2 reboot", wait_s=420)

        assert not site.guest("erp-app").is_running
        assert site.told("`qm start 104`"), site.messages


def test_guest_that_was_killed_in_the_shutdown_of_its_node_may_have_lost_data(tmp_path):
    with watched(tmp_path, "erp-app", settings="notify: {delay: 6s}") as site:
        site.do("guest 104 set startup=down=60", wait_s=30)
        site.do("guest 104 hang", wait_s=1)
        site.do("node pve2 shutdown", wait_s=1050)
        site.do("node pve2 up", wait_s=180)

        assert site.told("Data that was not yet written to disk may be lost"), site.messages


def test_node_that_is_back_has_not_lost_its_link(tmp_path):
    with watched(tmp_path, "erp-app") as site, all_endpoints(site):
        site.do("node pve2 isolate", wait_s=60)
        site.do("node pve2 rejoin")
        site.ask_for_cycle()
        site.wait(1)

        (node,) = [node for node in site.view().status.nodes if node.name == "pve2"]
        assert (node.online, node.silent_service) == (True, "")
