"""Say what each hold means for the rest of qlop.

No column has a default, so a new hold must answer each question. A rule that only recognises a few
particular holds, such as its own, names them itself.
"""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from qlop.model.verdict import Hold


class Awaits(Enum):
    """What ends the hold. ``status/needs.py`` says how long each of these may take."""

    TASK = auto()
    """The end of an action of qlop, or of a task of PVE."""
    TEST = auto()
    """The result of a trial or of a load test."""
    MOMENT = auto()
    """One of the next observations."""
    RETRY = auto()
    """A new attempt after a failure."""
    PAUSE = auto()
    """The end of a time that qlop lets pass before it decides."""
    TURN = auto()
    """Another subject, which comes first."""
    ROLLOUT = auto()
    """The next step of a rollout."""
    COMMIT = auto()
    """An edit of the manifests that qlop makes itself."""
    GRACE = auto()
    """The end of the grace period of a removed guest."""
    RELEASE = auto()
    """The end of a time in which people allow no change."""
    CONSENT = auto()
    """A person who allows the change as it is planned."""
    PERSON = auto()
    """A person who corrects or decides anything else."""
    NOTHING = auto()
    """The subject may stay as it is."""


class Strict(Enum):
    """The result of ``qlop plan --strict``. It fails if the manifests or the cluster need a correction."""

    PASSES = auto()
    FAILS = auto()


class Care(Enum):
    """Whether the hold itself stops the guest's backups, healing and ordered restarts.

    A freeze, a suspension, a lost quorum and a missing guest stop them by rules of their own.
    """

    GOES_ON = auto()
    NO_ROUTINE = auto()
    """In a trial, healing would hide a bad change, and a routine backup would delay its rollback."""
    STOPS = auto()
    """qlop can't reach the guest, something is working on it, or it may be the wrong guest."""


class Others(Enum):
    """Whether the planner looks for other problems of the guest. A hidden problem is not resolved."""

    SEEN = auto()
    HIDDEN = auto()


class Waiter(Enum):
    """Who expects the hold to end by itself. For all others, the hold is an obstacle."""

    COMMAND = auto()
    """The hold often ends within a minute, so a command waits for it before it exits."""
    PROGRESS = auto()
    """An order, a restore or a drain is not blocked: the hold is work, which may take long."""
    PREDICTION = auto()
    """The prediction looks beyond the hold, because it ends while guests start or are checked."""
    ROUTE = auto()
    """A route that has no server because of the hold is no outage."""
    LEAVING_SERVER = auto()
    """A guest that has to leave the held load balancer waits, and needs no person."""
    LOAD_TEST = auto()
    """The load test of the held guest waits, and is not blocked."""
    TEMPLATE = auto()
    """The template of the held VM is still being prepared, so new guests wait for it."""


@dataclass(frozen=True, slots=True)
class Row:
    """The answers of one hold."""

    awaits: Awaits
    strict: Strict
    care: Care
    others: Others
    waiters: AbstractSet[Waiter]


_NOBODY: Final[frozenset[Waiter]] = frozenset()

