"""Add scheduled snapshots and backups to the plan of a guest that needs no other change now.

They don't wait for changes that are held: a guest that waits for an approval is backed up too.
"""

from dataclasses import replace

from qlop.features.backups.plan import backups, proven_backup, scheduled_snapshots
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import Proposal
from qlop.model.desired.state import DesiredGuest
from qlop.model.observed.state import GuestConfig, ObservedGuest


def with_copies(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    proposal: Proposal,
) -> Proposal:
    """Return ``proposal`` with the snapshots and backups that are due."""
    if proposal.steps:
        return proposal
    taken = scheduled_snapshots.plan_scheduled(builder, want, guest, have)
    saved = backups.plan_backups(builder, want, guest, have)
    last = proven_backup.plan_last_backups(builder, want, guest, have)
    return replace(
        proposal,
        steps=last.steps
        or taken.steps
        or proven_backup.plan_protection(builder, want, guest, have)
        or saved.steps,
        held=proposal.held or saved.held,
        warnings=(*proposal.warnings, *taken.warnings, *saved.warnings, *last.warnings),
    )
