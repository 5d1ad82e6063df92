"""Protect the last backup of a deleted guest, when its manifest is removed.

Only a daemon that has seen the manifest does so. So an upgrade changes no older backup.
"""

from datetime import timedelta

from qlop.model.action.action import ProtectBackup
from qlop.model.action.action_id import action_id
from qlop.model.ids import GuestName, ReplicaId
from qlop.model.observed.last_known import KnownGuest
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.existence import missing_guest
from qlop.rules.removal import backup_protection

TRIED_FOR = timedelta(days=1)
"""After this time, only the status warns of a job that would delete the backup."""


def plan_protections(builder: PlanBuilder) -> None:
    """Add the protection for each manifest that was removed after its guest."""
    for replica, removed_at in sorted(builder.inputs.reads.removed_at.items()):
        guest = missing_guest.last_record(builder, replica)
        if guest is None or guest.is_removed or builder.inputs.now > removed_at + TRIED_FOR:
            continue
        if not backup_protection.may_exist(builder, guest):
            _protect(builder, replica, guest)


def _protect(builder: PlanBuilder, replica: ReplicaId, guest: KnownGuest) -> None:
    history = builder.inputs.history
    backup = backup_protection.last_backup(builder, guest)
    if backup is None or backup.is_protected or guest.name in builder.actions:
        return
    if any(running.intended.vmid == guest.vmid for running in history.inflight.values()):
        return
    action = ProtectBackup(
        subject=GuestName(guest.name),
        vmid=guest.vmid,
        kind=guest.kind,
        node=backup.node,
        volume=backup.volume,
        holder=backup.node,
        protected=True,
    )
    protection = action_id(action)
    if protection in history.attempts and protection not in history.failures:
        return  # A person has ended the protection.
    if builder.backoff_hold(protection) is None:
        step = backup_protection.lasting_step(action, backup, None)
        builder.add_actions(action.subject, None, replica, Proposal(steps=(step,)))
