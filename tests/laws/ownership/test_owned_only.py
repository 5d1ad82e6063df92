"""Owned only: a guest is changed only if VMID, owner mark and hardware id match."""

from hypothesis import given

from qlop.model.action.action import CloneGuest, CreateGuest
from qlop.model.history.folds.fold import fold
from qlop.model.observed.reading import Known
from qlop.model.observed.state import ObservedGuest
from qlop.planner import planner
from tests import builders as b
from tests.laws.support.world import limit_of, run
from tests.strategies.worlds import World, worlds


def is_ours(guest: ObservedGuest, world: World) -> bool:
    """Return whether a guest is ours, derived only from the observation and the journal."""
    if not isinstance(guest.config, Known):
        return False
    config = guest.config.value
    mark = config.mark
    if mark is None or mark.cluster != b.CLUSTER or mark.vmid != guest.vmid:
        return False
    if mark.hardware_id == config.hardware_id:
        return True
    made = fold(world.records).reservations.get((mark.service, mark.index))
    return (
        made is not None
        and made.made
        and not made.has_hardware_id
        and made.hardware_id == mark.hardware_id
    )


@given(worlds())
def test_only_own_guests_and_free_vmids_are_used(world: World) -> None:
    made = set()
    for planned in planner.plan(world.source).on_guests:
        vmid = planned.action.vmid
        if isinstance(planned.action, CreateGuest | CloneGuest):
            assert vmid not in world.observed.guests
            made.add(vmid)
        elif vmid not in made:
            assert is_ours(world.observed.guests[vmid], world)


@given(worlds())
def test_only_own_guests_are_changed_at_every_step(world: World) -> None:
    for stage in run(world, at_most=limit_of(world)):
        if stage.done is None or isinstance(stage.done.action, CreateGuest | CloneGuest):
            continue
        assert is_ours(stage.world.observed.guests[stage.done.action.vmid], stage.world)


@given(worlds())
def test_guests_with_the_same_identity_are_not_changed(world: World) -> None:
    places: dict[tuple[str, int], int] = {}
    for guest in world.observed.guests.values():
        if isinstance(guest.config, Known) and is_ours(guest, world):
            mark = guest.config.value.mark
            assert mark is not None
            place = (mark.service, mark.index)
            places[place] = places.get(place, 0) + 1

    for planned in planner.plan(world.source).on_guests:
        assert places.get((planned.service, planned.index), 0) <= 1
