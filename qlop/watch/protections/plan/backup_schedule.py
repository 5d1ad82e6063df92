"""Say which backups the jobs of PVE owe, and which of them a task should have made.

PVE writes the id of a job neither into its task nor into the log (``command_line`` in
PVE/VZDump/Common.pm). But only a scheduled run has ``--quiet 1``.
"""

import re
from dataclasses import dataclass, field
from datetime import datetime
from functools import lru_cache

from qlop.model.archives import backup_job
from qlop.model.features.protections.backup_log import BackupLog
from qlop.model.features.risks import RECENT
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.observed.job_coverage import Job, Jobs
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.state import ObservedTask
from qlop.model.plan.plan import PlanInput
from qlop.model.times.calendar_event import parse_event

SCHEDULER = "root@pam"
FOLDER = StorageId("dumpdir")
"""It stands for the storage of a job that writes to a folder."""

_STORAGE_IN_ERROR = re.compile(r"storage (?:information for )?'([\w.-]+)'")


@dataclass(slots=True, kw_only=True)
class NodeJob:
    """The share of one node in a job. ``due`` is its last scheduled time."""

    job: Job
    storage: StorageId
    zone: str
    due: datetime
    vmids: set[VmId] = field(default_factory=set)


class BackupSchedule:
    """The backups that the jobs of PVE should have made.

    ``due`` has the last scheduled time for each guest and storage.
    """

    def __init__(self, inputs: PlanInput, jobs: Jobs) -> None:
        observed = inputs.observed
        now = inputs.cluster_now
        zones = observed.listed_backups.zones if observed.listed_backups else {}
        self._on_node: dict[NodeName, dict[str, NodeJob]] = {}
        self.due: dict[tuple[VmId, StorageId], datetime] = {}
        for guest in filter(is_lasting, observed.guests.values()):
            shares = self._on_node.setdefault(guest.node, {})
            for job in jobs.selecting(guest.vmid, guest.pool):
                if not job.runs_on(guest.node):
                    continue
                if job.id not in shares:
                    zone = zones.get(guest.node, "")
                    storage = jobs.storage_of(job, guest.node) or FOLDER
                    due = _last_time(job, zone, now) or now - RECENT
                    shares[job.id] = NodeJob(job=job, storage=storage, zone=zone, due=due)
                share = shares[job.id]
                share.vmids.add(guest.vmid)
                place = guest.vmid, share.storage
                self.due[place] = min(share.due, self.due.get(place, share.due))

    def jobs_of(self, task: ObservedTask, log: BackupLog) -> list[NodeJob]:
        """Return the jobs that a task may be a run of. A person's own backup has none."""
        shares = list(self._on_node.get(task.node, {}).values())
        if task.vmid is not None:
            shares = [share for share in shares if task.vmid in share.vmids]
        if log.options is None:
            return _by_time(task, shares)
        was_stopped = any("interrupt" in text for text in (task.exit_status, *log.errors.values()))
        if not log.is_scheduled and (task.vmid is not None or was_stopped):
            return []
        return [share for share in shares if _has_command(share.job, log)]


def _has_command(job: Job, log: BackupLog) -> bool:
    options = log.options or {}
    if log.storage != job.found.options.get(backup_job.STORAGE, ""):
        return False
    if log.named and log.is_scheduled:
        return not log.named.isdisjoint(job.vmids)  # The job may have been edited since.
    return log.named == job.vmids and options.get(backup_job.POOL, "") == job.pool


def _by_time(task: ObservedTask, shares: list[NodeJob]) -> list[NodeJob]:
    """Return the jobs of a task that has failed before it logged its command."""
    if task.user != SCHEDULER:
        return []
    if named := _STORAGE_IN_ERROR.search(task.exit_status):
        shares = [share for share in shares if share.storage == named[1]]
    on_time = []
    for share in shares:
        due = _last_time(share.job, share.zone, task.started_at)
        if due is not None and task.started_at - due <= backup_job.START_MAX:
            on_time.append(share)
    if on_time or task.vmid is not None:
        return on_time
    # A run starts late after a boot, and after a run that took too long.
    return shares if len(shares) == 1 and "interrupt" not in task.exit_status else []


def _last_time(job: Job, zone: str, at: datetime) -> datetime | None:
    return _last_before(job.found.options.get(backup_job.SCHEDULE, ""), zone, at)


@lru_cache(maxsize=1024)
def _last_before(schedule: str, zone: str, at: datetime) -> datetime | None:
    event = parse_event(schedule)
    try:
        return event.last_before(at, zone) if event is not None and zone else None
    except ValueError, KeyError:  # This machine does not know the time zone.
        return None
