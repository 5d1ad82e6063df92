"""The way back from a mount point is the same everywhere, and qlop never advises to undo it."""

import re

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_hiding_mounts import MOUNT, SITE, said, shows_its_site

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

WAY_BACK = r"run as root on pve3: `([^`]+)`\. .*? as an unused disk"


def run_on_node(site, line):
    for command in line.split(" && "):
        if command == "pct reboot 121":
            site.in_gui("wiki", "POST", "/status/reboot")
        else:
            site.as_root(command, "pve3", wait_s=0)
    site.sleep_through(120)


def hide_and_revert(site):
    """Return the report of a commit that hides the web site, after the revert of that commit."""
    site.add("cluster", "policy: {mountPoints: warn}")
    site.add("wiki", MOUNT % SITE)
    site.sleep_through(60)
    report = said(site, "qlop report HEAD")
    site.revert()
    site.sleep_through(60)
    assert not shows_its_site(site)
    return report


def test_commit_revert_and_note_have_one_way_back_that_works(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        texts = [hide_and_revert(site), said(site, "qlop report HEAD"), said(site, "qlop plan")]

        ways = [re.search(WAY_BACK, text) for text in texts]
        assert all(ways), texts
        assert len({way[0] for way in ways}) == 1
        assert "own files in that folder return only with the reboot" in ways[0][0]
        run_on_node(site, ways[0][1])

        assert shows_its_site(site)
        assert site.guest("wiki").is_running


def test_way_back_works_in_a_protected_container_and_keeps_the_protection(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        hide_and_revert(site)
        site.add("wiki", "protection: true")
        site.sleep_through(60)

        run_on_node(site, re.search(WAY_BACK, said(site, "qlop plan"))[1])

        assert shows_its_site(site)
        assert site.guest("wiki").config["protection"] == "1"


def test_pending_detach_of_a_mount_point_waits_for_a_reboot(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        hide_and_revert(site)
        site.as_root("pct set 121 --delete mp0", "pve3", wait_s=1200)

        for line in ("qlop plan", "qlop status", "qlop explain wiki"):
            assert "--revert" not in said(site, line)
        assert not site.told("--revert")
        assert site.told("waits for a reboot")
        run_on_node(site, re.search(WAY_BACK, said(site, "qlop plan"))[1])

        assert shows_its_site(site)
        assert "waits for a reboot" not in said(site, "qlop status")


def test_pending_detach_of_a_vm_disk_is_not_discarded_with_other_pending_changes(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.in_gui("erp-app", "PUT", "/config", sata1="local-lvm:1")
        site.in_gui("erp-app", "POST", "/status/reboot")
        site.sleep_through(200)
        site.in_gui("erp-app", "PUT", "/config", delete="sata1", kvm="0")
        site.sleep_through(120)

        plan = said(site, "qlop plan")
        assert "`qm set 104 --revert kvm`" in plan
        assert "The detach of sata1 waits for a reboot" in plan
        assert re.search("unmount the disk.*`qm reboot 104`", plan)


@pytest.mark.parametrize("way", ["attach", "remove"])
def test_corrected_mount_point_is_held_in_each_slot_and_both_remedies_work(tmp_path, way):
    with adopted(tmp_path, "wiki") as site:
        hide_and_revert(site)
        run_on_node(site, "pct set 121 --delete mp0 && pct reboot 121")
        volume = site.guest("wiki").config["unused0"]
        for slot in ("mp1", "mp0"):
            site.add("wiki", (MOUNT % "/data").replace("mp0", slot))
            site.sleep_through(60)
            assert slot not in site.guest("wiki").config

        assert "attach it as mp0 again, with the path /data" in said(site, "qlop plan")
        if way == "attach":
            site.in_gui("wiki", "PUT", "/config", mp0=f"{volume},mp=/data,backup=1")
        else:
            site.in_gui("wiki", "PUT", "/config", delete="unused0")
        site.sleep_through(120)

        assert "mp=/data" in site.guest("wiki").config["mp0"]
        assert shows_its_site(site)
        said(site, "qlop plan")
        assert site.exit_code == 0
