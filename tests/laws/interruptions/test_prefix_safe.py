"""Prefix-safe: after a stop at any action, the next plans undo nothing."""

from qlop.model.action.action import ConfigureGuest
from qlop.model.action.verb import verb_of
from qlop.model.ids import ActionId
from qlop.model.reading import Known
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.strategies.worlds import worlds


@for_all(worlds())
def test_no_action_is_repeated(world: PlannedWorld) -> None:
    """``stages`` also audits each plan."""
    done: list[ActionId] = [stage.done.id for stage in world.stages if stage.done is not None]

    assert len(done) == len(set(done))


@for_all(worlds())
def test_new_guest_is_not_destroyed_or_migrated_repeatedly(world: PlannedWorld) -> None:
    verbs: dict[str, list[str]] = {}
    for stage in world.stages:
        if stage.done is not None:
            action = stage.done.action
            verbs.setdefault(str(action.vmid), []).append(verb_of(action).value)

    for done in verbs.values():
        assert not {"create", "clone"} & {*done[1:]}
        assert not ({"create", "clone"} & {*done} and "destroy" in done)
        assert done.count("migrate") <= 1


@for_all(worlds())
def test_written_value_is_not_changed_again(world: PlannedWorld) -> None:
    written: dict[tuple[str, str], str] = {}
    for stage in world.stages:
        if stage.done is None:
            continue
        action = stage.done.action
        if isinstance(action, ConfigureGuest):
            for key, value in action.set.items():
                assert written.setdefault((str(action.vmid), key), value) == value


@for_all(worlds())
def test_unmanaged_guests_are_not_changed(world: PlannedWorld) -> None:
    last = world.stages[-1].world.observed.guests
    for vmid, guest in world.observed.guests.items():
        ours = isinstance(guest.config, Known) and guest.config.value.mark is not None
        if not ours:
            assert last[vmid] is guest
