"""The question about the disks stays true while people go on working, also for guests in PVE HA."""

import asyncio
import contextlib
import re

import pytest
import structlog

from pvesim.storage import volumes
from qlop.cli import order_options
from tests.inherited.examples import bench as benches
from tests.inherited.examples import manual
from tests.inherited.examples.bench import Bench
from tests.inherited.site import adopted, part
from tests.inherited.test_disk_rollbacks import (
    APP,
    POOL,
    WATCHED,
    break_after_work,
    break_at_once,
    command,
    explained,
    rollbacks,
    watched,
)
from tests.simulated.prober import SimProber

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

PLAYBOOK = "- hosts: all\n  tasks:\n    - shell: echo {} > /etc/app\n"
PROVISIONED = """
provision: {playbooks: [provision/a/site.yml]}
health: [{http: {port: 8080, path: /}}]
rollback: {mode: auto, disks: true}
changes: {fields: {provision: do}}
"""


def file_of(site, name, path):
    return Bench(site, None).file(name, path).strip()


@contextlib.contextmanager
def bad_update(tmp_path, name):
    """Yield a site whose guest has failed its check after the nightly update."""
    with benches.opened(tmp_path, part(name)) as bench, structlog.testing.capture_logs():
        bench.paste(manual.text_of("software.md#updates"), "cluster")
        bench.paste("osUpdates: {window: night, rollback: auto}", name)
        bench.paste("health: [{http: {port: 8080, path: /}, startPeriod: 30s}]", name)
        bench.push()
        bench.grant_as_printed()
        bench.skip_to("mon", 23)
        bench.wait_until(lambda: not bench.file(name, "/var/cache/updates"))
        bench.accident(name, "app wrong")
        bench.site.sleep_through(400)
        yield bench.site


def test_approval_that_has_met_an_obstacle_does_not_act_hours_later(tmp_path, monkeypatch):
    with watched(tmp_path) as site:
        break_after_work(site)
        site.wait(400)
        approve = command(site, "qlop approve")
        deliver = order_options.deliver

        def deliver_as_the_pool_fills(*arguments):
            """A cycle between the two would withdraw the request."""
            site.do(f"storage {POOL} metadata 75%")
            return deliver(*arguments)

        with monkeypatch.context() as patch:
            patch.setattr(order_options, "deliver", deliver_as_the_pool_fills)
            assert "until 2026-11-30 01:2" in " ".join(site.type(f"{approve} --for 4h").split())
        site.wait(120)
        enlarge = command(site, "lvextend")
        site.do("guest 104 write /srv/orders later-work", wait_s=600)

        site.as_root(enlarge, "pve2", wait_s=300)

        assert file_of(site, APP, "/srv/orders") == "later-work"
        site.type(command(site, "qlop approve"))
        site.wait(120)
        assert len(rollbacks(site)) == 1


@pytest.mark.parametrize(("name", "memory"), [(APP, "4GiB"), (APP, "3GiB"), ("wiki", "1GiB")])
def test_guest_in_a_vlan_that_qlop_cannot_reach_loses_no_data(tmp_path, monkeypatch, name, memory):
    checks = "health: [{http: {port: 8080, path: /}}, {tcp: {port: 22}}]\n"
    rest = "rollback: {mode: auto, disks: true}\nchanges: {impact: {disconnect: do, reboot: do}}"
    with watched(tmp_path, name, checks + rest) as site:
        guest, probe = site.guest(name), SimProber.probe

        async def not_into_vlan_30(self, address, check):
            """The guest works there, but a router drops the packets of qlop."""
            if "tag=30" in guest.config["net0"]:
                await asyncio.get_running_loop().create_future()
            return await probe(self, address, check)

        monkeypatch.setattr(SimProber, "probe", not_into_vlan_30)
        manifest = site.manifest(name)
        manifest.write_text(manifest.read_text().replace("vlan: 20", "vlan: 30"))
        site.add(name, f"memory: {memory}")  # Another size needs a reboot.
        site.wait(40)
        assert "tag=30" in guest.config["net0"]

        site.do(f"guest {guest.vmid} write /srv/orders later-work", wait_s=400)

        assert file_of(site, name, "/srv/orders") == "later-work"
        assert "tag=20" in guest.config["net0"]


def test_broken_guest_that_is_switched_off_keeps_its_snapshot(tmp_path):
    with watched(tmp_path) as site:
        break_after_work(site)
        site.do("guest 104 app wrong", wait_s=400)

        site.add(APP, "{power: stopped, memory: 4GiB, changes: {impact: {downtime: do}}}")
        site.wait(300)

        assert not site.guest(APP).is_running
        assert len(site.guest(APP).snapshots) == 1


