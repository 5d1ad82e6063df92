"""A value from PVE that waits for a start causes no reboot. qlop is stopped between the commands."""

import pytest

from tests.laws.recovery.clinic import Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

FREELY = "impact: {reboot: do, disconnect: do}"
VM = "/nodes/{}/qemu/10000"


def with_kept_address(tmp_path) -> Clinic:
    manifest = vm(more=f"changes: {{byHand: ask, {FREELY}}}, cloudInit: {{}},", storage="nas")
    site = Clinic(tmp_path, manifest.replace("vmbr0}", "vmbr0, address: 10.0.0.5/24}"))
    site.configure(10000, ipconfig0="ip=10.0.0.6/24")
    site.qlop("apply", 3)
    site.edit("10.0.0.5", "10.0.0.6")
    return site


def test_kept_address_waits_for_an_approved_reboot_also_after_a_migration(tmp_path):
    site = with_kept_address(tmp_path)
    node, starts = site.world.guests[10000].node, site.starts()

    assert "10.0.0.5/24 -> 10.0.0.6/24" in site.qlop("apply", 3)
    assert site.starts() == starts

    target = "pve2" if node == "pve1" else "pve1"
    site.call("POST", f"{VM.format(node)}/migrate", target=target, online="1")
    site.wait(300)
    assert site.world.guests[10000].node == target
    site.qlop("apply", 3)

    site.qlop("approve db")
    site.qlop("apply")


def test_start_ends_the_wait_of_a_kept_address(tmp_path):
    site = with_kept_address(tmp_path)
    site.qlop("apply", 3)

    site.call("POST", f"{VM.format(site.world.guests[10000].node)}/status/reboot")
    starts = site.starts()

    site.qlop("apply")
    assert site.starts() == starts


def test_pending_value_that_the_journal_lacks_asks_until_a_person_commits_another(tmp_path):
    site = Clinic(tmp_path, vm(more=f"changes: {{byHand: keep, {FREELY}}},"))
    site.configure(10000, memory="2048")
    site.edit("memory: 1GiB", "memory: 2GiB")

    for _ in range(2):
        site.qlop("apply", 3)
        assert site.world.guests[10000].pending == {"memory": "2048"}

    site.edit("memory: 2GiB", "memory: 3GiB")
    site.qlop("apply")
    assert site.world.guests[10000].config["memory"] == "3072"
