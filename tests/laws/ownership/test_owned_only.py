"""Owned only: a guest is changed only if VMID, owner mark and hardware id match."""

from qlop.model.action.action import CloneGuest, CreateGuest
from qlop.model.reading import Known
from tests.laws.support.owners import is_ours
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.strategies.worlds import worlds


@for_all(worlds())
def test_only_own_guests_and_free_vmids_are_used(world: PlannedWorld) -> None:
    made = set()
    for planned in world.plan.on_guests:
        vmid = planned.action.vmid
        if isinstance(planned.action, CreateGuest | CloneGuest):
            assert vmid not in world.observed.guests
            made.add(vmid)
        elif vmid not in made:
            assert is_ours(world.observed.guests[vmid], world)


@for_all(worlds())
def test_only_own_guests_are_changed_at_every_step(world: PlannedWorld) -> None:
    for stage in world.stages:
        if stage.done is None or isinstance(stage.done.action, CreateGuest | CloneGuest):
            continue
        assert is_ours(stage.world.observed.guests[stage.done.action.vmid], stage.world)


@for_all(worlds())
def test_guests_with_the_same_identity_are_not_changed(world: PlannedWorld) -> None:
    places: dict[tuple[str, int], int] = {}
    for guest in world.observed.guests.values():
        if isinstance(guest.config, Known) and is_ours(guest, world):
            mark = guest.config.value.mark
            assert mark is not None
            place = (mark.service, mark.index)
            places[place] = places.get(place, 0) + 1

    for planned in world.plan.on_guests:
        assert places.get((planned.service, planned.index), 0) <= 1
