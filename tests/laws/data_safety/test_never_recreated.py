"""Never recreated: a guest that has run is created again only if a person allows it."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import timedelta

from hypothesis import given
from hypothesis import strategies as st

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.action.action import CloneGuest, CreateGuest, DestroyGuest, MarkForReplacement
from qlop.model.desired.state import WhenMissing
from qlop.model.guest.guest import Power
from qlop.model.history.folds.fold import fold
from qlop.model.ids import GuestName, OrderId, ServiceName, Upid, VmId
from qlop.model.observed.state import ObservedTask
from qlop.model.orders.orders import Recreate
from qlop.rules.ownership.marks import mark_of
from tests import builders as b
from tests.laws.support.owners import is_ours
from tests.laws.support.world import limit_of, run
from tests.strategies.worlds import World, healthy_worlds

Replica = tuple[ServiceName, int]
TOKEN = "qlop@pve!daemon"
FINAL = CreateGuest | CloneGuest | MarkForReplacement | DestroyGuest
ARCHIVED = [b.mark("old", number, 10700 + number) for number in (1, 2)]
TASKS = [
    ObservedTask(
        upid=Upid(f"{number}"),
        node=b.PVE1,
        verb="qmclone",
        vmid=VmId(9000),
        user=TOKEN,
        started_at=b.NOW,
        exit_status="OK",
    )
    for number in (1, 2)
]


def some[Item: (GuestName, Replica)](items: Iterable[Item]) -> st.SearchStrategy[set[Item]]:
    """Return any subset, including the empty one."""
    found = sorted(items)
    return st.sets(st.sampled_from(found)) if found else st.just(set())


@st.composite
def worlds_with_deleted_guests(draw: st.DrawFn) -> tuple[World, frozenset[Replica]]:
    """Somebody has deleted guests.

    The second value are the replicas that must not be created again.
    """
    world = draw(healthy_worlds())
    seen = planner.plan(world.source).seen
    journal = (*world.records, *((seen,) if seen is not None else ()))
    ours = [guest for guest in world.observed.guests.values() if is_ours(guest, world)]
    gone = draw(st.lists(st.sampled_from(ours), unique_by=lambda one: one.vmid)) if ours else []
    left = {vmid: one for vmid, one in world.observed.guests.items() if one not in gone}
    marks = (mark_of(guest) for guest in gone if guest.power is Power.RUNNING)
    ran = frozenset((mark.service, mark.index) for mark in marks)
    stateless = draw(some(world.desired.guests))
    wanted = {
        name: replace(want, when_missing=WhenMissing.RECREATE) if name in stateless else want
        for name, want in world.desired.guests.items()
    }
    found = replace(
        world,
        desired=replace(world.desired, guests=wanted),
        observed=replace(world.observed, guests=left),
        records=journal,
    )
    return found, ran - {(wanted[name].service, wanted[name].index) for name in stateless}


def created(world: World) -> set[Replica]:
    """Return the replicas that are created until the plans are empty."""
    return {
        (stage.done.service, stage.done.index)
        for stage in run(world, at_most=limit_of(world))
        if stage.done is not None and isinstance(stage.done.action, CreateGuest | CloneGuest)
    }


@given(worlds_with_deleted_guests())
def test_guest_that_has_run_is_not_recreated(found: tuple[World, frozenset[Replica]]) -> None:
    world, ran = found

    assert not created(world) & ran


@given(worlds_with_deleted_guests(), st.data())
def test_order_recreates_only_its_guest(
    found: tuple[World, frozenset[Replica]], data: st.DataObject
) -> None:
    world, ran = found
    seen = planner.plan(world.source).seen
    records = (*world.records, *((seen,) if seen is not None else ()))
    vanished = fold(records).vanished
    named = data.draw(some(ran))
    orders = tuple(
        Recreate(
            id=OrderId(f"r{number}"),
            at=b.NOW,
            by="ani",
            reason="",
            until=b.NOW + timedelta(hours=1),
            service=replica[0],
            index=replica[1],
            missing_since=vanished[replica].since,
        )
        for number, replica in enumerate(sorted(named))
    )

    made = created(replace(world, records=records, orders=(*world.orders, *orders)))

    assert made & ran <= named


@given(worlds_with_deleted_guests(), st.data())
def test_nothing_is_created_with_a_lost_or_old_journal(
    found: tuple[World, frozenset[Replica]], data: st.DataObject
) -> None:
    """A guest, a task or a backup shows that qlop was used before."""
    world, _ = found
    guests = [one for one in world.observed.guests.values() if is_ours(one, world)]
    backups = data.draw(st.lists(st.sampled_from(ARCHIVED), unique_by=lambda one: one.vmid))
    tasks = data.draw(st.lists(st.sampled_from(TASKS), unique_by=lambda one: one.upid))
    observed = b.searched(replace(world.observed, past_tasks=tuple(tasks)), *backups)
    source = replace(
        world.source, observed=observed, history=fold(()), caller=TOKEN, checks_journal=True
    )

    plan = planner.plan(source)

    assert audit(source, plan) == ()
    if guests or backups or tasks:
        assert not [one for one in plan.actions if isinstance(one.action, FINAL)]
