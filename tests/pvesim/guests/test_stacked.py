"""A VM has the address of its card on a bridge, a bond or a VLAN interface."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster import Cluster
from pvesim.guests import applications
from pvesim.lab import Lab
from pvesim.messages import ScriptError

ADDRESS = "10.10.20.104"
SITE = cluster_spec.only(cluster_spec.site("inherited"), "erp-app")


def interfaces(lab: Lab) -> dict[str, tuple[str, list[str]]]:
    rows = lab.get("/nodes/pve2/qemu/104/agent/network-get-interfaces")["result"]
    return {
        row["name"]: (row["hardware-address"], [one["ip-address"] for one in row["ip-addresses"]])
        for row in rows
    }


@pytest.mark.parametrize(
    ("name", "has_card_mac"),
    [("br0", (True, False)), ("bond0", (False, False)), ("eth0.30", (True, True))],
)
def test_address_moves_to_the_interface(name: str, has_card_mac: tuple[bool, bool]) -> None:
    lab = Lab(SITE)
    before = interfaces(lab)

    lab.by_hand(f"guest 104 stack eth0 {name}")

    found = interfaces(lab)
    assert (found["eth0"][1], found[name][1][0]) == ([], ADDRESS)
    assert tuple(found[one][0] == before["eth0"][0] for one in ("eth0", name)) == has_card_mac
    assert applications.guest_at(lab.cluster.world, ADDRESS).vmid == 104
    lab.by_hand("guest 104 stack eth0 none")
    assert interfaces(lab) == before


def test_site_gives_a_vm_a_bridge() -> None:
    lab = Lab(replace(SITE, guests=[replace(SITE.guests[0], stacks={"eth0": "br0"})]))

    assert interfaces(lab)["br0"][1][0] == ADDRESS


@pytest.mark.parametrize("words", ["eth1 br0", "eth0 eth1", "eth0"])
def test_invalid_stack_is_refused(words: str) -> None:
    with pytest.raises(ScriptError):
        commands.do(Cluster(SITE, seed=1, now=0), f"guest 104 stack {words}", 0)
