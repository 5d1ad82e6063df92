"""Decide how the guest of an ordered swap differs from other new guests."""

from qlop.model.action.verb import Verb
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import environment, select_fields
from qlop.rules.existence import interrupted_creation
from qlop.rules.ownership.marks import config_of
from qlop.rules.rollback import bad_revision


def is_ordered(want: DesiredGuest) -> bool:
    """Return whether a person has ordered to replace this guest by its backup."""
    return isinstance(want.source, BackupSource) and want.source.replaces is not None


def remains(builder: PlanBuilder, want: DesiredGuest) -> ObservedGuest | None:
    """Return the empty VM of a failed restore. The next attempt of a swap overwrites it."""
    found = interrupted_creation.find(builder, want.replica) if is_ordered(want) else None
    if found is None or found.creation.verb is not Verb.RESTORE or found.guest.lock:
        return None
    return found.guest if interrupted_creation.is_empty_vm(found.guest) else None


def without_doubtful_revision(
    builder: PlanBuilder, want: DesiredGuest, restored: ObservedGuest
) -> DesiredGuest:
    """Return what a restored guest gets before its turn: nothing of a revision that is in doubt.

    A revision that is bad, or on trial, may be the reason for the swap. The guest in use gets it by
    the usual rules: in a trial of its own, or not at all.
    """
    is_on_trial = want.replica in builder.inputs.history.trials
    if not is_on_trial and bad_revision.why_not_applied(builder, want) is None:
        return want
    return select_fields.only_fields(
        environment.left_out(want),
        config_of(restored),
        lambda key: key in {"onboot", "description"},
    )