def test_stop_after_a_reboot_by_qlop_is_no_change_by_hand(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(APP, "{memory: 3GiB, changes: {impact: {reboot: do, downtime: do}}}")
        site.wait(300)

        site.add(APP, "power: stopped")
        site.wait(120)

        assert not site.guest(APP).is_running
        assert not site.told("was changed in PVE")


def test_revert_of_a_bad_playbook_leaves_the_question_of_a_broken_guest(tmp_path):
    with benches.opened(tmp_path, part(APP)) as bench, structlog.testing.capture_logs():
        site = bench.site
        bench.write("provision/a/site.yml", PLAYBOOK.format("one").encode())
        bench.edit(APP, PROVISIONED)
        bench.grant_as_printed()
        bench.approves = True
        bench.wait_until(lambda: file_of(site, APP, "/etc/app") == "one")
        site.sleep_through(400)
        bench.write("provision/a/site.yml", PLAYBOOK.format("two").encode())
        bench.push()
        bench.wait_until(lambda: file_of(site, APP, "/etc/app") == "two")
        site.do("guest 104 app wrong", wait_s=500)

        site.add(APP, "health: [{http: {port: 8080, path: /}, failures: 4}]")
        site.wait(60)
        assert "would be lost" in explained(site)
        bench.write("provision/a/site.yml", PLAYBOOK.format("one").encode())
        site.push("Revert the playbook")
        site.wait(200)
        site.type(command(site, "qlop approve"))
        site.wait(120)

        assert len(rollbacks(site)) == 1


@pytest.mark.parametrize("manifest", [WATCHED, WATCHED + "shutdown: {thenStop: true}"])
def test_bad_change_of_a_guest_in_ha_is_undone(tmp_path, manifest):
    with watched(tmp_path, "pacs", manifest) as site:
        break_at_once(site, "pacs")
        site.wait(400)

        assert site.guest("pacs").run.devices["memory"] == "4096"
        assert rollbacks(site, "pacs") == []

        site.revert()
        site.wait(120)
        assert "matches its manifest" in explained(site, "pacs")


def test_disks_of_a_guest_in_ha_go_back_after_the_printed_command(tmp_path):
    with bad_update(tmp_path, "pacs") as site:
        site.as_root(command(site, "ha-manager", "pacs"), wait_s=60)
        back_to_ha = command(site, "ha-manager", "pacs")

        site.type(command(site, "qlop approve", "pacs"))
        site.wait(200)

        assert [task.exit for task in rollbacks(site, "pacs")] == ["OK"]
        assert file_of(site, "pacs", "/var/cache/updates")
        site.as_root(back_to_ha, wait_s=60)
        assert site.cluster.world.ha.of(107).state == "started"


@pytest.mark.parametrize("accident", ["hangs", "cannot-start"])
def test_commands_for_a_guest_in_ha_bring_it_back(tmp_path, accident):
    with watched(tmp_path, "pacs") as site, structlog.testing.capture_logs():
        if accident == "cannot-start":
            site.do("fault task-fails task=qmstart vmid=107 times=all seconds=0.3")
        site.add("pacs", "memory: 3GiB")
        site.wait(100)
        site.do("guest 107 hang" if accident == "hangs" else "wait 1", wait_s=400)
        site.do("faults clear")

        first, second = re.findall("`(ha-manager [^`]+)`", explained(site, "pacs"))[:2]
        site.as_root(first, wait_s=120)
        site.as_root(second, wait_s=120)

        assert site.guest("pacs").run.devices["memory"] == "4096"


def test_notification_offers_to_keep_the_data(tmp_path):
    with watched(tmp_path) as site:
        break_after_work(site)
        site.wait(400)
        (message,) = site.told("To keep the data")

        site.type(re.search("`(qlop approve [^`]+)`", message)[1])
        site.wait(120)

        assert rollbacks(site) == []
        assert site.guest(APP).snapshots == {}


def test_volume_that_a_persons_rollback_has_deleted_gets_its_repair(tmp_path):
    with adopted(tmp_path, "billing") as site:
        site.do("storage local-lvm@pve3 fill 100%")
        site.in_gui("billing", "POST", "/snapshot/before-vendor/rollback")
        site.wait(60)
        assert volumes.find(site.cluster.world, "local-lvm:vm-108-disk-0", "pve3") is None
        site.do("unlock 108", wait_s=60)
        repair = command(site, "lvcreate", "billing")

        site.do("storage local-lvm@pve3 fill 50%")
        site.as_root(repair.replace(" && ", "\n"), "pve3", wait_s=60)

        assert volumes.find(site.cluster.world, "local-lvm:vm-108-disk-0", "pve3") is not None
        assert site.guest("billing").is_running
