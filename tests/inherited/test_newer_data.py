"""After a failover, no step and no advice of qlop overwrites the data that the guest lacks."""

import re
from dataclasses import replace

import pytest

from pvesim.storage import volumes
from tests.inherited.site import adopted, part, watched
from tests.inherited.test_failback import FREE, flat, pasted

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.

FILE = "/srv/last"
EQUAL, HOME_FIRST = "pve2,pve3", "pve2:1,pve3:2"


def site_of(version="9.1.5", *, has_second=False):
    """Return erp-db on pve3, in HA and replicated to pve2. lis can be a second such guest."""
    spec = part("erp-db", "lis") if has_second else part("erp-db")
    guests = [replace(g, node="pve3", ha=True, replicated_to=("pve2",)) for g in spec.guests]
    nodes = [replace(node, version=version) for node in spec.nodes]
    return replace(spec, guests=guests, nodes=nodes)


def lose_home(site, nodes, wait_s=330):
    world = site.cluster.world
    sids = [f"vm:{vmid}" for vmid in world.guests]
    if world.spec.nodes[0].version.startswith("8"):
        site.as_root(f"ha-manager groupadd erp --nodes {nodes} --restricted 1", wait_s=0)
        for sid in sids:
            site.as_root(f"ha-manager set {sid} --group erp")
    else:
        options = f"--resources {','.join(sids)} --nodes {nodes} --strict 1"
        site.as_root(f"ha-manager rules add node-affinity erp {options}")
    for vmid in world.guests:
        site.do(f"guest {vmid} write {FILE} new")
    site.do("node pve3 down", wait_s=wait_s)


def has_file(site, vmid=103):
    disk = volumes.find(site.cluster.world, f"tank:vm-{vmid}-disk-0", "pve3")
    return FILE in disk.software.files


def follow(site, text):
    """Run each command for root in a text."""
    for script in dict.fromkeys(
        re.findall(r"`((?:pvesr|ha-manager) (?!status)[^`]*)`", flat(text))
    ):
        for line in script.split(" && "):
            site.as_root(line, "pve2", wait_s=5)


def protect(site):
    follow(site, " ".join(site.told("its replica, and lacks")))


def fail_back(site, options=""):
    for vmid, guest in site.cluster.world.guests.items():
        site.as_root(
            f"pvesh create /nodes/{guest.node}/vzdump --vmid {vmid} --storage nas", wait_s=200
        )
    said = site.type(f"qlop failback pve3 --no-wait {options}", FREE)
    result = pasted(site, said, "pve3")
    assert result.status == 0, said + result.output
    site.sleep_through(180)


def has_failback(site):
    ha = site.cluster.world.ha
    is_off = [group.get("nofailback") == "1" for group in ha.groups.values()]
    is_off += [service.options.get("failback") == "0" for service in ha.services.values()]
    return not any(is_off)


@pytest.mark.parametrize("has_second", [False, True])
def test_advice_of_a_drain_keeps_the_saved_disks(tmp_path, has_second):
    spec = site_of(has_second=has_second)
    with adopted(tmp_path, spec=spec) as site:
        lose_home(site, EQUAL)
        site.as_root("pvesr disable 103-0")
        site.do("node pve3 up", wait_s=200)

        said = site.type("qlop drain pve2 --no-wait --yes")
        site.wait(60)
        said += site.type("qlop status --all")
        follow(site, said)
        site.sleep_through(300)

        assert has_file(site), said
        assert "qlop failback pve3" in flat(said)
        assert not has_second or site.guest("lis").node == "pve3", said


@pytest.mark.parametrize("wait_s", [60, 330], ids=["before-ha", "after-ha"])
def test_block_of_a_dead_node_keeps_ha_from_moving_the_guest_home(tmp_path, wait_s):
    with adopted(tmp_path, spec=site_of()) as site:
        lose_home(site, HOME_FIRST, wait_s)
        said = site.type("qlop restore --node pve3 --node-is-off --no-wait")
        assert pasted(site, said).status == 0
        site.sleep_through(300)
        site.do("node pve3 up", wait_s=200)
        assert has_file(site), said

        fail_back(site)

        assert (site.guest("erp-db").node, has_failback(site)) == ("pve3", True)
        assert not site.told("overwritten or gone")


