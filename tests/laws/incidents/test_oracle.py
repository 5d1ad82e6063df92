"""The oracle objects to each kind of mistake, and not to a right report."""

from datetime import UTC, datetime

import pytest

from pvesim.accidents import colleague
from pvesim.lab import Lab
from tests.inherited.site import part
from tests.laws.incidents.oracle import Oracle
from tests.laws.incidents.truth import Cause, Truth

DOWN = "Guest wiki (121) is not running."
END = f"Resolved: {DOWN}"
RIGHT = {2: DOWN, 11: END}


def mistakes(messages: dict[int, str], counted_s: int = 600, red=range(1, 11)) -> set[str]:
    """Judge the messages of each minute, about a container that is off for ten minutes."""
    lab = Lab(part("wiki", "dns"))
    truth = Truth(lab.cluster.world)
    oracle = Oracle(truth)
    truth.causes["wiki"] = Cause(name="crash", within_s=240)
    lab.by_hand("guest 121 crash")
    truth.note_crash("wiki")
    for minute in range(1, 16):
        lab.later(60)
        if minute in messages:
            now = datetime.fromtimestamp(truth.world.now, UTC)
            oracle.read(f"{messages[minute]} (since {now:%F %T} UTC)", now.timestamp())
        oracle.probe([DOWN] if minute in red else [])
        if minute == 10:
            lab.by_hand("guest 121 start")
    oracle.close({"wiki": counted_s})
    return {mistake.partition(":")[0] for mistake in oracle.mistakes}


@pytest.mark.parametrize(
    ("messages", "kinds"),
    [
        (RIGHT, set()),
        ({}, {"not told"}),
        ({6: DOWN, 11: END}, {"late"}),
        ({2: DOWN}, {"not resolved"}),
        ({2: DOWN, 5: END}, {"false"}),
        (RIGHT | {3: DOWN}, {"flood"}),
        (RIGHT | {3: "Guest dns is not running."}, {"false", "not resolved"}),
        (RIGHT | {3: "Resolved: Storage nas is nearly full."}, {"false"}),
        (RIGHT | {3: "NOTE: qlop did not work for 1h."}, {"false"}),
        (RIGHT | {3: "NEEDS YOU: Something new."}, {"not understood"}),
    ],
)
def test_messages_are_judged(messages, kinds):
    assert mistakes(messages) == kinds


@pytest.mark.parametrize(
    ("task", "minute", "kinds"),
    [("", 2, set()), ("", 4, {"late"}), ("reboot", 7, set()), ("reboot", 9, {"late"})],
)
def test_failed_check_is_due_three_minutes_after_its_grace(task, minute, kinds):
    lab = Lab(part("wiki", "dns"))
    truth = Truth(lab.cluster.world, has_checks=True)
    oracle = Oracle(truth)
    truth.causes["wiki"] = Cause(name="crash-app", within_s=600, is_checked=True)
    lab.by_hand("guest 121 app down")
    if task:
        path = f"{colleague.path_of(truth.guest('wiki'))}/status/{task}"
        colleague.act(lab.cluster, "budi@pve", [colleague.Step(method="POST", path=path)])
    lab.later(minute * 60)
    now = datetime.fromtimestamp(truth.world.now, UTC)
    oracle.read(f"Guest wiki is unhealthy. (since {now:%F %T} UTC)", now.timestamp())
    lab.by_hand("guest 121 app ok")
    lab.later(60)
    oracle.open.clear()

    oracle.close({})

    assert {mistake.partition(":")[0] for mistake in oracle.mistakes} == kinds


@pytest.mark.parametrize("counted_s", [0, 400, 800])
def test_wrong_downtime_is_a_mistake(counted_s):
    assert mistakes(RIGHT, counted_s) == {"uptime"}


@pytest.mark.parametrize("red", [(), range(16)])
def test_probe_that_never_changes_is_a_mistake(red):
    assert mistakes(RIGHT, red=red) == {"probe"}
