"""Refuse to restore a site whose guests may still run, or whose backups are unknown."""

from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from qlop.model.messages.command_error import CommandError
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import relocations
from qlop.model.plan.site_restore import Way
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_text
from qlop.ports import Prober
from qlop.recovery.site_restore import open_ports
from qlop.recovery.site_restore.node_plan import NodePlan
from qlop.recovery.site_restore.site_plan import SitePlan
from qlop.rules.existence import deleted_guests

SILENCE: Final = timedelta(minutes=15)
"""A guest whose backup has begun in this time may still be running."""


def check(plan: SitePlan) -> None:
    """Check that the cluster, the manifests and the journal allow a restore.

    Raises:
        CommandError: if they don't.
    """
    inputs, node = plan.inputs, plan.wishes.node
    if node is None:
        _check_nodes(inputs)
    elif inputs.observed.is_online(node):
        was_dead = any(one.order.node == node for one in relocations(inputs))
        remedy = "to move its guests away: `qlop drain`"
        raise CommandError(
            f"Node {node} is online.",
            f"to bring its guests home: `qlop failback {node}`" if was_dead else remedy,
        )
    if not isinstance(plan, NodePlan) or plan.has_missing:  # Some guests of a node need no backup.
        _check_lists(plan)
    if node is not None:
        return
    if not plan.vanished and all(row.way is not Way.EXISTS for row in plan.guests):
        _check_journal(plan)
        if doubts := [row.note for row in plan.guests if row.hold and row.way is Way.LOST]:
            raise CommandError(
                "qlop can't tell which guests the backups belong to. Nothing was changed.",
                doubts[0],
            )
        if why := plan.builder.catalogue.unanswered or plan.builder.catalogue.unlisted:
            raise CommandError(
                f"No backup was found, but {why[0]}.", "repair the storage, and try again"
            )
        others = sorted(
            {one.cluster for one in deleted_guests.unnamed(plan.builder) if one.cluster}
        )
        found = f" There are backups of cluster {', '.join(others)}." if others else ""
        raise CommandError(
            f"No storage has a backup of a guest of cluster {inputs.desired.cluster.name}.{found}",
            "add the backup storage in PVE, and keep the old name in the Cluster document",
        )
    _check_journal(plan)


def _check_lists(plan: SitePlan) -> None:
    catalogue = plan.builder.catalogue
    is_known = plan.wishes.node is not None and not plan.has_gap  # The journal has the VMIDs.
    why = "; ".join((*catalogue.unanswered, *(() if is_known else catalogue.unlisted)))
    if not catalogue.is_searched:
        raise CommandError(f"Not all backups could be listed: {why}.", "try again in a minute")
    if why and not plan.wishes.ignores_unreadable:
        raise CommandError(
            f"Not all backups could be listed: {why}.",
            "repair the storage, and try again. To take the backups that were found, although newer ones may exist, add"
            " `--ignore-unreadable`.",
        )


def _check_nodes(inputs: PlanInput) -> None:
    nodes, cluster = inputs.observed.nodes, inputs.desired.cluster
    if offline := sorted(name for name, node in nodes.items() if not node.online):
        raise CommandError(
            f"Node {offline[0]} is offline, and may still run guests.",
            f"bring it back. If it is dead: `qlop restore --node {offline[0]}`",
        )
    if gone := set(cluster.nodes) - nodes.keys():
        placed = {
            f"{want.origin}: change `placement` of {want.service}, or of its profile"
            for want in inputs.desired.guests.values()
            if gone & {*want.placement.preferred, *(want.placement.allowed or ())}
        }
        first = f"{cluster.origin}: write `nodes: [{', '.join(sorted(nodes))}]`"
        raise CommandError(
            f"The manifests name nodes that this cluster does not have: {', '.join(sorted(gone))}.",
            "\n".join([first, *sorted(placed)]),
        )


def _check_journal(plan: SitePlan) -> None:
    """Refuse if the journal takes a guest with a backup for a new one."""
    builder = plan.builder
    known = plan.vanished.keys() | builder.ownership.owned.keys() | builder.in_flight.keys()
    for guest in builder.catalogue.lost.values():
        if guest.replica in builder.wanted and guest.replica not in known:
            raise CommandError(
                f"There is a backup of {guest.name}, but the journal does not know this guest.",
                "qlop ran before the backup storage was added. Stop the daemon, move the journal"
                " away, and try again",
            )


async def signs_of_life(plan: SitePlan, prober: Prober) -> list[str]:
    """Return the evidence that missing guests still run elsewhere."""
    desired, coming = plan.inputs.desired, {Way.RESTORE, Way.BUILD, Way.EMPTY}
    wanted = [
        desired.guests[row.name] for row in plan.guests if row.way in coming and not row.vmid
    ]
    return [*await open_ports.of_missing_guests(desired, wanted, prober), *_new_backups(plan)]


def _new_backups(plan: SitePlan) -> Iterator[str]:
    """Yield the backups that may still be arriving. A removed node can write none."""
    if plan.wishes.node is not None:
        return
    for row in plan.guests:
        gone = plan.vanished.get(plan.inputs.desired.guests[row.name].replica)
        listed = plan.inputs.observed.backups.get(gone.guest.vmid) if gone else None
        if row.way is not Way.RESTORE or not isinstance(listed, Known) or not listed.value:
            continue
        times = (backup.taken_at for backup in listed.value)
        newest = max((at for at in times if not plan.inputs.is_future(at)), default=None)
        if newest and plan.inputs.cluster_now - newest < SILENCE:
            yield (
                f"A backup of {row.name} began at {utc_text(newest)}. qlop waits for more until"
                f" {utc_text(newest + SILENCE)}."
            )
