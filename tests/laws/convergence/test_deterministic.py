"""Deterministic: equal input gives an equal plan, in any order."""

from collections.abc import Mapping
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from qlop.cycle.planner import planner
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.strategies.worlds import World, worlds


def _shuffled[K, V](mapping: Mapping[K, V], data: st.DataObject) -> dict[K, V]:
    keys = data.draw(st.permutations(list(mapping)))
    return {key: mapping[key] for key in keys}


@given(worlds(), st.data())
def test_order_of_input_does_not_change_the_plan(world: World, data: st.DataObject) -> None:
    desired, seen = world.desired, world.observed
    shuffled = replace(
        world,
        desired=replace(
            desired,
            guests=_shuffled(desired.guests, data),
            services=_shuffled(desired.services, data),
        ),
        observed=replace(
            seen,
            guests=_shuffled(seen.guests, data),
            nodes=_shuffled(seen.nodes, data),
            storages=_shuffled(seen.storages, data),
            tasks=tuple(data.draw(st.permutations(seen.tasks))),
        ),
    )

    assert planner.plan(shuffled.source) == planner.plan(world.source)


@for_all(worlds())
def test_action_ids_do_not_depend_on_the_time(world: PlannedWorld) -> None:
    later = replace(world.source, now=world.source.now.replace(year=2030))
    first = {planned.id: planned.action for planned in world.plan.actions}
    second = {planned.id: planned.action for planned in planner.plan(later).actions}

    assert {name: second[name] for name in first if name in second} == {
        name: action for name, action in first.items() if name in second
    }
