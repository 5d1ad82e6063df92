"""One plan for a dead node: "Are we safe?" promises what ``qlop restore --node`` then does."""

import json
import re
from dataclasses import replace

import pytest

from tests.inherited.site import adopted, part, watched
from tests.laws.support.data_record import name_in, volume_of, with_name
from tests.simulated.pasted_block import block_in, paste

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def guest(name, config=(), **fields):
    """Return a guest of the inherited site on pve3, with other options."""
    (spec,) = part(name).guests
    return replace(spec, config={**spec.config, **dict(config)}, **{"node": "pve3", **fields})


def site_with(*guests):
    names = [spec.config.get("name") or spec.config["hostname"] for spec in guests]
    return replace(part(*names), guests=guests)


def promises(site):
    losses = json.loads(site.type("qlop status --json"))["risks"]["losses"]
    return {loss["name"]: loss for loss in losses}


def plan(site, options=""):
    return " ".join(site.type(f"qlop restore --node pve3 --dry-run {options}").split())


def block(site, options=""):
    return block_in(site.type(f"qlop restore --node pve3 --no-wait {options}", "pve3 is off"))


def bring_back(site, options=""):
    pasted = paste(site.cluster, block(site, options), wait=site.wait)
    assert pasted.status == 0, pasted.output
    site.wait(150)


def running(site, name):
    guests = (guest for guest in site.cluster.world.guests.values() if guest.is_running)
    return [guest for guest in guests if name in map(guest.config.get, ("name", "hostname"))]


def in_use(site, name):
    assert len(running(site, name)) == 1, site.type("qlop status --all")
    return running(site, name)[0]


def write(site, name, slot, word):
    disk = volume_of(site.cluster.world, in_use(site, name), slot)
    disk.software = with_name(disk.software, word)


def data(site, name, slot):
    return name_in(volume_of(site.cluster.world, in_use(site, name), slot).software)


def pass_without_daemon(site, seconds):
    site.stop_daemon()
    site.sleep_through(seconds)
    site.start_daemon()
    site.wait(30)


def test_guests_that_ha_has_moved_without_their_disks_come_back(tmp_path):
    with adopted(tmp_path, spec=site_with(guest("erp-db"), guest("erp-app", ha=True))) as site:
        write(site, "erp-db", "scsi1", "copied")
        pass_without_daemon(site, 1000)
        assert [loss["is_restorable"] for loss in promises(site).values()] == [True, True]
        site.do("node pve3 down", wait_s=420)
        assert site.guest("erp-db").node == "pve1"
        assert "but its disks are on pve3" in " ".join(site.type("qlop status").split())

        bring_back(site)

        assert (in_use(site, "erp-db").node, data(site, "erp-db", "scsi1")) == ("pve2", "copied")
        assert in_use(site, "erp-app").vmid != 104


def test_no_job_overwrites_the_old_disks_of_a_guest_that_ha_has_started(tmp_path):
    with adopted(
        tmp_path, spec=site_with(guest("erp-db", replicated_to=("pve1", "pve2")))
    ) as site:
        assert promises(site)["erp-db"]["is_recovered_by_ha"]
        write(site, "erp-db", "scsi1", "last")
        site.do("node pve3 down", wait_s=300)

        bring_back(site)
        site.do("node pve3 up", wait_s=60)
        pass_without_daemon(site, 3600)

        assert data(site, "erp-db", "scsi1") == ""
        assert "last" in {name_in(disk.software) for disk in site.cluster.world.volumes.values()}


def test_stopped_guest_that_ha_has_moved_keeps_its_newest_disks(tmp_path):
    spec = site_with(guest("erp-db", replicated_to=("pve1", "pve2")))
    with adopted(tmp_path, spec=spec) as site:
        write(site, "erp-db", "scsi1", "last")
        site.as_root("ha-manager set vm:103 --state stopped", wait_s=60)
        site.do("node pve3 down", wait_s=300)

        bring_back(site)
        site.do("node pve3 up", wait_s=60)
        pass_without_daemon(site, 3600)

        assert not running(site, "erp-db")
        assert "last" in {name_in(disk.software) for disk in site.cluster.world.volumes.values()}


