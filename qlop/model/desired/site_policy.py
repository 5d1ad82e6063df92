"""Describe the policies of the site, which apply to all services."""

from collections.abc import Mapping
from dataclasses import field
from datetime import timedelta
from enum import Enum

from qlop.model.ids import ServiceName
from qlop.model.times.windows import Blackout, Window
from qlop.model.value_class import value_class


class Prune(Enum):
    """What happens to a managed guest that was removed from the manifests."""

    NEVER = "never"
    """The guest stays unchanged, and is listed as orphaned."""
    STOP = "stop"
    """The guest is shut down and kept."""
    DESTROY = "destroy"
    """The guest is shut down, kept for a time, and destroyed. Only this mode loses data."""


PRUNE_FATES = {
    Prune.NEVER: "Removed guests are kept as they are",
    Prune.STOP: "Removed guests are shut down",
    Prune.DESTROY: "Removed guests are shut down, and later destroyed with their data",
}


class BackupNeed(Enum):
    """Which backup must exist before a guest is destroyed."""

    REQUIRED = "required"
    """A backup that was started after the guest was stopped."""
    NOT_NEEDED = "notNeeded"


@value_class
class Pruning:
    """The policy for guests that were removed from the manifests.

    ``grace``: how long a stopped guest is kept before it is destroyed. ``settle``: how long a
    service must be missing before its removal counts.
    """

    mode: Prune = Prune.NEVER
    grace: timedelta = timedelta(days=7)
    backup: BackupNeed = BackupNeed.REQUIRED
    settle: timedelta = timedelta(minutes=2)
    services: Mapping[ServiceName, Prune] = field(default_factory=dict)
    """The modes of single services, which override ``mode``."""
    surplus_replicas: Mapping[ServiceName, Prune] = field(default_factory=dict)
    """The modes of replicas that a service with a manifest no longer wants. They come first."""


class Disruption(Enum):
    """The types of interruption that the fuse counts."""

    DESTROY = "destroy"
    STOP = "stop"
    REBOOT = "reboot"
    MOVE = "move"
    """A migration with an interruption."""
    DISCONNECT = "disconnect"
    """A change of the configuration after which users may lose the connection."""
    SHORTEN = "shorten"
    """A retention that deletes backups, snapshots or dumps sooner."""


@value_class
class FuseLimit:
    """A limit: the larger of ``guests`` and ``share`` (0 to 1, of all managed guests)."""

    guests: int = 0
    share: float = 0.0

    def of(self, owned: int) -> int:
        """Return the limit as a number of guests, if ``owned`` guests are managed."""
        return max(self.guests, int(self.share * owned))


@value_class
class Fuse:
    """The limits for one plan.

    A plan is held if it affects more guests than the larger of ``guests`` and ``share`` (0 to
    1, of all managed guests). Disruptions in ``kinds`` have their own limits. A plan is also
    held if more services are missing in the manifests than ``lost_services`` and ``lost_share``
    allow.
    """

    guests: int = 3
    share: float = 0.1
    kinds: Mapping[Disruption, FuseLimit] = field(default_factory=dict)
    lost_services: int = 3
    lost_share: float = 0.2

    def limit(self, kind: Disruption | None, owned: int) -> int:
        """Return how many of ``owned`` guests one plan may disrupt. None: the common limit."""
        own = self.kinds.get(kind) if kind is not None else None
        return own.of(owned) if own is not None else max(self.guests, int(self.share * owned))


@value_class
class Limits:
    """How many actions may run at the same time."""

    cluster: int = 24
    node: int = 6
    node_migrations: int = 2
    """All migrations share one network, so more at the same time would make each slower."""
    storage_clones: int = 1
    """PVE locks the storage while it allocates volumes. Local storages have a lock on each
    node."""


@value_class
class Budget:
    """How many guests may be down at the same time, whatever the cause. None: no limit."""

    node: int | None = None
    """The limit for the guests of one node."""
    cluster: int | None = None


class ProofMode(Enum):
    """What happens to a change that could lose data if no recent restore test has passed."""

    OFF = "off"
    WARN = "warn"
    REQUIRE = "require"


@value_class
class RestoreProof:
    """Whether changes that could lose data need a restore test, and how old it may be."""

    mode: ProofMode = ProofMode.WARN
    within: timedelta = timedelta(days=30)


@value_class
class Rebalancing:
    """When VMs move to emptier nodes. Gain and cost are shares of a node's memory."""

    window: str = ""
    """The name of a window of the cluster. Empty: only after an order."""
    min_gain: float = 0.1
    move_cost: float = 0.1
    """The additional gain that a move needs for each 100 GiB that it copies."""


class NewMountPoints(Enum):
    """What qlop does before it mounts a volume over a folder of a container that has run."""

    WARN = "warn"
    """qlop asks only for system folders."""
    ASK = "ask"


@value_class
class Policy:
    """The policies of a cluster, from its ``Cluster`` document."""

    prune: Pruning = field(default_factory=Pruning)
    fuse: Fuse = field(default_factory=Fuse)
    limits: Limits = field(default_factory=Limits)
    budget: Budget = field(default_factory=Budget)
    memory_reserve_share: float = 0.1
    memory_overcommit: float = 1.0
    """How much memory may be promised to guests, as a share of the node's memory."""
    storage_reserve_share: float = 0.05
    backoff_first: timedelta = timedelta(seconds=10)
    backoff_max: timedelta = timedelta(minutes=15)
    windows: tuple[Window, ...] = ()
    """The windows of services that have none of their own."""
    blackouts: tuple[Blackout, ...] = ()
    timezone: str = "UTC"
    """The time zone of the site, also for times in messages."""
    has_timezone: bool = False
    """Whether the Cluster document names that zone."""
    rebalance: Rebalancing = field(default_factory=Rebalancing)
    restore_proof: RestoreProof = field(default_factory=RestoreProof)
    mount_points: NewMountPoints = NewMountPoints.ASK
