"""Convert the backups of a service to a backup job of PVE."""

from collections.abc import Iterable

from qlop.model.desired.backup_retention import Retention, RetentionPolicy, parse_retention
from qlop.model.desired.schedule import cron_line, pve_calendar_event
from qlop.model.desired.state import DesiredService
from qlop.model.ids import ClusterName, VmId
from qlop.model.observed import backup_job, backups
from qlop.model.observed.cluster_object import DesiredObject, ObservedObject

LOCK_WAIT_MINUTES = 7 * 24 * 60
"""PVE starts all jobs at once, and each waits for the others on its node. By default a job fails
after three hours (``getlock`` in PVE/VZDump.pm)."""

_DAILY = RetentionPolicy(keep=Retention(), cron="0 0 * * *")


def declared_job(
    service: DesiredService, cluster: ClusterName, vmids: Iterable[VmId] = ()
) -> DesiredObject | None:
    """Return the job that a service declares, None if it declares no backups."""
    policy = service.backup
    if policy is None:
        return None
    options = {
        backup_job.SCHEDULE: pve_calendar_event(policy.schedule.cron),
        backup_job.STORAGE: policy.storage,
        backup_job.MODE: policy.mode.value,
        backup_job.VMIDS: backup_job.vmids_text(vmids),
        backup_job.PRUNE: policy.keep.pve_text(),
        backup_job.ENABLED: "1",
        backup_job.REPEAT_MISSED: "1",
        backup_job.COMPRESS: "zstd",
        backup_job.LOCK_WAIT: str(LOCK_WAIT_MINUTES),
        backup_job.NOTES: backups.notes_template(cluster),
    }
    return DesiredObject(
        subject=backup_job.job_of(service.name), options=options, origin=service.origin
    )


def policy_of_job(job: ObservedObject, like: RetentionPolicy = _DAILY) -> RetentionPolicy:
    """Return the policy of a job. A schedule that qlop can't read counts as that of ``like``."""
    event = job.options.get(backup_job.SCHEDULE, "")
    is_same = event == pve_calendar_event(like.schedule("UTC").cron)
    return RetentionPolicy(
        keep=parse_retention(job.options.get(backup_job.PRUNE, "")),
        cron=like.cron if is_same else cron_line(event) or like.cron,
        place=job.options.get(backup_job.STORAGE, ""),
    )
