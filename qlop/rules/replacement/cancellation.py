"""Give up a replacement that has begun, and is no longer wanted."""

from dataclasses import replace

from qlop.model.desired.state import DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import (
    Proposal,
    relying_on,
)
from qlop.rules.config import allowed_changes, select_fields
from qlop.rules.ownership.marks import config_of
from qlop.rules.ownership.ownership import generations, needs_hardware_id
from qlop.rules.preconditions import availability
from qlop.rules.replacement import handover


def cancel(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, why: str) -> Proposal:
    """Return the next write that gives up a replacement."""
    found = generations(builder.ownership, want.replica, guest)
    first = _hardware_id_write(builder, want, guest, found.successor)
    return Proposal(steps=first or (handover.cancellation(want, guest, found.lineage, why),))


def _hardware_id_write(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, successor: ObservedGuest | None
) -> tuple[ProposedAction, ...]:
    """Return the write that a new clone needs to stay provably managed when it is given up."""
    if successor is None or not needs_hardware_id(have := config_of(successor)):
        return ()
    if availability.why_unavailable(builder, want.name, successor) is not None:
        return ()
    bare = select_fields.only_fields(replace(want, kind=successor.kind), have, lambda _: False)
    writes = allowed_changes.plan_writes(builder, bare, successor, have)
    return tuple(relying_on(guest, step) for step in writes.steps[:1])
