"""Two copies of a guest are told before they meet, and each remedy leaves one of them."""

import re

import pytest

from qlop.model.features.protections.report import Protection
from qlop.reporting.render.page.guests import Filter
from qlop.reporting.render.page.overview import overview
from qlop.reporting.render.status.situation import situation_of
from tests.inherited.answers import probe
from tests.inherited.restores import backups_of, lose_node, running
from tests.inherited.site import adopted, watched
from tests.simulated.pasted_block import block_in, paste
from tests.watch.protections.small_site import BOTH, alarms, entered, plan_of, skip, status

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

MAC = "BC:24:11:00:00:01"
ON_PVE3 = {"node": "pve3"}


def twins(site):
    return [problem for problem in alarms(site) if problem["code"] == "twin"]


def restore_erp(site, options="", wait_s=150):
    backup = backups_of(site, 100)[-1].volid
    site.as_root(f"qmrestore {backup} 200 --start 1 {options}", wait_s=wait_s)


def keep_off(site, problem, vmid):
    node, line = re.search(rf"guest {vmid} off, run on (\w+): `(.*?)`", problem["remedy"]).groups()
    for step in line.split(" && "):
        site.as_root(step, node, wait_s=1)
    site.wait(180)


def follow_plan(site, problem):
    (typed,) = re.findall("`(qlop restore .*?)`", problem["remedy"])
    said = site.type(f"{typed} --node-is-off --no-wait")
    assert paste(site.cluster, block_in(said), "pve1", wait=site.wait).status == 0
    site.wait(180)


def vm(vmid, nic="bridge=vmbr0", *, pair=1, onboot=1, **fields):
    config = {"name": f"vm{vmid}", "memory": 256, "onboot": onboot, "scsi0": "local-lvm:1"}
    config["net0"] = f"virtio={MAC[:-1]}{pair},{nic}"
    return {"vmid": vmid, "node": "pve1", "running": True, "config": config, **fields}


@BOTH
def test_running_copies_are_one_outage_in_each_view(tmp_path, daemon):
    with entered(daemon, tmp_path, plan_of()) as site:
        restore_erp(site)

        title = "Guests erp (100) and erp (200) run with the same MAC address."
        assert len(running(site, "erp")) == 2
        (problem,) = twins(site)
        assert len(site.titles(title)) == 1
        assert [*probe(site)] == [title]
        assert "DOWN: 1 guest." in site.type("qlop status")
        assert f"Down: {title}" in site.type("qlop explain 200")
        assert page(site)["outages"]["rows"][0]["is_guest"]

        keep_off(site, problem, 200)

        assert [guest.vmid for guest in running(site, "erp")] == [100]
        assert site.titles(title)[-1].count("Resolved") == 1
        assert not alarms(site)


def page(site):
    view = site.view()
    return overview(situation_of(view.status, view.inputs, now=view.now, is_old=False), Filter())


@pytest.mark.parametrize(
    ("daemon", "options", "disks"),
    [(watched, "", "ceph"), (adopted, "", "local-lvm"), (watched, "--unique 1", "local-lvm")],
)
def test_copy_of_an_offline_guest_is_told_before_the_boot(tmp_path, daemon, options, disks):
    with entered(daemon, tmp_path, plan_of(3, disks, erp=ON_PVE3)) as site:
        site.do("node pve3 down", wait_s=90)
        skip(site, 60)
        restore_erp(site, options)

        (problem,) = twins(site)
        assert len(site.titles("run twice when pve3 boots")) == 1
        assert "run twice when pve3 boots" in str(page(site))

        follow_plan(site, problem)
        assert not twins(site)
        site.do("node pve3 up", wait_s=240)

        assert [guest.vmid for guest in running(site, "erp")] == [200]
        assert not site.told("qm start 100")
        assert not twins(site)


@pytest.mark.parametrize("options", ["", "--unique 1"])
def test_boot_in_spite_of_the_warning_resolves_nothing(tmp_path, options):
    with entered(watched, tmp_path, plan_of(3, erp=ON_PVE3)) as site:
        site.do("node pve3 down", wait_s=90)
        restore_erp(site, options)
        site.forget_messages()

        site.do("node pve3 up", wait_s=240)

        assert len(running(site, "erp")) == 2
        (problem,) = twins(site)
        assert not site.told("run twice when")
        assert bool(probe(site)) == (not options)
        keep_off(site, problem, 100)
        assert not twins(site)
        assert not site.told("qm start 100")


def test_restore_beside_a_guest_that_qlop_never_saw_is_a_doubt(tmp_path):
    with entered(watched, tmp_path, plan_of(3, erp=ON_PVE3)) as site:
        site.stop_daemon()
        site.do("node pve3 down", wait_s=600)
        next(tmp_path.rglob("watcher-hardware.json")).unlink()
        site.start_daemon()
        restore_erp(site)

        assert site.told("qlop can't tell whether it is a copy")
        assert [spot.node for spot in site.view().status.protections.blind_spots] == ["pve3"]
        follow_plan(site, *twins(site))

        keep_off(site, *twins(site), 100)  # Now qlop can read it.
        assert not twins(site)


