"""Remember risky changes with the previous configuration and the result.

A *trial* is a change that interrupts a guest, in a service with automatic rollback. It begins
with the write and ends with a judgment.
"""

import re
from collections.abc import Mapping
from dataclasses import field
from datetime import datetime, timedelta
from enum import Enum

from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.guest.guest_run import RunKind
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, ReplicaId, ServiceName, VmId
from qlop.model.times.lifetime import Lifetime
from qlop.model.value_class import value_class

BAD_KEPT = 8
"""Number of bad revisions that are remembered for each service."""
PROMPT = timedelta(minutes=2)
"""After this time since its verdict or its last step, only a guest that still fails is rolled back unasked."""
LATE = timedelta(minutes=15)
"""After this time since the end of the watch, no rollback begins unasked: users went on working."""
DISKS_APPROVED_FOR = timedelta(minutes=10)
"""How long the approval of a rollback of disks lasts. Later, users have written data that the
person did not give up."""
SNAPSHOT_AGE_MAX = timedelta(hours=1)
"""How old the snapshot of an earlier attempt may be. qlop replaces older ones, because a rollback
to them would lose more data than necessary."""
FIRST_START_WITHIN = timedelta(seconds=15)
"""PVE starts a VM in a task of its own, after the task of its reboot has ended."""
WHOLE_SERVICE = 0
"""The index of a result that ends no trial, but says that its revision is no longer bad.

No guest has this index."""


def is_visible(verb: Verb, impact: Impact) -> bool:
    """Return whether users may notice the change by an action."""
    return TRAITS[verb].is_change and impact >= Impact.HOT


def has_lost_volume(error: str) -> bool:
    """Return whether a rollback on LVM-thin has failed after it had removed a volume.

    See ``volume_snapshot_rollback`` in PVE/Storage/LvmThinPlugin.pm.
    """
    return "lvm rollback '" in error


def snapshot_in(error: str) -> str:
    """Return the snapshot in such an error of PVE, empty if it names none."""
    named = re.search(r"lvm rollback '[^/']+/snap_[^_']+_([\w-]+)'", error)
    return named[1] if named else ""


class TrialRole(Enum):
    """The role of an action in a trial."""

    NONE = "none"
    WRITE = "write"
    """Write options that take effect later."""
    SNAPSHOT = "snapshot"
    """Create the snapshot for a rollback."""
    APPLY = "apply"
    """Let the change take effect."""
    UNDO = "undo"


class TrialResult(Enum):
    """The result of a trial. After ``BAD``, ``RESTORED`` or ``LOST`` follows."""

    GOOD = "good"
    """The guest stayed healthy, or works again and a person keeps it. So the change stays."""
    BAD = "bad"
    """The guest is unhealthy. The change is undone, and its revision is not tried again."""
    RESTORED = "restored"
    """The previous state is restored, and the guest is healthy."""
    LOST = "lost"
    """The previous state is restored, but the guest is still unhealthy. Or nothing was undone."""


@value_class
class TrialJudged:
    """A trial has a result. ``fingerprint`` is that of the revision."""

    lifetime = Lifetime.FOR_EVER
    at: datetime
    subject: GuestName
    service: ServiceName
    index: int
    fingerprint: str
    result: TrialResult
    reason: str = ""

    @property
    def replica(self) -> ReplicaId:
        """Return the service and the number of the guest."""
        return self.service, self.index


@value_class
class Changed:
    """The last change of a guest that users may have noticed, with its revision."""

    fingerprint: str
    at: datetime


@value_class
class RunOnTrial:
    """A run in the guest that is the change of a trial. ``ends_by`` is its latest possible end."""

    kind: RunKind
    id: str
    ends_by: datetime
    is_rebooted: bool = False


@value_class
class Trial:
    """A risky change of one guest without a result yet.

    ``before`` has the previous values of the options, as PVE accepts them (empty: not set).
    ``applied_at`` is when the change took effect, None while it is pending; ``failed`` if the
    action failed. ``snapshot`` is the snapshot before the change, empty if there is none.
    ``bad`` is the result that started the rollback, ``undone_at`` the end of its last action,
    and ``rolled_back`` whether the snapshot was restored. The trial applies only to the guest
    ``vmid`` (None: unknown), not to its successor.
    """

    fingerprint: str
    vmid: VmId | None = None
    before: Mapping[str, str] = field(default_factory=dict)
    applied_at: datetime | None = None
    failed: bool = False
    snapshot: str = ""
    bad: TrialJudged | None = None
    undone_at: datetime | None = None
    rolled_back: bool = False
    rollback_error: str = ""
    """Why the last rollback of the disks has failed after PVE had begun it."""
    run: RunOnTrial | None = None
