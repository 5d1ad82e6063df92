"""Decide whether PVE HA brings a guest of a dead node back, or the plan has to."""

from collections.abc import Sequence
from dataclasses import replace
from functools import reduce

from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName
from qlop.model.observed.state import Observed
from qlop.model.plan.site_restore import Comeback, DataCopy, Way
from qlop.model.reading import Known
from qlop.recovery.site_restore import copies, new_home
from qlop.recovery.site_restore.stranded import Stranded
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import power

LEFT_OFF = frozenset({"stopped", "request_stop", "disabled"})
"""The states in which a person has told PVE HA to keep a guest off."""


def nodes_of(observed: Observed, stranded: Stranded) -> tuple[NodeName, ...]:
    """Return the nodes on which PVE HA may try to start a guest, or has started it."""
    guest = stranded.guest
    if not guest.is_ha_managed:
        return ()
    if stranded.has_left:
        return () if guest.ha_state in {"error", *LEFT_OFF} else (guest.node,)
    if not power.ha_recovery(guest):
        return ()
    if isinstance(observed.ha_services, Known):
        services = observed.ha_services.value
        if not services.is_armed or stranded.dead in services.long_silent:
            return ()
    return power.ha_targets(guest, observed)


def recovery(
    builder: PlanBuilder, stranded: Stranded, nodes: Sequence[NodeName]
) -> Comeback | None:
    """Return the row of a guest that PVE HA can start on each of these nodes, else None."""
    replicas = tuple(copies.replicas(builder, stranded)) if nodes else ()
    if not nodes or not all(_can_start(builder, stranded, node, replicas) for node in nodes):
        return None
    for node in nodes:
        new_home.reserve(builder, stranded, node, new_home.memory_of(stranded))
    copy = DataCopy(way=Way.SHARED)
    if stranded.local or not stranded.is_known:
        copy = _oldest_replica(nodes, replicas) or DataCopy(way=Way.REPLICA)
    return Comeback(
        name=stranded.name,
        way=Way.HA,
        vmid=stranded.guest.vmid,
        node=nodes[0] if len(nodes) == 1 else None,
        copies=replicas,
        copy=copy,
        taken_at=copy.taken_at,
    )


def taken_over(row: Comeback, stranded: Stranded, nodes: Sequence[NodeName]) -> Comeback:
    """Return the row of a guest that PVE HA may fail to start, with what HA does meanwhile."""
    if not stranded.guest.is_ha_managed:
        return row
    replicas = [copy for copy in row.copies if copy.way is Way.REPLICA]
    if row.copy is not None and (faster := _oldest_replica(nodes, replicas)):
        row = replace(row, copy=row.copy.or_worse(faster))  # PVE HA may start it before the paste.
    if row.stays:
        return row.noting("PVE HA moves it anyway, and may start it. `qlop failback` returns it.")
    return row.noting("PVE HA does not bring it back reliably, so the block lets HA ignore it.")


def _can_start(
    builder: PlanBuilder, stranded: Stranded, node: NodeName, replicas: Sequence[DataCopy]
) -> bool:
    """Return whether a start by PVE HA would work on a node. It takes a replica of any age."""
    if stranded.has_left and stranded.guest.power is Power.RUNNING:
        return stranded.known.disks_on is None
    if stranded.local and _replica_on(node, replicas) is None:
        return False
    return new_home.starts_unchanged(builder, stranded, node)


def _replica_on(node: NodeName, replicas: Sequence[DataCopy]) -> DataCopy | None:
    """Return the complete replica on a node, None if it has none."""
    for copy in replicas:
        if copy.place == node and not (copy.fault or copy.lacks):
            return copy
    return None


def _oldest_replica(nodes: Sequence[NodeName], replicas: Sequence[DataCopy]) -> DataCopy | None:
    """Return the worst replica that PVE HA may start."""
    startable = [*filter(None, (_replica_on(node, replicas) for node in nodes))]
    return reduce(DataCopy.or_worse, startable) if startable else None
