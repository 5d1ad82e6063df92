"""Warn of replicated guests that PVE HA may send to a node without their disks.

PVE HA ignores replication jobs (``select_service_node``, PVE/HA/Manager.pm).
"""

from collections.abc import Iterable, Iterator

from qlop.features.drain.plan.move import Move
from qlop.guests.changes import power, replication_targets
from qlop.model.features.drain import UnplacedGuest
from qlop.model.observed.state import Observed, ObservedGuest


def replicas_at_risk(moves: Iterable[Move], observed: Observed) -> Iterator[UnplacedGuest]:
    """Yield the guests that no rule keeps on the nodes of their replication jobs."""
    for move in moves:
        guest = move.guest
        jobs = replication_targets.jobs_of(guest, observed)
        targets = {node for node, job in jobs.items() if not job.is_being_removed}
        if not targets or not power.is_ha_managed(guest):
            continue
        rule, good = observed.node_limits.strict.get(guest.vmid), targets | {guest.node}
        bad = [node for node in observed.nodes.keys() - good if rule is None or rule.allows(node)]
        if bad:
            yield UnplacedGuest(
                name=move.title,
                vmid=guest.vmid,
                message=f"PVE HA may choose a node without a replica of {move.title}"
                f" ({', '.join(sorted(bad))}). The guest can't run there.",
                remedy=_remedy(guest, ",".join(sorted(good)), observed),
            )


def _remedy(guest: ObservedGuest, nodes: str, observed: Observed) -> str:
    """Return how to add a strict rule. PVE allows only one node rule for each guest."""
    sid, name, rules = power.ha_id(guest), f"replica-{guest.vmid}", observed.node_limits.rules
    if rules is None:
        return (
            f"Allow only {nodes}. On PVE 8, run: `ha-manager groupadd {name} --nodes {nodes}"
            f" --restricted 1 && ha-manager set {sid} --group {name}`."
        )
    first = "".join(
        f"Remove the HA rule {rule.name}. "
        if rule.resources == {sid}
        else f"Remove {sid} from the HA rule {rule.name}. "
        for rule in rules
        if rule.kind == "node-affinity" and sid in rule.resources
    )
    return (
        f"{first}Run on a node: `ha-manager rules add node-affinity {name} --resources {sid}"
        f" --nodes {nodes} --strict 1`."
    )
