"""Find the backups that a service has under a VMID that is free again, or is another guest's.

PVE applies a retention to all unprotected backups of a VMID, whichever guest they are of.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime
from itertools import pairwise

from qlop.model.archives.archives import Archive
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import StorageId, VmId
from qlop.model.messages.finding import BACKUPS_EXPOSED, Finding, titled_warning
from qlop.model.messages.remedy import Command, Remedy, chained
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.units import counted
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.data.backup_jobs import known_jobs
from qlop.rules.existence import last_seen
from qlop.rules.existence.own_backups import OwnBackups
from qlop.rules.new_vmid import successions
from qlop.rules.removal import backup_protection


def findings(builder: PlanBuilder) -> Iterator[Finding]:
    """Yield a warning for each former VMID whose backups the job of another guest would delete."""
    for replica in sorted(builder.ownership.generations.keys() & builder.wanted.keys()):
        line = builder.ownership.generations[replica].lineage
        for vmid in sorted({turn.vmid for turn in line} - {line[-1].vmid}):
            if successions.is_reused(builder, replica, vmid):
                other = builder.inputs.observed.guests[vmid]
                yield from _finding(builder, builder.wanted[replica], other)
    for replica, gone in sorted(last_seen.vanished(builder).items()):
        if replica not in builder.wanted:
            yield from _of_forgotten(builder, gone.guest)


def offer(builder: PlanBuilder, want: DesiredGuest) -> str:
    """Return how to protect the backups of the destroyed guests of a service, empty if it has none."""
    # PVE offers low VMIDs, as adopted guests have. qlop itself reuses none that has backups.
    reusable = {want.vmid, *builder.inputs.observed.guests}
    backups = [backup for backup in _unprotected(builder, want) if backup.vmid in reusable]
    if not backups:
        return ""
    vmids = " or ".join(map(str, sorted({backup.vmid for backup in backups})))
    return Remedy(
        f"The retention of another guest with VMID {vmids} can delete {len(backups)} of these"
        " backups. To protect them, run as root on a node: ",
        chained([*map(_protection, backups)]),
        ".",
    )


@once_per_plan
def left_at(facts: PlanFacts) -> Mapping[VmId, datetime]:
    """Return when a service has left each VMID that is not its own now. Older backups are its own."""
    times: dict[VmId, datetime] = {}
    for replica, generations in facts.ownership.generations.items():
        for turn, following in pairwise(generations.lineage):
            if following.since is not None and facts.replicas.get(turn.vmid) != replica:
                times[turn.vmid] = max(following.since, times.get(turn.vmid, following.since))
    return times


def _pruning_jobs(
    builder: PlanBuilder, other: ObservedGuest, kind: GuestKind
) -> Mapping[StorageId | None, str]:
    """Return the job on each storage whose retention deletes backups with a guest's VMID."""
    jobs = known_jobs(builder)
    # An unread guest may be the old one, on an offline node.
    if not isinstance(jobs, Known) or not isinstance(other.config, Known):
        return {}
    if other.kind is not kind:  # A retention is for one type of guest.
        return {}
    return {
        coverage.storage: coverage.job.id
        for coverage in jobs.value.covering(other.vmid, other.node, other.pool)
        if not jobs.value.deletes_nothing(coverage.job, other.node)
    }


def _of_forgotten(builder: PlanBuilder, guest: KnownGuest) -> Iterator[Finding]:
    """Yield a warning if a job would delete the last backup of a guest without a manifest."""
    other = builder.inputs.observed.guests.get(guest.vmid)
    if other is None:
        return
    pruning = _pruning_jobs(builder, other, guest.kind)
    if not pruning or backup_protection.may_exist(builder, guest):
        return
    backup = backup_protection.last_backup(builder, guest)
    if backup is None or backup.is_protected or backup.storage not in pruning:
        return
    yield titled_warning(
        BACKUPS_EXPOSED,
        subject=guest.name,
        cause=str(other.vmid),
        title=f"The backups of {other.name} will delete the last backup of {guest.name}",
        detail=f"{other.name} has the former VMID {other.vmid} of {guest.name}, so the retention"
        f" of job {pruning[backup.storage]} also applies to {backup.volume}",
        hint=backup_protection.by_hand(backup.node, backup.volume),
    )


def _finding(builder: PlanBuilder, want: DesiredGuest, other: ObservedGuest) -> Iterator[Finding]:
    pruning = _pruning_jobs(builder, other, want.kind)
    if not pruning:
        return
    builder.ask(Questions(archives=True))
    of_vmid = [backup for backup in _unprotected(builder, want) if backup.vmid == other.vmid]
    backups = [backup for backup in of_vmid if backup.storage in pruning]
    if not backups:
        return
    yield titled_warning(
        BACKUPS_EXPOSED,
        subject=want.name,
        cause=str(other.vmid),
        title=f"The backups of {other.name} will delete old backups of {want.name}",
        detail=f"{other.name} has the former VMID {other.vmid} of {want.name}, so the retention of"
        f" job {pruning[backups[0].storage]} also applies to {counted(len(backups), 'backup')} of"
        f" {want.name}",
        hint=Remedy(
            "To protect them, run as root on a node: ", chained([*map(_protection, backups)]), "."
        ),
    )


def _unprotected(builder: PlanBuilder, want: DesiredGuest) -> list[Archive]:
    own = OwnBackups(builder, want)
    backups = []
    for judged in own.archives():
        is_left = judged.vmid != own.line[-1].vmid and judged.vmid in left_at(builder)
        is_needed = not judged.refusal and judged.backup.is_usable
        if is_left and is_needed and not judged.backup.is_protected:
            backups.append(judged.backup)
    return backups


def _protection(backup: Archive) -> Command:
    return backup_protection.protecting(backup.node, backup.volume)
