"""List the checks of all protections."""

from qlop.features.protections.plan.checks import (
    disk_health,
    node_memory,
    replication,
    root_space,
    storage_growth,
    thin_metadata,
    zfs_data,
)
from qlop.features.protections.plan.checks.twins import TwinCheck
from qlop.features.protections.plan.look import Check


def new_checks(*, reads_smart: bool) -> list[Check]:
    """Return the checks, in the order of their problems. Some remember what they have seen."""
    checks: list[Check] = []
    # Guests
    checks.append(replication.check)
    checks.append(TwinCheck())

    # Backups

    # The cluster

    # Nodes and storages
    checks += [thin_metadata.check, zfs_data.check]
    if reads_smart:
        checks.append(disk_health.check)
    checks += [root_space.check, node_memory.check, storage_growth.check]

    return checks
