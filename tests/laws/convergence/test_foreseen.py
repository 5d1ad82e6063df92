"""Foreseen: a plan shows all actions until the cluster has converged."""

from collections.abc import Mapping
from dataclasses import replace

from qlop.adapters.journal.ledger import Ledger
from qlop.adapters.journal.memory import MemoryJournal
from qlop.cycle.planner import planner
from qlop.model.guest.owner_mark import signed_description
from qlop.model.ids import GuestName, NodeName
from qlop.model.observed.state import GuestConfig
from qlop.model.plan.plan import PlannedAction
from qlop.model.reading import Known
from qlop.prediction.agreed_actions import agreed_action, placement_in
from qlop.prediction.lookahead import look_ahead
from qlop.reporting.descriptions.action import action_text
from qlop.reporting.render.plan import action_document
from tests.laws.support.shared_worlds import for_all
from tests.laws.support.world import after, limit_of
from tests.strategies.worlds import World, healthy_worlds


@for_all(healthy_worlds())
def test_every_later_action_was_shown_before(world: World) -> None:
    world = _signed(world)
    plan = planner.plan(world.source)
    later = look_ahead(world.source, plan, Ledger(MemoryJournal(world.records)).copy_of_fold())
    documents = [action_document(one) for one in (*plan.on_guests, *later.actions)]
    shown = [agreed_action(one) for one in documents]
    agreed = dict(filter(None, map(placement_in, documents)))

    for done in _carried_out(world, agreed):
        assert any(one.covers(done) for one in shown), action_text(done.action)


def _signed(world: World) -> World:
    """Return the world with the mark of each guest in its notes."""
    guests = {
        vmid: replace(guest, config=Known(_with_mark(guest.config.value)))
        if isinstance(guest.config, Known)
        else guest
        for vmid, guest in world.observed.guests.items()
    }
    return replace(world, observed=replace(world.observed, guests=guests))


def _with_mark(config: GuestConfig) -> GuestConfig:
    if config.mark is None:
        return config
    notes = str(config.options.get("description", ""))
    signed = signed_description(notes, config.mark)
    return replace(config, options={**config.options, "description": signed})


def _carried_out(world: World, placements: Mapping[GuestName, NodeName]) -> list[PlannedAction]:
    """Return all actions if the first action of every plan is carried out."""
    done: list[PlannedAction] = []
    for _ in range(limit_of(world)):
        now = planner.plan(replace(world.source, placements=placements))
        if not now.on_guests:
            return done
        done.append(now.on_guests[0])
        world = after(world, now.on_guests[0])
    raise AssertionError("the plans never end")
