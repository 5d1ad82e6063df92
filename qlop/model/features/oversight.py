"""Describe what qlop sees of guests without manifests or health checks, and of ZFS pools."""

from dataclasses import dataclass
from datetime import datetime
from enum import Enum

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, VmId


class Trouble(Enum):
    """Why a guest does not work."""

    CRASHED = "crashed"
    START_FAILED = "start-failed"
    AFTER_NODE = "after-node"
    AFTER_BACKUP = "after-backup"
    UNEXPLAINED = "unexplained"
    IO_ERROR = "io-error"
    HALTED = "halted"
    HUNG = "hung"
    STOPPED_IN_OUTAGE = "stopped-in-outage"


@dataclass(frozen=True, slots=True, kw_only=True)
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


@dataclass(frozen=True, slots=True, kw_only=True)
class DamagedPool:
    """A ZFS pool whose ``health`` is not ``ONLINE``."""

    node: NodeName
    name: str
    health: str


class Unseen(Enum):
    """What qlop can't see, and so can't report."""

    VERIFICATIONS = "verifications"
    AGENTS = "agents"
    """The token may not ask guest agents."""
    WITHOUT_AGENT = "without-agent"
    POOLS = "pools"


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchReport:
    """The last known facts. An entry stays until qlop has seen its end."""

    guests: tuple[TroubledGuest, ...] = ()
    undecided: tuple[VmId, ...] = ()
    """Guests that may be down: the cause of their stop, or their power, is not known yet."""
    pools: tuple[DamagedPool, ...] = ()
    unseen: tuple[Unseen, ...] = ()
    unexamined: frozenset[VmId] = frozenset()
    """The guests that are off, and may be about to start."""
    off: frozenset[VmId] = frozenset()
    """The unmanaged guests that do not run, for any reason."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunState:
    """What a node says about a guest now. ``word`` is the state of QEMU, such as ``io-error``."""

    word: str
    uptime_s: int
