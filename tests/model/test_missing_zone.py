"""Without ``policy.timezone``, older schedules go on in UTC, and new ones wait."""

from dataclasses import replace
from datetime import time

import pytest

from qlop.model.desired.site_policy import Policy
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import GuestsSeen, History
from qlop.model.ids import NodeName
from qlop.model.plan import missing_zone
from qlop.model.plan.plan import PlanInput
from qlop.model.times import zones
from qlop.model.times.windows import CalendarWindow
from tests import builders as b

JAKARTA = "Asia/Jakarta"
NIGHT = CalendarWindow(
    name="night", weekdays=frozenset({5}), start=time(22), end=time(4), zone="UTC"
)
LATER = replace(NIGHT, start=time(23))
OLD_SITE = History(has_seen_guests=True)


def site(*of_nodes: str, history: History = OLD_SITE, has_timezone: bool = False) -> PlanInput:
    found = {NodeName(f"pve{number}"): zone for number, zone in enumerate(of_nodes)}
    policy = Policy(windows=(NIGHT,), has_timezone=has_timezone)
    return b.plan_input(b.desired(policy=policy), replace(b.observed(), node_zones=found), history)


def after_upgrade() -> History:
    return fold([missing_zone.noted(site(JAKARTA), None)])


@pytest.mark.parametrize(
    ("of_nodes", "zone"),
    [
        (("Etc/UTC",), "UTC"),
        (("Etc/UTC", "Etc/UTC", JAKARTA), JAKARTA),
        (("Europe/London",), "Europe/London"),
        (("Asia/Tokyo", JAKARTA, "Asia/Tokyo"), "Asia/Tokyo"),
        (("Mars/Base",), ""),
    ],
)
def test_zone_of_the_nodes(of_nodes: tuple[str, ...], zone: str) -> None:
    assert zones.of_nodes(site(*of_nodes).observed.node_zones, b.NOW) == zone


@pytest.mark.parametrize(
    ("window", "waits"),
    [
        pytest.param(NIGHT, False, id="as-before"),
        pytest.param(replace(NIGHT, name="late"), False, id="renamed"),
        pytest.param(LATER, True, id="changed"),
        pytest.param(replace(LATER, has_own_zone=True), False, id="with-its-own-zone"),
    ],
)
def test_only_new_times_wait(window: CalendarWindow, *, waits: bool) -> None:
    assert missing_zone.window_waits(site(JAKARTA, history=after_upgrade()), window) is waits


def test_old_schedules_are_recorded_once() -> None:
    assert not missing_zone.window_waits(site(JAKARTA), NIGHT)
    assert missing_zone.noted(site(JAKARTA, history=after_upgrade()), None) is None


def test_new_site_has_no_old_schedules() -> None:
    inputs, seen = site(JAKARTA, history=History()), GuestsSeen(at=b.NOW)

    assert missing_zone.window_waits(inputs, NIGHT)
    assert missing_zone.noted(inputs, None) is None
    assert missing_zone.noted(inputs, seen) == replace(seen, utc_schedules=())


def test_new_window_waits_while_no_node_has_answered() -> None:
    held = missing_zone.hold_of(site(history=after_upgrade()), [LATER], "Updates need a window")

    assert held is not None
    assert "could not be read" in held.message


@pytest.mark.parametrize("inputs", [site("Etc/UTC"), site(JAKARTA, has_timezone=True)])
def test_site_with_a_clear_zone_is_not_asked(inputs: PlanInput) -> None:
    assert not missing_zone.window_waits(replace(inputs, history=after_upgrade()), LATER)
    assert [*missing_zone.findings(inputs)] == []
    assert missing_zone.noted(inputs, None) is None
