"""A guest that does not work gets the commands that PVE accepts in its state."""

from dataclasses import replace

import pytest

from qlop.model.features.oversight import TroubledGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.trouble import Trouble
from qlop.model.status import trouble_text
from tests import builders as b

CRASHED = TroubledGuest(
    vmid=101, name="mail", kind=GuestKind.VM, node=b.PVE1, trouble=Trouble.CRASHED, since=b.NOW
)
THROUGH_HA = ["ha-manager set vm:101 --state disabled", "ha-manager set vm:101 --state started"]


def commands_of(remedy):
    return [command.text for command in remedy.commands]


@pytest.mark.parametrize(
    ("changes", "commands"),
    [
        ({}, ["qm start 101"]),
        ({"trouble": Trouble.HUNG}, ["qm reset 101"]),
        ({"trouble": Trouble.IO_ERROR}, ["qm resume 101"]),
        ({"trouble": Trouble.ASLEEP}, ["qm resume 101"]),
        ({"trouble": Trouble.PAUSED}, ["qm resume 101"]),
        ({"trouble": Trouble.HALTED}, ["qm stop 101", "qm start 101"]),
        ({"lock": "backup"}, ["qm unlock 101", "qm start 101"]),
        ({"lock": "mounted", "kind": GuestKind.CONTAINER}, ["pct unmount 101", "pct start 101"]),
        ({"ha_state": "error"}, THROUGH_HA),
        ({"ha_state": "error", "lock": "backup"}, ["qm unlock 101", *THROUGH_HA]),
    ],
)
def test_commands_fit_the_state(changes, commands):
    assert commands_of(trouble_text.remedy(replace(CRASHED, **changes))) == commands


def test_lock_of_a_running_task_is_not_removed():
    remedy = trouble_text.remedy(replace(CRASHED, lock="backup", is_busy=True))

    assert "Wait for its end" in remedy
    assert commands_of(remedy) == ["qm start 101"]


def test_vm_that_hangs_in_a_backup_is_not_reset():
    guest = replace(CRASHED, trouble=Trouble.HUNG, task="vzdump")

    assert "backup" in trouble_text.detail(guest)
    assert "task list of pve1" in trouble_text.remedy(guest)
    assert commands_of(trouble_text.remedy(guest)) == []


@pytest.mark.parametrize(
    ("is_back", "awaits_restore", "advice"),
    [
        (True, False, "`qlop failback pve1`"),
        (True, True, "`qlop failback pve1`"),
        (False, True, "Restore its backup in PVE with a new VMID"),
        (False, False, "`qlop restore --node pve1`"),
    ],
)
def test_own_disks_are_preferred_to_a_backup(is_back, awaits_restore, advice):
    remedy = trouble_text.way_to_disks(b.PVE1, is_back=is_back, awaits_restore=awaits_restore)

    assert advice in remedy
