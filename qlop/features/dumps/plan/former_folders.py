"""Find the folders in which dumps were kept before a rename."""

from qlop.model.features.dumps import DesiredDump
from qlop.model.plan.plan import PlanInput
from qlop.model.renames import cluster_names, former_names
from qlop.model.retention import Kept


def former_folders(source: PlanInput, dump: DesiredDump) -> tuple[str, ...]:
    """Return the folders with former names of the cluster, newest first.

    A ``DatabaseDump`` with the name of its service may have been renamed together with it. Its dumps
    follow only with the retention that was approved for them.
    """
    desired, renames = source.desired, source.orders.renames
    names, want = [dump.name], desired.guests.get(dump.guest)
    if want is not None and dump.name == want.service:
        taken = {one.name for one in desired.dumps}
        for name in former_names(renames, want.service):
            approved = source.history.retentions.get(Kept.DUMP.of(name))
            if name not in taken and approved is not None and approved.policy == dump.retention:
                names.append(name)
    clusters = cluster_names(renames, desired.cluster.name)
    return tuple(f"{cluster}/{name}" for cluster in clusters for name in names)[1:]
