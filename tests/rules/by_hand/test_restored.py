"""A restore keeps the values of an open change, and qlop asks again."""

import pytest

from tests.laws.recovery.clinic import BACKUP, RESTORE, SWAP, Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster


def in_use(site: Clinic) -> tuple[str, bool, bool]:
    (config,) = (one.config for one in site.guests() if one.is_running)
    return config["memory"], "firewall=1" in config["net0"], "net1" in config


@pytest.mark.parametrize("command", [RESTORE, SWAP])
@pytest.mark.parametrize("is_in_backup", [True, False])
def test_restored_guest_has_the_changes_until_an_approval(tmp_path, command, is_in_backup):
    site = Clinic(tmp_path, vm(more=BACKUP + "changes: {byHand: ask},"))
    site.edit("bridge: vmbr0", "bridge: vmbr0, firewall: false")
    site.qlop("apply")
    site.days("monday")
    old = site.world.guests[10000]
    nic = f"{old.config['net0']},firewall=1"
    site.configure(10000, memory="2048", net0=nic, net1="virtio,bridge=vmbr0")
    site.call("POST", f"/nodes/{old.node}/qemu/10000/status/reboot")
    site.qlop("apply", 3)
    site.days(*["tuesday"] * is_in_backup)
    if command == RESTORE:
        site.do("guest 10000 destroy")
        site.qlop("apply", 3), site.qlop("apply", 3)

    site.qlop(command, None), site.qlop("apply", 3)

    assert in_use(site) == ("2048", True, True)
    status = site.qlop("status", None)
    assert "memory 1GiB -> 2GiB" in status
    site.follow(status, "undo db", ""), site.qlop("apply", None)
    assert in_use(site) == ("1024", False, False)
