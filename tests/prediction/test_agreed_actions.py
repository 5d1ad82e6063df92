"""A plan file covers a later action that does the same or less."""

from dataclasses import replace

import pytest

from qlop.model.action.action import ConfigureGuest, GuestAction, RebootGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, NodeName, VmId
from qlop.model.plan.plan import PlannedAction
from qlop.prediction.agreed_actions import agreed_action
from qlop.reporting.render.plan import action_document
from tests.reporting.render import worlds

WRITE = ConfigureGuest(
    subject=GuestName("web-1"),
    vmid=VmId(10001),
    kind=GuestKind.VM,
    node=NodeName("pve1"),
    digest="one",
    set={
        "memory": "4096",
        "net0": "virtio=02:00:00:00:00:01,bridge=vmbr0",
        "scsi0": "nas:vm-10001-disk-scsi0,discard=on",
    },
    delete=("balloon", "hookscript"),
)
REBOOT = RebootGuest(
    subject=GuestName("web-1"),
    vmid=VmId(10001),
    kind=GuestKind.VM,
    node=NodeName("pve1"),
    grace_s=180,
    applies=("cores=4", "memory=4096"),
)


def planned(action: GuestAction, impact: Impact = Impact.REBOOT) -> PlannedAction:
    return replace(worlds.CONFIGURE, action=action, impact=impact)


@pytest.mark.parametrize(
    ("agreed", "now", "expected"),
    [
        pytest.param(WRITE, planned(WRITE), True, id="same-action"),
        pytest.param(WRITE, planned(replace(WRITE, digest="two")), True, id="newer-configuration"),
        pytest.param(WRITE, planned(WRITE, Impact.HOT), True, id="lower-impact"),
        pytest.param(WRITE, planned(WRITE, Impact.DOWNTIME), False, id="higher-impact"),
        pytest.param(
            WRITE,
            planned(replace(WRITE, set={"memory": "4096"}, delete=())),
            True,
            id="fewer-options",
        ),
        pytest.param(
            WRITE,
            planned(replace(WRITE, set={**WRITE.set, "cores": "2"})),
            False,
            id="more-options",
        ),
        pytest.param(
            WRITE, planned(replace(WRITE, set={"memory": "8192"})), False, id="another-value"
        ),
        pytest.param(
            WRITE, planned(replace(WRITE, delete=("protection",))), False, id="another-deletion"
        ),
        pytest.param(
            WRITE,
            planned(
                replace(
                    WRITE,
                    set={
                        "net0": "virtio=BC:24:11:AB:CD:EF,bridge=vmbr0",
                        "scsi0": "nas:10001/vm-10001-disk-0.qcow2,discard=on",
                    },
                )
            ),
            True,
            id="names-chosen-by-PVE",
        ),
        pytest.param(
            WRITE,
            planned(replace(WRITE, set={"scsi0": "local:10001/vm-10001-disk-0.qcow2,discard=on"})),
            False,
            id="another-storage",
        ),
        pytest.param(
            WRITE, planned(replace(WRITE, node=NodeName("pve2"))), False, id="another-node"
        ),
        pytest.param(WRITE, planned(replace(WRITE, vmid=VmId(9))), False, id="another-guest"),
        pytest.param(WRITE, planned(REBOOT), False, id="another-verb"),
        pytest.param(
            REBOOT,
            planned(replace(REBOOT, applies=("cores=4",))),
            True,
            id="reboot-for-fewer-options",
        ),
        pytest.param(
            REBOOT,
            planned(replace(REBOOT, applies=("cores=8",))),
            False,
            id="reboot-for-other-options",
        ),
        pytest.param(REBOOT, planned(replace(REBOOT, grace_s=1)), False, id="another-timeout"),
    ],
)
def test_agreed_action_covers_actions_that_do_no_more(
    agreed: GuestAction,
    now: PlannedAction,
    expected: bool,  # noqa: FBT001  # a column
) -> None:
    saved = agreed_action(action_document(planned(agreed)))

    assert saved.covers(now) is expected
