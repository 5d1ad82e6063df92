"""The runbook for an attack ends with a connected guest, whatever ``changes.byHand`` says."""

import pytest
import yaml

from qlop.model.orders.orders import Suspend
from qlop.reporting.render.pveum import CALLER
from tests.inherited.restores import running
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def disconnect(site, name):
    site.in_gui(name, "PUT", "/config", net0=f"{site.guest(name).config['net0']},link_down=1")


def name_the_link(site, name):
    networks = yaml.safe_load(site.manifest(name).read_text())["spec"]["networks"]
    site.add(name, yaml.safe_dump({"networks": [{**networks[0], "linkDown": False}]}))


@pytest.mark.parametrize("by_hand", ["keep", "ask", "undo"])
def test_restored_guest_is_connected_and_the_evidence_stays_isolated(tmp_path, by_hand):
    with adopted(tmp_path, "erp-app", "wiki", keeps=True) as site:
        site.edit("cluster", f"defaults: {{changes: {{byHand: {by_hand}}}}}")
        name_the_link(site, "wiki")
        site.wait(90)
        attacked = {name: site.guest(name) for name in ("erp-app", "wiki")}
        for name in attacked:
            site.type(f"qlop suspend {name} --for 7d")
            disconnect(site, name)
            site.in_gui(name, "POST", "/status/stop")
        site.sleep_through(300)
        for name in attacked:
            said = site.type(f"qlop restore {name} --swap --yes --no-wait")
            assert "keeps these settings" not in " ".join(said.split())

        for order in site.view().status.orders:
            if isinstance(order, Suspend):
                site.type(f"qlop revoke {order.id}")
        site.sleep_through(900)

        for name, old in attacked.items():
            (restored,) = running(site, name)
            assert restored.vmid != old.vmid
            assert "link_down=1" not in restored.config["net0"]
            assert "link_down=1" in old.config["net0"]
            assert "linkDown: true" not in site.in_git(f"{name}.yaml")
        tasks = site.cluster.world.tasks.values()
        started = {int(task.id) for task in tasks if "start:" in task.upid and CALLER in task.upid}
        assert started.isdisjoint(guest.vmid for guest in attacked.values())
        assert "was changed in PVE" not in site.type("qlop status")


def test_disconnect_is_asked_about_and_not_restored_from_a_later_backup(tmp_path):
    name = "erp-app"
    with adopted(tmp_path, name, keeps=True) as site:
        site.wait(60)
        disconnect(site, name)
        site.sleep_through(600)
        assert "linkDown" not in site.in_git(f"{name}.yaml")
        assert site.told("Keep it, or undo it?")

        site.type(f"qlop backup {name} --storage nas --wait")
        site.type(f"qlop restore {name} --swap --yes --wait")
        site.wait(60)

        (restored,) = running(site, name)
        assert "link_down=1" not in restored.config["net0"]
        assert "linkDown" not in site.type("qlop status")


@pytest.mark.parametrize("keeps", [True, False], ids=["keep", "no-keep"])
def test_disconnect_that_has_ended_does_not_return_with_a_backup(tmp_path, keeps):
    with adopted(tmp_path, "erp-app", "wiki", keeps=keeps) as site:
        site.wait(60)
        nics = {name: site.guest(name).config["net0"] for name in ("erp-app", "wiki")}
        for name, nic in nics.items():
            disconnect(site, name)
            site.type(f"qlop backup {name} --storage nas --wait")
            site.in_gui(name, "PUT", "/config", net0=nic)
        site.sleep_through(100)

        site.type("qlop restore wiki --swap --yes")
        site.do("guest 104 delete", wait_s=60)
        site.type("qlop restore erp-app --yes --wait")

        for name, nic in nics.items():
            (restored,) = running(site, name)
            assert sorted(restored.config["net0"].split(",")) == sorted(nic.split(","))


def test_restore_does_not_connect_a_guest_that_people_have_left_disconnected(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        for name in ("erp-app", "wiki"):
            disconnect(site, name)
            site.type(f"qlop backup {name} --storage nas --wait")
        site.sleep_through(100)

        site.type("qlop restore wiki --swap --yes")
        site.do("guest 104 delete", wait_s=60)
        site.type("qlop restore erp-app --yes --wait")

        for name in ("erp-app", "wiki"):
            (restored,) = running(site, name)
            assert "link_down=1" in restored.config["net0"]