HOLDS: Final[Mapping[Hold, Row]] = {
    # Something is working on the subject.
    Hold.IN_FLIGHT: Row(
        Awaits.TASK, Strict.PASSES, Care.STOPS, Others.HIDDEN,
        {Waiter.COMMAND, Waiter.PROGRESS, Waiter.ROUTE, Waiter.LEAVING_SERVER,
         Waiter.LOAD_TEST, Waiter.TEMPLATE},
    ),
    Hold.TASK_RUNNING: Row(
        Awaits.TASK, Strict.PASSES, Care.STOPS, Others.HIDDEN,
        {Waiter.COMMAND, Waiter.PROGRESS, Waiter.ROUTE, Waiter.LEAVING_SERVER,
         Waiter.LOAD_TEST, Waiter.TEMPLATE},
    ),
    Hold.AMBIGUOUS: Row(
        Awaits.PAUSE, Strict.PASSES, Care.STOPS, Others.HIDDEN,
        {Waiter.COMMAND, Waiter.PROGRESS, Waiter.LEAVING_SERVER, Waiter.TEMPLATE},
    ),
    Hold.LOCKED: Row(
        Awaits.MOMENT, Strict.PASSES, Care.STOPS, Others.HIDDEN,
        {Waiter.COMMAND, Waiter.ROUTE, Waiter.LOAD_TEST},
    ),
    Hold.VERIFYING: Row(
        Awaits.TEST, Strict.PASSES, Care.NO_ROUTINE, Others.SEEN,
        {Waiter.PROGRESS, Waiter.PREDICTION, Waiter.ROUTE, Waiter.LOAD_TEST, Waiter.TEMPLATE},
    ),
    Hold.LOAD_TEST: Row(Awaits.TEST, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),

    # Another subject comes first.
    Hold.BUDGET: Row(
        Awaits.TURN, Strict.PASSES, Care.GOES_ON, Others.SEEN,
        {Waiter.COMMAND, Waiter.PREDICTION, Waiter.ROUTE},
    ),
    Hold.TURN: Row(
        Awaits.TURN, Strict.PASSES, Care.GOES_ON, Others.SEEN,
        {Waiter.COMMAND, Waiter.PROGRESS, Waiter.PREDICTION, Waiter.ROUTE},
    ),
    Hold.DEPENDENCY: Row(
        Awaits.TURN, Strict.PASSES, Care.GOES_ON, Others.SEEN,
        {Waiter.COMMAND, Waiter.PREDICTION, Waiter.ROUTE, Waiter.TEMPLATE},
    ),
    Hold.ROLLOUT: Row(
        Awaits.ROLLOUT, Strict.PASSES, Care.GOES_ON, Others.SEEN,
        {Waiter.COMMAND, Waiter.PREDICTION, Waiter.ROUTE},
    ),

    # qlop looks or tries again.
    Hold.POWER_UNKNOWN: Row(
        Awaits.MOMENT, Strict.PASSES, Care.GOES_ON, Others.HIDDEN,
        {Waiter.COMMAND, Waiter.LOAD_TEST, Waiter.TEMPLATE},
    ),
    Hold.BACKOFF: Row(
        Awaits.RETRY, Strict.PASSES, Care.GOES_ON, Others.SEEN,
        {Waiter.COMMAND},
    ),
    Hold.GUEST_UNREACHABLE: Row(
        Awaits.RETRY, Strict.PASSES, Care.GOES_ON, Others.SEEN,
        {Waiter.COMMAND},
    ),
    Hold.HEALTH_UNKNOWN: Row(
        Awaits.RETRY, Strict.PASSES, Care.GOES_ON, Others.SEEN,
        {Waiter.COMMAND},
    ),
    Hold.HEALING: Row(Awaits.PAUSE, Strict.PASSES, Care.GOES_ON, Others.HIDDEN, _NOBODY),
    Hold.REMOVAL_UNCONFIRMED: Row(Awaits.PAUSE, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),

    # The plan can't tell whether the change is possible.
    Hold.OBSERVATION_INCOMPLETE: Row(
        Awaits.MOMENT, Strict.FAILS, Care.GOES_ON, Others.HIDDEN,
        {Waiter.COMMAND},
    ),
    Hold.CONFIG_UNREAD: Row(
        Awaits.MOMENT, Strict.FAILS, Care.GOES_ON, Others.HIDDEN,
        {Waiter.COMMAND},
    ),
    Hold.NO_QUORUM: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.HIDDEN, _NOBODY),
    Hold.NODE_OFFLINE: Row(Awaits.PERSON, Strict.FAILS, Care.STOPS, Others.HIDDEN, _NOBODY),
    Hold.NODE_RETURNED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),

    # People have asked for the wait.
    Hold.WINDOW: Row(Awaits.RELEASE, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.SUSPENDED: Row(Awaits.RELEASE, Strict.PASSES, Care.GOES_ON, Others.HIDDEN, _NOBODY),
    Hold.FROZEN: Row(Awaits.RELEASE, Strict.PASSES, Care.GOES_ON, Others.HIDDEN, _NOBODY),
    Hold.TOMBSTONED: Row(Awaits.GRACE, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),

    # The normal results of a good commit. An order may follow the merge.
    Hold.APPROVAL: Row(Awaits.CONSENT, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.KEEPING: Row(Awaits.COMMIT, Strict.PASSES, Care.GOES_ON, Others.HIDDEN, _NOBODY),
    Hold.ADOPTION: Row(Awaits.PERSON, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.RESTORE_UNPROVEN: Row(Awaits.PERSON, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.ORPHANED: Row(Awaits.NOTHING, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),

    # The guest may not be a whole guest of this manifest.
    Hold.HALF_MADE: Row(Awaits.PERSON, Strict.FAILS, Care.STOPS, Others.SEEN, _NOBODY),
    Hold.IDENTITY_MISMATCH: Row(Awaits.PERSON, Strict.FAILS, Care.STOPS, Others.SEEN, _NOBODY),
    Hold.IS_TEMPLATE: Row(Awaits.PERSON, Strict.FAILS, Care.STOPS, Others.SEEN, _NOBODY),

    # qlop does not know what the subject needs.
    Hold.BUG: Row(Awaits.PERSON, Strict.FAILS, Care.STOPS, Others.HIDDEN, _NOBODY),

    # It is not certain which guest belongs to the manifest.
    Hold.NOT_OURS: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.MISSING: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.HIDDEN, _NOBODY),
    Hold.JOURNAL_INCOMPLETE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.POSSIBLE_DUPLICATE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.CLUSTER_RENAMED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.DUPLICATE_MARK: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),

    # The change is not safe, or not allowed.
    Hold.FUSE: Row(Awaits.CONSENT, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.AUDIT: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.CLOCK_DIFFERS: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.HIDDEN, _NOBODY),
    Hold.DENIED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.BACKUP_NEEDED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.PROTECTED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.ADDRESS_IN_USE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.RUNS_QLOP: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.HA_MANAGED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.REPLACEMENT: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.DRAIN: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.INTERRUPTION_NEEDED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.DATA_LOSS: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.UNSUPPORTED_CHANGE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),

    # Something is missing.
    Hold.NO_FREE_VMID: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.NO_NODE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.NO_CAPACITY: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.NO_STORAGE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.NO_TEMPLATE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.NO_DEVICE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.NO_BRIDGE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.NO_POOL: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.NO_SNAPSHOT: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.SECRET_UNUSABLE: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.FIREWALL_OFF: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.LOAD_TEST_BLOCKED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),

    # Something has failed, and qlop does not try again.
    Hold.LOAD_TEST_FAILED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.REVISION_BAD: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.RUN_FAILED: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.SOFTWARE_DRIFT: Row(Awaits.PERSON, Strict.FAILS, Care.GOES_ON, Others.SEEN, _NOBODY),

    # These need a person, but can also end with time.
    Hold.ROLLOUT_STALLED: Row(Awaits.PERSON, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.LOAD_BALANCER: Row(Awaits.PERSON, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),

    # A check has failed before the commit, which may be the repair.
    Hold.UNHEALTHY: Row(Awaits.PERSON, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),
    Hold.ACCESS_WRONG: Row(Awaits.PERSON, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),

    # The cause is in PVE, and must not stop the commits of all services.
    Hold.BACKUPS_AT_RISK: Row(Awaits.PERSON, Strict.PASSES, Care.GOES_ON, Others.SEEN, _NOBODY),
}  # fmt: skip


def is_awaited_by(waiter: Waiter, reason: Hold) -> bool:
    """Return whether ``waiter`` expects a hold to end by itself."""
    return waiter in HOLDS[reason].waiters


def ends_with_task(reason: Hold) -> bool:
    """Return whether a hold only says that an action or a task is running."""
    return HOLDS[reason].awaits is Awaits.TASK


def is_decided_by_people(reason: Hold) -> bool:
    """Return whether a change is possible, and waits only until people allow it."""
    return HOLDS[reason].awaits in {Awaits.CONSENT, Awaits.RELEASE}


TEMPORARY_HOLDS: Final = frozenset(hold for hold in Hold if is_awaited_by(Waiter.COMMAND, hold))
"""The holds that often end within a minute."""

STOPS_CARE: Final = frozenset(hold for hold in Hold if HOLDS[hold].care is Care.STOPS)
"""The holds under which a guest gets no care, not even an ordered restart."""

STOPS_ROUTINE_CARE: Final = frozenset(
    hold for hold in Hold if HOLDS[hold].care is not Care.GOES_ON
)
"""The holds under which a guest gets no scheduled backup and no healing."""
