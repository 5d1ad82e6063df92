"""A mount point hides the files at its path. qlop warns of each one, and names the way back."""

import re

import pytest

from pvesim.guests import folders
from qlop.cli.commands.ownership import import_
from tests.inherited.site import adopted, part, set_up
from tests.inherited.test_chores import running

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

SITE = "/var/www/html"
MOUNT = "mountPoints: [{slot: mp0, path: %s, storage: local-lvm, size: 8GiB, backup: true}]"
WARN = "policy: {mountPoints: warn}"
HIDES = f"hides all files that the container has in {SITE}"
WINDOW = "changes: {impact: {hot: window}}\n  windows: [{name: late, cron: '0 22 * * sat', duration: 1h}]"


def said(site, line):
    return " ".join(site.type(line, terminal=False).split())


def write(site, name, text):
    manifest = site.manifest(name)
    manifest.write_text(manifest.read_text().replace("\nspec:\n", f"\nspec:\n  {text}\n"))


def shows_its_site(site):
    return folders.slot_at(site.guest("wiki"), SITE) == "rootfs"


def test_new_mount_point_is_told_everywhere_and_its_way_back_works(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.add("cluster", WARN)
        write(site, "wiki", MOUNT % SITE)
        for flags in ("", "--markdown", "--strict --json", "--fresh"):
            assert HIDES in said(site, f"qlop plan . {flags}"), flags
            assert site.exit_code == 2
        site.push("Give the site a volume")
        site.wait(60)

        assert not shows_its_site(site), "with warn, nobody is asked"
        volume = site.guest("wiki").config["mp0"].partition(",")[0]
        told = [said(site, line) for line in ("qlop report HEAD", "qlop explain wiki")]
        assert all(HIDES in text for text in told), told
        (command,) = {re.search(r"`(pct set [^`]+)`", text)[1] for text in told}

        site.revert()
        site.wait(30)
        assert HIDES in said(site, "qlop explain wiki"), "a revert alone mends nothing"
        assert command == "pct set 121 --delete mp0 && pct reboot 121"
        site.in_gui("wiki", "PUT", "/config", delete="mp0")
        site.wait(60)
        assert not shows_its_site(site), "PVE keeps the removal pending"
        site.in_gui("wiki", "POST", "/status/reboot")
        site.wait(120)

        assert shows_its_site(site)
        assert site.guest("wiki").is_running
        assert site.guest("wiki").config["unused0"] == volume
        assert "hides" not in said(site, "qlop explain wiki")


@pytest.mark.parametrize(
    ("policy", "path", "more"),
    [
        ("", SITE, "{}"),
        ("", SITE, "changes: {impact: {downtime: do}}"),
        ("", SITE, "power: stopped"),
        (WARN, "/var/www", "{}"),
    ],
)
def test_each_mount_point_asks_and_with_warn_only_a_system_folder(tmp_path, policy, path, more):
    with adopted(tmp_path, "wiki") as site:
        if policy:
            site.add("cluster", policy)
        if more != "{}":
            site.add("wiki", more)
            site.wait(60)
        site.add("wiki", MOUNT % path)
        site.wait(60)
        assert shows_its_site(site)
        assert "hides all files" in said(site, "qlop plan")

        site.type("qlop approve wiki --yes")
        site.wait(60)
        assert not shows_its_site(site)


@pytest.mark.parametrize("how", ["setup", "terminal", "script"])
def test_first_cluster_document_repeats_no_default(tmp_path, how):
    with set_up(tmp_path, part("wiki")) as site:
        if how == "setup":
            import_.import_for_setup(tmp_path / "qlop.yaml", site.clone, "hospital")
        else:
            site.type("qlop import --all --cluster hospital --out .", terminal=how == "terminal")

        text = site.manifest("cluster").read_text()
        assert "byHand: ask" in text
        assert "mountPoints" not in text
        assert "removed" not in text


def test_mount_point_that_waits_for_a_window_is_told(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.add("cluster", WARN)
        site.add("wiki", WINDOW.replace("\n  ", "\n"))
        write(site, "wiki", MOUNT % SITE)
        assert HIDES in said(site, "qlop plan .")
        site.push("Give the site a volume")
        site.wait(30)

        assert shows_its_site(site)
        assert HIDES in said(site, "qlop report HEAD")


def approve_write_and_reboot(site):
    for _ in ("write", "reboot"):
        site.type("qlop approve wiki --yes")
        site.wait(90)


def test_other_path_is_told_and_the_old_path_is_the_way_back(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.add("cluster", WARN)
        site.add("wiki", MOUNT % "/srv/new")
        site.wait(60)
        manifest = site.manifest("wiki")
        manifest.write_text(manifest.read_text().replace("/srv/new", SITE))
        assert HIDES in said(site, "qlop plan . --markdown")
        site.push("Move the volume")
        approve_write_and_reboot(site)
        assert not shows_its_site(site)
        for line in ("qlop report HEAD", "qlop explain wiki"):
            assert HIDES in said(site, line)
            assert "`path: /srv/new`" in said(site, line)

        site.revert()
        approve_write_and_reboot(site)
        assert shows_its_site(site)


def test_mount_point_that_the_container_has_already_is_not_told(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.in_gui("wiki", "PUT", "/config", mp0=f"local-lvm:8,mp={SITE},backup=1")
        site.wait(60)
        write(site, "wiki", MOUNT % SITE)

        assert "hides" not in said(site, "qlop plan . --fresh")


def test_swap_keeps_the_warning_of_a_mount_point_in_no_backup(tmp_path):
    unsaved = "that qlop has created are in no backup"
    with adopted(tmp_path, "wiki") as site:
        site.add("cluster", WARN)
        site.add("wiki", (MOUNT % "/srv/data").replace(", backup: true", ""))
        site.sleep_through(60)
        config = site.guest("wiki").config
        config["mp0"] = config["mp0"].replace(",backup=1", "")  # As release 1.6 has created it.
        site.sleep_through(1800)
        assert site.told(unsaved)
        site.type("qlop backup wiki --wait")

        site.type("qlop restore wiki --swap --from-backup wiki --yes --wait")
        site.sleep_through(900)

        (new,) = running(site, "wiki")
        assert new.vmid != 121
        assert "backup=1" not in new.config["mp0"]
        assert unsaved in said(site, "qlop status")
        assert not any("Resolved" in title for title in site.titles(unsaved)), site.titles()
