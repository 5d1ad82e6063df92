"""Convert the Cluster document to the desired cluster and its policy."""

from collections.abc import Iterator, Mapping
from datetime import timedelta

from qlop.manifest.features import firewall, objects, restore_tests
from qlop.manifest.schema import maintenance_windows
from qlop.manifest.schema.documents import DEFAULT_VMID_RANGE, ClusterSpec
from qlop.manifest.schema.features.restore_tests import RestoreProofPart
from qlop.manifest.schema.policy import BackoffPart, FusePart, LostServices, PolicyPart, PrunePart
from qlop.manifest.schema.validate import Entry, error
from qlop.manifest.yaml.positions import Path
from qlop.model.desired.site_policy import (
    BackupNeed,
    Budget,
    Disruption,
    Fuse,
    FuseLimit,
    Limits,
    NewMountPoints,
    Policy,
    ProofMode,
    Prune,
    Pruning,
    Rebalancing,
    RestoreProof,
)
from qlop.model.desired.state import DesiredCluster, NodeHardware
from qlop.model.guest.source_file import DEFAULT_STORAGE
from qlop.model.ids import ClusterName, NodeName, ServiceName, StorageId
from qlop.model.messages.finding import Finding
from qlop.model.units import format_span

DEFAULT_INTERVAL = timedelta(seconds=30)
"""Short enough to repair a guest before users call, and hardly any load for PVE."""

MIN_INTERVAL = timedelta(seconds=1)
"""PVE itself updates the state of its guests only every 10 s."""

MAX_INTERVAL = timedelta(minutes=2)
"""With a longer interval, problems would be noticed too late. Also, systemd restarts a daemon that
has not completed a cycle for 5 minutes."""

MIN_SETTLE, MAX_SETTLE = timedelta(minutes=2), timedelta(days=7)
"""People can't set a shorter time, because the Cluster document itself may be incomplete while
somebody is writing it."""


def check_cluster(entry: Entry, spec: ClusterSpec) -> Iterator[Finding]:
    """Yield the errors in the Cluster document."""
    inventory = [about.node for about in spec.inventory or ()]
    lists = {"nodes": spec.nodes, "storages": spec.storages or [], "inventory": inventory}
    for key, names in lists.items():
        for position, name in enumerate(names):
            if name in names[:position]:
                path: Path = ("spec", key, position)
                yield error(entry.document, path, "duplicate", f"{name} occurs twice in {key}")
    if spec.interval is not None and spec.interval < MIN_INTERVAL:
        message = f"interval must be at least {format_span(MIN_INTERVAL)}"
        yield error(entry.document, ("spec", "interval"), "too-small", message, "write 30s")
    if spec.interval is not None and spec.interval > MAX_INTERVAL:
        message = (
            f"interval must be at most {format_span(MAX_INTERVAL)}, so that problems"
            " are noticed in time"
        )
        yield error(entry.document, ("spec", "interval"), "too-large", message, "write 30s")
    part = spec.policy or PolicyPart.with_defaults()
    policy = _policy(part)
    if policy.backoff_first > policy.backoff_max:
        first, longest = format_span(policy.backoff_first), format_span(policy.backoff_max)
        message = f"backoff.first ({first}) is longer than backoff.max ({longest})"
        yield error(entry.document, ("spec", "policy", "backoff"), "contradiction", message)
    if not policy.memory_overcommit:
        message = "memoryOvercommit: 0% leaves no memory for guests"
        path = ("spec", "policy", "memoryOvercommit")
        yield error(entry.document, path, "too-small", message, "write 100%")
    if not MIN_SETTLE <= policy.prune.settle <= MAX_SETTLE:
        shortest, longest = format_span(MIN_SETTLE), format_span(MAX_SETTLE)
        message = f"{format_span(policy.prune.settle)} is not between {shortest} and {longest}"
        path = ("spec", "policy", "prune", "settle")
        yield error(entry.document, path, "out-of-range", message, f"write {shortest}")
    if spec.image_storage and spec.storages and spec.image_storage not in spec.storages:
        message, hint = f"{spec.image_storage} is not in storages", "add it there, or correct it"
        yield error(entry.document, ("spec", "imageStorage"), "unknown-storage", message, hint)
    yield from _check_windows(entry, part)
    yield from _check_maintenance(entry, spec)
    yield from firewall.check_networks(entry, spec)
    yield from objects.check_objects(entry, spec)
    yield from restore_tests.check_test_network(entry, spec)


def image_storage(spec: ClusterSpec | None) -> StorageId:
    """Return the storage for the files that qlop fetches."""
    return StorageId(spec.image_storage) if spec and spec.image_storage else DEFAULT_STORAGE


def _check_maintenance(entry: Entry, spec: ClusterSpec) -> Iterator[Finding]:
    for position, name in enumerate(spec.maintenance or ()):
        if name not in spec.nodes:
            message, hint = f"{name} is not in nodes", f"write one of: {', '.join(spec.nodes)}"
            yield error(
                entry.document, ("spec", "maintenance", position), "unknown-node", message, hint
            )
    if {*spec.nodes} <= {*(spec.maintenance or ())}:
        message, hint = "all nodes are in maintenance", "keep at least one node for the guests"
        yield error(entry.document, ("spec", "maintenance"), "contradiction", message, hint)


