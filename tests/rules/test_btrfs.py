"""A VM that qlop has created on Btrfs can leave its node."""

from dataclasses import replace

import pytest

from tests.laws.recovery.clinic import Clinic

VM = """---
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: vm
  source: {empty: true}
  memory: 1GiB
  disks: [{slot: scsi0, storage: zfs, size: 1GiB}]
  cloudInit: {storage: zfs}
  placement: {nodes: [pve1]}
"""


@pytest.mark.slow
def test_vm_with_a_cloud_init_drive_moves(tmp_path):
    site = Clinic(tmp_path, VM.replace("zfs", "nas").replace("db", "first") + "#more")
    site.world.storages["zfs"] = replace(site.world.storages["zfs"], type="btrfs")
    site.edit("#more", VM)
    site.qlop("apply")

    site.edit("[pve1]", "[pve2]")
    site.wait(120)
    site.qlop("apply")

    assert [one.node for one in site.guests()] == ["pve2", "pve2"]
    assert "cloudinit.raw" in site.guests()[1].config["ide2"]
