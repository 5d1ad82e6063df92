"""Describe PVE's backup jobs: their names, their options, and what they delete."""

from collections.abc import Iterable, Mapping
from datetime import timedelta

from qlop.model.archives.retention import Retention, RetentionPolicy, parse_retention
from qlop.model.cluster.cluster_object import ObservedObject
from qlop.model.ids import NodeName, ServiceName, VmId
from qlop.model.reading import Known, Unknown
from qlop.model.subject import Subject, SubjectKind
from qlop.model.times.schedule import cron_line, pve_calendar_event
from qlop.model.value_class import value_class

# Define the names and options of the backup jobs that qlop manages: one for each service.

PREFIX = "qlop-"
"""The id of a job in PVE is this prefix and the name of the service."""

OTHER = "id:"
"""The subjects of jobs with other ids begin with this. No service has such a name."""

SCHEDULE, STORAGE, MODE, VMIDS = "schedule", "storage", "mode", "vmid"
PRUNE, ENABLED, REPEAT_MISSED = "prune-backups", "enabled", "repeat-missed"
NOTES, COMPRESS, LOCK_WAIT = "notes-template", "compress", "lockwait"
ALL, EXCLUDE, POOL, NODE = "all", "exclude", "pool", "node"
DUMPDIR, REMOVE, MAX_FILES = "dumpdir", "remove", "maxfiles"
STOP, PROTECTED = "stop", "protected"
SCRIPT, TMPDIR, EXCLUDE_PATH = "script", "tmpdir", "exclude-path"

UNWANTED = (NODE, ALL, EXCLUDE, POOL, STOP, PROTECTED, MAX_FILES)
"""qlop deletes these from its jobs. They leave guests out, cancel other backups, or undo ``keep``."""

LEFT_TO_PEOPLE = (SCRIPT, TMPDIR, EXCLUDE_PATH)
"""These stay in qlop's jobs, with a note. They can make a backup fail or incomplete."""

KEEP_ALL = "keep-all=1"

START_MAX = timedelta(minutes=3)
"""A job that is due has its task within this time. PVE's scheduler runs once a minute."""


def job_of(service: ServiceName) -> Subject:
    """Return the backup job of a service."""
    return Subject(SubjectKind.BACKUP_JOB, service)


def job_with_id(pve_id: str) -> Subject:
    """Return the backup job with this id in PVE."""
    name = pve_id.removeprefix(PREFIX) if pve_id.startswith(PREFIX) else f"{OTHER}{pve_id}"
    return Subject(SubjectKind.BACKUP_JOB, name)


def pve_id(job: Subject) -> str:
    """Return the id of a backup job in PVE."""
    is_other = job.name.startswith(OTHER)
    return job.name.removeprefix(OTHER) if is_other else f"{PREFIX}{job.name}"


def vmids_text(vmids: Iterable[VmId]) -> str:
    """Return the option of a job that lists its guests."""
    return ",".join(str(vmid) for vmid in sorted(vmids))


def backs_up(job: ObservedObject | None, vmid: VmId) -> bool:
    """Return whether a job is enabled and lists a guest."""
    return job is not None and job.options.get(ENABLED) == "1" and vmid in vmids_in(job)


def vmids_in(job: ObservedObject | None, option: str = VMIDS) -> frozenset[VmId]:
    """Return the guests that a job lists. Jobs for all guests or for a pool list none."""
    listed = job.options.get(option, "") if job is not None else ""
    return frozenset(VmId(int(vmid)) for vmid in listed.split(",") if vmid.isdecimal())


# Describe what a job gets for the options that it does not set.


@value_class
class JobDefaults:
    """The values of a storage on a node, else those of ``/etc/vzdump.conf`` on this node."""

    storage: str
    """Empty if the backups go to ``folder`` without a storage."""
    folder: str
    keep: Retention
    removes: bool


DefaultsByPlace = Mapping[tuple[NodeName, str], Known[JobDefaults] | Unknown]
"""The defaults by node and storage. An empty name is the default storage of the node."""

_STORAGE_PREFIX = "storage:"


def retention_of_storage(storage: str) -> Subject:
    """Return the name under which people approve the retention of a storage."""
    return Subject(SubjectKind.BACKUP_JOB, f"{_STORAGE_PREFIX}{storage}")


def storage_in(subject: str) -> str:
    """Return the storage if a subject is its retention, otherwise empty text."""
    prefix = retention_of_storage("").object_id
    return subject.removeprefix(prefix) if subject.startswith(prefix) else ""


NO_BACKUPS = "wrong content type"
"""Part of PVE's error for a storage that takes no backups (``storage_info`` in PVE/VZDump.pm)."""


# Convert the backups of a service to a backup job of PVE.

LOCK_WAIT_MINUTES = 7 * 24 * 60
"""PVE starts all jobs at once, and each waits for the others on its node. By default a job fails
after three hours (``getlock`` in PVE/VZDump.pm)."""

_DAILY = RetentionPolicy(keep=Retention(), cron="0 0 * * *")


def policy_of_job(job: ObservedObject, like: RetentionPolicy = _DAILY) -> RetentionPolicy:
    """Return the policy of a job. A schedule that qlop can't read counts as that of ``like``."""
    event = job.options.get(SCHEDULE, "")
    is_same = event == pve_calendar_event(like.schedule("UTC").cron)
    return RetentionPolicy(
        keep=parse_retention(job.options.get(PRUNE, "") if job.options.get(REMOVE) != "0" else ""),
        cron=like.cron if is_same else cron_line(event) or like.cron,
        place=job.options.get(STORAGE, ""),
    )
