"""The demo's dashboard on a terminal, and its lines elsewhere."""

import io
import json
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from rich.console import Console
from rich.live import Live

from qlop.adapters.settings.values import Address
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.demo import demo_end, demo_view
from qlop.cli.demo.demo_setup import DemoSetup
from qlop.cli.demo.demo_story import Story
from qlop.cli.demo.demo_view import Dashboard, DemoStatus, EventLines
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition, Health
from qlop.model.status.event import EventKind
from qlop.model.status.needs import Need
from qlop.model.text.json_value import Plain
from qlop.model.text.line import plain
from qlop.model.verdict import Act, Converged
from qlop.reporting.render import event
from qlop.reporting.render.status import status
from tests.reporting.render import worlds


@pytest.fixture
def setup(tmp_path: Path) -> DemoSetup:
    (tmp_path / "daemon.log").write_text("\n".join(f"line {number}" for number in range(20)))
    daemon = subprocess.Popen(["true"])
    daemon.wait()
    return DemoSetup(
        home=tmp_path,
        manifests=tmp_path / "desired-state",
        socket=Path("/run/qlop-demo/qlop.sock"),
        listen=Address(host="127.0.0.1", port=9650),
        daemon=daemon,
        log=tmp_path / "daemon.log",
    )


def reply(document: Plain) -> DaemonReply:
    lines = status.status_lines(
        worlds.STATUS, now=worlds.NOW, stale_after=worlds.DESIRED.cluster.interval
    )
    return DaemonReply(document=json.loads(json.dumps(document)), lines=tuple(lines))


def demo_status() -> DemoStatus:
    found = demo_view.parse_status(reply(status.status_document(worlds.STATUS)))
    assert found is not None
    return found


def test_status_has_a_headline_and_a_running_guest() -> None:
    found = demo_status()

    assert found.headline == "1/4 guests match their manifests"
    assert not found.is_converged
    assert found.is_acting
    assert found.running_vmid == 10002


def test_last_lines_name_only_what_is_not_finished() -> None:
    failed = {"guest": "db", "result": "failed", "message": "the copy does not start"}

    shown = plain(demo_end.closing_lines(demo_status().document, [failed]))

    assert shown.splitlines() == [
        "",
        "Running VMs and containers: 3 of 4.",
        "The restore test of db did not pass: the copy does not start",
        "apm is not finished: no node has 24GiB of memory left; not creating it",
        "  lower spec.memory, or add a node",
        "db is not finished: qlop is still changing it.",
        "web-1 is not finished: x",
        "To look around and simulate failures, start the demo without --once.",
    ]


@pytest.mark.parametrize("name", ["debian@v1", "db@restore-test", "db@test-copy"])
@pytest.mark.parametrize("verdict", [Act(actions=()), Converged()])
def test_temporary_vm_is_not_counted_and_not_offered_for_accidents(name, verdict) -> None:
    build = replace(worlds.STATUS.subjects[2], name=name, vmid=10000, verdict=verdict)
    building = replace(worlds.STATUS, subjects=(build, *worlds.STATUS.subjects))

    found = demo_view.parse_status(reply(status.status_document(building)))

    assert found is not None
    assert (found.headline, found.running_vmid) == ("1/4 guests match their manifests", 10002)
    assert (building.ready, building.wanted) == (1, 4)


def test_stalled_cluster_is_not_converged() -> None:
    good = replace(worlds.STATUS, subjects=worlds.STATUS.subjects[2:3])
    stalled = replace(good, stalled="no quorum")

    found = [
        demo_view.parse_status(reply(status.status_document(changed)))
        for changed in (good, stalled)
    ]

    assert [shown.is_converged for shown in found if shown is not None] == [True, False]


def test_reply_without_a_status_is_none() -> None:
    assert demo_view.parse_status(reply([])) is None


