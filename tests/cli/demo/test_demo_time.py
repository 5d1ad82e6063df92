"""The example site is built without idle waits, in simulated time, and the demo's story is short."""

import asyncio
import re
from dataclasses import replace
from typing import override

import pytest

from qlop.cli.demo import demo_cluster
from qlop.cli.demo.demo_story import Story
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.status.event import Event
from qlop.model.status.status import Status
from qlop.model.text.line import plain
from qlop.reporting.render.event import event_document, event_line
from qlop.reporting.render.status.status import status_document
from tests.scenarios import stage, story
from tests.scenarios.daemon_run import DaemonRun
from tests.virtual_time import now_s

OWN_LINES = 20
"""What the command adds to the story: the commands to try, its own orders, and its result."""


class Reader:
    """Reads the story, as the demo gets it from the daemon."""

    def __init__(self) -> None:
        self.story, self.lines = Story(), list[str]()

    def event(self, found: Event) -> None:
        if self.story.tells(event_document(found)):
            self.lines += plain([event_line(found)]).splitlines()

    def status(self, found: Status) -> None:
        self.lines += plain(self.story.news(status_document(found))).splitlines()


class Administrator(stage.StoryRun):
    """Approves each request at once, and notes when everything matches. Then stops a guest."""

    reader: Reader

    @override
    def _note_cycle(self, result: CycleResult) -> None:
        super()._note_cycle(result)
        self.reader.status(result.status)

    @override
    async def _wait_for_end(self) -> None:
        approved = set()
        while self._last is None or not all(one.is_ready for one in self._last.status.everything):
            assert now_s() < 300, self._script.text()
            for ask in self._last.plan.awaiting_approval if self._last and self._last.plan else ():
                if ask.id not in approved:
                    approved.add(ask.id)
                    await asyncio.sleep(1)  # Orders of the same second would have the same id.
                    await self._order(f"approve {ask.action.subject} 1h")
            await asyncio.sleep(0.1)
        await self._note("everything matches")
        self.reader.story.is_built = True
        self.reader.lines.append("built")
        await self._sim(f"guest {self._last.status.guest_named('spk').vmid} stop")
        await asyncio.sleep(20)

    @override
    async def _check_no_changes(self) -> None:
        """The story whole-example-site checks this."""


@pytest.mark.slow  # a template, and thirteen guests with their files and firewall rules
def test_example_site_needs_less_time_than_one_interval_and_80_lines(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    reader, note = Reader(), DaemonRun._note_event  # noqa: SLF001 - stories have no other listener
    monkeypatch.setattr(Administrator, "reader", reader, raising=False)
    monkeypatch.setattr(
        DaemonRun, "_note_event", lambda run, one: (note(run, one), reader.event(one))
    )
    site = story.read("whole-example-site")
    assert "interval: 30s" in site.manifests["cluster.yaml"]
    spec = replace(site.spec, timing=demo_cluster.spec_for(story.EXAMPLE).timing)

    played = stage.play(
        replace(site, spec=spec, script=site.script[:1], transcript="whole"), run=Administrator
    )

    (ended_s,) = re.findall(r"(\S+) +> note +everything matches", played.transcript)
    writes = re.findall(r"action-started: write (.+?) in (\S+)", played.transcript)
    assert not played.broken
    assert float(ended_s) < 30, played.transcript
    assert [what for what, guest in writes if guest == "vpn"] == ["8 files"]
    assert [what for what, guest in writes if guest == "lb-2"] == [
        "12 files",
        "/etc/haproxy/haproxy.cfg",
        "2 files",
    ]
    built, accident = (part.splitlines() for part in "\n".join(reader.lines).split("\nbuilt\n"))
    assert len(built) + OWN_LINES <= 80, built
    ready = [one.split()[3] for one in built if "  ready  " in one and "/" not in one]
    assert len(ready) == len({*ready}) == 13
    assert sum("  approval needed  " in one for one in built) == 5
    assert [re.split("  +", one)[1:3] for one in accident] == [
        ["differs", "spk"],
        ["started", "spk"],
        ["ready again", "spk"],
    ], accident
