"""A planned power outage needs no command of qlop, and all guests run again afterwards."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from tests.guides.guide import Guide
from tests.guides.office import Office, opened
from tests.guides.test_daily import GUESTS, in_gui
from tests.simulated import node_commands

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]  # runs a daemon

NODES = ("pve1", "pve2", "pve3")
CHANGED = {
    101: {"startup": "order=1,up=180"},
    104: {"scsi0": "nas:20"},
    105: {"onboot": "0", "startup": "order=3"},
    106: {"onboot": "0", "startup": "order=2,up=30"},
}


@pytest.fixture
def office(tmp_path: Path) -> Iterator[Office]:
    """Guest 104 is in PVE HA, and only qlop starts 105 and 106."""
    guests = [replace(one, config={**one.config, **CHANGED.get(one.vmid, {})}) for one in GUESTS]
    with opened(tmp_path, "ha-manager add vm:104", guests=guests) as office:
        yield office


def running(office: Office) -> set[int]:
    return {vmid for vmid, one in office.cluster.world.guests.items() if one.is_running}


def start_again(office: Office, guide: Guide, *, is_inside: bool, start_ha_s: int = 0) -> None:
    office.wait(4 * 3600 if is_inside else 600)
    assert not any(node.up for node in office.cluster.world.nodes.values())
    for node in NODES:
        office.do(f"node {node} up")
    office.wait(40)
    if is_inside:
        office.start_daemon()
    office.wait(start_ha_s)
    if start_ha_s:
        in_gui(office, "POST", "104/status/start")
    office.wait(700)
    with office.reading("power-outage.md", guide) as reader:
        reader.follow("start-again")
    assert running(office) == {one.vmid for one in GUESTS}
    assert "stopped" not in office.in_git("print.yaml")
    if is_inside:
        (message,) = office.messages
        assert message.startswith("NOTE: qlop did not work for 4h")
        assert message.count("(since") == 1


@pytest.mark.parametrize("is_inside", [True, False], ids=["qlop-in-a-vm", "qlop-outside"])
def test_shutdown_in_the_gui(guide: Guide, office: Office, *, is_inside: bool) -> None:
    for node in NODES:
        vmids = ",".join(str(one.vmid) for one in GUESTS if one.node == node)
        in_gui(office, "POST", f"/nodes/{node}/stopall", vms=vmids)
        if is_inside:
            office.stop_daemon()
    office.wait(300)
    assert running(office) == set()
    for node in reversed(NODES):
        node_commands.run(office.cluster, f"pvesh create /nodes/{node}/status --command shutdown")

    start_again(office, guide, is_inside=is_inside, start_ha_s=5)


@pytest.mark.guide("power-outage.md")
def test_shutdown_by_a_ups_script(guide: Guide, office: Office) -> None:
    office.stop_daemon()
    for line in guide.take("stopall").splitlines():
        node_commands.run(office.cluster, line)
        office.wait(60 if "stopall" in line else 1)

    start_again(office, guide, is_inside=True)
