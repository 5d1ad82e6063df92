"""A disk that is not at its path needs a person, and holds nothing else."""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.guests import mounts, power
from pvesim.qemu import agent
from qlop.cycle.controller.cycle_statuses import CycleStatuses
from qlop.model.status.commit_outcomes import awaiting_boot
from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

DISK = "- {slot: scsi5, storage: local-lvm, size: 2GiB, path: /srv/data}"
MISSING = "scsi5 is not mounted at /srv/data"
BY_HAND = r"`umount /srv/data`.*/etc/fstab.*`chattr -i /srv/data`.*"


def said(site: InheritedSite, command: str, answer: str = "") -> str:
    return " ".join(site.type(command, answer).split())


def edit(site: InheritedSite, old: str, new: str) -> None:
    file = site.manifest("intranet")
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def is_mounted(site: InheritedSite) -> bool:
    return mounts.mounted(site.cluster.world, site.guest("intranet")) == {"/srv/data": "scsi5"}


def installed(site: InheritedSite):
    return power.installed(site.cluster.world, site.guest("intranet"))


def change_system(site: InheritedSite, **values: object) -> None:
    root = power.root_volume(site.cluster.world, site.guest("intranet"))
    root.software = replace(root.software, **values)


def restart_qlop(site: InheritedSite) -> None:
    site.stop_daemon()
    site.start_daemon()
    site.sleep_through(120)


@contextlib.contextmanager
def with_disk(root: Path) -> Iterator[InheritedSite]:
    with adopted(root, "intranet", privileges=["AGENT_COMMANDS"]) as site:
        indent = re.search(r"disks:\n( *)-", site.manifest("intranet").read_text())[1]
        edit(site, "disks:\n", f"disks:\n{indent}{DISK}\n")
        site.push("Add a disk")
        site.sleep_through(60)
        assert "Complete at" in said(site, "qlop report HEAD --wait 10m")
        site.sleep_through(300)
        assert is_mounted(site)
        assert not site.told("is not mounted")
        site.forget_messages()
        yield site


def test_slow_boot_without_the_disk_is_told_and_one_approval_mends_it(tmp_path):
    with with_disk(tmp_path) as site:
        change_system(site, short_waits=frozenset({"/srv/data"}))  # The line of 1.5.0.
        restart_qlop(site)
        assert installed(site).short_waits

        for late_s in (65, 200):
            site.forget_messages()
            site.do(f"guest 114 late-disks {late_s}")
            site.do("guest 114 reboot 30", wait_s=360)
            assert not is_mounted(site)
            (message,) = site.told(MISSING)
            assert "need a restart" in " ".join(message.split())
            for command in (
                "status",
                "plan",
                f"plan {site.clone}",
                "report HEAD",
                "explain intranet",
            ):
                assert MISSING in said(site, f"qlop {command}"), command

            said(site, "qlop approve intranet", "yes")
            site.sleep_through(60)
            assert is_mounted(site)
            assert not installed(site).short_waits
            assert MISSING not in said(site, "qlop status")


def test_unmounted_disk_holds_only_what_would_write_into_its_folder(tmp_path):
    with with_disk(tmp_path) as site:
        site.do("guest 114 umount /srv/data", wait_s=180)
        assert site.told(MISSING)

        files = "[{path: /srv/data/a, content: a}, {path: /etc/b, content: b}]"
        site.add("intranet", f"{{files: {files}, onBoot: false}}")
        site.sleep_through(300)
        assert site.guest("intranet").config.get("onboot", "0") == "0"
        assert "/etc/b" in installed(site).files
        assert "waits until its disk is mounted" in said(site, "qlop status")
        assert not is_mounted(site)

        restart_qlop(site)
        site.guest("intranet").agent_hung = True
        site.sleep_through(300)
        site.guest("intranet").agent_hung = False
        site.sleep_through(120)
        assert MISSING in said(site, "qlop status")
        assert not site.told("Resolved: Approval"), site.messages

        site.do("guest 114 mount /srv/data", wait_s=100)
        assert MISSING not in said(site, "qlop status")
        assert "/srv/data/a" in installed(site).files


