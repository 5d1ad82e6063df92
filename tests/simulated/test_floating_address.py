"""A floating address answers at the guest that has it."""

from pvesim import cluster_spec
from pvesim.guests.applications import guest_at
from pvesim.lab import Lab


def test_floating_address_moves_to_another_guest() -> None:
    lab = Lab(cluster_spec.site("inherited-apps"))
    world = lab.cluster.world
    lab.by_hand("guest 104 floating 10.10.20.70/32")
    assert guest_at(world, "10.10.20.70") is guest_at(world, "10.10.20.104") is world.guests[104]
    assert world.guests[104].reports["eth0"] == "10.10.20.70/32"

    lab.by_hand("guest 106 floating 10.10.20.70/32")

    assert guest_at(world, "10.10.20.70") is world.guests[106]
    assert "eth0" not in world.guests[104].reports
