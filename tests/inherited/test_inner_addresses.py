"""Bridges, bonds, VLANs and second cards inside a VM hide no address."""

from dataclasses import replace

import pytest

from pvesim.cluster_spec import ClusterSpec
from tests.inherited.site import InheritedSite, adopted, watched
from tests.inherited.test_copies import addresses, plan, write
from tests.inherited.test_discover import apps, connections, entries, probed

pytestmark = [pytest.mark.real, pytest.mark.slow]

ERP = "10.10.20.104"
UNTAGGED = "virtio,bridge=vmbr0"
SECOND = "virtio,bridge=vmbr0,tag=30"
NEW_VM = (
    "type: vm, memory: 1GiB, source: {clone: {template: debian-12-cloud}}, cloudInit: {},"
    " networks: [{slot: net0, bridge: vmbr0, vlan: %d, address: 10.10.20.104/24}]"
)


def changed(spec: ClusterSpec, name: str, config=None, **keys) -> ClusterSpec:
    """Return the site with other keys and options for one guest. None removes an option."""
    guests = []
    for guest in spec.guests:
        options = {key: one for key, one in {**guest.config, **(config or {})}.items() if one}
        is_meant = guest.config.get("name") == name
        guests.append(replace(guest, config=options, **keys) if is_meant else guest)
    return replace(spec, guests=guests)


def starts(site: InheritedSite, name: str) -> list[str]:
    return [task.upid for task in site.tasks(name) if "qmstart" in task.upid]


@pytest.mark.parametrize(
    ("config", "interface", "vlan"),
    [({}, "br0", 20), ({}, "bond0", 20), ({"net0": UNTAGGED}, "eth0.30", 30)],
)
def test_new_vm_is_held_only_in_the_network_of_the_address(tmp_path, config, interface, vlan):
    spec = changed(
        apps("erp-app", "debian-12-cloud"), "erp-app", config, stacks={"eth0": interface}
    )
    with adopted(tmp_path, spec=spec) as site:
        write(site, "web", NEW_VM % vlan)
        site.push("Add a VM")
        site.sleep_through(200)
        assert starts(site, "web") == []

        site.stop_daemon()
        assert f"{ERP} is also the address of erp-app" in plan(site)

        write(site, "web", NEW_VM % 99)
        site.push("Give it another VLAN")
        site.start_daemon()
        site.sleep_through(120)
        assert site.guest("web").is_running


@pytest.mark.parametrize("stacks", [{}, {"eth0": "br0"}], ids=["card", "bridge"])
def test_vms_with_one_address_on_one_of_two_cards_are_twins(tmp_path, stacks):
    spec = changed(apps("erp-app", "files"), "erp-app", {"net1": SECOND}, stacks=stacks)
    spec = changed(spec, "files", {"net1": SECOND}, address=f"{ERP}/24")
    with watched(tmp_path, spec=spec) as site:
        site.sleep_through(420)

        first, second = addresses(site, "erp-app"), addresses(site, "files")
        assert (first[0] == second[0], first[1] == second[1]) == (True, False)
        assert site.told("run with the same IP address")
        assert "unique addresses" in " ".join(site.type("qlop status").split())


@pytest.mark.parametrize("interface", ["br0", "bond0"])
def test_checked_vm_stays_healthy_when_its_address_moves(tmp_path, interface):
    with watched(tmp_path, spec=changed(apps("erp-app"), "erp-app", stacks={})) as site:
        site.type("qlop discover --yes")
        site.wait(120)
        site.do("guest 104 reports docker0 172.17.0.1/16")
        site.do(f"guest 104 stack eth0 {interface}")
        site.do("guest 104 stop", wait_s=60)
        site.do("guest 104 start")
        site.sleep_through(900)
        before = connections(site)[104, 8080]
        site.sleep_through(120)

        assert connections(site)[104, 8080] > before
        assert site.told(":8080") == site.told("no address") == []


@pytest.mark.parametrize(
    ("config", "keys"),
    [
        ({"net1": SECOND}, {"stacks": {"eth0": "br0"}}),
        ({"net0": None, "hostpci0": "0000:03:00.0"}, {"reports": {"enp1s0": f"{ERP}/24"}}),
    ],
    ids=["bridge-and-second-card", "only-a-pci-card"],
)
def test_address_that_a_person_states_is_probed(tmp_path, config, keys):
    spec = changed(apps("erp-app"), "erp-app", config, **keys)
    with watched(tmp_path, spec=spec) as site:
        site.type(f"qlop discover erp-app --address {ERP} --yes")
        site.wait(120)
        assert entries(site)[104]["address"] == ERP
        assert probed(site) == {104}
        assert site.told(":8080") == []

        site.do("guest 104 crash-app", wait_s=180)
        assert site.told(":8080")


@pytest.mark.guide("health.md", "If qlop probes the wrong address")
def test_checks_move_to_the_stated_address(tmp_path, guide):
    spec = changed(apps("erp-app"), "erp-app", {"net1": SECOND})
    with watched(tmp_path, spec=spec) as site:
        site.type("qlop discover --yes")
        site.do("guest 104 crash-app", wait_s=180)
        assert site.told(f"{ERP}:8080: connection refused")
        site.do("guest 104 recover", wait_s=180)

        site.type(guide.take().strip(), "yes")
        site.do("guest 104 crash-app", wait_s=180)

        assert site.told("10.0.0.106:8080: connection refused")


def test_staging_copy_does_not_stop_the_discovery_of_its_original(tmp_path):
    with adopted(tmp_path, spec=apps("erp-app")) as site:
        site.type("qlop new staging --copy-of erp-app --vlan 99")
        site.push("Add a copy")
        site.sleep_through(180)
        assert addresses(site, "staging") == addresses(site, "erp-app")

        assert "a probe would reach that guest" in " ".join(
            site.type("qlop discover staging --yes --dry-run").split()
        )
        assert probed(site) == set()

        shown = " ".join(site.type("qlop discover --yes --dry-run").split())
        assert connections(site)[104, 8080]
        assert "staging (10000): Guest erp-app (104) has the address" in shown
