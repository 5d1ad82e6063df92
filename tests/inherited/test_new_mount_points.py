"""A new mount point is backed up unless its manifest says otherwise, and no other one changes."""

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_surplus_replicas import WEB, write_web

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

DATA = "{slot: mp0, path: /data, storage: local-lvm, size: 1GiB}"
CACHE = "{slot: mp1, path: /cache, storage: local-lvm, size: 1GiB, backup: false}"


def flags(site, name):
    mounts = {key: value for key, value in site.guest(name).config.items() if key[:2] == "mp"}
    return {slot: "backup=1" in value.split(",") for slot, value in mounts.items()}


def test_mount_point_of_a_new_container_is_backed_up(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        write_web(site, WEB.replace("  replicas: 3\n", "") + f"  mountPoints: [{DATA}, {CACHE}]\n")
        site.push("Add web")
        site.sleep_through(180)

        assert flags(site, "web") == {"mp0": True, "mp1": False}


def test_added_mount_point_is_backed_up_and_a_resize_changes_no_flag(tmp_path):
    with adopted(tmp_path, "dns") as site:
        site.in_gui("dns", "PUT", "/config", mp0="local-lvm:1,mp=/data")
        added = "{slot: mp1, path: /new, storage: local-lvm, size: 1GiB}"
        site.add("dns", f"mountPoints: [{DATA.replace('1GiB', '2GiB')}, {added}]")
        site.wait(60)
        site.type("qlop approve dns --yes")
        site.sleep_through(180)

        assert "size=2G" in site.guest("dns").config["mp0"]
        assert flags(site, "dns") == {"mp0": False, "mp1": True}
        assert "vzshutdown" not in [task.type for task in site.tasks("dns")]


def test_mount_point_of_a_clone_is_backed_up_and_its_template_stays(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        volumes = site.cluster.world.volumes.values()
        archive = next(volume.volid for volume in volumes if ":vztmpl/" in volume.volid)
        disks = {"rootfs": "local-lvm:2", "mp0": "local-lvm:1,mp=/data", "unprivileged": "1"}
        site.in_api(
            "POST", "/nodes/pve1/lxc", vmid="950", ostemplate=archive, hostname="base", **disks
        )
        site.in_gui("base", "POST", "/template")
        clone = WEB.replace('{archive: "ARCHIVE"}', "{clone: {template: 950}}")
        write_web(site, clone.replace("  replicas: 3\n", "") + f"  mountPoints: [{DATA}]\n")
        site.push("Add web")
        site.sleep_through(240)

        assert (flags(site, "web"), flags(site, "base")) == ({"mp0": True}, {"mp0": False})


def test_plan_names_the_pause_that_a_new_mount_point_brings_to_each_backup(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.as_root("pvesh set /storage/nas --content backup,iso,vztmpl,images,rootdir")
        site.add("wiki", "mountPoints: [{storage: nas, size: 200GiB, path: /data}]")
        site.wait(30)

        assert "With mp0, PVE pauses the container" in " ".join(site.type("qlop plan").split())
        assert "each backup will pause the container" in " ".join(site.type("qlop status").split())
