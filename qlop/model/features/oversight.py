"""Describe what a daemon has seen of all guests over time, and of ZFS pools."""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime
from enum import Enum

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import NodeName, VmId
from qlop.model.value_class import value_class

MISSING_POOL = "missing"
"""The health of a damaged pool that its node no longer lists."""
SILENT_AGENT = "silent-agent"
STAYS_OFF = "stays-off"
"""The names under which a person can accept that a guest does not work."""


@value_class
class TroubledGuest:
    """A guest that is down or hangs. qlop has noticed this at ``since``."""

    vmid: VmId
    name: str
    kind: GuestKind
    node: NodeName
    trouble: Trouble
    since: datetime
    lock: str = ""
    ha_state: str = ""
    task: str = ""
    """The type of the running task that may be the cause."""
    is_busy: bool = False
    """A running task holds its lock, so PVE refuses each remedy for now."""
    is_accepted: bool = False
    was_wished: bool = False
    """Until this began, the guest followed a manifest. So its manifest can let it stay off."""
    disks_on: NodeName | None = None
    """The failed node that has the disks of an unmanaged guest, which has left that node."""
    awaits_restore: bool = False
    """Root's block has moved it, so that a person can restore its backup."""


@value_class
class Crash:
    """A guest has stopped working, and neither a task nor its node explains that.

    Its VMID and ``at`` identify it. Times are those of qlop's clock.
    """

    vmid: VmId
    name: str
    node: NodeName
    at: datetime
    """When qlop last saw the guest running."""
    trouble: Trouble = Trouble.CRASHED
    """Also a sleep, a pause, a hang or a failed check."""
    ended_at: datetime | None = None
    """When it worked again, None if it does not yet."""
    started_by: str = ""
    """Who has started it again, in words: ``qlop``, ``PVE HA`` or a user. Empty if unknown."""
    is_news: bool = True
    """False if enough like it were told today. It is still counted, and in the history."""
    is_exact: bool = True
    """False if qlop was away after ``at``. The guest may then have run for longer."""
    noticed_at: datetime | None = None
    """By then it had stopped. Releases up to 1.5 have not stored this."""

    @property
    def likely_at(self) -> datetime:
        """Return the middle of the time in which the guest has stopped."""
        return self.at + (max(self.noticed_at or self.at, self.at) - self.at) / 2


@value_class
class Work:
    """A task with the type ``verb``, or an edit of ``keys``. ``at`` is by the cluster's clock."""

    at: datetime
    user: str
    verb: str = ""
    keys: str = ""


@value_class
class Blackout:
    """A time in which guests were off with their node while qlop could not see the cluster."""

    node: NodeName
    vmids: tuple[VmId, ...]
    at: datetime
    ended_at: datetime


@value_class
class DamagedPool:
    """A ZFS pool whose ``health`` is not ``ONLINE``."""

    node: NodeName
    name: str
    health: str

    @property
    def subject(self) -> str:
        """Return its name in problems and orders."""
        return f"{self.name}@{self.node}"


def pool_key(node: NodeName, name: str) -> str:
    """Return the key of the problem that a ZFS pool is not ``ONLINE``."""
    return f"zfs/{node}/{name}"


class Unseen(Enum):
    """What qlop can't see, and so can't report."""

    VERIFICATIONS = "verifications"
    AGENTS = "agents"
    """The token may not ask guest agents."""
    WITHOUT_AGENT = "without-agent"
    POOLS = "pools"


@value_class
class WatchReport:
    """The last known facts. An entry stays until qlop has seen its end."""

    guests: tuple[TroubledGuest, ...] = ()
    undecided: tuple[VmId, ...] = ()
    """Guests that may be down: the cause of their stop, or their power, is not known yet."""
    pools: tuple[DamagedPool, ...] = ()
    pool_healths: Mapping[NodeName, Mapping[str, str]] = field(default_factory=dict)
    """All ZFS pools of each node that has answered its last read."""
    unseen: tuple[Unseen, ...] = ()
    interrupted: frozenset[VmId] = frozenset()
    """The guests that have run, and are off while a task works on them."""
    awaiting_turn: frozenset[VmId] = frozenset()
    """The guests that their node is about to start after its boot."""
    ha_recovers: frozenset[VmId] = frozenset()
    """The guests of offline nodes that PVE HA is about to start on another node."""
    silent: Mapping[VmId, datetime] = field(default_factory=dict)
    """Since when qlop waits for the agent of a running VM, which has answered before."""
    silent_with_checks: Mapping[VmId, datetime] = field(default_factory=dict)
    """The same for the VMs that fail a check, also if their checks judge them in its place."""
    failing_since: Mapping[VmId, datetime] = field(default_factory=dict)
    """When the checks of each guest began to fail. A new daemon sees only the later failures."""
    unanswered: frozenset[VmId] = frozenset()
    """The running VMs whose agent has never answered, as far as qlop remembers."""
    without_sizes: tuple[VmId, ...] = ()
    """The VMs whose agent answers, and does not tell how full their file systems are."""
    stuck: Mapping[VmId, datetime] = field(default_factory=dict)
    """Since when a guest has a lock without a task."""
    names: Mapping[VmId, str] = field(default_factory=dict)
    """The last known names of the guests that PVE lists without them."""
    deleted_names: Mapping[VmId, str] = field(default_factory=dict)
    """The last names of renamed, managed guests that no longer exist."""
    former_names: Mapping[VmId, tuple[str, ...]] = field(default_factory=dict)
    """The earlier names of renamed guests. A new guest with the same VMID has none."""
    last_work: Mapping[VmId, Work] = field(default_factory=dict)
    """What people have last done to the guests that hang or fail a check."""
    blackouts: tuple[Blackout, ...] = ()
    """Each is only in the report of the cycle that has found it."""
    crashes: tuple[Crash, ...] = ()
    """The last 50 crashes of each guest that has not had two calm days since, oldest first."""


@value_class
class RunState:
    """What a node says about a guest now. ``word`` is the state of QEMU, such as ``io-error``."""

    word: str
    uptime_s: int
    is_from_monitor: bool = False
    """False if QEMU did not answer. PVE then calls each of its processes running."""


NOTHING_SEEN = WatchReport()
