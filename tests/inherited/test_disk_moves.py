"""A commit and an approval move a disk, and its source stays until a person frees it."""

import re

import pytest

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

WITH_STOP = ["vzshutdown", "move_volume", "vzstart"]


def move_to(site, name: str, storage: str) -> None:
    site.type("git pull -q")
    manifest = site.manifest(name)
    manifest.write_text(manifest.read_text().replace("storage: local-lvm", f"storage: {storage}"))
    site.push(f"Move {name}")


def back_up(site, name: str) -> None:
    guest = site.guest(name)
    params = {"vmid": str(guest.vmid), "storage": "nas", "mode": "snapshot"}
    step = Step(method="POST", path=f"/nodes/{guest.node}/vzdump", params=params)
    colleague.act(site.cluster, "budi@pve", [step])


def kinds(site, name: str) -> list[str]:
    return [task.type for task in site.tasks(name)]


def test_containers_move_one_at_a_time_and_back_with_their_present_data(tmp_path):
    with adopted(tmp_path, "wiki", "print") as site:
        move_to(site, "print", "tank")
        move_to(site, "wiki", "tank")
        site.type("qlop approve print wiki")
        site.sleep_through(180)

        first, second = site.tasks("print"), site.tasks("wiki")
        assert kinds(site, "print") == kinds(site, "wiki") == WITH_STOP
        assert second[0].start_at >= first[1].end_at
        assert site.messages == []
        assert "Kept after moves: 2 old disks" in site.type("qlop status")
        assert site.view().status.offers == ()  # Both have backups, but no new one.

        site.revert()
        back_up(site, "print")
        site.type("qlop approve wiki")
        site.sleep_through(720)

        rootfs = site.guest("wiki").config["rootfs"].partition(",")[0]
        assert rootfs == "local-lvm:vm-121-disk-1"
        assert site.guest("wiki").is_running
        (offer,) = re.findall(r"qlop approve \w{8}", site.type("qlop plan"))
        site.type(offer)
        site.sleep_through(30)
        volumes = {one.volid for one in site.cluster.world.volumes.values()}
        assert "local-lvm:vm-122-disk-0" not in volumes
        assert {"local-lvm:vm-121-disk-0", "tank:subvol-121-disk-0"} <= volumes


def test_long_move_raises_no_alarm_and_delays_no_start(tmp_path):
    with adopted(tmp_path, "wiki", "erp-app") as site:
        site.cluster.world.options["bwlimit"] = "move=512"
        move_to(site, "wiki", "tank")
        site.type("qlop approve wiki")
        site.sleep_through(1700)
        assert site.guest("wiki").lock == "disk"
        assert site.messages == []

        site.do("guest 104 crash", wait_s=60)

        assert site.guest("erp-app").is_running
        assert site.guest("wiki").lock == "disk"


def test_container_stays_off_if_its_target_was_full_for_a_part_of_the_copy(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.cluster.world.options["bwlimit"] = "move=4096"
        site.cluster.world.storages["nas"].content.append("rootdir")
        site.sleep_through(60)
        move_to(site, "wiki", "nas")
        site.type("qlop approve wiki")
        site.sleep_through(60)
        site.do("storage nas fill 100%")
        site.sleep_through(30)
        assert site.guest("wiki").lock == "disk"
        site.do("storage nas fill 0%")
        site.sleep_through(900)

        assert kinds(site, "wiki") == ["vzshutdown", "move_volume"]
        assert "nas was full during the copy" in " ".join(site.type("qlop status").split())


@pytest.mark.parametrize("flags", ["", "--yes", "--yes --json"])
def test_script_that_names_a_guest_approves_its_other_change_and_not_its_move(tmp_path, flags):
    with adopted(tmp_path, "erp-app") as site:
        move_to(site, "erp-app", "tank")
        site.add("erp-app", "memory: 6GiB")

        shown = site.type(f"qlop approve erp-app {flags}", terminal=False)
        assert site.exit_code == 0
        site.sleep_through(180)

        config = site.guest("erp-app").config
        assert (config["memory"], config["scsi0"].partition(":")[0]) == ("6144", "local-lvm")
        (move,) = re.findall(r"qlop approve \w{8}", shown)
        site.type(move)
        site.sleep_through(180)
        assert site.guest("erp-app").config["scsi0"].startswith("tank:")


def test_script_that_passes_a_fuse_moves_only_the_disk_of_a_guest_without_other_changes(tmp_path):
    changed = ("erp-app", "wiki")
    with adopted(tmp_path, *changed, "print") as site:
        site.add("cluster", "policy: {fuse: {reboot: {guests: 1, share: 1%}}}")
        for name in (*changed, "print"):
            move_to(site, name, "tank")
        site.add("erp-app", "memory: 6GiB")
        site.add("wiki", "dns: {servers: [10.10.10.9]}")

        shown = site.type("qlop approve erp-app wiki print --yes --pass-fuse", terminal=False)
        site.sleep_through(600)

        assert "trips a fuse" in shown
        assert [kinds(site, name)[-1] for name in changed] == ["qmreboot", "vzstart"]
        assert not any("move" in kind for name in changed for kind in kinds(site, name))
        assert kinds(site, "print") == WITH_STOP
        moves = re.findall(r"To approve it: `qlop approve (\w{8})`", " ".join(shown.split()))
        site.type(f"qlop approve {' '.join(moves)} --pass-fuse", terminal=False)
        site.sleep_through(600)
        assert site.guest("erp-app").config["scsi0"].startswith("tank:")
        assert site.guest("wiki").config["rootfs"].startswith("tank:")


@pytest.mark.parametrize(
    ("flags", "answer", "storage"),
    [("--yes", "y", "local-lvm"), ("", "n", "local-lvm"), ("", "y", "tank")],
)
def test_person_is_asked_about_the_move_beside_a_change(tmp_path, flags, answer, storage):
    with adopted(tmp_path, "erp-app") as site:
        move_to(site, "erp-app", "tank")
        site.add("erp-app", "memory: 6GiB")

        shown = site.type(f"qlop approve erp-app {flags}", answer)
        site.sleep_through(360)

        config = site.guest("erp-app").config
        assert (config["memory"], config["scsi0"].partition(":")[0]) == ("6144", storage)
        assert shown.count("[y/N]") == (0 if flags else 1)


def test_approval_of_all_changes_moves_no_disk(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        move_to(site, "wiki", "tank")
        site.add("erp-app", "memory: 6GiB")

        shown = site.type("qlop approve --all --yes")
        site.sleep_through(180)

        assert site.guest("erp-app").config["memory"] == "6144"
        assert kinds(site, "wiki") == []
        assert "Left out, because it moves a disk" in shown
