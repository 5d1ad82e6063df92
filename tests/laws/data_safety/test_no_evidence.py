"""No evidence, no destruction: with an incomplete observation, no permanent change is made."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.cycle.planner import planner
from qlop.model.action.action import CloneGuest, CreateGuest, DestroyGuest, MigrateGuest
from qlop.model.ids import VmId
from qlop.model.reading import Absent, Known, Reading, Unknown
from tests import builders as b
from tests.cycle.planner import planning
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.strategies.worlds import World, worlds

NO_QUORUM: list[Reading[bool]] = [Known(value=False), Unknown("no answer"), Absent()]


@given(worlds(), st.sampled_from(NO_QUORUM), st.booleans())
def test_nothing_is_done_without_quorum(
    world: World,
    quorate: Reading[bool],
    complete: bool,  # noqa: FBT001 - drawn
) -> None:
    half = replace(world, observed=replace(world.observed, quorate=quorate, complete=complete))

    assert planner.plan(half.source).actions == ()


@for_all(worlds())
def test_nothing_is_done_with_an_incomplete_list(world: PlannedWorld) -> None:
    cut = replace(world, observed=replace(world.observed, complete=False))

    assert planner.plan(cut.source).actions == ()


@given(worlds(), st.data())
def test_unreadable_guest_prevents_creation_migration_and_destruction(
    world: World, data: st.DataObject
) -> None:
    guests = dict(world.observed.guests)
    vmid: VmId = data.draw(st.sampled_from(sorted(guests)))
    guests[vmid] = replace(guests[vmid], config=Unknown("no answer"))
    half = replace(world, observed=replace(world.observed, guests=guests))
    # PVE's list still shows that a guest of an offline node is a template, and so no service.
    is_no_service = guests[vmid].template and not world.observed.is_online(guests[vmid].node)

    for planned in planner.plan(half.source).actions:
        assert not isinstance(planned.action, MigrateGuest | DestroyGuest)
        assert is_no_service or not isinstance(planned.action, CreateGuest | CloneGuest)


@for_all(worlds())
def test_offline_node_gets_no_actions(world: PlannedWorld) -> None:
    online = {name for name, node in world.observed.nodes.items() if node.online}

    for planned in world.plan.on_guests:
        action = planned.action
        targets = [action.target] if isinstance(action, CloneGuest | MigrateGuest) else []
        assert {action.node, *targets} <= online


@for_all(worlds())
def test_locked_or_busy_guest_is_not_changed(world: PlannedWorld) -> None:
    busy = {
        task.vmid
        for task in world.observed.tasks
        if not task.exit_status and task.verb != "vncproxy"
    }
    in_flight = {one.intended.vmid for one in world.source.history.inflight.values()}

    for planned in world.plan.on_guests:
        guest = world.observed.guests.get(planned.action.vmid)
        if guest is not None:
            assert guest.lock in {"", "suspended"}
            assert guest.vmid not in busy | in_flight


@pytest.mark.parametrize("gap", [(), ("pve2: no answer",)])
def test_hold_names_what_could_not_be_read(gap: tuple[str, ...]) -> None:
    want = b.desired(b.desired_guest())
    plan = planning.plan_of(want, b.observed(complete=False, gaps=gap))

    assert (gap[0] if gap else "did not send the list") in planning.held(plan).message
