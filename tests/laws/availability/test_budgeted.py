"""Budgeted: no plan takes down more guests of a service, node or cluster than allowed."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.model.action.action import Action, MigrateGuest, RebootGuest, ShutdownGuest
from qlop.model.action.verb import verb_of
from qlop.model.guest.guest import MigrationMode, Power
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Outcome
from qlop.model.ids import NodeName, ServiceName
from qlop.model.plan.plan import PlannedAction
from tests.laws.support.busy_worlds import Place, RunningWorld, busy_worlds
from tests.laws.support.busy_worlds import takes_down as downs
from tests.laws.support.owners import is_ours
from tests.laws.support.reach import MORE_EXAMPLES, CaseCounter, requires_cases
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.laws.support.world import config_of
from tests.strategies.worlds import World, healthy_worlds, worlds


def takes_down(planned: PlannedAction) -> bool:
    action: Action = planned.action
    if isinstance(action, MigrateGuest):
        return action.mode is MigrationMode.RESTART
    return isinstance(action, ShutdownGuest | RebootGuest) or planned.impact is Impact.DOWNTIME


def down(world: World, service: ServiceName) -> set[int]:
    """Return the replicas that should run, but are not known to run."""
    wanted = {
        guest.index
        for guest in world.desired.guests.values()
        if guest.service == service and guest.power is Power.RUNNING
    }
    return wanted - up(world, service)


def up(world: World, service: ServiceName) -> set[int]:
    found = set()
    for guest in world.observed.guests.values():
        if guest.power is Power.RUNNING and is_ours(guest, world):
            mark = config_of(guest).mark
            assert mark is not None
            if mark.service == service:
                found.add(mark.index)
    return found


def wanted_running(world: World, planned: PlannedAction) -> bool:
    want = world.desired.guests.get(planned.action.subject)
    return want is not None and want.power is Power.RUNNING


@for_all(worlds())
def test_plan_keeps_max_unavailable(world: PlannedWorld) -> None:
    plan = world.plan
    for name, service in world.desired.services.items():
        taken = {
            planned.index
            for planned in plan.on_guests
            if planned.service == name and takes_down(planned) and wanted_running(world, planned)
        }
        before = down(world, name)
        if taken - before:
            assert len(taken | before) <= service.update.max_unavailable


@for_all(healthy_worlds())
def test_budget_is_kept_at_every_step(world: PlannedWorld) -> None:
    for stage in world.stages:
        if stage.done is None or not takes_down(stage.done):
            continue
        if wanted_running(stage.world, stage.done):
            service = stage.world.desired.services[stage.done.service]
            before = down(stage.world, stage.done.service)
            if stage.done.index in before:
                continue  # It is already down, for example because it is migrated before its start.
            assert len(before | {stage.done.index}) <= service.update.max_unavailable, verb_of(
                stage.done.action
            )


COUNTER = CaseCounter()


@dataclass(slots=True)
class Away:
    """Guests that should run, but are down, unhealthy or uncertain."""

    places: dict[Place, NodeName | None]
    unhealthy: set[Place]
    """Guests in ``places`` that run, but are unhealthy."""
    starting: set[ServiceName]
    """Services with a guest of unknown health."""

    def within(self, *, service: str | None = None, node: NodeName | None = None) -> int:
        return sum(
            service in {None, place[0]} and node in {None, where}
            for place, where in self.places.items()
        )


def away(time: RunningWorld) -> Away:
    """Return the unavailable guests, from the observation and the actions in flight."""
    owned, world = time.owned(), time.world
    found = Away({}, set(), set())
    for want in world.desired.guests.values():
        place = (want.service, want.index)
        guest = owned.get(place)
        if want.power is not Power.RUNNING:
            continue
        health = world.observed.health.get(guest.vmid) if guest is not None else None
        condition = health.condition if health is not None else Condition.HEALTHY
        works = (
            guest is not None and guest.power is Power.RUNNING and want.name not in time.in_flight
        )
        if not works or condition is not Condition.HEALTHY:
            found.places[place] = guest.node if guest is not None else None
        if works and condition is Condition.UNHEALTHY:
            found.unhealthy.add(place)
        if works and condition is Condition.UNKNOWN:
            found.starting.add(want.service)
    return found


def check_taken(time: RunningWorld, taken: Sequence[PlannedAction]) -> None:
    """Check that these guests may be taken down at the same time."""
    desired, out, owned = time.world.desired, away(time), time.owned()
    budget = desired.cluster.policy.budget
    busy = {one.service for one, _ in time.in_flight.values() if at_stake(time, one)}
    unhealthy: Counter[ServiceName] = Counter()
    bound = []
    for planned in taken:
        place = (planned.service, planned.index)
        if place in out.unhealthy:
            unhealthy[planned.service] += 1
            if unhealthy[planned.service] > 1 or planned.service in busy | out.starting:
                bound.append(place)
        elif place not in out.places:
            bound.append(place)
    for place in bound:
        out.places[place] = owned[place].node
    for service in {place[0] for place in bound}:
        limit = desired.services[service].update.max_unavailable
        assert out.within(service=service) <= limit, f"of {service}"
    if bound and budget.cluster is not None:
        assert out.within() <= budget.cluster, "in the cluster"
    for node in {owned[place].node for place in bound} if budget.node is not None else ():
        assert out.within(node=node) <= (budget.node or 0), f"on {node}"
    healthy = [place for place in bound if place not in out.unhealthy]
    COUNTER.note("healthy", when=bool(healthy))
    COUNTER.note("unhealthy", when=bool(unhealthy))
    COUNTER.note("others", when=bool(healthy) and len(out.places) > len(healthy))


def takes_down_now(planned: PlannedAction) -> bool:
    return downs(planned.action)


def at_stake(time: RunningWorld, planned: PlannedAction) -> bool:
    want = time.world.desired.guests.get(planned.action.subject)
    return want is not None and want.power is Power.RUNNING and takes_down_now(planned)


@pytest.mark.slow  # draws three times as many worlds as others
@pytest.mark.timeout(120)
@requires_cases(COUNTER, healthy=2, unhealthy=1, others=1)
@given(busy_worlds())
@MORE_EXAMPLES
def test_plan_keeps_all_budgets(world: World) -> None:
    COUNTER.note("drawn")
    time = RunningWorld(world)
    taken = [one for one in time.plan().on_guests if at_stake(time, one)]
    check_taken(time, list({one.action.subject: one for one in taken}.values()))


FAILURES = CaseCounter()


@pytest.mark.slow  # makes a dozen plans of each world
@pytest.mark.timeout(120)
@requires_cases(FAILURES, crowded=10)
@given(busy_worlds(), st.data())
def test_budgets_are_kept_during_failures(world: World, data: st.DataObject) -> None:
    """Actions begin and end in any order. Guests fail and recover in between."""
    FAILURES.note("drawn")
    time, most = RunningWorld(world), 0
    for _ in range(data.draw(st.integers(4, 16))):
        plan = time.plan()
        ready, in_flight = time.ready(plan), sorted(time.in_flight)
        what = data.draw(st.sampled_from(["begin", "begin", "begin", "end", "disturb"]))
        if what == "begin" and ready:
            planned = data.draw(st.sampled_from(ready))
            if at_stake(time, planned):
                check_taken(time, [planned])
            time.begin(planned, is_listed=data.draw(st.booleans()))
        elif what == "end" and in_flight:
            outcome = data.draw(st.sampled_from([Outcome.SUCCEEDED, Outcome.FAILED]))
            time.end(data.draw(st.sampled_from(in_flight)), outcome)
        elif owned := sorted(
            guest.vmid for guest in time.owned().values() if guest.name not in time.in_flight
        ):
            condition = data.draw(st.sampled_from([None, *Condition]))
            power = data.draw(st.sampled_from([Power.RUNNING, Power.RUNNING, Power.STOPPED]))
            time.set_condition(data.draw(st.sampled_from(owned)), condition, power)
        most = max(most, len(time.in_flight))
    FAILURES.note("crowded", when=most > 1)
