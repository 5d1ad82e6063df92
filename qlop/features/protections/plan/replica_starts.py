"""Notice each guest that starts from a replica, and follow its old disks.

Only the node of a guest knows the time of its replicas, so qlop must remember it before.
"""

from dataclasses import replace
from datetime import timedelta
from typing import Final

from qlop.features.survive.plan import failovers
from qlop.model.features.protections import ProtectionReport
from qlop.model.guest.guest import Power
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.protections.replicas import LastBackup, LastSeen, ReplicaStart, Replicated
from qlop.model.reading import Known
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.status import Status
from qlop.rules.changes import power, replication_targets
from qlop.rules.ownership.marks import config_of

NEWS_FOR: Final = timedelta(days=1)
TASKS_LAST: Final = timedelta(minutes=15)
"""After a longer gap, the short task list of the cluster may have lost a migration."""


def followed(before: ProtectionReport, source: PlanInput, status: Status) -> ProtectionReport:
    """Return the report with the replicas of now, and with the starts that are still of interest."""
    observed = source.observed
    records = GuestRecords(status)
    with_jobs = observed.replication.value if isinstance(observed.replication, Known) else {}
    starts = dict(before.replica_starts)
    replicated: dict[VmId, Replicated] = {}
    for vmid in sorted({*with_jobs, *before.replicated} & observed.guests.keys()):
        guest = observed.guests[vmid]
        known = _of_same_guest(before.replicated.get(vmid), guest)
        backup = _newest_backup(records, vmid)
        if known is not None and failovers.has_failed_over(guest, known.last, source):
            is_stolen = _was_stolen(guest, known.last, source)
            if is_stolen is None or not _runs(guest):
                replicated[vmid] = known
                continue
            if is_stolen:
                starts[vmid] = _start(guest, known, backup, source)
        if remembered := _remembered(guest, known, backup, source):
            replicated[vmid] = remembered

    current = {}
    for vmid, start in starts.items():
        if vmid not in observed.guests:
            continue
        renewed = _with_old_disks(start, observed.guests[vmid], source)
        if renewed.has_old_disks or source.cluster_now - start.at < NEWS_FOR:
            current[vmid] = renewed
    return replace(before, replicated=replicated, replica_starts=current)


def _of_same_guest(known: Replicated | None, guest: ObservedGuest) -> Replicated | None:
    if known is None or not isinstance(guest.config, Known):
        return known
    return known if known.hardware_id == guest.config.value.hardware_id else None


def _runs(guest: ObservedGuest) -> bool:
    return guest.power is Power.RUNNING and isinstance(guest.config, Known)


def _newest_backup(records: GuestRecords, vmid: VmId) -> LastBackup | None:
    record = records.with_vmid(vmid)
    backups = record.backup if record is not None else None
    if backups is None or backups.newest_at is None:
        return None
    return LastBackup(taken_at=backups.newest_at, storage=backups.storage or "")


def _remembered(
    guest: ObservedGuest, known: Replicated | None, backup: LastBackup | None, source: PlanInput
) -> Replicated | None:
    last = failovers.seen_now(guest, known.last if known else None, source)
    if last is None and known is not None and known.last.node == guest.node:
        # A stopped guest keeps its replicas, also while its node shuts down.
        last = replace(known.last, at=source.cluster_now, offline_at=None)
    if last is None or last.copies is None:
        return None
    jobs = replication_targets.jobs_of(guest, source.observed)
    copies = dict(last.copies)
    for node, job in jobs.items():
        if job.removes_copy and not job.failures:
            copies.pop(node, None)
        elif job.synced_at is not None:
            copies[node] = job.synced_at
    last = replace(last, copies=copies)
    if known is None:
        return Replicated(hardware_id=config_of(guest).hardware_id, last=last, backup=backup)
    return replace(known, last=last, backup=backup or known.backup)


def _was_stolen(guest: ObservedGuest, last: LastSeen, source: PlanInput) -> bool | None:
    """Return whether a guest has come without its disks, None if that is still unknown.

    A migration takes the state of the job along (``switch_replication_job_target``).
    """
    job = replication_targets.jobs_of(guest, source.observed).get(last.node)
    if job is not None and job.has_state and job.synced_at is None:
        return True
    is_watched = source.cluster_now - last.at < TASKS_LAST
    if is_watched or last.offline_at is not None:
        return True
    if job is not None and not job.has_state:
        return None
    return False


def _start(
    guest: ObservedGuest, known: Replicated, newest: LastBackup | None, source: PlanInput
) -> ReplicaStart:
    last = known.last
    backup = known.backup
    if newest is not None and newest.taken_at <= (last.offline_at or last.at):
        backup = newest
    return ReplicaStart(
        vmid=guest.vmid,
        old_node=last.node,
        node=guest.node,
        at=source.cluster_now,
        failed_at=last.offline_at or source.cluster_now,
        copied_at=(last.copies or {}).get(guest.node),
        backup=backup,
        volumes=tuple(source.observed.local_among(config_of(guest).disk_volumes)),
        by_ha=power.is_ha_managed(guest),
    )


def _with_old_disks(start: ReplicaStart, guest: ObservedGuest, source: PlanInput) -> ReplicaStart:
    """Return the start with what has become of the disks on the old node."""
    observed = source.observed
    if guest.vmid in source.orders.relocations:
        start = replace(start, has_order=True)
    if guest.node == start.old_node or start.old_node not in observed.nodes:
        return replace(start, has_old_disks=False)
    if not isinstance(observed.replication, Known):
        return start
    jobs = replication_targets.jobs_of(guest, observed)
    job = jobs.get(start.old_node)
    if job is None and start.job:
        return replace(start, has_old_disks=False)  # A person has deleted it.
    if job is None:
        return start
    # A state that was read before the failure belongs to the other direction.
    has_copied = job.synced_at is not None and job.source != start.old_node
    return replace(
        start,
        job=job.id,
        is_job_enabled=job.is_enabled or job.removes_copy,
        has_old_disks=start.has_old_disks and not has_copied,
    )
