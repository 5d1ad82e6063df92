"""``qlop maintain`` is killed before and after each change, and the same command continues."""

import asyncio
from collections import Counter
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.features.drain.run import maintain
from qlop.features.drain.run.maintenance_file import Stage
from tests.scenarios import stage, story
from tests.scenarios.maintained_site import SimSite

NODES = ["pve1", "pve2"]
"""Only pve1 has a guest."""


class Killed(BaseException):
    """The process has ended."""


class Deadly:
    """A site and a file that kill the command the first time it reaches each point."""

    def __init__(self, site):
        self.site, self.file = site, site.maintenance().file
        self.read, self.view, self.resumed = site.read, site.view, self.file.resumed
        self.ceph = site.ceph
        self.points, self.sent, self.jobs = set(), Counter(), {}

    def point(self, *name):
        if name not in self.points:
            self.points.add(name)
            raise Killed

    def save(self, run):
        self.point("before", len(run.done), run.stage)
        self.file.save(run)
        if run.steps:
            self.point("after", len(run.done), run.stage)

    def give(self, orders):
        name = self.file.read().steps[0].node, *((type(one), one.reason) for one in orders[:1])
        self.point("before", *name)
        self.site.give(orders)
        self.point("after", *name)

    async def run_on(self, node, command):
        """Start a command that continues on the node without its answer."""
        if command == "upgraded":
            job = self.jobs.get((node, "upgrade"))
            return "" if job is None else f"{await job}yes"
        self.point("before", node, command)
        assert all(job.done() for job in self.jobs.values()), "another command still runs"
        guests = (await self.read([]))[0].observed.guests.values()
        assert all(one.node != node or one.template for one in guests)
        self.sent[node, command] += 1
        self.jobs[node, command] = asyncio.create_task(self._slowly(node, command))
        raise Killed

    async def _slowly(self, node, command):
        await asyncio.sleep(20)
        return await self.site.run_on(node, command)

    def hand_over(self, node):
        self.point("asked", node)
        self.sent[node, "by hand"] += 1


@pytest.mark.slow  # about forty runs
@pytest.mark.parametrize(
    ("by_hand", "pause_s"),
    [
        (False, 0),
        pytest.param(False, 120, marks=pytest.mark.alternative("killed maintenance")),
        pytest.param(True, 0, marks=pytest.mark.alternative("killed maintenance")),
    ],
)
def test_killed_run_is_reported_and_continues(by_hand, pause_s, monkeypatch):
    monkeypatch.setattr(maintain, "READ_POLL", timedelta(minutes=1))
    commands = []

    class Run(stage.StoryRun):
        async def _maintain(self, _):
            site = SimSite(self._environment, lambda: self._last, self._sim, self._daemons)
            commands.append(await until_done(Deadly(site)))

    async def until_done(deadly):
        hand_over = deadly.hand_over if by_hand else None
        for _ in range(100):
            run = deadly.site.maintenance(site=deadly, file=deadly, hand_over=hand_over)
            source, _ = await deadly.read([])
            if left := deadly.file.read():
                (found,) = deadly.file.findings(source)
                assert f"node {left.steps[0].node} was interrupted" in found.title
                assert "To continue: `qlop maintain pve1 pve2`" in found.hint
            else:
                assert not source.orders.drains
            try:
                await run.carry_out(await run.planned(NODES, source, "qlop maintain pve1 pve2"))
            except Killed:
                await asyncio.sleep(pause_s)
            else:
                assert not [*deadly.file.findings((await deadly.read([]))[0])]
                return deadly
        raise AssertionError("the run does not end")

    told = story.read("maintenance-stops")
    expect = replace(told.expect, sent={"*/migrate": 2, "*": 2})
    played = stage.play(replace(told, script=told.script[:1], expect=expect), run=Run)

    assert played.broken == ()
    assert "10000 web: qemu on pve1, runs" in played.transcript
    (deadly,) = commands
    stages = {*Stage} - ({Stage.REBOOT} if by_hand else set())
    assert {("after", done, one) for done in (0, 1) for one in stages} <= deadly.points
    if by_hand:  # The answer is asked for again if the command dies before it has saved it.
        assert deadly.sent == {(node, "by hand"): 2 for node in NODES}
    else:
        assert deadly.sent == {(node, one): 1 for node in NODES for one in ("upgrade", "reboot")}
