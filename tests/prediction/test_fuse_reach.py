"""If no second plan is made for the approvals, that plan would have tripped no fuse."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from qlop.cycle.planner import planner
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.site_policy import Fuse
from qlop.prediction.fuse_reach import may_trip
from tests.laws.support.busy_worlds import busy_worlds
from tests.laws.support.reach import CaseCounter, requires_cases
from tests.laws.support.world import limit_of, run
from tests.prediction.test_foresight import approvals, plan_with, with_fuse
from tests.strategies.worlds import healthy_worlds

ASKS = ChangePolicy(reboot=ChangeMode.ASK, downtime=ChangeMode.ASK)
COUNTER = CaseCounter()


def waiting_for_approvals(world):
    """Return the input after all work that needs no approval."""
    guests = world.desired.guests
    asking = {name: replace(want, change_policy=ASKS) for name, want in guests.items()}
    world = replace(world, desired=replace(world.desired, guests=asking))
    *_, last = run(world, at_most=limit_of(world))
    return last.world.source


@requires_cases(COUNTER, saved=10)
@given(st.one_of(healthy_worlds(), busy_worlds()))
def test_approvals_trip_no_fuse_at_the_lowest_limit_that_saves_the_plan(world):
    COUNTER.note("drawn")
    source = waiting_for_approvals(world)
    plan = planner.plan(source)
    limited = (with_fuse(source, Fuse(guests=limit, share=0)) for limit in range(40))
    source = next((one for one in limited if not may_trip(one, plan)), None)
    if source is None or not plan.awaiting_approval or may_trip(source, planner.plan(source)):
        return
    COUNTER.note("saved")

    assert plan_with(source, *approvals(source)).fuses == ()
