"""A node that is off blocks a guest only if that guest may be on it."""

import pytest

from tests.laws.recovery.clinic import BACKUP, RESTORE, SWAP, Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster


def on(node: str) -> str:
    return f"placement: {{nodes: [{node}]}},"


@pytest.fixture
def site(tmp_path) -> Clinic:
    found = Clinic(tmp_path, vm(more=BACKUP + on("pve1")) + vm("web", on("pve3")))
    found.days("good")
    return found


def turn_off(site: Clinic) -> None:
    site.do("node pve3 down")
    site.wait(900)


def test_templates_and_other_guests_block_no_restore_swap_or_new_guest(site):
    site.call("POST", "/nodes/pve3/qemu", vmid="300", name="printer")
    site.qlop("apply")
    turn_off(site)
    site.do("guest 10000 destroy")

    assert "db is guest 10000" in site.qlop(RESTORE)
    assert "Guest 10000 is stopped and kept" in site.qlop(SWAP)

    site.edit("interval: 30s\n", "interval: 30s\n" + vm("new", ""))
    site.qlop("apply", 3)
    assert [one.vmid for one in site.guests() if one.is_running] == [10002, 10003]


@pytest.mark.parametrize("case", ["same name", "copied notes", "never read", "reused VMID"])
def test_guest_that_may_be_the_missing_one_blocks_its_restore(site, case):
    options = {"name": "db" if case == "same name" else "other"}
    if case == "copied notes":
        options["description"] = site.world.guests[10000].config["description"]
    node = "pve2" if case == "reused VMID" else "pve3"
    site.call("POST", f"/nodes/{node}/qemu", vmid="300", **options)
    if case != "never read":
        site.qlop("apply")
    if case == "reused VMID":
        site.call("DELETE", "/nodes/pve2/qemu/300")
        site.call("POST", "/nodes/pve3/qemu", vmid="300", name="db")
    turn_off(site)
    site.do("guest 10000 destroy")

    assert "configuration of 300 could not be read" in site.qlop(RESTORE, (1, 3))
    assert 10000 not in site.world.guests


def test_drained_node_with_a_template_blocks_no_restore_or_swap(tmp_path):
    site = Clinic(tmp_path)
    site.days("good")
    site.qlop("drain pve3", (0, 1))  # No daemon runs, but the order is stored.
    turn_off(site)
    site.do("guest 10000 destroy")

    site.qlop(RESTORE), site.qlop(SWAP)

    assert (site.in_use(), site.most_running) == (["good"], 1)
