"""Shorter times make a cluster faster, without a faster clock."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.lab import Lab


@pytest.mark.parametrize(("speed", "is_recovered"), [(1, False), (20, True)])
def test_ha_recovers_a_guest_sooner(speed, is_recovered):
    lab = Lab(replace(cluster_spec.hospital(), timing=cluster_spec.Timing().faster(speed)))
    assert lab.do("POST", "/nodes/pve2/qemu", vmid=100, scsi0="nas:1") == "OK"
    lab.must("POST", "/cluster/ha/resources", sid="vm:100")
    lab.later(60)

    commands.do(lab.cluster, "node pve2 down", lab.now)
    lab.later(15)

    rows = lab.get("/cluster/resources", type="vm")
    (row,) = [one for one in rows if one["vmid"] == 100]
    assert (row["node"] != "pve2" and row["status"] == "running") is is_recovered
