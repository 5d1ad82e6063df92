"""A revert, a swap and its undo end with a working guest, also next to a harmful value."""

import pytest

from tests.laws.recovery.clinic import BACKUP, DAY_S, SWAP, UNDO, Clinic, vm
from tests.manifest import trees
from tests.rules.config.building import ARCHIVE

pytestmark = pytest.mark.slow  # runs commands

ON_PVE2 = "placement: {nodes: [pve2]}, changes: {impact: {reboot: do}},"


def test_memory_returns_into_the_reserve_and_exceeds_the_node_in_an_emergency(tmp_path):
    site = Clinic(tmp_path, vm(more=ON_PVE2).replace("y: 1GiB", "y: 8GiB"))
    site.do("root pve2 qm create 500 --memory 15360 --start 1")
    site.edit("y: 8GiB", "y: 3GiB"), site.qlop("apply")
    site.edit("y: 3GiB", "y: 8GiB"), site.qlop("apply")

    site.edit("y: 8GiB", "y: 10GiB")
    site.follow(site.qlop("apply", 3), "approve", ""), site.qlop("apply")

    assert site.world.guests[10000].config["memory"] == "10240"


@pytest.mark.parametrize("typo", ["200GiB", "20GiB"])
def test_held_memory_does_not_count_against_a_neighbour(tmp_path, typo):
    site = Clinic(tmp_path, vm("db", ON_PVE2) + vm("web", ON_PVE2).replace("y: 1GiB", "y: 6GiB"))
    site.edit("y: 1GiB", f"y: {typo}"), site.edit("y: 6GiB", "y: 7GiB")

    site.qlop("apply", 3)

    assert {one.config["memory"] for one in site.guests()} == {"1024", "7168"}


def test_undo_waits_until_the_previous_guest_can_start(tmp_path):
    site = Clinic(tmp_path)
    site.wait(DAY_S), site.qlop(SWAP)
    site.do("guest 10000 set ide0=local:iso/gone.iso,media=cdrom")

    held = site.qlop(UNDO, None)
    assert [one.is_running for one in site.guests()] == [False, True]
    assert "gone.iso" in held

    site.do("guest 10000 unset ide0"), site.qlop("apply", None)
    assert [one.is_running for one in site.guests()] == [True, False]


def test_swap_does_not_hide_restored_files_below_a_mount_point(tmp_path):
    disk = "storage: local-lvm, size: 4GiB"
    source = f"type: container, source: {{archive: '{ARCHIVE}'}}"
    spec = f"{{{BACKUP} {source}, memory: 1GiB, rootfs: {{{disk}}}}}"
    site = Clinic(tmp_path, f"---\n{trees.service(spec, name='db')}\n")
    site.wait(DAY_S)
    site.edit("rootfs:", f"mountPoints: [{{path: /var/lib/mysql, {disk}}}], rootfs:")

    site.qlop(SWAP)

    assert "hides all files" in site.qlop("apply", 3)
    assert [(one.vmid, "mp0" in one.config) for one in site.guests() if one.is_running] == [
        (10001, False)
    ]
