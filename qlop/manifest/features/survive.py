"""Convert and check ``survive``, ``ha`` and ``replication``."""

from collections.abc import Iterator, Sequence

from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.features import survive as schema
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired.state import DesiredGuest
from qlop.model.features import survive
from qlop.model.features.survive import Ha, Replication, Survival
from qlop.model.guest import node_device
from qlop.model.ids import NodeName
from qlop.model.messages.finding import Finding
from qlop.model.times.intervals import INTERVALS
from qlop.model.units import format_span

# Convert ``survive``, ``ha`` and ``replication``. The first one switches on both others.


def is_on(part: schema.Survive | schema.Ha | schema.Replication | None) -> bool:
    """Return whether a key is written, and not switched off."""
    return part is not None and part.enabled is not False


def survival(spec: ServiceSpec) -> Survival | None:
    """Return how a service survives the failure of a node, None if it declares nothing."""
    loss = spec.survive.max_data_loss if spec.survive and is_on(spec.survive) else None
    ha = replication = None
    if loss or is_on(spec.ha):
        limits = spec.ha or schema.Ha.with_defaults()
        ha = Ha(
            max_restart=1 if limits.max_restart is None else limits.max_restart,
            max_relocate=1 if limits.max_relocate is None else limits.max_relocate,
        )
    if loss or is_on(spec.replication):
        part = spec.replication or schema.Replication.with_defaults()
        replication = Replication(
            every=part.every or (survive.interval_for(loss) if loss else survive.DEFAULT_INTERVAL),
            nodes=frozenset(map(NodeName, part.nodes)) if part.nodes else None,
            rate=part.rate,
        )
    if ha is None and replication is None:
        return None
    return Survival(data_loss_max=loss, ha=ha, replication=replication)


# Check what the manifests alone show about ``survive``, ``ha`` and ``replication``.

_CODE = "survive"


def check_survive(
    origins: ValueOrigins,
    spec: ServiceSpec,
    cluster: ClusterSpec | None,
    guests: Sequence[DesiredGuest],
) -> Iterator[Finding]:
    """Yield the errors. Storages, votes and memory are only known to ``qlop plan``."""
    if spec.survive is not None and is_on(spec.survive):
        if spec.survive.max_data_loss is None:
            yield origins.error(
                ("survive",), _CODE, "survive requires maxDataLoss", "write maxDataLoss: 5m"
            )
        for key, part in (("ha", spec.ha), ("replication", spec.replication)):
            if part is not None and not is_on(part):
                hint = "remove this line, or write survive: {enabled: false}"
                yield origins.error((key, "enabled"), _CODE, f"survive requires {key}", hint)
    wanted = survival(spec)
    if wanted is None or not guests:
        return
    key = "survive" if wanted.data_loss_max else "ha" if wanted.ha else "replication"
    yield from _interval(origins, spec, wanted)
    yield from _nodes(origins, key, wanted, cluster, guests[0])
    if not wanted.ha:
        return
    disks = {disk.slot: (disk.volume or "", disk.properties) for disk in guests[0].disks}
    ties = node_device.ties_of_options(guests[0].options) | node_device.ties_of_disks(disks)
    for slot, hint in ties.items():
        message = f"{slot} exists only on one node, so the guest can't start on another node"
        yield origins.error((key,), _CODE, message, hint)


def _interval(origins: ValueOrigins, spec: ServiceSpec, wanted: Survival) -> Iterator[Finding]:
    every, loss = spec.replication.every if spec.replication else None, wanted.data_loss_max
    if every is None or wanted.replication is None:
        return
    path = ("replication", "every")
    if every not in INTERVALS:
        shorter = max((one for one in INTERVALS if one < every), default=survive.MINUTE)
        message = (
            "the interval must be whole minutes that divide an hour, or hours that divide a day"
        )
        yield origins.error(path, _CODE, message, f"write every: {format_span(shorter)}")
    elif loss is not None and every > survive.interval_for(loss):
        message = f"this interval is too long for maxDataLoss: {format_span(loss)}"
        hint = f"remove this line, or write every: {format_span(survive.interval_for(loss))}"
        yield origins.error(path, _CODE, message, hint)


def _nodes(
    origins: ValueOrigins,
    key: str,
    wanted: Survival,
    cluster: ClusterSpec | None,
    guest: DesiredGuest,
) -> Iterator[Finding]:
    if cluster is None or not cluster.nodes:
        return
    known, allowed = set(cluster.nodes), guest.placement.allowed
    chosen = wanted.replication.nodes if wanted.replication else None
    if chosen and (unknown := sorted(chosen - known)):
        message = f"node {unknown[0]} is not in the Cluster document"
        hint = f"write some of {', '.join(sorted(known))}"
        yield origins.error(("replication", "nodes"), _CODE, message, hint)
    elif len(known) < 2:
        message = f"{key} requires a second node"
        yield origins.error((key,), _CODE, message, "add a node to the Cluster document")
    elif (
        allowed is not None and (wanted.ha or not chosen) and len(allowed & (chosen or known)) < 2
    ):
        message = f"{key} requires two nodes that may run the guest and have its disks"
        hint = f"add {min((chosen or known) - allowed, default='a node')} to placement.nodes"
        yield origins.error((key,), _CODE, message, hint)
