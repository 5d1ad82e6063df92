"""A new guest under the VMID of a deleted one does not hide the deletion."""

import re

import pytest

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from tests.inherited.restores import backups_of, running
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def test_deleted_guest_is_missing_and_the_new_one_can_be_adopted(tmp_path):
    with adopted(tmp_path, "erp-app", "debian-12-cloud", keeps=True) as site:
        site.stop_daemon()  # No cycle sees the VMID while it is free.
        clone = {"newid": "104", "name": "shop", "full": "1"}
        steps = [
            *colleague.deleting(site.cluster.world, site.guest("erp-app"), purge=True),
            Step(method="POST", path="/nodes/pve1/qemu/9000/clone", params=clone),
            Step(method="POST", path="/nodes/pve1/qemu/104/status/start", params={}),
        ]
        colleague.act(site.cluster, "budi@pve", steps)
        site.wait(240)
        assert site.guest("shop").is_running
        site.start_daemon()
        site.wait(60)

        shown = " ".join(site.type("qlop explain erp-app").split())
        assert "no longer exists. budi@pve deleted it" in shown
        assert "qlop forget erp-app" in shown

        site.type("qlop keep erp-app", "erp-app")
        site.type("qlop adopt shop", "y")
        site.wait(60)

        assert "service=shop" in site.guest("shop").config["description"]
        assert site.tasks("shop") == []


def reuse(site, name, node="pve1"):
    """Delete a guest, leave it in its backup job, and give its VMID to a new VM with a backup."""
    vmid = site.guest(name).vmid
    site.do(f"guest {vmid} delete", wait_s=60)
    clone = f"--newid {vmid} --name shop --full 1"
    site.as_root(f"pvesh create /nodes/{node}/qemu/9000/clone {clone}", wait_s=90)
    site.as_root(f"qm start {vmid}")
    site.as_root(f"pvesh create /nodes/{node}/vzdump --vmid {vmid} --storage nas", wait_s=300)
    return site.guest("shop")


@pytest.mark.parametrize(
    ("name", "backup"),
    [("print", ""), ("erp-app", "backup: {storage: nas, schedule: '02:00', keep: {last: 1}}")],
    ids=["container-in-a-job", "vm-with-declared-backups"],
)
def test_deleted_guest_comes_back_under_a_new_vmid(tmp_path, name, backup):
    with adopted(tmp_path, name, "debian-12-cloud") as site:
        if backup:
            site.add(name, backup)
            site.in_gui(name, "PUT", "/config", onboot="0")
            site.wait(60)
        site.as_root(
            "pvesh create /cluster/backup --id other --schedule 23:00 --vmid 9000 --storage nas"
        )
        shop = reuse(site, name)
        config, saved = dict(shop.config), backups_of(site, shop.vmid)[-1]
        assert "Delete" not in site.type(f"qlop explain {name}")

        said = site.type(f"qlop restore {name} --yes --wait")
        if not backup:  # Only root can restore a privileged container.
            site.as_root(re.search(r"`(pct restore [^`]+)`", said)[1], node="pve2", wait_s=300)
            chore = re.search(r"`(pvesh set /cluster/backup/[^`]+)`", site.type("qlop status"))
            site.as_root(chore[1])
        site.sleep_through(4000 if backup else 400)

        (restored,) = running(site, name)
        assert restored.vmid == 10000
        assert restored.config.get("onboot", "0") == ("0" if backup else "1")
        assert "gets a new VMID" in " ".join(said.split())
        assert backups_of(site, restored.vmid)
        assert (shop.is_running, shop.config, site.tasks("shop")) == (True, config, [])
        assert saved in backups_of(site, shop.vmid)
        listed = site.cluster.world.jobs["backup-nightly"]["vmid"].split(",")
        assert (str(shop.vmid) in listed, "10000" in listed) == (True, not backup)
        assert "10000" not in site.cluster.world.jobs["other"]["vmid"]
        status = " ".join(site.type("qlop status").split())
        assert "have not followed" not in status
        assert saved.volid not in status


def test_guest_on_a_dead_node_has_not_lost_its_vmid(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.as_root("pveum user add budi@pve")
        site.as_root("pveum acl modify /vms/104 --users budi@pve --roles PVEVMUser")
        site.do("node pve2 down", wait_s=150)

        plan = " ".join(site.type("qlop restore --node pve2 --dry-run").split())

        assert "another guest's" not in plan
        assert "budi@pve has the role PVEVMUser on /vms/104" in plan
