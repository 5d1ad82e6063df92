"""HA that is disarmed: ``PVE/HA/Manager.pm``, ``HA/Config.pm`` and ``API2/HA/Status.pm``."""

from dataclasses import replace

from pvesim import cluster_spec
from pvesim.lab import Lab


def test_ignored_guest_keeps_its_ha_state_and_is_started_directly() -> None:
    spec = cluster_spec.hospital()
    lab = Lab(replace(spec, nodes=[replace(one, version="9.2.11") for one in spec.nodes]))
    lab.clone(101, full=1, storage="nas", format="qcow2")
    lab.must("POST", "/cluster/ha/resources", sid="vm:101")
    lab.later(60)
    lab.must("POST", "/cluster/ha/status/disarm-ha", **{"resource-mode": "ignore"})

    lab.by_hand("guest 101 crash")
    lab.later(60)

    row = lab.get("/cluster/ha/status/current")[-1]
    assert (row["state"], row["crm_state"]) == ("ignore", "started")
    assert (lab.listed(101)["status"], lab.listed(101)["hastate"]) == ("stopped", "started")
    assert ":qmstart:" in str(lab.must("POST", "/nodes/pve1/qemu/101/status/start"))
