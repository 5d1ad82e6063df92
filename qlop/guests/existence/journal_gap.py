"""Hold creations and deletions while the journal is incomplete.

After a new installation of qlop the journal is empty, and after a restore from a backup it is
old. Then qlop can't tell a deleted guest from one that was never created. The evidence for
earlier work of qlop is in the cluster: owner marks that are not in the journal, tasks of qlop's
token, and backups of its guests.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import timedelta

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.existence import deleted_guests, unrecorded_creation
from qlop.model.action.action import Creation, MarkForReplacement, RestoreGuest
from qlop.model.action.traits import traits_of
from qlop.model.desired.source_name import is_restored
from qlop.model.guest.restore_test_copy import Purpose, purpose_of
from qlop.model.history.records import GuestsSeen
from qlop.model.ids import GuestName, ReplicaId
from qlop.model.local_time import utc_text
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import ObservedTask
from qlop.model.plan.plan import PlannedAction
from qlop.model.plan.questions import Questions
from qlop.model.plan.verdict import Held, Hold, held_in

REMEMBERED = timedelta(days=90)
"""Older tasks are ignored. The journal keeps actions for 180 days, but its clock may have been
wrong."""

_NOT_CREATED = frozenset(
    {
        Hold.NO_FREE_VMID,
        Hold.NO_TEMPLATE,
        Hold.NO_STORAGE,
        Hold.NO_NODE,
        Hold.NO_CAPACITY,
        Hold.NO_BRIDGE,
    }
)

_SHOWN = 5
"""How much evidence a message contains."""


def hold(builder: PlanBuilder) -> None:
    """Hold creations, replacements and destructions if the journal is incomplete.

    Restores that a person ordered continue, because they create no empty guest. So do the builds
    of templates, which have no data.
    """
    waiting = builder.first_actions(
        lambda planned: (
            traits_of(planned.action).is_final
            and not _is_ordered(builder, planned)
            and purpose_of(planned.service) is not Purpose.TEMPLATE
        )
    )
    # A guest that can't be created may have a backup, for instance under its fixed VMID.
    holds = (held_in(found.verdict) for found in builder.verdicts.values())
    is_stuck = any(held is not None and held.reason in _NOT_CREATED for held in holds)
    # A guest that waits for its source is created next, and the prediction of that needs the data.
    is_next = bool(builder.needed_images or builder.awaited_templates)
    evidence = _evidence(builder, is_needed=bool(waiting) or is_next or is_stuck)
    if not evidence or _is_confirmed(builder, waiting):
        return
    held = _held(evidence)
    for subject, first in waiting.items():
        builder.hold_from(subject, first.id, held)


def _is_ordered(builder: PlanBuilder, planned: PlannedAction) -> bool:
    action = planned.action
    is_swap = isinstance(action, MarkForReplacement) and is_restored(action.build)
    is_restore = is_swap or isinstance(action, RestoreGuest)
    return is_restore and (planned.service, planned.index) in builder.orders.restores


def noted(builder: PlanBuilder, seen: GuestsSeen | None) -> GuestsSeen | None:
    """Return the record ``seen`` with the evidence that was found or confirmed in this plan."""
    if not builder.gap and not builder.gap_confirmed_by:
        return seen
    seen, confirmed = seen or GuestsSeen(at=builder.source.now), builder.orders.confirmed
    known = builder.ownership.owned.keys() | {guest.replica for guest in seen.vanished}
    newest: dict[ReplicaId | None, KnownGuest] = {}
    if builder.gap:
        archived = deleted_guests.archived(builder.source)
        for guest in sorted(archived, key=_recency):
            if guest.replica not in known:
                newest[guest.replica] = guest
    return replace(
        seen,
        gap=builder.gap,
        former_confirmation=confirmed.id if builder.gap and confirmed is not None else "",
        gap_confirmed_by=builder.gap_confirmed_by,
        vanished=(*seen.vanished, *newest.values()),
    )


def _recency(guest: KnownGuest) -> tuple[bool, int, int]:
    """Return what sorts the last guest in use last. A successor may never have had its turn."""
    was_in_use = not guest.line or any(turn.vmid == guest.vmid for turn in guest.line)
    return was_in_use, guest.generation, guest.vmid


def _evidence(builder: PlanBuilder, *, is_needed: bool) -> tuple[str, ...]:
    """Return the evidence that the journal is incomplete, empty if there is none.

    Evidence is valid until a person confirms the list of missing guests. While data is still
    missing, the journal counts as incomplete. qlop reads this data in the same cycle.
    """
    source, history = builder.source, builder.source.history
    if history.gap:
        if is_needed:  # `qlop confirm-missing` shows data about deleted guests.
            builder.ask(Questions(past_of=source.caller, vmid_uses=True, archived=True))
        return history.gap
    is_new = not history.replicas and not history.is_gap_confirmed
    if not is_new and not source.checks_journal:
        return ()
    found = list(_unknown_guests(builder, is_new=is_new))
    if is_new and not found and not is_needed:
        return ()
    builder.ask(Questions(past_of=source.caller))
    if source.observed.past_tasks is None:
        return ("the tasks of qlop have not been read yet",)
    found += _unrecorded_tasks(builder, source.observed.past_tasks)
    if not found and not is_new:
        return ()
    builder.ask(Questions(vmid_uses=True, archived=True))
    if source.observed.archived is None:
        return ("the backups of deleted guests have not been read yet",)
    found += [
        f"there is a backup of {guest.name} ({guest.vmid}), which does not exist"
        for guest in deleted_guests.archived(source)
        if guest.replica not in builder.ownership.owned
    ]
    uses = source.observed.vmid_uses
    found += [
        f"storage {name} can't list all its backups" for name in (uses.unlisted if uses else ())
    ]
    builder.gap = tuple(found)
    return builder.gap


def _unknown_guests(builder: PlanBuilder, *, is_new: bool) -> Iterator[str]:
    """Yield managed guests that are not in the journal.

    Journals of old versions only have the guests that qlop created.
    """
    history = builder.source.history
    if not is_new and not (history.has_seen_guests and history.last_known):
        return
    replaced = {replica: old[-1] for replica, old in builder.ownership.predecessors.items()}
    for replica, guest in sorted({**replaced, **builder.ownership.owned}.items()):
        if replica not in history.replicas and guest.vmid not in history.last_known:
            yield f"guest {guest.vmid} ({guest.name}) has qlop's owner mark"


def _unrecorded_tasks(builder: PlanBuilder, tasks: Iterable[ObservedTask]) -> Iterator[str]:
    """Yield the tasks of qlop that created guests and are not in the journal."""
    source, history = builder.source, builder.source.history
    recent = (task for task in tasks if source.now - task.started_at <= REMEMBERED)
    for task, vmid in unrecorded_creation.without_action(
        source, recent, history.creations, history.unanswered
    ):
        yield f"{task.user} ran {task.verb} {vmid} at {utc_text(task.started_at)}"


def _is_confirmed(builder: PlanBuilder, waiting: dict[GuestName, PlannedAction]) -> bool:
    """Return whether a person has confirmed that the replicas of new guests have no old guest.

    A confirmation is only valid for the evidence that the person saw. If the journal is lost
    again, a new one is required, because the guests created since then have data.
    """
    order, history = builder.orders.confirmed, builder.source.history
    if order is None or not history.gap or order.id == history.former_confirmation:
        return False
    created = {
        (first.service, first.index)
        for first in waiting.values()
        if isinstance(first.action, Creation)
    } - builder.ownership.owned.keys()
    if not created <= order.replicas:
        return False
    builder.gap_confirmed_by = order.by
    return True


def _held(evidence: tuple[str, ...]) -> Held:
    more = len(evidence) - _SHOWN
    rest = f"; and {more} more" if more > 0 else ""
    return Held(
        reason=Hold.JOURNAL_INCOMPLETE,
        message="The journal is incomplete: it is new, or older than the cluster"
        f" ({'; '.join(evidence[:_SHOWN])}{rest}). Deleted guests may be missing in it, so qlop"
        " creates, replaces and destroys nothing.",
        remedy="Run `qlop confirm-missing`. It lists the missing guests, and asks you to confirm"
        " the list.",
    )
