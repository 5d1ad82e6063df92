"""A live move is judged by the running VM, and no approved reboot waits for a move."""

import re
from dataclasses import replace

import pytest

from tests.inherited.site import adopted, part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def verbs(site, name):
    return [task.type for task in site.tasks(name) if task.type in {"qmreboot", "qmigrate"}]


def test_vm_is_rebooted_without_its_device_before_it_moves(tmp_path):
    spec = part("erp-app")
    (guest,) = spec.guests
    config = {**guest.config, "machine": "q35", "hostpci0": "0000:01:00.0"}
    with adopted(tmp_path, spec=replace(spec, guests=(replace(guest, config=config),))) as site:
        site.add("erp-app", "{pciDevices: [], placement: {nodes: [pve1]}}")
        site.wait(30)
        said = " ".join(site.type("qlop explain erp-app").split())
        assert "Or write it into the manifest again." in said

        site.as_root(re.search(r"`(qm set .*?)`", said)[1], node=guest.node, wait_s=120)
        assert verbs(site, "erp-app") == []
        assert "still uses hostpci0" in " ".join(site.type("qlop explain erp-app").split())

        site.type("qlop approve erp-app --yes")
        site.sleep_through(300)

        assert verbs(site, "erp-app") == ["qmreboot", "qmigrate"]
        assert (site.guest("erp-app").node, site.guest("erp-app").is_running) == ("pve1", True)


def test_approved_reboot_does_not_wait_for_a_move_that_fails(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.may_fail.add("migrate")
        site.do('fault 5xx "route=POST */migrate" times=all')
        site.add("erp-app", "{memory: 5GiB, placement: {nodes: [pve1]}}")
        site.wait(30)

        site.type("qlop approve erp-app --yes")
        site.sleep_through(300)

        assert site.guest("erp-app").node != "pve1"
        assert site.guest("erp-app").run.booted_with["memory"] == "5120"
