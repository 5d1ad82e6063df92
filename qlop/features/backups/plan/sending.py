"""Complete each backup that qlop sends: what PVE deletes with it, and what users notice of it."""

from dataclasses import replace

from qlop.features.backups.plan import by_storage, paused_container, refusals
from qlop.model.action import expect
from qlop.model.action.action import BackUpGuest, OlderBackups
from qlop.model.action.action_id import action_id
from qlop.model.archives import archives
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupMode, BackupPolicy
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence

ATTEMPTS_MAX = 3
"""How often a scheduled backup is tried. Each attempt may read the whole guest."""

_PAUSE = Impact.DISCONNECT
"""A paused container does not shut down, but its users may lose their connections."""


def attempt(
    builder: PlanBuilder,
    guest: ObservedGuest,
    backup: ProposedAction,
    scheduled: BackupPolicy | None = None,
    *,
    is_last: bool = False,
) -> Proposal:
    """Return a backup that nobody has ordered, unless it was made or has failed too often."""
    name, history = action_id(backup.action), builder.inputs.history
    if name in history.repetitions:
        return Proposal()  # It was made. If somebody has deleted it, the next one follows on time.
    failure = history.failures.get(name)
    if failure is not None and failure.count >= ATTEMPTS_MAX:
        assert isinstance(backup.action, BackUpGuest), "the step makes a backup"
        remedy = refusals.remedy(
            failure.message, backup.action.storage, "Look at the task in PVE."
        )
        held = Held(
            reason=Hold.BACKOFF,
            repeats_backup=True,
            message=f"The backup failed {failure.count} times. Last error: {failure.message}",
            remedy=f"{remedy} The next attempt is at the next scheduled time.",
        )
        return Proposal(held=held)
    return completed(builder, guest, backup, scheduled, is_last=is_last)


def completed(
    builder: PlanBuilder,
    guest: ObservedGuest,
    backup: ProposedAction,
    scheduled: BackupPolicy | None = None,
    *,
    is_last: bool = False,
) -> Proposal:
    """Return a backup as it is sent, or why it waits. ``scheduled`` is None outside of a schedule."""
    action = backup.action
    assert isinstance(action, BackUpGuest), "the step makes a backup"
    older = by_storage.older_backups(builder, guest, action.storage, scheduled, is_last=is_last)
    if isinstance(older, Held) and not expect.ORDER.is_in(backup):
        return Proposal(held=older)
    if isinstance(older, Held):
        # An order that waits would hold all changes of its guest. PVE refuses it at once instead.
        older = OlderBackups.KEEP_OR_FAIL
    backup = replace(backup, action=replace(action, older=older))
    if older is OlderBackups.BY_STORAGE:
        backup = replace(backup, expects={**backup.expects, **_basis(builder, guest, action)})

    pause = paused_container.pause_text(builder.inputs.observed, guest, action.storage)
    if pause and action.mode is not BackupMode.STOP:
        backup = replace(backup, impact=_PAUSE, reason=f"{backup.reason}. {pause}")
    return Proposal(steps=(backup,))


def _basis(builder: PlanBuilder, guest: ObservedGuest, action: BackUpGuest) -> dict[str, str]:
    """Return what the deletion depends on. It may be minutes old, so the executor reads it again."""
    defaults = by_storage.defaults_of(builder, guest.node, action.storage)
    assert defaults is not None, "only a known retention is applied"
    basis = expect.STORAGE_KEEPS.of(defaults.keep.pve_text())
    if not by_storage.is_approved(builder, action.storage, defaults.keep):
        backups = by_storage.unprotected(builder, guest, action.storage) or ()
        basis |= expect.PRUNES.of(archives.checksum_of(backups))
    return basis


def ask_before_pause(builder: PlanBuilder, want: DesiredGuest, proposal: Proposal) -> Proposal:
    """Return a backup that is made up, or the question if it would pause a container."""
    if not any(step.impact is _PAUSE for step in proposal.steps):
        return proposal
    (planned,) = in_sequence(proposal.steps, *want.replica)
    held = approvals.approval_hold(builder, planned, "to pause the container for a backup now")
    return proposal if held is None else Proposal(held=held)
