"""A replacement that has stopped the old guest also ends, whatever the two sources are.

The audit checks the later steps of a plan only in later cycles. It must not refuse them then.
"""

import itertools

import pytest

from tests.laws.recovery.clinic import UNDO, Clinic, vm

pytestmark = pytest.mark.slow  # runs commands

CLONE = "clone: {template: debian-12-cloud, storage: local-lvm}"


def site_with_backups(root, *, is_persistent):
    site = Clinic(root, vm().replace("true", str(is_persistent).lower()))
    site.days("monday", "tuesday")
    monday, tuesday = (f'backup: "{one.volid}"' for one in site.backups())
    return site, {"clone": CLONE, "empty": "empty: true", "monday": monday, "tuesday": tuesday}


def replace_source(site, old, new):
    site.edit(old, new), site.qlop("approve db"), site.qlop("apply", None)


@pytest.mark.parametrize(
    "names", [("empty",), ("monday", "empty"), ("monday", "tuesday", "clone", "monday")]
)
def test_each_approved_replacement_ends_with_the_new_guest(tmp_path, names):
    site, sources = site_with_backups(tmp_path, is_persistent=False)

    for count, (old, new) in enumerate(itertools.pairwise(["clone", *names]), start=1):
        replace_source(site, sources[old], sources[new])

        assert [one.is_running for one in site.guests()] == [*[False] * count, True]
        assert site.in_use() == [new if new.endswith("day") else ""]


def test_undo_of_a_backup_in_the_manifest_lasts(tmp_path):
    site, sources = site_with_backups(tmp_path, is_persistent=False)
    replace_source(site, CLONE, sources["monday"])

    site.qlop(UNDO), site.wait(600), site.qlop("apply", None)

    assert site.in_use() == ["tuesday"]


def test_backup_in_a_manifest_takes_no_persistent_disk_out_of_use(tmp_path):
    site, sources = site_with_backups(tmp_path, is_persistent=True)
    site.edit(CLONE, sources["monday"])

    refusal = site.qlop("plan --strict", 3)
    assert (len(site.guests()), site.in_use()) == (1, ["tuesday"])

    site.edit(sources["monday"], CLONE), site.follow(refusal, "restore db")
    assert [one.is_running for one in site.guests()] == [False, True]


def test_same_backup_is_not_restored_again_for_another_machine_type(tmp_path):
    site, sources = site_with_backups(tmp_path, is_persistent=False)
    replace_source(site, CLONE, sources["monday"])
    site.edit("memory:", "machine: q35, memory:")

    assert "changes.fields" in site.qlop("plan --strict", 3)

    site.edit("memory:", "changes: {fields: {machine: do}}, memory:"), site.qlop("apply", None)
    assert [one.config.get("machine") for one in site.guests()] == [None, "q35"]
