"""Accidents of disks show in ``disks/list`` and ``disks/smart``, in the forms of PVE."""

import pytest

SMART = "/nodes/pve1/disks/smart"


def test_pending_sectors_leave_the_verdict_good(lab):
    lab.by_hand("disk pve1 sda pending 24")

    answer = lab.get(SMART, disk="/dev/sda")

    assert (answer["health"], answer["type"]) == ("PASSED", "ata")
    assert {row["id"]: row["raw"] for row in answer["attributes"]}["197"] == "24"
    assert lab.get(SMART, disk="/dev/sda", healthonly=1) == {"health": "PASSED"}


def test_nvme_disk_has_only_text(lab):
    lab.by_hand("disk pve1 nvme0n1 warning read-only")

    answer = lab.get(SMART, disk="/dev/nvme0n1")

    assert (answer["health"], answer["type"], answer["wearout"]) == ("FAILED!", "text", 100)
    assert "0x08" in answer["text"]


@pytest.mark.parametrize(("version", "status"), [("8.2.4", 500), ("9.1.5", 200)])
def test_only_an_older_pve_passes_on_the_error_of_smartctl(lab, version, status):
    lab.cluster.world.nodes["pve1"].version = version
    lab.by_hand("disk pve1 sda smart fail")

    assert lab.call("GET", SMART, disk="/dev/sda").status == status
    assert lab.call("GET", SMART, disk="/dev/sdz").status == 500
