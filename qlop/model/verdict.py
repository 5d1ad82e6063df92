"""Describe the verdict on each subject, with the reason if it is held."""

from dataclasses import field, replace
from datetime import datetime
from enum import Enum

from qlop.model.ids import ActionId, SubjectId, VmId
from qlop.model.messages.remedy import joined
from qlop.model.value_class import value_class


class Hold(Enum):
    """Why a subject that does not match its manifest is not changed. See ``hold_table.py``."""

    OBSERVATION_INCOMPLETE = "observation-incomplete"
    NO_QUORUM = "no-quorum"
    NODE_RETURNED = "node-returned"
    NODE_OFFLINE = "node-offline"
    CONFIG_UNREAD = "config-unread"
    POWER_UNKNOWN = "power-unknown"
    LOCKED = "locked"
    TASK_RUNNING = "task-running"
    IN_FLIGHT = "in-flight"
    AMBIGUOUS = "ambiguous"
    BACKOFF = "backoff"
    DENIED = "denied"
    NOT_OURS = "not-ours"
    ADOPTION = "adoption"
    HALF_MADE = "half-made"
    MISSING = "missing"
    JOURNAL_INCOMPLETE = "journal-incomplete"
    IDENTITY_MISMATCH = "identity-mismatch"
    POSSIBLE_DUPLICATE = "possible-duplicate"
    CLUSTER_RENAMED = "cluster-renamed"
    DUPLICATE_MARK = "duplicate-mark"
    IS_TEMPLATE = "is-template"
    ORPHANED = "orphaned"
    CLOCK_DIFFERS = "clock-differs"
    REMOVAL_UNCONFIRMED = "removal-unconfirmed"
    TOMBSTONED = "tombstoned"
    BACKUP_NEEDED = "backup-needed"
    BACKUPS_AT_RISK = "backups-at-risk"
    PROTECTED = "protected"
    FUSE = "fuse"
    ADDRESS_IN_USE = "address-in-use"
    RUNS_QLOP = "runs-qlop"
    HA_MANAGED = "ha-managed"
    NO_FREE_VMID = "no-free-vmid"
    NO_NODE = "no-node"
    NO_CAPACITY = "no-capacity"
    NO_STORAGE = "no-storage"
    NO_TEMPLATE = "no-template"
    NO_DEVICE = "no-device"
    NO_BRIDGE = "no-bridge"
    FIREWALL_OFF = "firewall-off"
    ACCESS_WRONG = "access-wrong"
    NO_POOL = "no-pool"
    SECRET_UNUSABLE = "secret-unusable"  # noqa: S105 - not a secret
    WINDOW = "window"
    APPROVAL = "approval"
    KEEPING = "keeping"
    """qlop is about to write a change from PVE into the manifest."""
    REPLACEMENT = "replacement"
    SUSPENDED = "suspended"
    FROZEN = "frozen"
    INTERRUPTION_NEEDED = "interruption-needed"
    DATA_LOSS = "data-loss"
    UNSUPPORTED_CHANGE = "unsupported-change"
    BUDGET = "budget"
    TURN = "turn"
    """The interruption is allowed, and waits until the guest before it is back."""
    ROLLOUT = "rollout"
    ROLLOUT_STALLED = "rollout-stalled"
    LOAD_BALANCER = "load-balancer"
    DEPENDENCY = "dependency"
    HEALTH_UNKNOWN = "health-unknown"
    NO_SNAPSHOT = "no-snapshot"
    RESTORE_UNPROVEN = "restore-unproven"
    VERIFYING = "verifying"
    LOAD_TEST = "load-test"
    LOAD_TEST_BLOCKED = "load-test-blocked"
    LOAD_TEST_FAILED = "load-test-failed"
    REVISION_BAD = "revision-bad"
    RUN_FAILED = "run-failed"
    SOFTWARE_DRIFT = "software-drift"
    GUEST_UNREACHABLE = "guest-unreachable"
    HEALING = "healing"
    """The guest is unhealthy, and the next step has to wait."""
    UNHEALTHY = "unhealthy"
    """The guest is unhealthy, and qlop can't heal it."""
    DRAIN = "drain"
    """The guest can't leave a drained node, or can't return to it."""
    AUDIT = "audit"
    BUG = "bug"
    """An error in qlop has ended the planning of the subject."""


@value_class
class Converged:
    """The subject matches its manifest."""

    note: str = ""
    """Additional information for people, for instance about an unmanaged disk."""


@value_class
class Act:
    """The plan has these actions for the subject. ``held``: some changes have to wait."""

    actions: tuple[ActionId, ...]
    held: Held | None = None


