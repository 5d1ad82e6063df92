"""Find the runs of backup jobs that have ended without a backup.

A storage has one fault for all guests and nodes, because one cause gives different errors for VMs
and for containers.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Final

from qlop.adapters.pve.parsers.parse import is_success
from qlop.model.archives import backup_job
from qlop.model.features.protections.backup_log import BackupLog
from qlop.model.features.protections.report import FoundFault, Protection, ProtectionResult
from qlop.model.ids import StorageId, Upid, VmId
from qlop.model.messages.text import first_names, sentence, short
from qlop.model.observed.job_coverage import jobs_in
from qlop.model.observed.state import ObservedTask
from qlop.model.reading import Known
from qlop.model.value_class import value_class
from qlop.watch.protections.plan.backup_schedule import SCHEDULER, BackupSchedule
from qlop.watch.protections.plan.backup_tasks import BackupTasks, guest_names
from qlop.watch.protections.plan.check_context import CheckContext, hidden

_RUNS: Final = Protection.BACKUP_RUNS
_ALL_TRIED: Final = "job errors"
"""The exit status of a task that has tried each of its guests."""
_SHOWN: Final = 3

_Place = tuple[VmId, StorageId]


@value_class
class _Miss:
    """A backup that a task has not made."""

    vmid: VmId
    storage: StorageId
    task: ObservedTask
    error: str


class BackupRuns:
    """The check that finds failed runs of backup jobs.

    A failed run is a fault until each of its guests has a newer backup on that storage.
    """

    def __init__(self) -> None:
        self._tasks = BackupTasks()
        self._misses: dict[Upid, list[_Miss]] = {}
        """They are kept, so that a guest that joins the node later is not counted."""

    def __call__(self, context: CheckContext) -> list[ProtectionResult]:
        """Return the result of the cluster, none without a backup job."""
        observed = context.inputs.observed
        jobs = jobs_in(observed)
        if not isinstance(jobs, Known) or observed.listed_backups is None:
            return [hidden(_RUNS, None, None)]
        schedule = BackupSchedule(context.inputs, jobs.value)
        if not schedule.due:
            return []
        self._tasks.update(context)
        misses = self._last_misses(context, schedule)
        broken = {part for fault in context.before.faults_of(_RUNS) for part in fault.parts}

        working, undecided = set(), set()
        by_storage: dict[StorageId, list[_Miss]] = {}
        for place, due in schedule.due.items():
            part = _part(*place)
            miss = misses.get(place)
            is_saved: bool | None = True
            if miss is not None:
                is_saved = self._is_saved(context, place, miss.task.started_at)
            elif observed.guests[place[0]].node in self._tasks.incomplete:
                is_saved = None
            elif part in broken:  # The next run has begun, or PVE has dropped the failed task.
                is_saved = self._is_saved(context, place, due)

            if is_saved:
                working.add(part)
            elif miss is None or (is_saved is None and part not in broken):
                undecided.add(part)
            else:
                by_storage.setdefault(miss.storage, []).append(miss)

        names = guest_names(context) if by_storage else {}
        result = ProtectionResult(
            protection=_RUNS,
            faults=tuple(_fault(name, own, names) for name, own in sorted(by_storage.items())),
            working=frozenset(working),
            undecided=frozenset(undecided),
            unread=self._tasks.unread,
        )
        return [result]

    def _last_misses(self, context: CheckContext, schedule: BackupSchedule) -> dict[_Place, _Miss]:
        """Return the newest failure of each backup since its last scheduled time."""
        observed = context.inputs.observed
        oldest = min(schedule.due.values())
        failed = [task for node in observed.nodes for task in self._tasks.on(node)]
        failed = [task for task in failed if _end_of(task) >= oldest and _may_be_failed_job(task)]
        earlier, self._misses = self._misses, {}
        last = {}
        for task in sorted(failed, key=_end_of):
            log = self._tasks.log_of(context, task)
            if log is None:
                continue
            misses = earlier.get(task.upid) or list(_misses_of(context, schedule, task, log))
            self._misses[task.upid] = misses
            for miss in misses:
                due = schedule.due.get((miss.vmid, miss.storage))
                deleted_at = observed.deleted_at(miss.vmid)
                if due is not None and _end_of(task) >= max(due, deleted_at or due):
                    last[miss.vmid, miss.storage] = miss
        return last

    def _is_saved(self, context: CheckContext, place: _Place, since: datetime) -> bool | None:
        """Return whether a backup was made since a time, None while a log is unread."""
        vmid, storage = place
        for taken_at in _backup_times(context, place):
            if taken_at >= since and not context.inputs.is_future(taken_at):
                return True
        # A storage that is on only during its job is never listed.
        node = context.inputs.observed.guests[vmid].node
        defaults = context.inputs.observed.job_defaults
        is_read = True
        for task in self._tasks.possibly_of(node, vmid):
            if _end_of(task) < since:
                continue
            log = self._tasks.log_of(context, task)
            if log is None:
                is_read = False
            elif vmid in log.saved and log.storage_by(node, defaults) == storage:
                return True
        return False if is_read else None


def _part(vmid: VmId, storage: StorageId) -> str:
    return f"{vmid}@{storage}"


def _end_of(task: ObservedTask) -> datetime:
    return task.ended_at or task.started_at


def _may_be_failed_job(task: ObservedTask) -> bool:
    return not is_success(task.exit_status) and (task.user == SCHEDULER or task.vmid is None)


def _backup_times(context: CheckContext, place: _Place) -> Iterator[datetime]:
    vmid, storage = place
    observed = context.inputs.observed
    if observed.listed_backups is not None:
        listed = observed.listed_backups.of(vmid, observed.guests[vmid].kind, storage)
        if isinstance(listed, Known):
            yield from (backup.taken_at for backup in listed.value if backup.size_bytes)
    unlisted = observed.hidden_backups.newest.get(storage, {}) if observed.hidden_backups else {}
    if vmid in unlisted:
        yield unlisted[vmid]


def _misses_of(
    context: CheckContext, schedule: BackupSchedule, task: ObservedTask, log: BackupLog
) -> Iterator[_Miss]:
    shares = schedule.jobs_of(task, log)
    if log.options is None and len(shares) > 1 and _has_running_sibling(context, task):
        return  # Only the end of the other task shows which of the jobs has failed.
    has_tried_all = task.exit_status == _ALL_TRIED
    for share in shares:
        vmids = set(log.errors)
        if task.vmid is not None:
            vmids.add(task.vmid)
        elif not has_tried_all:
            vmids |= (log.named or share.vmids) - log.elsewhere
        for vmid in sorted(vmids - log.saved):
            error = log.errors.get(vmid, "")
            if not error or ("interrupt" in error and not has_tried_all):
                error = log.lock_error or task.exit_status
            yield _Miss(vmid=vmid, storage=share.storage, task=task, error=error)


def _has_running_sibling(context: CheckContext, task: ObservedTask) -> bool:
    for other in context.inputs.observed.tasks:
        is_backup = other.verb == task.verb and other.node == task.node and not other.exit_status
        if is_backup and abs(other.started_at - task.started_at) <= backup_job.START_MAX:
            return True
    return False


def _fault(storage: StorageId, misses: Sequence[_Miss], names: Mapping[VmId, str]) -> FoundFault:
    by_error: dict[str, list[str]] = {}
    for miss in misses:
        by_error.setdefault(short(miss.error, 240), []).append(names[miss.vmid])
    reasons = []
    for error, guests in by_error.items():
        whose = f" for {first_names(guests, _SHOWN)}" if len(by_error) > 1 else ""
        reasons.append(sentence(f"PVE's error{whose}: {error}"))
    causes = [f"storage/{storage}"]
    if all("vzdump.lock" in error for error in by_error):
        causes.append(Protection.BACKUP_PROGRESS.value)
    who = first_names([names[miss.vmid] for miss in misses], _SHOWN)
    nodes = first_names(sorted({miss.task.node for miss in misses}), _SHOWN)
    upids = sorted({miss.task.upid for miss in misses})
    return FoundFault(
        subject=storage,
        cause="failed",
        parts=frozenset(_part(miss.vmid, storage) for miss in misses),
        title=f"The backup of {who} to {storage} has failed.",
        message=" ".join(reasons[:_SHOWN]),
        remedy=f"Read the log under Task History of {nodes}, and remove the cause. Then select the"
        " job under Datacenter > Backup, and press Run now.",
        details=tuple(f"Task {upid}" for upid in upids[:_SHOWN]),
        guests=tuple(miss.vmid for miss in misses),
        part_of=tuple(causes),
    )
