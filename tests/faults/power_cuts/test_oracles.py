"""Each oracle of the power cuts fails on a site that deserves it."""

import pytest

from pvesim.guests import power
from tests.faults.power_cuts import oracles, run
from tests.faults.power_cuts.cuts import Cut

pytestmark = pytest.mark.slow


def failures(sabotage, *before, down_s=200):
    """Return what the oracles find if ``sabotage`` happens just before the cut."""

    class Sabotaged(run.PowerCuts):
        async def happen(self, event):
            if event == "sabotage":
                await sabotage(self, oracles.running(self.world, ("db", 1))[0])
            await super().happen(event)

    cut = Cut("db", down_s, (*before, ("sabotage", 0)))
    return run.play([cut], run=Sabotaged).failures


def test_guest_on_a_node_without_its_disk_is_found():
    async def remove_copies(site, guest):
        for key, volume in list(site.world.volumes.items()):
            if volume.vmid == guest.vmid and volume.node != guest.node:
                del site.world.volumes[key]

    assert failures(remove_copies)[0].startswith("without its data")


def test_guest_on_two_nodes_is_found():
    async def leave_a_process(site, guest):
        site.world.left_running["elsewhere", guest.kind, guest.vmid] = guest.run

    assert "on two nodes" in failures(leave_a_process)[0]


def test_replaced_guest_that_runs_is_found():
    async def start_replaced(site, guest):
        (old,) = (one for one in oracles.guests_of(site.world, ("db", 1)) if one is not guest)
        power.launch(site.world, old)
        await site.wait(1)

    assert failures(start_replaced, ("swap", 500))[0].startswith("running twice: ('db', 1)")


@pytest.mark.parametrize("is_muted", [True, False])
def test_large_loss_is_found_only_without_a_notification(is_muted):
    async def mute(site, _):
        site.world.storages["tank"].fill_bytes.clear()
        if is_muted:
            site.outbox.reported.clear()

    found = failures(mute, ("full pve1", 0), ("full pve2", 0), ("full pve3", 400))

    assert any(one.startswith("silent loss") for one in found) == is_muted, found


def test_promise_that_nobody_mends_is_found(monkeypatch):
    async def remove_jobs(site, _):
        await site.happen("kill for good")
        site.world.replications.clear()

    monkeypatch.setattr(run, "MENDED_S", 400)

    assert "has no fresh copy" in failures(remove_jobs)[0]


def test_guest_that_stays_down_is_found():
    class WithoutManager(run.PowerCuts):
        async def happen(self, event):
            self.world.ha.lock_ends_at.update(
                dict.fromkeys(self.world.nodes, self.world.now + 900)
            )
            await super().happen(event)

    found = run.play([Cut("db", 320, (("wait", 0),))], run=WithoutManager).failures

    assert "stays down: ('db', 1)" in found