def test_disks_stay_at_risk_until_ha_is_told_too(tmp_path):
    with adopted(tmp_path, spec=site_of()) as site:
        lose_home(site, HOME_FIRST)
        site.type("qlop restore --node pve3 --node-is-off --no-wait")
        site.as_root("pvesr disable 103-0", wait_s=100)

        said = flat(site.type("qlop status"))
        assert "would destroy data of erp-db" in said
        follow(site, said)
        site.wait(100)

        assert "would destroy" not in flat(site.type("qlop status"))


@pytest.mark.parametrize(("enter", "version"), [(watched, "9.1.5"), (adopted, "8.4.1")])
def test_first_message_protects_the_disks_and_failback_undoes_that(tmp_path, enter, version):
    with enter(tmp_path, spec=site_of(version, has_second=True)) as site:
        lose_home(site, HOME_FIRST)
        protect(site)
        site.do("node pve3 up", wait_s=200)
        assert has_file(site), site.messages

        fail_back(site, "--skip lis")
        assert (site.guest("erp-db").node, has_file(site, 106)) == ("pve3", True)
        fail_back(site)

        assert (site.guest("lis").node, has_failback(site)) == ("pve3", True)
        assert "failback" not in site.type("qlop status")
        assert not site.told("overwritten or gone")


@pytest.mark.parametrize("nodes", [EQUAL, HOME_FIRST])
def test_guest_that_stays_is_not_moved_by_ha(tmp_path, nodes):
    with adopted(tmp_path, spec=site_of()) as site:
        lose_home(site, nodes)
        protect(site)
        site.do("node pve3 up", wait_s=100)

        fail_back(site, "--stay")

        assert (site.guest("erp-db").node, has_file(site)) == ("pve2", False)
        assert has_failback(site) is (nodes == EQUAL)
        assert "failback" not in site.type("qlop status")
        assert not site.told("overwritten or gone")


@pytest.mark.parametrize("nodes", [EQUAL, HOME_FIRST])
def test_loss_without_a_word_is_told_once(tmp_path, nodes):
    with watched(tmp_path, spec=site_of()) as site:
        lose_home(site, nodes)

        site.do("node pve3 up", wait_s=600)

        assert not has_file(site)
        assert len(site.told("on pve3 are overwritten or gone")) == 1, site.messages
        assert not site.told("qlop failback")


@pytest.mark.parametrize(("version", "verb"), [("9.1.5", "rules add"), ("8.4.1", "groupadd")])
def test_advised_rule_has_the_nodes_with_the_disks(tmp_path, version, verb):
    with adopted(tmp_path, spec=site_of(version)) as site:
        site.do("node pve3 down", wait_s=420)

        assert site.guest("erp-db").node == "pve1"
        assert not site.told("No action needed")
        assert {
            *re.findall(rf"{verb} .*?--nodes (\S+)", flat(site.type("qlop status --all")))
        } == {EQUAL}


def test_guest_is_not_taken_home_by_its_partner(tmp_path):
    with adopted(tmp_path, spec=site_of(has_second=True)) as site:
        both = "--resources vm:103,vm:106 --affinity positive"
        site.as_root(f"ha-manager rules add resource-affinity near {both}")
        lose_home(site, EQUAL)
        protect(site)
        site.do("node pve3 up", wait_s=100)
        site.type("qlop backup erp-db --storage nas")

        said = flat(site.type("qlop failback pve3 --no-wait --yes --free-old-disks --skip lis"))
        assert "( node=" not in said
        assert "would take lis along" in said

        fail_back(site)
        assert [guest.node for guest in site.cluster.world.guests.values()] == ["pve3"] * 2


def test_ha_ignores_the_guest_if_the_datacenter_lets_it_choose_nodes(tmp_path):
    with watched(tmp_path, spec=site_of()) as site:
        site.as_root("pvesh set /cluster/options --ha shutdown_policy=migrate")
        lose_home(site, EQUAL)
        protect(site)
        site.wait(240)
        follow(site, " ".join(site.told("would destroy data")))
        site.do("node pve3 up", wait_s=100)
        service = site.cluster.world.ha.services["vm:103"]
        assert service.options["state"] == "ignored"

        fail_back(site)

        assert (site.guest("erp-db").node, service.state) == ("pve3", "started")
        assert has_failback(site)


