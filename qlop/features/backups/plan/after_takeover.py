"""Back up a guest that was restored, or started from its replica, as soon as it works.

No older backup is deleted, and a container is paused only after an approval.
"""

from datetime import datetime, timedelta
from typing import Final

from qlop.features.backups.plan import backups, sending
from qlop.model.action.action import BackUpGuest
from qlop.model.action.verb import Verb
from qlop.model.archives import archives
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupMode
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.guest.impact import Impact
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.relocation import relocation_of
from qlop.model.verdict import Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.new_vmid import first_backup
from qlop.rules.ownership.marks import config_of, mark_of

SETTLES: Final = timedelta(minutes=5)
"""A backup locks the guest. In this time it boots, and a person can undo a swap without waiting."""
AGENT_PATIENCE: Final = timedelta(hours=1)
"""A silent guest agent delays the backup for so long. It may never have been installed. A check
that only reports does the same until it passes."""
_LOOK_AGAIN: Final = timedelta(minutes=1)


def plan_backup(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Proposal:
    """Return the first backup after a takeover, if it is due now."""
    first = first_backup.due(builder, want, guest)
    if first is None or _would_delay_restore(builder, want, guest):
        return Proposal()
    if not _works(builder, want, guest, first.since) or backups.is_node_busy(builder, guest):
        return Proposal()

    notes = archives.ORDERED_NOTES
    is_declared = builder.inputs.desired.services[want.service].backup is not None
    if is_declared:
        notes = archives.notes_template(builder.inputs.desired.cluster.name)
    step = ProposedAction(
        action=BackUpGuest(
            **on_guest(want.name, guest),
            storage=first.storage,
            mode=BackupMode.SNAPSHOT,
            notes=notes,
            due=first.occasion,
        ),
        reason="the guest has no backup since its restore",
        impact=Impact.HOT,
        precondition=precondition_of(config_of(guest)),
    )
    attempt = sending.attempt(builder, guest, step)
    if attempt.held is None or attempt.held.reason is not Hold.BACKOFF:
        return sending.ask_before_pause(builder, want, attempt)
    has_new_vmid = relocation_of(builder.inputs, guest.vmid) is None
    if has_new_vmid and not is_declared:
        return Proposal()  # ``new_vmid.left_behind`` reports the failure.
    again = command("qlop", "backup", want.name, "--storage", first.storage)
    what = f"The guest has no backup since its restore. {attempt.held.message.rstrip('.')}."
    return Proposal(warnings=(Remedy(what, " To try again: ", again, "."),))


def _would_delay_restore(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether users wait for a restore, of this guest or of one that reads the storage."""
    order = builder.orders.restores.get(want.replica)
    if mark_of(guest).next_build or (isinstance(order, Restore) and order.dumps):
        return True
    running = builder.inputs.history.inflight.values()
    return any(action.intended.verb is Verb.RESTORE for action in running)


def _works(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, since: datetime
) -> bool:
    """Return whether a guest is worth saving. The next restore would take this backup."""
    inputs = builder.inputs
    if started_at := builder.last_starts.get(want.name):
        since = max(since, started_at + inputs.cluster_ahead)
    if inputs.cluster_now < since + SETTLES:
        builder.replan_at(since + SETTLES - inputs.cluster_ahead)
        return False
    if guest.power is not Power.RUNNING:
        return want.power is not Power.RUNNING
    whole = inputs.observed.whole_health(guest.vmid)
    if whole is not None and not whole.is_good and inputs.cluster_now < since + AGENT_PATIENCE:
        builder.replan_at(since + AGENT_PATIENCE - inputs.cluster_ahead)
        return False
    if inputs.desired.services[want.service].checks:
        health = inputs.observed.health.get(guest.vmid)
        return health is not None and health.condition is Condition.HEALTHY
    details = inputs.observed.usage.details.get(guest.vmid)
    is_silent = details is not None and details.silent_since is not None
    if is_silent and inputs.cluster_now < since + AGENT_PATIENCE:
        builder.replan_at(inputs.now + _LOOK_AGAIN)  # An answer alone causes no new plan.
        return False
    return True