def _check_windows(entry: Entry, part: PolicyPart) -> Iterator[Finding]:
    names: set[str] = set()
    for position, window in enumerate(part.windows or ()):
        path: Path = ("spec", "policy", "windows", position)
        problem = maintenance_windows.problem(window)
        if problem is not None:
            key, message, hint = problem
            yield error(entry.document, (*path, key), "window", message, hint)
        if window.name is None:
            message = "a window of the cluster needs a name"
            yield error(entry.document, path, "missing", message, "write name: night")
        elif window.name in names:
            message = f"a window {window.name} already exists"
            yield error(entry.document, (*path, "name"), "duplicate", message, "rename it")
        names.add(window.name or "")
    if part.rebalance is not None and part.rebalance.window not in {None, *names}:
        message = f"the cluster has no maintenance window {part.rebalance.window}"
        path = ("spec", "policy", "rebalance", "window")
        yield error(entry.document, path, "window", message, "add it to policy.windows")
    for position, blackout in enumerate(part.blackouts or ()):
        if blackout.end < blackout.start:  # ISO dates can be compared as text.
            message = f"end ({blackout.end}) is before start ({blackout.start})"
            hint = "end is the last day of the blackout"
            path = ("spec", "policy", "blackouts", position, "end")
            yield error(entry.document, path, "contradiction", message, hint)


def convert_cluster(entry: Entry, spec: ClusterSpec) -> DesiredCluster:
    """Return the cluster with all defaults."""
    return DesiredCluster(
        image_storage=image_storage(spec),
        name=ClusterName(entry.name),
        nodes=tuple(NodeName(node) for node in spec.nodes),
        storages=tuple(StorageId(storage) for storage in spec.storages or ()),
        policy=_policy(spec.policy or PolicyPart.with_defaults()),
        interval=spec.interval or DEFAULT_INTERVAL,
        vmid_range=spec.vmid_range or DEFAULT_VMID_RANGE,
        origin=entry.origin,
        maintenance=tuple(NodeName(node) for node in spec.maintenance or ()),
        networks=firewall.convert_networks(spec),
        objects=objects.convert_objects(entry, spec),
        test_network=restore_tests.convert_test_network(spec),
        inventory={
            NodeName(about.node): NodeHardware(
                **about.model_dump(exclude={"node"}, exclude_none=True, by_alias=False)
            )
            for about in spec.inventory or ()
        },
    )


def _policy(part: PolicyPart) -> Policy:
    default = Policy()
    backoff = part.backoff or BackoffPart.with_defaults()
    zone = part.timezone or maintenance_windows.DEFAULT_ZONE
    return Policy(
        prune=_pruning(part.prune or PrunePart.with_defaults()),
        fuse=_fuse(part.fuse or FusePart.with_defaults()),
        budget=Budget()
        if part.budget is None
        else Budget(**part.budget.model_dump(exclude_none=True)),
        limits=Limits()
        if part.limits is None
        else Limits(**part.limits.model_dump(exclude_none=True)),
        memory_reserve_share=_or(part.memory_reserve, default.memory_reserve_share),
        memory_overcommit=_or(part.memory_overcommit, default.memory_overcommit),
        storage_reserve_share=_or(part.storage_reserve, default.storage_reserve_share),
        backoff_first=backoff.first or default.backoff_first,
        backoff_max=backoff.max or default.backoff_max,
        windows=maintenance_windows.convert_windows(part.windows or (), zone),
        blackouts=tuple(maintenance_windows.convert_blackouts(part.blackouts or (), zone)),
        timezone=zone,
        has_timezone=part.timezone is not None,
        rebalance=Rebalancing(
            **(part.rebalance.model_dump(exclude_none=True) if part.rebalance else {})
        ),
        restore_proof=_restore_proof(part.restore_test),
        mount_points=NewMountPoints(part.mount_points or default.mount_points),
    )


def _restore_proof(part: RestoreProofPart | None) -> RestoreProof:
    default = RestoreProof()
    if part is None:
        return default
    return RestoreProof(
        mode=default.mode if part.mode is None else ProofMode(part.mode),
        within=part.within or default.within,
    )


def _pruning(part: PrunePart) -> Pruning:
    default = Pruning()
    return Pruning(
        mode=default.mode if part.mode is None else Prune(part.mode),
        grace=default.grace if part.grace is None else part.grace,
        backup=default.backup if part.backup is None else BackupNeed(part.backup),
        settle=part.settle or default.settle,
        services=_modes(part.services),
        surplus_replicas=_modes(part.surplus_replicas),
    )


def _modes(written: Mapping[str, str] | None) -> dict[ServiceName, Prune]:
    return {ServiceName(name): Prune(mode) for name, mode in (written or {}).items()}


def _fuse(part: FusePart) -> Fuse:
    default = Fuse()
    lost = part.lost_services or LostServices.with_defaults()
    limits = (
        (Disruption.DESTROY, part.destroy),
        (Disruption.STOP, part.stop),
        (Disruption.REBOOT, part.reboot),
        (Disruption.MOVE, part.move),
        (Disruption.DISCONNECT, part.disconnect),
    )
    return Fuse(
        guests=default.guests if part.guests is None else part.guests,
        share=_or(part.share, default.share),
        kinds={
            disruption: FuseLimit(guests=limit.guests or 0, share=limit.share or 0)
            for disruption, limit in limits
            if limit is not None
        },
        lost_services=default.lost_services if lost.services is None else lost.services,
        lost_share=_or(lost.share, default.lost_share),
    )


def _or(value: float | None, default: float) -> float:
    """Return ``value``, which may be 0, or else the default."""
    return default if value is None else value