@pytest.mark.parametrize("has_order", [False, True])
def test_second_failover_onto_the_old_disks_protects_the_other_node(tmp_path, has_order):
    with adopted(tmp_path, spec=site_of()) as site:
        lose_home(site, EQUAL)
        protect(site)
        if has_order:
            site.type("qlop restore --node pve3 --node-is-off --no-wait")
        site.do("node pve3 up", wait_s=120)
        site.do("node pve2 down", wait_s=330)
        site.do("node pve2 up", wait_s=120)
        site.type("qlop backup erp-db --storage nas")

        for node in ("pve2", "pve3"):
            assert "pvesr enable" not in site.type(f"qlop failback {node} --yes --no-wait")
        assert "give up its old disks" in flat(site.type("qlop failback pve2 --dry-run"))


def test_end_of_a_drain_keeps_the_disks_of_a_node_that_died_in_it(tmp_path):
    with adopted(tmp_path, spec=site_of()) as site:
        site.as_root(f"ha-manager rules add node-affinity erp --resources vm:103 --nodes {EQUAL}")
        site.do(f"guest 103 write {FILE} new")
        site.type("qlop drain pve3 --yes --no-wait")
        site.do("node pve3 maintenance on")
        while site.cluster.world.ha.services["vm:103"].state != "migrate":
            site.wait(1)
        site.do("node pve3 down", wait_s=330)
        protect(site)
        site.do("node pve3 up", wait_s=200)

        site.type("qlop revoke pve3 --no-wait")
        site.do("node pve3 maintenance off", wait_s=200)

        assert has_file(site)


def test_block_also_protects_a_guest_that_was_off(tmp_path):
    with adopted(tmp_path, spec=site_of()) as site:
        site.as_root(
            f"ha-manager rules add node-affinity erp --resources vm:103 --nodes {HOME_FIRST}"
        )
        site.do(f"guest 103 write {FILE} new")
        site.as_root("ha-manager set vm:103 --state stopped", wait_s=60)
        site.do("node pve3 down", wait_s=330)
        pasted(site, site.type("qlop restore --node pve3 --node-is-off --no-wait"))
        site.do("node pve3 up", wait_s=100)

        site.as_root("ha-manager set vm:103 --state started", wait_s=200)

        assert has_file(site)


def test_partner_on_shared_storage_gets_its_failback_again(tmp_path):
    spec = part("erp-db", "pacs")
    spec = replace(spec, guests=[replace(guest, node="pve3") for guest in spec.guests])
    with adopted(tmp_path, spec=spec) as site:
        rule = "--resources vm:103,vm:107 --affinity positive"
        site.as_root(f"ha-manager rules add resource-affinity near {rule}")
        lose_home(site, EQUAL)
        protect(site)
        site.do("node pve3 up", wait_s=120)
        assert has_file(site)

        fail_back(site)

        assert has_failback(site)


def test_end_of_a_maintenance_keeps_the_disks_on_pve_8_without_a_group(tmp_path):
    with adopted(tmp_path, spec=site_of("8.4.1")) as site:
        site.do("node pve1 maintenance on", wait_s=30)
        site.do(f"guest 103 write {FILE} new")
        site.do("node pve3 maintenance on")
        while site.cluster.world.ha.services["vm:103"].state != "migrate":
            site.wait(1)
        site.do("node pve3 down", wait_s=330)
        protect(site)
        assert "--state ignored" in site.told("its replica, and lacks")[0]
        site.do("node pve3 up", wait_s=200)

        site.do("node pve3 maintenance off", wait_s=120)

        assert has_file(site)
        assert site.guest("erp-db").node == "pve2"


@pytest.mark.parametrize("is_followed", [True, False])
def test_advice_to_start_a_replica_saves_the_old_disks_and_ends_with_them(tmp_path, is_followed):
    spec = part("lis")
    spec = replace(spec, guests=[replace(spec.guests[0], node="pve3", replicated_to=("pve2",))])
    with watched(tmp_path, spec=spec) as site:
        site.sleep_through(300)
        site.do(f"guest 106 write {FILE} new")
        site.do("node pve3 down", wait_s=400)
        site.do("guest 106 move pve2", wait_s=400)
        (advice,) = (
            line for line in site.told("Only then")[-1].splitlines() if "Only then" in line
        )

        if is_followed:
            follow(site, advice)
            site.as_root(re.findall("`(.*?)`", advice)[-1], "pve2")
        site.do("node pve3 up", wait_s=1800)

        assert has_file(site, 106) is is_followed
        assert site.guest("lis").is_running is is_followed
        assert "Do not start it yet" not in flat(site.type("qlop status"))