def test_isolated_copies_are_no_twins_even_in_a_backup_or_on_an_offline_node(tmp_path):
    guests = [
        vm(100),
        vm(101, "bridge=vmbr0,link_down=1", **ON_PVE3),
        vm(102, "bridge=vmbr0,tag=9"),
        vm(103, "bridge=vmbr9"),
        vm(104, "bridge=vmbr9", **ON_PVE3),
        vm(105, onboot=0, running=False),
        vm(106, running=False),
    ]
    guests[-1]["config"]["template"] = 1
    plan = plan_of(3, guests=guests)
    for node in plan["nodes"]:
        node |= {"bridges": ["vmbr0", "vmbr9"], "isolated": ["vmbr9"]}
    with entered(watched, tmp_path, plan) as site:
        site.do("guest 105 backup stall")
        site.as_root("pvesh create /nodes/pve1/vzdump --vmid 105 --storage nas")
        site.as_root("qm migrate 100 pve2 --online --with-local-disks")
        site.do("node pve3 down", wait_s=90)
        skip(site, 1)
        site.wait(60)

        assert not site.view().status.protections.faults_of(Protection.NO_TWINS)
        assert "MAC address" not in str([*site.first, *site.messages])


def test_each_remedy_ends_its_twin(tmp_path):
    guests = [vm(100), vm(101, running=False), vm(102, pair=2), vm(103, pair=2, ha=True)]
    guests += [vm(104, pair=3), vm(105, pair=3), vm(106, pair=3)]
    with entered(watched, tmp_path, plan_of(3, guests=guests)) as site:
        site.wait(180)
        at_boot, in_ha, triplets = twins(site)
        assert at_boot["title"] == "Guest vm101 (101) will run twice when pve1 boots."
        assert at_boot["title"] in str(page(site)["parts"]["needs_you"])
        assert len(status(site)["down"]) == 2

        site.do("guest 105 delete")
        keep_off(site, at_boot, 101)
        assert [problem["key"] for problem in twins(site)] == [in_ha["key"], triplets["key"]]
        site.type("qlop accept 106 twin -r lab")
        keep_off(site, in_ha, 103)

        assert not twins(site)
        assert not probe(site)


def test_unmanaged_twins_fail_the_probe_of_a_managing_daemon(tmp_path):
    with entered(adopted, tmp_path, plan_of()) as site:
        for vmid in (200, 201):
            site.as_root(f"qm create {vmid} --name lab --net0 virtio={MAC},bridge=vmbr0 --start 1")
        site.wait(120)

        assert site.told("run with the same MAC address")
        assert probe(site) == ["Guests lab (200) and lab (201) run with the same MAC address."]


def test_restores_of_qlop_make_no_twin(tmp_path):
    with entered(adopted, tmp_path, plan_of(3, erp=ON_PVE3)) as site:
        site.type("qlop restore wiki --swap --yes")
        lose_node(site, "pve3")
        site.wait(400)
        site.do("node pve3 up", wait_s=120)

        assert running(site, "erp")[0].vmid != 100
        assert running(site, "wiki")[0].vmid != 101
        report = site.view().status.protections
        assert not report.faults_of(Protection.NO_TWINS)
        assert not [key for key in report.mended if "/twin/" in key]


def test_unique_restore_with_the_same_address_is_an_outage(tmp_path):
    plan = plan_of()
    plan["guests"][1]["config"]["net0"] = "name=eth0,bridge=vmbr0,ip=192.0.2.21/24"
    with entered(watched, tmp_path, plan) as site:
        options = "--unique 1 --hostname wiki2 --storage local-lvm --start 1"
        site.as_root(f"pct restore 200 {backups_of(site, 101)[-1].volid} {options}", wait_s=200)
        assert site.told("wiki (101) and wiki2 (200) run with the same IP address")
        site.forget_messages()

        site.do("lock 200 backup", wait_s=120)
        assert not site.messages

        site.do("unlock 200")
        site.do("guest 200 delete", wait_s=180)
        assert site.titles("Resolved")
        assert not twins(site)


def test_hold_about_a_lost_mark_is_not_sent_beside_the_twins(tmp_path):
    with entered(adopted, tmp_path, plan_of()) as site:
        site.do("guest 100 notes")
        restore_erp(site)

        (hold,) = [problem for problem in status(site)["problems"] if problem["code"] == "held"]
        (twin,) = twins(site)
        assert hold["cause"] == "possible-duplicate"
        assert twin["key"] in hold["part_of"]
