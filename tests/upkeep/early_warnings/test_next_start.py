"""A running guest that could not start again is reported until it could."""

import asyncio
from datetime import timedelta

import pytest

from pvesim.accidents import commands
from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.observer.observer import Observer
from qlop.model.messages.remedy import commands_in
from qlop.model.plan.questions import Questions
from qlop.rules.disk_moves import question
from qlop.rules.disk_moves.wanted import Move
from qlop.upkeep.early_warnings import next_start
from qlop.watch.risks.plan.report import without_manifests
from tests import builders as b
from tests.upkeep.early_warnings.site import USER, Site

DISABLE = "pvesm set old --disable 1"
WANTED = WantedReads(cluster="", snapshots_of=frozenset(), questions=Questions(node_limits=True))


class Watched(Site):
    def __init__(self, nodes=3):
        super().__init__(nodes)
        self.observer, self.check = Observer(self.api, self.clock), next_start.NextStartCheck()

    async def warnings(self, after_s=30):
        await asyncio.sleep(after_s)
        self.observed = await self.observer.observe(WANTED)
        return self.check.current(without_manifests(self.observed, self.clock.now(), timedelta()))

    async def restarts(self):
        await self.root("qm shutdown 100", "qm start 100")
        return self.cluster.world.guests[100].is_running


async def test_disabled_storage_is_reported_until_the_guest_can_start():
    site = Watched()
    assert await site.warnings() == ()
    await site.root(DISABLE)

    (found,) = await site.warnings()

    assert found.title.endswith("node pve1 has no active storage old")
    assert found.storage == "old"
    assert found.detail.startswith("web (100) would stay down")
    assert not await site.restarts()
    assert await site.warnings() == (found,)
    await site.follow(found.hint)
    await site.root(DISABLE)
    assert await site.warnings() == ()
    assert await site.restarts()


async def test_question_for_another_storage_moves_the_cloud_init_drive_too():
    site = Watched()
    await site.root("qm disk move 100 scsi0 old --delete 1")
    await site.warnings()
    guest = site.observed.guests[100]
    move = Move(disk=guest.config.value.disks["scsi0"], target="ssd")

    for hint in question.hints(b.desired_guest(), guest, [move]):
        if commands_in(hint):
            await site.follow(hint)
    await site.root("qm disk move 100 scsi0 ssd --delete 1", DISABLE)

    assert await site.restarts()


@pytest.mark.parametrize("nodes", [1, 3])
async def test_deleted_cd_is_reported_also_while_its_node_is_down(nodes):
    site = Watched(nodes)
    await site.root("pvesm free local:iso/tools.iso")

    (found,) = await site.warnings()

    assert found.title.endswith("lacks the volume local:iso/tools.iso")
    commands.do(site.cluster, "node pve1 down", site.clock.now().timestamp())
    assert await site.warnings(1000) == (found,)


async def test_storage_that_the_token_does_not_see_is_not_missing():
    site = Watched()
    await site.root(f"pveum acl modify /storage/old --users {USER} --roles PVEPoolUser")

    assert await site.warnings() == ()
    assert ("old", "pve1") not in site.observed.storages


async def test_idle_cycle_judges_no_guest(monkeypatch):
    site = Watched()
    await site.root(DISABLE)
    found = await site.warnings()
    monkeypatch.delattr(next_start, "Capacity")

    assert await site.warnings() is found
    assert await site.warnings(1000) is found