@value_class
class Held:
    """The subject is not changed. ``reason`` is for programs, ``message`` for people.

    ``message`` says what happened and what it means, ``remedy`` what a person can do. ``until`` is
    when the hold ends by itself, None if unknown.
    """

    reason: Hold
    message: str
    remedy: str = ""
    until: datetime | None = None
    repeats_request: bool = False
    """The hold only repeats the request for an approval that the plan has for the same guest."""
    way_out: str = field(default="", compare=False)
    """How to end a suspension. A guest that is down shows only this part of the remedy."""
    approval: str = ""
    """The id for ``qlop approve``, if a change or move of a guest waits for nothing else."""
    needs_force: bool = field(default=False, compare=False, repr=False)
    """That approval is for a forced stop, which no consent to a move includes."""
    is_refused: bool = False
    """A person has refused the change, and nothing else is held."""
    is_outage: bool = False
    """The subject is a route through which no request works, and no down guest explains this."""
    is_routine: bool = False
    """The hold is a normal step of a change, although its reason usually needs a correction."""
    is_stuck: bool = field(default=False, compare=False)
    """Only a person can end this hold, although its reason usually ends by itself."""
    is_intended: bool = False
    """The subject is as people want it: a retired guest, or a route to guests that they stopped."""
    has_task: bool = field(default=False, compare=False)
    """The hold ends with a task that runs or is planned, such as a backup. That may take hours."""
    repeats_backup: bool = field(default=False, compare=False, repr=False)
    """It is the pause after a backup that has failed."""
    is_told_with_round: bool = field(default=False, compare=False, repr=False)
    """The table and the message of a round of patching name it, so it is no problem of its own."""
    waits_for: tuple[str, ...] = field(default=(), compare=False)
    """The subjects that are the cause of the hold, as far as they are known."""
    with_restart: tuple[str, ...] = field(default=(), repr=False)
    """The waiting changes that ``qlop restart --waiting`` would apply."""
    is_new_change: bool = False
    """These changes are from a revision that no daemon and no ``qlop apply`` has seen yet."""
    is_old_name: bool = field(default=False, compare=False, repr=False)
    """The guest was probably renamed, and has the same hold under its new name."""
    parts: tuple[Held, ...] = field(default=(), compare=False, repr=False)
    """The holds that were merged into this one. Read them with ``parts_of``."""
    setting: str = field(default="", compare=False, repr=False)
    """The disk, NIC or option that is held. It tells apart two holds with one reason."""
    is_complete: bool = field(default=False, compare=False, repr=False)
    """All settings of the guest were compared, so this hold hides no other one."""
    to_claim: tuple[VmId, ...] = field(default=(), compare=False, repr=False)
    """The guests for which the remedy offers ``qlop claim``."""
    to_exclude: tuple[VmId, ...] = field(default=(), compare=False, repr=False)
    """The guests for which the remedy offers ``qlop not-ours``."""
    has_no_backup: bool = field(default=False, compare=False, repr=False)
    """The guest is missing, and it is known that no storage has a backup of it."""
    second_attempt: str = field(default="", compare=False, repr=False)
    """The id of the request that the remedy approves, to repeat what has failed."""


def merged(*holds: Held | None) -> Held | None:
    """Return several holds of one subject as one hold, with the reason of the first."""
    found = [*dict.fromkeys(held for held in holds if held is not None)]
    if len(found) < 2:
        return found[0] if found else None
    # A person who reads "No action needed" of a window would not read on.
    urgent_first = sorted(found, key=lambda held: held.reason is Hold.WINDOW)
    return Held(
        reason=found[0].reason,
        message=" ".join(held.message for held in found),
        remedy=joined(dict.fromkeys(held.remedy for held in urgent_first)),
        is_refused=all(held.is_refused for held in found),
        is_stuck=any(held.is_stuck for held in found),
        repeats_request=all(held.repeats_request for held in found),
        has_task=found[0].has_task,
        way_out=found[0].way_out,
        waits_for=found[0].waits_for,
        with_restart=tuple(one for held in found for one in held.with_restart),
        is_new_change=any(held.is_new_change for held in found),
        parts=tuple(found),
        is_complete=any(held.is_complete for held in found),
    )


def is_old_name(verdict: Verdict | None) -> bool:
    """Return whether people count a guest under another name."""
    return isinstance(verdict, Held) and verdict.is_old_name


def parts_of(held: Held) -> list[Held]:
    """Return the single holds of which a hold consists."""
    original = merged(*held.parts)
    if original is None or original.reason is not held.reason:
        return [held]

    # A later rule may have added advice to the whole. It has judged by the first reason.
    first, *others = held.parts
    if held.message != original.message:
        first = replace(first, message=held.message)
    if held.remedy != original.remedy:
        first = replace(first, remedy=held.remedy)

    singles = []
    for part in (first, *others):
        if held.is_intended and part.reason is held.reason:
            singles += parts_of(replace(part, is_intended=True))
        else:
            singles += parts_of(part)
    return singles


def is_held_by_bug(held: Held | None) -> bool:
    """Return whether a bug keeps qlop from planning a subject, whatever else holds it."""
    return held is not None and any(part.reason is Hold.BUG for part in parts_of(held))


def by_cause(held: Held | None) -> dict[str, Held]:
    """Return a hold for each cause, such as ``no-pool`` or ``no-bridge/net1``."""
    if held is None:
        return {}
    holds: dict[str, Held] = {}
    for part in parts_of(held):
        cause = part.reason.value
        if part.setting:
            cause += f"/{part.setting}"
        holds[cause] = merged(holds.get(cause), part) or part
    return holds


KEEPING = frozenset({Hold.ORPHANED, Hold.PROTECTED, Hold.REPLACEMENT, Hold.TOMBSTONED})
"""The holds of a replaced guest that is only kept."""

Verdict = Converged | Act | Held


def held_in(verdict: Verdict) -> Held | None:
    """Return why a subject, or some of its changes, is held. None if nothing is."""
    if isinstance(verdict, Converged):
        return None
    return verdict.held if isinstance(verdict, Act) else verdict


@value_class
class SubjectVerdict:
    """The verdict on one subject. ``vmid`` is None if there is no guest."""

    subject: SubjectId
    vmid: VmId | None
    verdict: Verdict
    warnings: tuple[str, ...] = ()
    """Differences that are reported and not corrected (``changes: report``)."""