def test_lines_are_written_for_events_and_a_daemon_that_stops_to_answer() -> None:
    stream = io.StringIO()
    lines = EventLines(Console(file=stream))

    lines.show(None)
    lines.event(event.event_line(worlds.EVENTS[0]))
    lines.show(demo_status())
    lines.show(None)
    lines.show(None)

    assert stream.getvalue() == (
        "07:58:45 UTC  node offline       pve2  node pve2 is offline\n"
        "The daemon does not answer.\n"
    )


def test_dashboard_shows_status_events_and_commands(setup: DemoSetup) -> None:
    console = Console(file=io.StringIO(), force_terminal=True, width=140, height=80)
    with Live(console=console, auto_refresh=False) as live:
        dashboard = Dashboard(live, setup)
        dashboard.event(event.event_line(worlds.EVENTS[0]))
        dashboard.show(demo_status())
        dashboard.show(None)

    shown = console.file.getvalue() if isinstance(console.file, io.StringIO) else ""
    for expected in (
        "1/4 guests match their manifests",
        "NEEDS YOU",
        "node pve2 is offline",
        'sim do "guest 10002 stop"',
        "The daemon does not answer.",
    ):
        assert expected in shown


def test_small_terminal_shows_all_commands(setup: DemoSetup) -> None:
    console = Console(file=io.StringIO(), force_terminal=True, width=80, height=24)
    with Live(console=console, auto_refresh=False) as live:
        dashboard = Dashboard(live, setup)
        for _ in range(20):
            dashboard.event(event.event_line(worlds.EVENTS[0]))
        dashboard.show(demo_status())
        rows = console.render_lines(live.renderable)

    assert len(rows) <= 24
    assert any("Ctrl-C" in segment.text for row in rows for segment in row)


def test_output_begins_with_the_paths_and_addresses(setup: DemoSetup) -> None:
    console = Console(file=io.StringIO())
    with demo_view.view_for(console, setup):
        pass

    shown = console.file.getvalue() if isinstance(console.file, io.StringIO) else ""
    assert f"manifests: {setup.manifests}" in shown
    assert "http://127.0.0.1:9650/" in shown


def test_log_end_has_the_last_twelve_lines(setup: DemoSetup) -> None:
    assert setup.log_end().splitlines()[-1] == "line 19"
    assert len(setup.log_end().splitlines()) == 12


def test_event_key_identifies_an_event() -> None:
    document = event.event_document(worlds.EVENTS[0])

    assert demo_view.event_key(document) == (
        "2026-03-01T07:58:45.000Z/node-lost/pve2/node pve2 is offline"
    )
    assert demo_view.event_key("x") == "x"


def test_story_tells_of_a_guest_that_goes_down_without_an_action_of_qlop() -> None:
    up = replace(worlds.STATUS.subjects[2], is_in_service=True, health=None)
    off, story = replace(up, power=Power.STOPPED), Story()
    calm = replace(worlds.STATUS, objects=(), quorate=True, reconciled_at=worlds.STATUS.at)

    told = [
        plain(story.news(status.status_document(replace(calm, subjects=(one,)))))
        for one in (up, up, off, off, up)
    ]

    titles = [re.split("  +", one)[1] if one else "" for one in told]
    assert titles == ["ready", "", "down", "", "ready again"]


@pytest.mark.parametrize(("need", "is_told"), [(Need.PERSON, True), (Need.WAITS, False)])
def test_story_of_the_build_has_only_the_holds_that_need_a_person(need, is_told) -> None:
    held = replace(worlds.EVENTS[0], kind=EventKind.SUBJECT_HELD, subject="web", need=need)

    assert Story().tells(event.event_document(held)) is is_told
    assert Story(is_built=True).tells(event.event_document(held))


def test_story_awaits_a_guest_that_matches_before_its_health_checks_pass() -> None:
    story = Story()
    for condition, count in ((Condition.UNKNOWN, 1), (Condition.HEALTHY, 0)):
        health = Health(condition=condition, since=worlds.STATUS.at)
        guest = replace(worlds.STATUS.subjects[2], health=health)

        story.news(status.status_document(replace(worlds.STATUS, objects=(), subjects=(guest,))))

        assert len(story.awaited) == count
