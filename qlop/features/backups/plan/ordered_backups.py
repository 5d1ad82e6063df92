"""Back up a guest because a person has ordered it.

The guest keeps running, and no older backup is deleted. The notes lack qlop's mark, so qlop's own
retention neither counts nor deletes this backup.
"""

from dataclasses import replace

from qlop.features.backups.plan import backup_jobs, backups, sending
from qlop.model.action import expect
from qlop.model.action.action import BackUpGuest, ResumeGuest, StartGuest
from qlop.model.action.action_id import action_id
from qlop.model.archives import archives
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupMode
from qlop.model.guest.impact import Impact
from qlop.model.ids import StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput, ProposedAction
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.preconditions import availability


def first(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, changes: Proposal
) -> Proposal:
    """Return the ordered backup of a guest in place of its ``changes``, which may be risky."""
    if want.replica not in builder.orders.backups or _is_urgent(builder, want, guest, changes):
        return changes
    backup = plan_ordered(builder, want, guest)
    if backup.held is not None:
        return replace(changes, steps=(), held=backup.held)
    return replace(changes, steps=backup.steps or changes.steps)


def plan_ordered(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Proposal:
    """Return the ordered backup of a guest, or why it waits. Empty if none is ordered."""
    order = builder.orders.backups.get(want.replica)
    if (
        order is None
        or order.vmid != guest.vmid
        or order.id in builder.inputs.history.restarted
        or guest.template
        or availability.why_unavailable(builder, want.name, guest) is not None
    ):
        return Proposal()
    if held := encryption_hold(builder.inputs, want, order.storage):
        # The manifest or the storage may have changed since the order was checked.
        remedy = f"{held.remedy} To end the ordered backup: `qlop revoke {order.id}`."
        return Proposal(held=replace(held, remedy=remedy))
    if backups.is_node_busy(builder, guest):
        message = f"The ordered backup waits for another backup on {guest.node}."
        return Proposal.hold(Hold.TASK_RUNNING, message, "No action needed.")
    step = ProposedAction(
        action=BackUpGuest(
            **on_guest(want.name, guest),
            storage=order.storage,
            mode=BackupMode.SNAPSHOT,
            notes=archives.ORDERED_NOTES,
            due=order.id,
        ),
        reason=f"ordered by {order.by}" + (f": {order.reason}" if order.reason else ""),
        impact=Impact.HOT,
        precondition=precondition_of(config_of(guest)),
        expects=expect.ORDER.of(order.id),
    )
    return sending.completed(builder, guest, step)


def encryption_hold(inputs: PlanInput, want: DesiredGuest, storage: StorageId) -> Held | None:
    """Return a hold if the manifest requires encryption, and a storage is not known to give it."""
    policy = inputs.desired.services[want.service].backup
    if policy is None or not policy.encrypted:
        return None
    return backup_jobs.encryption_hold(replace(policy, storage=storage), inputs.observed.archives)


def _is_urgent(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, changes: Proposal
) -> bool:
    """Return whether users would wait for the backup: of a start, a restore or a rollback."""
    is_checked = changes.held is not None and changes.held.reason is Hold.VERIFYING
    if want.replica in builder.inputs.history.trials and (changes.steps or is_checked):
        return True
    actions = [
        step.action for step in changes.steps if not builder.backoff_hold(action_id(step.action))
    ]
    is_replaced = bool(mark_of(guest).next_build) or want.replica in builder.orders.restores
    return any(is_replaced or isinstance(one, StartGuest | ResumeGuest) for one in actions)
