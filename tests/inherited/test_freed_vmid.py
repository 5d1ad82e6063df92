"""The next guest can have the VMID that a restored guest has left. Each keeps its own backups."""

import pytest

from pvesim.storage import volumes
from tests.inherited.restores import backups_of, lose_node, run_printed, running
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def swap_and_destroy(site, name, destroy):
    run_printed(site, site.type(f"qlop restore {name} --swap --yes --wait"))
    site.sleep_through(400)
    site.as_root(destroy)


def add_shop(site, node):
    clone = f"--newid 104 --name shop --full 1 --storage nas --target {node}"
    site.as_root(f"pvesh create /nodes/pve1/qemu/9000/clone {clone}", wait_s=60)
    site.as_root("qm start 104")
    site.type("qlop import shop --out .")
    site.push("Import the shop")
    site.type("qlop adopt shop", "y")
    site.wait(30)
    assert "service=shop" in site.guest("shop").config["description"]


def data_of(site, name):
    (guest,) = running(site, name)
    disk = guest.config.get("scsi0") or guest.config["rootfs"]
    volume = volumes.find(site.cluster.world, disk.partition(",")[0], guest.node)
    return volume.software.files.get("/srv/data", b"").strip().decode()


def test_both_guests_are_started_backed_up_and_restored(tmp_path):
    with adopted(tmp_path, "erp-app", "debian-12-cloud") as site:
        swap_and_destroy(site, "erp-app", "qm destroy 104 --purge")
        add_shop(site, "pve1")
        vmids = {"erp-app": site.guest("erp-app").vmid, "shop": 104}
        refusal = site.type("qlop restore shop --swap --yes", fails=True)
        assert "No storage has a usable backup of shop" in refusal

        for name, vmid in vmids.items():
            site.do(f"guest {vmid} write /srv/data {name}")
            site.type(f"qlop backup {name} --storage nas --wait")
            site.do(f"guest {vmid} crash", wait_s=90)
            assert running(site, name)
        for name, vmid in vmids.items():
            site.do(f"guest {vmid} delete", wait_s=90)
            assert "no longer exists" in site.type(f"qlop explain {name}")
            site.type(f"qlop restore {name} --yes --wait")
            assert data_of(site, name) == name


def test_both_guests_come_back_from_a_dead_node(tmp_path):
    with adopted(tmp_path, "erp-app", "debian-12-cloud") as site:
        swap_and_destroy(site, "erp-app", "qm destroy 104 --purge")
        node = site.guest("erp-app").node
        add_shop(site, node)

        lose_node(site, node, "pve3")
        site.sleep_through(240)

        assert [len(running(site, name)) for name in ("erp-app", "shop")] == [1, 1]


@pytest.mark.parametrize(("name", "tool"), [("erp-app", "qm"), ("wiki", "pct")])
def test_backup_from_before_the_adoption_outlives_its_guest(tmp_path, name, tool):
    with adopted(tmp_path, name) as site:
        adopted_at = site.now()
        swap_and_destroy(site, name, f"{tool} destroy {site.guest(name).vmid} --purge")
        site.do(f"guest {site.guest(name).vmid} write /srv/data damaged")
        assert "does not count" not in site.type(f"qlop backups {name}")

        site.type(f"qlop restore {name} --swap --at {adopted_at:%FT%TZ} --yes --wait")

        assert data_of(site, name) == ""


def test_old_backups_are_protected_from_the_job_of_the_next_guest(tmp_path):
    with adopted(tmp_path, "erp-app", "debian-12-cloud") as site:
        (old,) = backups_of(site, 104)
        swap_and_destroy(site, "erp-app", "qm destroy 104 --purge")
        assert f"{old.volid} --protected 1" in " ".join(site.type("qlop backups erp-app").split())
        add_shop(site, "pve1")
        job = "--vmid 104 --storage nas --prune-backups keep-last=1"
        site.as_root(f"pvesh create /cluster/backup --schedule 23:00 {job}", wait_s=800)

        (message,) = site.told("will delete old backups of erp-app")
        run_printed(site, message)
        site.as_root(f"pvesh create /nodes/pve1/vzdump {job}", wait_s=400)

        assert len(backups_of(site, 104)) == 2
        assert old.protected
        assert "will delete" not in site.type("qlop status")
