"""PVE's protection flag keeps a guest from deletion. It stops no restore, and no pipeline."""

import re

import pytest

from tests.laws.recovery.clinic import BACKUP, Clinic, vm

pytestmark = pytest.mark.slow  # runs commands

PROTECTED = vm(more=f"{BACKUP} protection: true,")


def test_swap_keeps_the_protected_guest_and_counts_only_the_new_one(tmp_path):
    site = Clinic(tmp_path, PROTECTED)
    site.days("monday")

    site.qlop("restore db --swap --yes --wait")

    assert site.in_use() == ["monday"]
    assert [one.config["protection"] for one in site.guests()] == ["1", "1"]
    assert "1/1 guests match" in site.qlop("plan --strict")
    site.wait(600), site.qlop("apply", None)  # The first backup is due.
    assert "1/1 guests match" in site.qlop("plan --strict")


def test_removed_guest_that_the_policy_keeps_needs_no_correction(tmp_path):
    site = Clinic(tmp_path, PROTECTED + vm("web"))
    site.edit(PROTECTED, "")

    assert "It stays as it is until you decide" in site.qlop("plan --strict")


def test_swap_does_not_begin_if_the_flag_keeps_a_volume_from_the_new_guest(tmp_path):
    site = Clinic(tmp_path, PROTECTED)
    volume = {"vmid": "999", "filename": "vm-999-disk-0.raw", "size": "1G"}
    site.call("POST", "/nodes/pve1/storage/nas/content", **volume)
    site.edit("disks: [", 'disks: [{slot: scsi2, volume: "nas:999/vm-999-disk-0.raw"}, ')
    site.qlop("apply"), site.days("monday")

    assert "protection flag" in site.qlop("restore db --swap --yes --wait", 3)
    assert [one.is_running for one in site.guests()] == [True]


def test_backup_in_a_manifest_does_not_pass_the_flag(tmp_path):
    site = Clinic(tmp_path, PROTECTED.replace(", persistent: true", ""))
    site.days("monday")
    volume = re.search(r"pbs:backup/\S+Z", site.qlop("backups db --json"))[0]
    site.edit("clone: {template: debian-12-cloud, storage: local-lvm}", f'backup: "{volume}"')

    assert "protection flag" in site.qlop("plan --strict", 3)
