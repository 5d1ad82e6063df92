"""Drained: a node in maintenance gets no guests, and its state is reported truthfully."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from qlop.features.drain.plan.node_failures import node_failures
from qlop.model.features.drain import NO_SERVICE, DrainState, Home, MoveState
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import VmId
from qlop.model.observed.own_machine import OwnMachine
from qlop.model.plan.plan import Plan
from tests import builders as b
from tests.features.drain.plan.clusters import DRAIN, audited, cluster, ours, targets, theirs
from tests.laws.support.busy_worlds import busy_worlds
from tests.laws.support.world import after, limit_of
from tests.strategies.worlds import World, worlds


@st.composite
def mixed_worlds(draw: st.DrawFn) -> World:
    """Converged guests of all kinds: managed or not, in PVE HA or not."""
    guests = []
    for number in range(draw(st.integers(1, 7))):
        state = draw(st.sampled_from([Power.RUNNING, Power.RUNNING, Power.STOPPED]))
        more: dict[str, Any] = {
            "gib": draw(st.integers(1, 14)),
            "node": draw(st.sampled_from([b.PVE1, *b.NODES])),
            "kind": draw(st.sampled_from(GuestKind)),
            "power": state,
            "ha_state": draw(
                st.sampled_from(["", "", "started" if state is Power.RUNNING else "stopped"])
            ),
        }
        guests.append(
            theirs(500 + number, **more)
            if draw(st.booleans())
            else ours(f"s{number}", 10000 + number, **more)
        )
    source = cluster(*guests, change_policy=b.ALLOW_ALL_CHANGES)
    return World(desired=source.desired, observed=source.observed)


def steps(world: World) -> Iterator[tuple[World, Plan]]:
    """Yield each audited plan, and carry out its first action, until none is left."""
    for _ in range(limit_of(world)):
        plan = audited(
            replace(world.source, has_node_ssh=True, machine=OwnMachine(vmid=VmId(10001)))
        )
        homes = [note for note in plan.journal_notes if isinstance(note, Home)]
        world = replace(world, records=(*world.records, *homes))
        yield world, plan
        if not plan.on_guests:
            return
        world = after(world, plan.on_guests[0])
    raise AssertionError("the plans do not end")


def on_pve1(world: World) -> set[VmId]:
    return {
        vmid
        for vmid, one in world.observed.guests.items()
        if one.node == b.PVE1 and not one.template
    }


@given(st.one_of(mixed_worlds(), worlds(), busy_worlds()))
def test_drained_node_only_loses_guests_and_explains_the_rest(world: World) -> None:
    for now, plan in steps(replace(world, orders=(*world.orders, DRAIN))):
        (drain,) = plan.drains
        assert on_pve1(now) <= on_pve1(world)
        assert all(one.service != NO_SERVICE for one in plan.on_guests)
        if drain.state is DrainState.UNKNOWN:
            continue
        assert on_pve1(now) <= {guest.vmid for guest in drain.guests}
        assert drain.state is not DrainState.DRAINED or not on_pve1(now)
        assert all(
            guest.message or guest.vmid in targets(plan) or guest.state is MoveState.MOVING
            for guest in drain.guests
        )


@given(mixed_worlds(), st.sets(st.integers(500, 506)))
def test_only_included_guests_move_and_each_returns_or_is_listed(
    world: World, included: set[int]
) -> None:
    order = replace(DRAIN, unmanaged={VmId(vmid): f"uuid:{vmid}" for vmid in included})

    *_, (drained, _) = steps(replace(world, orders=(order,)))
    *_, (back, plan) = steps(replace(drained, orders=()))

    assert all(vmid >= 10000 or vmid in included for vmid in on_pve1(world) - on_pve1(drained))
    listed = {guest.vmid for drain in plan.drains for guest in drain.guests}
    assert on_pve1(back) | listed == on_pve1(world)


@given(st.one_of(mixed_worlds(), worlds()))
def test_each_guest_without_a_place_is_on_the_failed_node_and_has_a_remedy(world: World) -> None:
    for failure in node_failures(world.source):
        for guest in failure.unplaced:
            assert world.observed.guests[guest.vmid].node == failure.node
            assert guest.remedy