@pytest.mark.parametrize("disk", ["local-lvm:32", "nas:32"])
def test_forgotten_cd_is_left_out(tmp_path, disk):
    with adopted(
        tmp_path, spec=site_with(guest("pharmacy", {"scsi0": disk, "boot": "order=scsi0"}))
    ) as site:
        assert promises(site)["pharmacy"]["is_restorable"]
        site.do("node pve3 down", wait_s=60)
        assert "It starts without the CD local:iso/debian-11" in plan(site)

        bring_back(site)

        assert in_use(site, "pharmacy").config["ide2"] == "none,media=cdrom"
        assert in_use(site, "pharmacy").config["boot"] == "order=scsi0"
        assert "changed in PVE" not in " ".join(site.type("qlop status").split())


def test_lack_of_memory_is_known_before_and_a_shutdown_in_the_gui_ends_it(tmp_path):
    large = {"memory": str(42 * 1024)}
    guests = guest("dc1", large, node="pve1"), guest("erp-app"), guest("mail", large, node="pve2")
    with adopted(tmp_path, spec=site_with(*guests)) as site:
        before = promises(site)["erp-app"]
        assert not before["is_restorable"]
        assert "shut down less important guests" in before["obstacle"]
        site.in_gui("mail", "POST", "/status/shutdown")
        site.wait(120)
        assert promises(site)["erp-app"]["is_restorable"]
        site.do("node pve3 down", wait_s=60)

        bring_back(site)

        assert in_use(site, "erp-app").node == "pve2"
        assert not running(site, "mail")


def test_restore_that_only_root_can_make_is_not_promised(tmp_path):
    with adopted(tmp_path, "print", "wiki") as site:
        text = " ".join(site.type("qlop status --all").split())

        assert "brings 1 of 2 guests back" in text
        assert "print (122): Only root can restore this backup" in text


