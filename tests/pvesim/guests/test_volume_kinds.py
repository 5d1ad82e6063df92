"""Drives get only the contents and formats that PVE gives them."""

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab

VMS, IMAGE = "/nodes/pve1/qemu", "local:import/debian-12-genericcloud-amd64.qcow2"
BTRFS = "base: hospital\nmore_storages: [{name: tank, type: btrfs, content: [images]}]"


def test_imported_and_cloned_disks_on_btrfs_are_raw():
    lab = Lab(cluster_spec.load(BTRFS))

    assert lab.do("POST", VMS, vmid=100, scsi0=f"tank:0,import-from={IMAGE}") == "OK"
    assert lab.do("POST", f"{VMS}/100/clone", newid=101, full=1, format="qcow2") == "OK"
    assert lab.do("POST", f"{VMS}/101/template") == "OK"
    assert lab.do("POST", f"{VMS}/101/clone", newid=102) == "OK"

    assert [lab.get(f"{VMS}/{one}/config")["scsi0"].split(",")[0] for one in (100, 101, 102)] == [
        "tank:100/vm-100-disk-0.raw",
        "tank:101/base-101-disk-0.raw",
        "tank:102/vm-102-disk-0.raw",
    ]


def test_image_for_import_is_refused_as_a_cd():
    answer = Lab().call("POST", VMS, vmid=100, ide2=f"{IMAGE},media=cdrom")

    assert answer.status == 400
    assert "content type needs to be" in repr(answer)


@pytest.mark.parametrize("size", ["1e-05", "big", "[1]", ".nan", "-1"])
def test_size_that_is_not_a_number_is_an_error(size):
    with pytest.raises(cluster_spec.SpecError, match="size_gib"):
        cluster_spec.load(f"volumes: [{{volid: 'local:iso/a.iso', size_gib: {size}}}]")
