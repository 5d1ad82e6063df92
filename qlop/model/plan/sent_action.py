"""Complete an action with the values that are not part of its id, right before it is sent."""

from dataclasses import replace

from qlop.model.action.action import CloneGuest, ConfigureGuest, CreateGuest, RestoreGuest
from qlop.model.guest.device import UPGRADE_OPTION
from qlop.model.plan.plan import NOTES, Planned, PlannedAction


def as_sent(planned: Planned) -> Planned:
    """Return a planned action that writes its ``upgrade`` and its ``notes``."""
    if not isinstance(planned, PlannedAction):
        return planned
    if isinstance(planned.action, ConfigureGuest) and planned.upgrade is not None:
        planned = replace(planned, action=_with_upgrade(planned.action, planned.upgrade))
    if not planned.notes:
        return planned
    action, notes = planned.action, {NOTES: planned.notes}
    if isinstance(action, ConfigureGuest):
        return replace(planned, action=replace(action, set={**action.set, **notes}))
    if isinstance(action, CloneGuest):
        return replace(planned, action=replace(action, description=planned.notes))
    assert isinstance(action, CreateGuest | RestoreGuest), "no other action writes a record"
    return replace(planned, action=replace(action, params={**action.params, **notes}))


def _with_upgrade(write: ConfigureGuest, value: str) -> ConfigureGuest:
    """Return a write that also sets ``ciupgrade``. An empty value deletes the option."""
    if value:
        return replace(write, set={**write.set, UPGRADE_OPTION: value})
    return replace(write, delete=(*write.delete, UPGRADE_OPTION))
