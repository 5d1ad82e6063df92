"""List the checks of all protections."""

from qlop.features.protections.plan.checks import (
    ceph,
    disk_health,
    node_memory,
    qdevice,
    replication,
    root_space,
    services,
    storage_growth,
    thin_metadata,
    zfs_data,
)
from qlop.features.protections.plan.checks.backup_progress import BackupProgress
from qlop.features.protections.plan.checks.backup_runs import BackupRuns
from qlop.features.protections.plan.checks.twins import TwinCheck
from qlop.features.protections.plan.look import Check


def new_checks(*, reads_smart: bool) -> list[Check]:
    """Return the checks, in the order of their problems. Some remember what they have seen."""
    checks: list[Check] = []
    # Guests
    checks.append(replication.check)
    checks.append(TwinCheck())

    # Backups
    checks += [BackupRuns(), BackupProgress()]

    # The cluster
    checks += [qdevice.QDeviceCheck(), ceph.check, services.check]

    # Nodes and storages
    checks += [thin_metadata.check, zfs_data.check]
    if reads_smart:
        checks.append(disk_health.check)
    checks += [root_space.check, node_memory.check, storage_growth.check]

    return checks
