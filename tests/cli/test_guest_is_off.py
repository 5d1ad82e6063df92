"""No command ends between the shutdown and the start of a guest."""

import pytest

from pvesim.accidents import commands
from qlop.features.drain.plan.awaited_starts import START_S, Starts
from qlop.model.features.drain import DrainState, GuestMove, MoveState, NodeDrain
from qlop.model.guest.guest import MigrationMode
from qlop.model.verdict import Hold
from tests.laws.recovery.clinic import SWAP, UNDO, Clinic


@pytest.mark.slow  # runs commands on a simulated cluster
def test_swap_and_undo_outlast_a_loss_of_the_quorum_after_the_shutdown(tmp_path):
    site = Clinic(tmp_path)
    site.days("saved")
    site.write("newer")
    handle, lost_at = site.cluster.handle, []

    def handle_with_accident(request, now):
        if not lost_at and not site.in_use():
            lost_at.append(now)
            commands.do(site.cluster, "quorum lose", now)
        elif lost_at and now > lost_at[0] + 200:
            commands.do(site.cluster, "quorum restore", now)
        return handle(request, now)

    site.cluster.handle = handle_with_accident
    for command, data in ((SWAP, "saved"), (UNDO, "newer")):
        site.qlop(command)

        assert site.in_use() == [data]
        assert lost_at.pop()


def test_drain_waits_for_the_start_of_a_moved_guest_unless_a_person_must_act():
    starts = Starts({"db"})

    def is_awaited(power, state=None, hold=None, now=0.0):
        move = GuestMove(
            name="db",
            vmid=100,
            is_managed=True,
            state=state,
            mode=MigrationMode.RESTART,
            hold=hold,
        )
        drain = NodeDrain(node="pve1", state=DrainState.DRAINING, guests=(move,) if state else ())
        return starts.is_awaited({"db"} if power == "stopped" else set(), drain, now)

    assert is_awaited("stopped", MoveState.MOVING)
    assert is_awaited("stopped", MoveState.BLOCKED, Hold.CONFIG_UNREAD)
    assert is_awaited("stopped")
    assert not is_awaited("running")
    assert not is_awaited("stopped", now=START_S)
    assert not is_awaited("stopped", MoveState.BLOCKED, Hold.APPROVAL)