@pytest.mark.parametrize(("change", "after_s"), [("growth", 180), ("move", 180), ("move", 0)])
def test_change_of_an_unmounted_disk_does_not_mount_it(tmp_path, change, after_s):
    with with_disk(tmp_path) as site:
        site.do("guest 114 umount /srv/data", wait_s=after_s)

        if change == "growth":
            edit(site, "size: 2GiB", "size: 3GiB")
            site.add("intranet", "growFilesystems: true")
        else:
            site.in_gui("intranet", "POST", "/move_disk", disk="scsi5", storage="nas", delete="1")
        site.sleep_through(600)

        assert not is_mounted(site)
        assert MISSING in said(site, "qlop status --all")
        assert not site.told("Resolved: Approval"), site.messages

        asked = re.search(r"(\w{8}) mount the existing", said(site, "qlop plan"))[1]
        said(site, f"qlop approve {asked} --yes")
        site.sleep_through(120)
        assert is_mounted(site)


def test_guest_without_its_mount_is_started_again(tmp_path):
    with with_disk(tmp_path) as site:
        site.do("guest 114 umount /srv/data", wait_s=180)
        site.do("guest 114 crash", wait_s=300)
        assert is_mounted(site)
        assert MISSING not in said(site, "qlop status")


def test_booting_guest_and_agent_without_a_list_are_no_evidence(tmp_path, monkeypatch):
    with with_disk(tmp_path) as site:
        site.do("guest 114 late-disks 100")
        site.do("guest 114 reboot 20", wait_s=150)
        assert MISSING not in said(site, "qlop status")
        site.do("guest 114 mount /srv/data", wait_s=300)

        usual, error = agent._facts, {"error": {"desc": "Command has been disabled"}}  # noqa: SLF001
        monkeypatch.setattr(
            agent, "_facts", lambda *words: error if words[2] == "get-fsinfo" else usual(*words)
        )
        site.sleep_through(600)
        assert not site.told("is not mounted")
        assert "can't check the mounts" in said(site, "qlop explain file-systems/intranet")


def test_other_disk_at_the_path_is_not_the_disk(tmp_path):
    with with_disk(tmp_path) as site:
        site.do("guest 114 mount /srv/data scsi0 part/2", wait_s=180)
        assert site.told(MISSING)


def test_mount_behind_an_older_bind_mount_is_seen(tmp_path):
    with with_disk(tmp_path) as site:
        site.guest("intranet").run.older_binds["/srv/data"] = "/var/lib/app data"
        site.do("guest 114 umount /srv/data", wait_s=180)
        assert site.told(MISSING)

        said(site, "qlop approve intranet", "yes")
        site.sleep_through(60)

        assert is_mounted(site)
        assert MISSING not in said(site, "qlop status")


def test_advice_for_a_removed_disk_begins_with_the_unmount(tmp_path):
    with with_disk(tmp_path) as site:
        edit(site, DISK, "")
        assert re.search(f"{BY_HAND}detach", said(site, f"qlop plan {site.clone}"))
        site.push("Remove the disk")
        site.sleep_through(60)
        restart_qlop(site)

        assert re.search(f"{BY_HAND}detach", said(site, "qlop report HEAD"))
        shown = said(site, "qlop explain intranet")
        assert re.search(f"{BY_HAND}`qm set 114 --delete scsi5`", shown)


def test_guest_waits_for_its_boot_also_during_a_mount(tmp_path, monkeypatch):
    usual, statuses = CycleStatuses.of_plan, []

    def recorded(*words, **more):
        statuses.append(usual(*words, **more))
        return statuses[-1]

    with with_disk(tmp_path) as site:
        site.add("intranet", "dns: {servers: [10.0.0.53]}")
        site.sleep_through(60)
        monkeypatch.setattr(CycleStatuses, "of_plan", recorded)
        site.add("intranet", "growFilesystems: true")
        site.sleep_through(60)

        during = [status for status in statuses if not status.subjects[0].is_ready]
        assert during
        for status in during:
            assert awaiting_boot(status), status.subjects[0].verdict
