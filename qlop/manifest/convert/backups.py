"""Convert the backups and the scheduled snapshots of a service."""

from qlop.manifest.schema.documents import ClusterSpec, zone_of
from qlop.manifest.schema.guest.lifecycle import Snapshots
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired import state
from qlop.model.features.backups import BackupMode, BackupPolicy
from qlop.model.ids import StorageId
from qlop.model.retention import Retention
from qlop.model.schedule import parse_schedule

DEFAULT_RETAIN = Retention(last=7)
"""How many scheduled snapshots are kept if the manifest does not say it."""


def backup_policy(spec: ServiceSpec, cluster: ClusterSpec | None) -> BackupPolicy | None:
    """Return how a service is backed up, None if it has no backups."""
    part = spec.backup
    if part is None or part.enabled is False or part.schedule is None or part.storage is None:
        return None
    return BackupPolicy(
        schedule=parse_schedule(part.schedule, zone_of(cluster)),
        storage=StorageId(part.storage),
        keep=part.keep.retention() if part.keep is not None else Retention(),
        mode=BackupMode(part.mode or "snapshot"),
        data_loss_max=part.max_data_loss,
        restore_time_max=part.max_restore_time,
        encrypted=bool(part.encrypted),
    )


def snapshots(spec: ServiceSpec, cluster: ClusterSpec | None) -> state.Snapshots:
    """Return the snapshots that each guest of a service should have."""
    part = spec.snapshots or Snapshots.with_defaults()
    return state.Snapshots(
        keep=tuple(part.keep or ()),
        prune=bool(part.prune),
        memory=bool(part.memory),
        schedule=None
        if part.schedule is None
        else parse_schedule(part.schedule, zone_of(cluster)),
        retain=DEFAULT_RETAIN if part.retain is None else part.retain.retention(),
    )
