"""Hold all guests if their owner marks have another cluster name.

The name of the cluster is part of every owner mark. After a change of this name in the
``Cluster`` document, all guests look as if another qlop managed them.
"""

from collections import Counter

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.ownership.marks import config_of
from qlop.model.ids import ClusterName
from qlop.model.units import counted
from qlop.model.verdict import Held, Hold


def other_cluster_name_hold(builder: PlanBuilder) -> Held | None:
    """Return the hold of all guests after a change of the cluster name, else None.

    If one guest has the current name, the others belong to another qlop. Then only guests with
    the same name are held (``possible_duplicate``).
    """
    if builder.ownership.owned or not builder.ownership.unmanaged:
        return None
    found = _old_names(builder)
    if not found:
        return None
    old, guests = min(found.items(), key=lambda item: (-item[1], item[0]))
    new = builder.source.desired.cluster.name
    return Held(
        reason=Hold.CLUSTER_RENAMED,
        message=f"{counted(guests, 'guest')} of these services belong to cluster {old},"
        f" but the manifests name this cluster {new}. qlop changes nothing until"
        " this is resolved.",
        remedy=f"If the cluster was renamed: `qlop rename-cluster {old} {new}`. If the"
        f" new name is a mistake: write name: {old} in the Cluster manifest. If"
        f" another qlop manages cluster {old}: `qlop not-ours --cluster {old}`.",
    )


def _old_names(builder: PlanBuilder) -> Counter[ClusterName]:
    """Count the guests of the manifests that have the owner mark of another cluster."""
    found: Counter[ClusterName] = Counter()
    for guest in builder.ownership.unmanaged:
        mark, hardware_id = config_of(guest).mark, config_of(guest).hardware_id
        if mark is None or mark.cluster == builder.source.desired.cluster.name:
            continue
        excluded = builder.orders.not_ours.get(guest.vmid)
        is_excluded = excluded is not None and excluded.hardware_id == hardware_id
        is_original = (mark.vmid, mark.hardware_id) == (guest.vmid, hardware_id)
        if is_original and not is_excluded and (mark.service, mark.index) in builder.wanted:
            found[mark.cluster] += 1
    return found
