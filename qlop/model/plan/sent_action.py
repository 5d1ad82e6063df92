"""Complete an action with the value record, right before it is sent."""

from dataclasses import replace

from qlop.model.action.action import CloneGuest, ConfigureGuest, CreateGuest, RestoreGuest
from qlop.model.plan.plan import NOTES, Planned, PlannedAction


def as_sent(planned: Planned) -> Planned:
    """Return a planned action that writes its ``notes``."""
    if not isinstance(planned, PlannedAction) or not planned.notes:
        return planned
    action, notes = planned.action, {NOTES: planned.notes}
    if isinstance(action, ConfigureGuest):
        return replace(planned, action=replace(action, set={**action.set, **notes}))
    if isinstance(action, CloneGuest):
        return replace(planned, action=replace(action, description=planned.notes))
    assert isinstance(action, CreateGuest | RestoreGuest), "no other action writes a record"
    return replace(planned, action=replace(action, params={**action.params, **notes}))
