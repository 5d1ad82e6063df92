"""An ordinary commit that adds or grows a volume, or changes the firmware, sets no trap."""

import pytest

from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

MOUNT = "mountPoints: [{slot: mp0, path: /srv/data, storage: local-lvm, size: 8GiB%s}]"
FIRMWARE = "{bios: ovmf, efiDisk: {storage: local-lvm}, tpm: {storage: local-lvm}}"
UNSAVED = "that qlop has created are in no backup"


def test_mount_point_that_left_the_backups_needs_a_person_until_the_manifest_has_chosen(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.add("cluster", "policy: {mountPoints: warn}")
        site.add("wiki", MOUNT % "")
        site.sleep_through(900)
        assert not site.told(UNSAVED)

        site.guest("wiki").config["mp0"] = (
            site.guest("wiki").config["mp0"].replace(",backup=1", "")
        )
        site.sleep_through(1800)

        assert site.told(UNSAVED), site.messages
        status = " ".join(site.type("qlop status").split())
        assert "At worst, wiki loses all of mp0" in status

        site.add("wiki", MOUNT % ", backup: true")
        site.wait(60)
        site.type("qlop approve wiki --yes")
        site.sleep_through(900)

        assert "backup=1" in site.guest("wiki").config["mp0"]
        assert any("Resolved" in title for title in site.titles(UNSAVED)), site.titles()


def test_question_for_new_firmware_names_its_risks_and_the_way_back(tmp_path):
    with adopted(tmp_path, "dc2") as site:
        site.add("dc2", FIRMWARE)
        site.wait(30)

        question = " ".join(site.type("qlop plan").partition("Waiting for approval")[2].split())
        for text in ("may not start", "`bios: seabios`"):
            assert text in question

        site.type("qlop approve dc2 --yes")
        site.sleep_through(180)
        assert site.guest("dc2").config["bios"] == "ovmf"
        assert "efitype=4m" in site.guest("dc2").config["efidisk0"]
        assert "pre-enrolled-keys=1" not in site.guest("dc2").config["efidisk0"]
        assert "version=v2.0" in site.guest("dc2").config["tpmstate0"]
        site.do("guest 102 hang")
        site.add("dc2", "bios: seabios")
        site.wait(30)
        site.may_fail.add("reboot")
        for _ in ("reboot", "second reboot", "forced stop"):
            site.type("qlop approve dc2 --yes")
            site.sleep_through(300)

        assert site.guest("dc2").config["bios"] == "seabios", site.type("qlop plan")
        assert site.guest("dc2").is_running
