"""List the checks of all protections."""

from qlop.features.protections.plan.checks import replication, thin_metadata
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
    checks.append(thin_metadata.check)

    return checks
