"""Add the references to the old VMID to each action that gives a guest another one.

The actions are recognised by their effect, so the rule that proposes one has nothing to call. The
texts are hints, on which no id and no approval depends.
"""

from collections.abc import Sequence
from dataclasses import replace

from qlop.model.action.action import MarkForReplacement
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import verb_of
from qlop.model.desired.source_name import guest_name
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import VmId
from qlop.model.plan.plan import PlannedAction
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence import last_seen
from qlop.rules.new_vmid.references import References


def add_hints(builder: PlanBuilder) -> None:
    """Add them to the planned actions, and to those that wait for an approval."""
    wanted = builder.inputs.desired.guests
    for name, chain in [*builder.actions.items()]:
        with builder.planning(name):
            if name in wanted:
                builder.annotate(name, _with_hints(builder, wanted[name], chain))
    for planned in [*builder.awaiting_approval.values()]:
        if isinstance(planned, PlannedAction) and planned.action.subject in wanted:
            with builder.planning(planned.action.subject):
                builder.request(*_with_hints(builder, wanted[planned.action.subject], [planned]))


def last_vmid(builder: PlanBuilder, want: DesiredGuest) -> VmId | None:
    """Return the VMID of the guest that is in use, or was last. None for a new guest."""
    owners = builder.ownership
    if guest := owners.owned.get(want.replica):
        return guest.vmid
    if found := owners.generations.get(want.replica):
        return found.lineage[-1].vmid
    gone = last_seen.vanished(builder).get(want.replica)
    return gone.guest.vmid if gone is not None and gone.guest.has_run else None


def _with_hints(
    builder: PlanBuilder, want: DesiredGuest, chain: Sequence[PlannedAction]
) -> Sequence[PlannedAction]:
    old = last_vmid(builder, want)
    if old is None:
        return chain
    is_missing = want.replica not in builder.ownership.owned
    on_next = [
        one
        for one in chain
        if one.action.vmid != old and (is_missing or TRAITS[verb_of(one.action)].is_creation)
    ]
    marking = [one for one in chain if isinstance(one.action, MarkForReplacement)]
    if not marking and not on_next:
        return chain
    first = (marking or on_next)[0]
    new = on_next[0].action.vmid if on_next else _existing_next(builder, want, first)
    hints = (*first.hints, *References(builder, want, old, new).before())
    return [replace(one, hints=hints) if one is first else one for one in chain]


def _existing_next(builder: PlanBuilder, want: DesiredGuest, first: PlannedAction) -> VmId | None:
    """Return the successor, or the earlier guest that returns. None if it is not created yet."""
    assert isinstance(first.action, MarkForReplacement), "other actions name the next guest"
    for older in builder.ownership.predecessors.get(want.replica, ()):
        if first.action.build == guest_name(older.vmid):
            return older.vmid
    successor = builder.ownership.successors.get(want.replica)
    return successor.vmid if successor is not None else None
