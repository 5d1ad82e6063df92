"""The example site is built without idle waits, in the simulated time of the demo's cluster."""

import asyncio
import re
from dataclasses import replace

import pytest
from typing_extensions import override

from qlop.cli.demo import demo_cluster
from tests.scenarios import stage, story
from tests.virtual_time import now_s


class Administrator(stage.StoryRun):
    """Approves each request at once, and notes when everything matches."""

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

    @override
    async def _check_no_changes(self) -> None:
        """The story whole-example-site checks this."""


@pytest.mark.slow  # a template, and thirteen guests with their files and firewall rules
def test_example_site_needs_less_time_than_one_interval_of_its_cycles() -> None:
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
