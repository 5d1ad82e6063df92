"""``qlop report`` waits for what a commit causes beyond the edited services, and for nothing else."""

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_stated_address import state_address

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

ARCHIVE = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
APART = "placement: {apartFrom: [proxy], nodes: [pve2]}"
"""For the VM intranet. So the container proxy has to move, which needs an approval."""


def report(site, wait="2m", commit="HEAD"):
    return " ".join(site.type(f"qlop report {commit} --wait {wait}").split())


def test_report_waits_for_the_move_of_another_guest(tmp_path):
    with adopted(tmp_path, "intranet", "proxy") as site:
        site.add("intranet", APART)

        shown = report(site)
        assert site.exit_code == 3
        assert "proxy needs a person" in shown

        site.type("qlop approve proxy")
        shown = report(site, "30m")
        assert site.exit_code == 0
        assert site.guest("proxy").node != "pve2"
        assert site.guest("proxy").is_running
        assert "proxy running down for" in shown


def test_report_waits_for_a_guest_that_was_in_a_backup(tmp_path):
    with adopted(tmp_path, "intranet", "proxy") as site:
        site.guest("proxy").config["lock"] = "backup"
        site.wait(120)
        site.add("intranet", APART)
        site.wait(120)
        del site.guest("proxy").config["lock"]

        assert "proxy needs a person" in report(site, "5m")
        assert site.exit_code == 3


def test_report_does_not_wait_for_an_earlier_request_of_the_moved_guest(tmp_path):
    with adopted(tmp_path, "intranet", "proxy") as site:
        site.add("intranet", "cpu: {sockets: 2}")
        site.add("proxy", "placement: {apartFrom: [intranet]}")

        shown = report(site, "30m")

        assert site.exit_code == 0, shown
        assert site.guest("intranet").node != "pve2"
        assert "Not complete" in report(site, "5s", "HEAD~")


def test_report_does_not_wait_for_other_causes(tmp_path):
    with adopted(tmp_path, "intranet", "proxy", "wiki") as site:
        site.add("intranet", "cpu: {sockets: 2}")
        site.in_gui("wiki", "PUT", "/config", memory="3072")
        site.type("qlop drain pve2 --yes --no-wait")
        site.add("cluster", "policy: {memoryOvercommit: 120%}")

        shown = report(site)

        assert site.exit_code == 0, shown
        assert "No guest was changed" in shown


def test_later_change_by_hand_in_a_finished_guest_is_not_awaited(tmp_path):
    with adopted(tmp_path, "intranet", "erp-app") as site:
        site.add("erp-app", "placement: {apartFrom: [intranet]}\ncpu: {sockets: 2}")
        site.sleep_through(1200)
        assert site.guest("intranet").node != "pve2"
        site.in_gui("intranet", "PUT", "/config", cores="1")
        site.wait(120)
        assert (
            "all changes of commit" not in site.type("qlop history").partition("Edit erp-app")[2]
        )
        assert "Not complete" in report(site, "5s")

        site.type("qlop approve erp-app")

        assert "Complete at" in report(site, "10m")


def test_report_waits_for_the_firewall_that_names_the_edited_service(tmp_path):
    with adopted(tmp_path, "erp-app", "lis", privileges=["FIREWALL"]) as site:
        state_address(site, "erp-app", "10.10.20.104")
        site.add("cluster", "networks: [{name: qlop, addresses: [10.10.10.10]}]")
        site.add("lis", "allowFrom: [{source: erp-app, ports: [5432]}]\naccess: {mode: report}")
        site.sleep_through(600)
        site.type("qlop suspend lis --for 1h -r test")
        state_address(site, "erp-app", "10.10.20.204")

        assert "qlop waits for the firewall rules of lis" in report(site)
        assert site.exit_code == 3

        site.type("qlop revoke lis")
        assert "Only partly complete" in report(site, "10m")
        assert "10.10.20.204" in repr(site.cluster.world.firewall)


def test_reverted_rule_is_not_called_complete(tmp_path):
    with adopted(tmp_path, "intranet", "proxy") as site:
        site.add("intranet", APART)
        site.wait(60)
        site.revert()
        site.wait(60)

        assert "Replaced by later commits" in report(site, "5s", "HEAD~")


def test_report_waits_for_the_guest_that_the_policy_gives_room(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.type(f"qlop new shop --container --image {ARCHIVE} --memory 1GiB --yes")
        shop = site.manifest("shop")
        shop.write_text(shop.read_text().replace("1GiB", "60GiB"))
        site.push("Add shop")
        assert "shop needs a person" in report(site)

        site.add("cluster", "policy: {memoryOvercommit: 200%}")
        shown = report(site, "10m")

        assert site.exit_code == 0, shown
        assert site.guest("shop").is_running
        assert "shop running" in shown
