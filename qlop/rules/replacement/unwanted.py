"""Decide whether a replacement that has begun is no longer wanted.

The manifest is compared with the old guest, never with the new one. A manifest that has lost a key
such as ``machine`` fits both.
"""

from qlop.model.desired.source_name import has_version, is_restored, source_name
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.observed.state import ObservedGuest
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership.marks import config_of, disks_to_move, mark_of
from qlop.rules.ownership.ownership import previous
from qlop.rules.replacement import following, replacement_reason

REVERTED = "the manifest no longer requires a replacement"


def reason(builder: PlanBuilder, want: DesiredGuest, old: ObservedGuest) -> str:
    """Return why the replacement of ``old`` is no longer wanted, empty if it goes on.

    A revert does not cancel ``qlop restore --swap``, because the swap comes from an order.
    """
    if not has_all_disks(old):
        return ""
    newest = following.with_version(builder, want)
    why = replacement_reason.reason_for(builder, newest, old, config_of(old))
    begun, wanted = mark_of(old).next_build, source_name(want.source)
    if why is not None and is_restored(wanted) and wanted != begun:
        return "another backup is restored instead"
    if is_restored(begun):
        return "" if why is not None and wanted == begun else "the restore is no longer ordered"
    if not has_version(begun):
        return REVERTED if why is None or why.only_follows else ""
    if not (why.only_follows if why else following.follows(want)):
        return "the guest no longer just follows its template"
    # A template that can't be read is no reason to give up the guest that was built from it.
    owners = builder.ownership
    is_built = want.replica in owners.successors or owners.owned.get(want.replica) is not old
    return "" if why is not None or is_built else REVERTED


def staying_guest(builder: PlanBuilder, want: DesiredGuest) -> ObservedGuest | None:
    """Return the old guest that stays in use, although its successor has started (start-first).

    Its own mark still has its turn. A guest that was stopped and started again has outdated data,
    and never returns by itself.
    """
    old, new = previous(builder.ownership, want.replica), builder.ownership.owned.get(want.replica)
    if old is None or new is None or old.power is Power.STOPPED or mark_of(new).next_build:
        return None
    mark, order = mark_of(old), builder.orders.restores.get(want.replica)
    if order is not None and order.generation == mark_of(new).generation:
        return None
    before = builder.ownership.generations[want.replica].lineage[-2:-1]
    overlaps = mark.is_in_use and mark.line[-1:] == before and not mark.moved_disks
    is_by_manifest = bool(mark.next_build) and not is_restored(mark.next_build)
    return old if overlaps and is_by_manifest and reason(builder, want, old) == REVERTED else None


def has_all_disks(guest: ObservedGuest) -> bool:
    """Return whether no disk has moved to the successor yet."""
    return set(disks_to_move(guest)) == set(mark_of(guest).moved_disks)
