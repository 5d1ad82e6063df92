"""Treat several writes of files in one guest as one step.

The plan has an action for each file, so each one is shown, approved and audited by itself.
"""

from collections.abc import Sequence
from dataclasses import replace

from qlop.model.action import expect
from qlop.model.plan.plan import Plan, Planned, PlannedAction


def following(plan: Plan, first: Planned) -> tuple[PlannedAction, ...]:
    """Return the writes that are carried out in the same step as ``first``, in their order."""
    found: list[PlannedAction] = []
    for planned in plan.on_guests:
        if planned.joins_previous and planned.after == ((found[-1] if found else first).id,):
            found.append(planned)
    return tuple(found)


def as_one(first: Planned, others: Sequence[Planned]) -> Planned:
    """Return ``first`` with the reasons and changes of all. The last file proves the success."""
    if not others:
        return first
    group = [one for one in (first, *others) if isinstance(one, PlannedAction)]
    paths = [path for one in group for path in expect.PATHS.read(one)]
    return replace(
        group[0],
        reason="; ".join(one.reason for one in group),
        changes=tuple(change for one in group for change in one.changes),
        expects={**group[-1].expects, **expect.PATHS.of(paths)},
    )
