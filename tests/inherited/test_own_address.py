"""A check asks its own guest, also when an address moves to another one."""

from dataclasses import replace

import pytest

from pvesim.guests import counters
from tests.inherited.site import adopted, watched
from tests.inherited.test_reported_checks import PATIENT, apps, checks_file, write_checks
from tests.simulated.prober import SimProber

pytestmark = [pytest.mark.real, pytest.mark.slow]

FLOATING = "10.10.20.70"
WEB = f"{{http: {{port: 80}}, {PATIENT}}}"
PAIR = ("zabbix", "intranet")
"""Two VMs with agents in one network, which serve port 80. PVE does not know their addresses."""


def with_option(key, value):
    spec = apps("zabbix")
    guests = [replace(guest, config={**guest.config, key: value}) for guest in spec.guests]
    return replace(spec, guests=guests)


@pytest.mark.parametrize("accident", ["hang", "crash-app"])
def test_discovered_guest_is_unhealthy_although_its_floating_address_answers(tmp_path, accident):
    with watched(tmp_path, spec=apps(*PAIR)) as site:
        site.do(f"guest 113 floating {FLOATING}/32")
        site.type("qlop discover --yes")
        site.wait(60)
        site.do(f"guest 113 {accident}")
        site.do(f"guest 114 floating {FLOATING}/32", wait_s=180)

        assert site.told("Guest zabbix (113) is unhealthy"), site.messages
        assert not site.told("intranet")


def test_check_stays_at_its_address_when_another_one_is_listed_first(tmp_path, monkeypatch):
    asked, simulated = set(), SimProber.probe

    async def probe(self, address, check):
        asked.add(address)
        return await simulated(self, address, check)

    monkeypatch.setattr(SimProber, "probe", probe)
    with watched(tmp_path, spec=apps("zabbix")) as site:
        write_checks(site, zabbix=WEB)
        site.do(f"guest 113 floating {FLOATING}/24", wait_s=400)

        assert len(asked) == 1
        assert FLOATING not in asked


def test_address_is_dropped_when_its_guest_no_longer_reports_it(tmp_path):
    with watched(tmp_path, spec=apps(*PAIR)) as site:
        site.do(f"guest 113 floating {FLOATING}/24")
        write_checks(site, zabbix=WEB)
        site.do("guest 113 crash-app")
        site.do(f"guest 114 floating {FLOATING}/24", wait_s=180)

        assert site.told("Guest zabbix (113) is unhealthy"), site.messages


def test_address_is_dropped_when_only_another_guest_reports_it(tmp_path):
    with watched(tmp_path, spec=apps(*PAIR)) as site:
        site.do(f"guest 113 floating {FLOATING}/24")
        site.do("guest 114 agent hang")
        write_checks(site, zabbix=WEB, intranet=WEB)
        site.do("guest 113 hang")
        site.do(f"guest 114 floating {FLOATING}/24")
        site.do("guest 114 agent answer", wait_s=240)

        assert site.told("Guest zabbix (113) is unhealthy"), site.messages


def test_hang_is_told_although_another_guest_answers_at_the_stated_address(tmp_path):
    with watched(tmp_path, spec=apps(*PAIR)) as site:
        site.do(f"guest 113 floating {FLOATING}/32")
        entry = f"{{vmid: 113, address: {FLOATING}, health: [{WEB}]}}"
        checks_file(site).write_text(f"guests: [{entry}]\n")
        site.wait(120)
        site.do("guest 113 hang")
        site.do(f"guest 114 floating {FLOATING}/32", wait_s=540)
        assert site.told("Guest zabbix (113) does not answer"), site.messages

        site.stop_daemon()
        site.start_daemon()
        site.wait(300)
        assert not site.told("Resolved"), site.messages

        site.in_gui("zabbix", "POST", "/status/reset")
        site.wait(240)
        assert site.told("Resolved"), site.messages


def test_working_vm_with_a_stopped_agent_is_no_outage(tmp_path):
    with watched(tmp_path, spec=apps("zabbix")) as site:
        site.do(f"guest 113 floating {FLOATING}/32")
        write_checks(site, zabbix=WEB)
        site.wait(120)
        site.do("guest 113 agent hang", wait_s=900)

        assert site.messages == []
        assert not site.view().status.seen.silent


def test_still_counters_show_no_hang_of_a_vm_with_a_pci_card(tmp_path, monkeypatch):
    with watched(tmp_path, spec=with_option("hostpci0", "0000:03:00.0")) as site:
        write_checks(site, zabbix=WEB)
        site.wait(120)
        monkeypatch.setattr(counters, "totals", lambda *_: dict.fromkeys(counters.RATES, 5000))
        site.do("guest 113 agent hang", wait_s=900)

        assert not site.told("does not answer"), site.messages


@pytest.mark.parametrize("claimed", ["node", "127.0.0.2"])
def test_reporting_check_beside_a_deciding_one_goes_to_no_node_or_loopback(tmp_path, claimed):
    with adopted(tmp_path, spec=apps("zabbix")) as site:
        world = site.cluster.world
        address = world.nodes["pve1"].ip if claimed == "node" else claimed
        site.do(f"guest 113 reports eth0 {address}/24")
        if claimed != "node":  # Its own address would come first.
            site.guest("zabbix").run.addresses = {"eth0": ""}
        site.add("zabbix", "health: [{agent: true}, {http: {port: 80}, reportOnly: true}]")
        site.wait(90)

        assert world.truth.other_connections == {}
        assert (world.truth.connections[113, 80] > 0) == (claimed == "node")
