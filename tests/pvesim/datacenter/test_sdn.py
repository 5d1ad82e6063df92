"""A vnet exists only after an apply, and only on the nodes that have loaded it."""

from pvesim.accidents import commands
from pvesim.lab import Lab


def test_node_that_has_missed_the_apply_lists_a_vnet_but_cannot_use_it() -> None:
    lab = Lab()
    lab.must("POST", "/cluster/sdn/zones", zone="ward", type="simple")
    lab.must("POST", "/cluster/sdn/vnets", vnet="lab", zone="ward")

    def bridges() -> list[str]:
        return [one["iface"] for one in lab.get("/nodes/pve3/network", type="any_bridge")]

    assert bridges() == ["vmbr0"]
    commands.do(lab.cluster, "node pve3 down", lab.cluster.now)
    assert lab.do("PUT", "/cluster/sdn") == "OK"
    commands.do(lab.cluster, "node pve3 up", lab.cluster.now)
    assert lab.do("POST", "/nodes/pve3/qemu", vmid=101, net0="virtio,bridge=lab") == "OK"

    assert bridges() == ["vmbr0", "lab"]
    assert lab.get("/nodes/pve3/sdn/zones") == [{"zone": "ward", "status": "pending"}]
    assert lab.do("POST", "/nodes/pve3/qemu/101/status/start") == "bridge 'lab' does not exist"
    assert lab.do("PUT", "/cluster/sdn") == "OK"
    assert lab.get("/nodes/pve3/sdn/zones/ward/content")[0]["status"] == "available"
    assert lab.do("POST", "/nodes/pve3/qemu/101/status/start") == "OK"