def test_nothing_is_promised_for_a_second_node_that_would_end_the_quorum(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.do("node pve3 down", wait_s=90)

        promise = promises(site)["erp-app"]

        assert not promise["is_restorable"]
        assert "no quorum" in promise["obstacle"]


def test_surviving_disk_completes_a_backup_that_lacks_it(tmp_path):
    with adopted(tmp_path, spec=site_with(guest("files"))) as site:
        assert promises(site)["files"]["is_restorable"]
        write(site, "files", "scsi1", "last")
        site.do("node pve3 down", wait_s=60)

        bring_back(site)

        assert data(site, "files", "scsi1") == "last"


@pytest.mark.parametrize(("option", "word"), [("--keep-disks", "last"), ("--from-backup", "")])
def test_person_chooses_between_a_surviving_disk_and_its_backup(tmp_path, option, word):
    with adopted(tmp_path, spec=site_with(guest("files", {"scsi1": "nas:50"}))) as site:
        write(site, "files", "scsi1", "last")
        site.do("node pve3 down", wait_s=60)
        assert f"`{option} files`" in plan(site)

        bring_back(site, f"{option} files")

        assert data(site, "files", "scsi1") == word


def test_fresh_replica_without_a_scratch_disk_is_offered(tmp_path):
    lis = guest("lis", {"scsi2": "local-lvm:4,backup=0,replicate=0"})
    with adopted(tmp_path, spec=site_with(lis)) as site:
        write(site, "lis", "scsi0", "copied")
        pass_without_daemon(site, 1000)
        site.do("node pve3 down", wait_s=60)
        assert "without the data of scsi2, add `--from-replica lis@pve1`" in plan(site)

        bring_back(site, "--from-replica lis@pve1")

        assert data(site, "lis", "scsi0") == "copied"


def test_newest_of_several_replicas_starts(tmp_path):
    with adopted(tmp_path, spec=site_with(guest("lis", replicated_to=("pve1", "pve2")))) as site:
        site.as_root("pvesh set /cluster/replication/106-0 --schedule sat")
        write(site, "lis", "scsi0", "copied")
        pass_without_daemon(site, 1000)
        site.do("node pve3 down", wait_s=60)
        shown = plan(site)
        assert all(f"{copy}, from 20" in shown for copy in ("on pve1", "on pve2", "backup on nas"))

        bring_back(site)

        assert data(site, "lis", "scsi0") == "copied"


def restore_in_gui(site, old, new):
    volumes = site.cluster.world.volumes.values()
    (backup,) = (disk.volid for disk in volumes if f"vzdump-qemu-{old}-" in disk.volid)
    site.as_root(f"qmrestore {backup} {new}", wait_s=90)
    site.as_root(f"qm start {new}", wait_s=90)


def test_block_beside_a_watcher_brings_guests_back_and_none_runs_twice(tmp_path):
    guests = guest("erp-app"), guest("lis"), guest("pharmacy", {"scsi0": "nas:32"})
    with watched(tmp_path, spec=site_with(*guests)) as site:
        promised = [name for name, loss in promises(site).items() if loss["is_restorable"]]
        site.do("node pve3 down", wait_s=180)
        assert site.told("qlop restore --node pve3")
        assert "/etc/pve" not in site.type("qlop restore --node pve3", "yes", fails=True)

        bring_back(site)
        assert [in_use(site, name).vmid for name in promised] == [106, 109]
        assert "Restore its backup in PVE" in " ".join(site.type("qlop status").split())
        restore_in_gui(site, 104, 200)
        site.do("node pve3 up", wait_s=240)

        assert in_use(site, "erp-app").vmid == 200
        assert not site.told("qm start 104")
        assert json.loads(site.type("qlop status --json"))["down"] == []


def test_block_keeps_a_guest_off_that_somebody_has_restored_already(tmp_path):
    with watched(tmp_path, spec=site_with(guest("erp-app", {"scsi0": "nas:32"}))) as site:
        site.do("node pve3 down", wait_s=60)
        restore_in_gui(site, 104, 200)

        bring_back(site)
        site.do("node pve3 up", wait_s=120)

        assert in_use(site, "erp-app").vmid == 200
        assert site.cluster.world.guests[104].config["onboot"] == "0"


def test_block_starts_no_guest_that_a_colleague_has_restored_after_the_plan(tmp_path):
    with watched(tmp_path, spec=site_with(guest("erp-app", {"scsi0": "nas:32"}))) as site:
        site.do("node pve3 down", wait_s=60)
        printed = block(site)
        restore_in_gui(site, 104, 200)

        pasted = paste(site.cluster, printed, wait=site.wait)

        assert (pasted.status, in_use(site, "erp-app").vmid) == (1, 200)


def test_block_starts_no_guest_if_its_node_has_run_after_the_plan(tmp_path):
    in_ha = guest("dc1", node="pve1", ha=True)  # Only then do the nodes of pvesim write reports.
    with watched(tmp_path, spec=site_with(in_ha, guest("erp-app", {"scsi0": "nas:32"}))) as site:
        site.do("node pve3 down", wait_s=60)
        printed = block(site)
        site.do("node pve3 up", wait_s=60)
        site.do("node pve3 isolate", wait_s=60)

        pasted = paste(site.cluster, printed, wait=site.wait)

        assert (pasted.status, site.guest("erp-app").node) == (1, "pve3")


def test_managed_guest_that_a_colleague_has_restored_is_taken_into_use(tmp_path):
    with adopted(tmp_path, spec=site_with(guest("erp-app"))) as site:
        site.do("node pve3 down", wait_s=60)
        restore_in_gui(site, 104, 200)
        remedy = re.findall(r"`(qlop (?:release|claim) [^`]*)`", plan(site))

        bring_back(site)
        for command in remedy:
            site.type(command, "erp-app")
            site.wait(30)
        site.add("erp-app", "vmid: 200")
        site.do("node pve3 up", wait_s=60)
        site.do("guest 200 crash", wait_s=90)

        assert in_use(site, "erp-app").vmid == 200
        assert site.cluster.world.guests.keys() == {104, 200}
        assert site.cluster.world.guests[104].config["onboot"] == "0"


def test_kept_guest_of_an_earlier_swap_holds_no_restore(tmp_path):
    large = {"memory": "30000"}
    guests = guest("dc1", large, node="pve1"), guest("erp-app"), guest("mail", large, node="pve2")
    with adopted(tmp_path, spec=site_with(*guests)) as site:
        site.type("qlop restore erp-app --swap --yes --wait")
        assert in_use(site, "erp-app").node == "pve3"
        site.do("node pve3 down", wait_s=60)

        bring_back(site)

        assert in_use(site, "erp-app").node != "pve3"


def test_watcher_prints_no_block_while_the_node_answers(tmp_path):
    with watched(tmp_path, "wiki") as site:
        site.do("node pve3 isolate", wait_s=60)

        shown = site.type("qlop restore --node pve3", "pve3 is off", fails=True)

        assert "pve3 is not off" in shown
        assert "/etc/pve" not in shown
