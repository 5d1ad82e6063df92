"""Other guests delay a healing step only if they may be the cause of the failure."""

from dataclasses import replace

import pytest

from qlop.model.guest.guest import Power
from qlop.model.ids import ServiceName
from qlop.model.verdict import Hold
from tests.features.healing.plan.site import Site
from tests.features.healing.plan.test_heal_guests import WEB, planning
from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step

HANGS = (500, "sim", "guest 10000 hang-app")


@pytest.mark.slow  # plays stories
@pytest.mark.parametrize(
    "steps",
    [
        pytest.param(
            [
                (200, "order", "suspend web-3 3h"),
                (210, "sim", "guest 10002 set memory=4096"),
                HANGS,
            ],
            id="suspended",
        ),
        pytest.param(
            [
                (200, "replace", {"web.yaml": ["memory: 2GiB", "memory: 3GiB"]}),
                (260, "order", "approve web-1 1h"),
                HANGS,
                (583, "order", "approve web-2 24h"),
            ],
            id="waits-for-the-unhealthy-guest",
        ),
    ],
)
def test_held_change_of_another_replica_does_not_prevent_healing(steps):
    base = story.read("healing-needs-a-fresh-failure")
    steps = [(1, "replace", {"web.yaml": ["replicas: 1", "replicas: 3"]}), *steps]
    script = tuple(Step(at=at, verb=verb, what=what) for at, verb, what in steps)
    played = stage.play(replace(base, script=script, until=1500, expect=Expectation()))

    assert not played.broken
    assert played.last.source.history.healing["web", 1].recovered_at is not None


@pytest.mark.parametrize("power", [Power.RUNNING, Power.STOPPED])
def test_stopped_dependency_delays_healing_although_it_has_no_checks(power):
    class WithoutChecks(Site):
        def desired(self):
            found = super().desired()
            db = replace(found.services[ServiceName("db")], checks=())
            return replace(found, services={**found.services, db.name: db})

    site = WithoutChecks(depends_on={"web": "db"})
    del site.health["db"]
    site.changed["db"] = replace(site.guest("db"), power=power)

    expected = ("restart-unit",) if power is Power.RUNNING else Hold.HEALING
    assert planning.answer(site.plan(), WEB) == expected
