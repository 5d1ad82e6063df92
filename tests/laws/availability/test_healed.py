"""Healed with proof: a guest is restarted only if it is unhealthy, and the cause is not shared."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import timedelta

from hypothesis import given
from hypothesis import strategies as st

from qlop.model.action.action import ResetGuest, RestartGuest, RestartUnit
from qlop.model.features.healing import HealingMode
from qlop.model.guest.health import Condition, Health
from qlop.model.history.records import JournalRecord
from qlop.model.ids import GuestName
from qlop.model.plan.plan import Plan
from tests import builders as b
from tests.features.healing.plan.site import RESET, RESTART, UNIT, VMIDS, Site, health, rule
from tests.features.healing.plan.test_heal_guests import taken
from tests.laws.support.reach import MORE_EXAMPLES, CaseCounter, requires_cases

MINUTES = st.integers(0, 200)
MODES = st.sampled_from([HealingMode.ACT, HealingMode.ACT, HealingMode.OBSERVE])
STEPS = st.sampled_from([(RESET,), (RESET,), (UNIT,), (RESTART,), (UNIT, RESTART, RESET)])


@dataclass(frozen=True, slots=True)
class Case:
    """A site, and the data that the law uses."""

    site: Site
    modes: Mapping[str, HealingMode]
    minutes_since_steps: tuple[int, ...]
    """How long ago the web guest had its last steps."""

    def unhealthy(self) -> set[str]:
        """Return the guests that are not known to be healthy."""
        return {
            name
            for name, found in self.site.health.items()
            if found.condition is not Condition.HEALTHY
        }


@st.composite
def healths(draw: st.DrawFn) -> Health:
    conditions = [Condition.HEALTHY, Condition.HEALTHY, Condition.HEALTHY, *Condition]
    return health(draw(st.sampled_from(conditions)), timedelta(minutes=draw(MINUTES)))


@st.composite
def cases(draw: st.DrawFn) -> Case:
    names = sorted(VMIDS)
    modes = {name: draw(MODES) for name in names}
    site = Site(
        rules={name: (rule(*draw(STEPS), mode=modes[name]),) for name in names},
        health={name: draw(healths()) for name in names},
        silent_s=draw(st.sampled_from([None, 119, 120, 999])),
    )
    if draw(st.booleans()):  # Only the web guest fails, so it may be healed.
        site.health = {name: health(Condition.HEALTHY) for name in names}
        site.health["web"] = health(Condition.UNHEALTHY, timedelta(minutes=2))
        modes["web"] = HealingMode.ACT
        site.rules = {**site.rules, "web": (rule(*draw(STEPS), mode=HealingMode.ACT),)}
    if draw(st.integers(0, 4)) == 0:
        site.changed["web"] = replace(site.guest("web"), ha_state="started")
    count = draw(st.sampled_from([0, 0, 1, 2, 4]))
    ago = tuple(sorted(draw(st.lists(MINUTES, min_size=count, max_size=count)), reverse=True))
    records: list[JournalRecord] = []
    for minutes in ago:
        records += taken(draw(st.sampled_from([UNIT, RESTART, RESET])).text(), minutes)
    site.records = records
    return Case(site, modes, ago)


def healed(plan: Plan) -> list[GuestName]:
    return [
        planned.action.subject
        for planned in plan.on_guests
        if isinstance(planned.action, RestartUnit | RestartGuest | ResetGuest)
    ]


COUNTER = CaseCounter()


@requires_cases(COUNTER, healed=6)
@given(cases())
@MORE_EXAMPLES
def test_guest_is_healed_only_with_proof(case: Case) -> None:
    COUNTER.note("drawn")
    plan = case.site.plan()
    found = healed(plan)
    unhealthy = case.unhealthy()

    assert len(found) <= 1
    for name in found:
        COUNTER.note("healed")
        assert case.site.health[name].condition is Condition.UNHEALTHY
        assert case.modes[name] is HealingMode.ACT
        assert len(unhealthy) == 1 or 2 * len(unhealthy) < len(VMIDS)
        if name == "web":
            assert "web" not in case.site.changed, "PVE HA controls it"
            assert sum(minutes < 60 for minutes in case.minutes_since_steps) < 3
    for planned in plan.on_guests:
        if isinstance(planned.action, ResetGuest):
            assert (case.site.silent_s or 0) >= 120
            assert planned.action.vmid == b.WEB_VMID


@given(st.none() | st.integers(0, 300))
def test_vm_that_may_be_working_is_never_reset(silent_s: int | None) -> None:
    plan = Site(rules={"web": (rule(RESET),)}, silent_s=silent_s).plan()

    assert bool(healed(plan)) is (silent_s is not None and silent_s >= 120)
