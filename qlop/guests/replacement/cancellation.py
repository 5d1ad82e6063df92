"""Give up a replacement that has begun, and is no longer wanted."""

from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import (
    Proposal,
    relying_on,
)
from qlop.guests.config import allowed_changes, select_fields
from qlop.guests.ownership.marks import config_of, disks_to_move, mark_of
from qlop.guests.ownership.ownership import generations, needs_hardware_id
from qlop.guests.preconditions import availability
from qlop.guests.replacement import following, handover
from qlop.guests.replacement.replacement_reason import ReplacementReason
from qlop.model.desired.source_name import has_version, is_restored, source_name
from qlop.model.desired.state import DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction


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


def reason(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, why: ReplacementReason | None
) -> str:
    """Return why a replacement that has begun is no longer wanted, empty if it goes on."""
    begun, wanted = mark_of(guest).next_build, source_name(want.source)
    is_required = why is not None
    has_successor = want.replica in builder.ownership.successors
    if not has_all_disks(guest):
        return ""
    if is_required and is_restored(wanted) and wanted != begun:
        return "another backup is restored instead"
    if is_restored(begun) and not (is_required and wanted == begun):
        return "the restore is no longer ordered"
    if has_version(begun) and not (why.only_follows if why else following.follows(want)):
        return "the guest no longer just follows its template"
    return "" if is_required or has_successor else "the manifest no longer requires a replacement"


def has_all_disks(guest: ObservedGuest) -> bool:
    """Return whether no disk has moved to the successor yet."""
    return set(disks_to_move(guest)) == set(mark_of(guest).moved_disks)
