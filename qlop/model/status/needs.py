"""Decide whether a hold or a problem needs a person, or ends by itself.

The status, the page, the log, ``qlop plan`` and the notifications all ask here. Only what needs a
person is a warning, or notifies. ``waits.py`` measures how long a wait has lasted.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum
from typing import Final

from qlop.model.features.backups import BackupState
from qlop.model.features.drain import DrainState
from qlop.model.features.dumps import DumpStatus
from qlop.model.features.risks import RiskKind
from qlop.model.features.survive import SurviveState
from qlop.model.guest.health import Condition
from qlop.model.hold_table import HOLDS, Awaits
from qlop.model.messages.finding import Severity
from qlop.model.verdict import Held, Hold, parts_of


class Need(Enum):
    """What a hold or a problem needs, the most urgent first."""

    PERSON = "person"
    WAITS = "waits"
    """It ends by itself."""
    INTENDED = "intended"
    """It waits because a person has said so, and may last."""
    INFO = "info"
    """Nothing waits, and nothing has to be done."""


@dataclass(frozen=True, slots=True)
class Rule:
    """A row of the table. A wait needs a person after ``patience``."""

    need: Need
    patience: timedelta | None = None
    is_failure: bool = False
    """Its time goes on during new attempts, so that a repeated failure is noticed."""
    follows: bool = False
    """It waits for another subject. Its time starts again while that one explains the wait."""


_SOON: Final = timedelta(minutes=10)
_PERSON = Rule(Need.PERSON)
_INTENDED = Rule(Need.INTENDED)
_INFO = Rule(Need.INFO)
_MOMENT = Rule(Need.WAITS, _SOON)
_WORK = Rule(Need.WAITS, timedelta(hours=12))
"""A backup, a migration or a first copy of large disks takes hours."""


_BY_END: Final[Mapping[Awaits, Rule]] = {
    Awaits.TASK: _WORK,
    Awaits.TEST: _WORK,
    Awaits.MOMENT: _MOMENT,
    Awaits.RETRY: Rule(Need.WAITS, _SOON, is_failure=True),
    Awaits.PAUSE: Rule(Need.WAITS, timedelta(hours=1)),
    Awaits.TURN: Rule(Need.WAITS, timedelta(hours=2), follows=True),
    Awaits.ROLLOUT: Rule(Need.WAITS),  # Without progress, the planner makes it ROLLOUT_STALLED.
    Awaits.COMMIT: Rule(Need.WAITS, timedelta(hours=2)),
    Awaits.GRACE: _INTENDED,
    Awaits.RELEASE: _INTENDED,
    Awaits.CONSENT: _PERSON,
    Awaits.PERSON: _PERSON,
    Awaits.NOTHING: _INFO,
}

State = Hold | BackupState | SurviveState | DrainState | Condition | Severity | RiskKind

TABLE: Final[Mapping[State, Rule]] = {
    **{hold: _BY_END[row.awaits] for hold, row in HOLDS.items()},
    BackupState.LATE: _PERSON,
    BackupState.DAMAGED: _PERSON,
    BackupState.SMALL: _PERSON,
    BackupState.AT_RISK: _PERSON,
    BackupState.UNKNOWN: _MOMENT,
    BackupState.HELD: _MOMENT,
    BackupState.MISSING: Rule(Need.WAITS, timedelta(days=1)),  # The first one is made at night.
    BackupState.GOOD: _INFO,
    BackupState.NOT_VERIFIED: _INFO,  # The restore test has a problem of its own.
    BackupState.UNDECLARED: _INFO,
    SurviveState.BROKEN: _PERSON,
    SurviveState.LATE: _PERSON,
    SurviveState.UNKNOWN: _MOMENT,
    SurviveState.PREPARING: _WORK,
    SurviveState.READY: _INFO,
    DrainState.BLOCKED: _PERSON,
    DrainState.DRAINING: Rule(Need.WAITS),  # The hold of each guest has its own time.
    DrainState.RETURNING: Rule(Need.WAITS),
    DrainState.UNKNOWN: Rule(Need.WAITS),
    DrainState.DRAINED: _INTENDED,
    Condition.UNKNOWN: _MOMENT,  # The time runs while the guest is in ``Status.unseen``.
    Condition.UNHEALTHY: Rule(Need.WAITS),  # It is an outage, unless the guest is starting.
    Condition.HEALTHY: _INFO,
    Severity.ERROR: _PERSON,
    Severity.WARNING: _PERSON,
    Severity.INFO: _INFO,
    RiskKind.NO_RECENT_BACKUP: _PERSON,
    RiskKind.KEY_MISSING: _PERSON,
    RiskKind.DAMAGED: _PERSON,
    RiskKind.NO_JOB: _PERSON,
    RiskKind.JOB_WITHOUT_BACKUP: _PERSON,
    RiskKind.NEW_MOUNT_POINT: _PERSON,
    RiskKind.SAME_NODE: _PERSON,
    RiskKind.BESIDE_BACKUP: _PERSON,
    RiskKind.BACKUP_UNKNOWN: Rule(Need.WAITS, timedelta(days=1)),  # Some servers are off by day.
    # People choose these on purpose, or another problem names the cause.
    RiskKind.JOB_UNKNOWN: _INFO,
    RiskKind.SCHEDULE_UNKNOWN: _INFO,
    RiskKind.DISK_LEFT_OUT: _INFO,
    RiskKind.NO_START: _INFO,
    RiskKind.STAYS_DOWN: _INFO,
    RiskKind.FAILOVER_UNKNOWN: _INFO,
    RiskKind.UNREAD: _INFO,
    RiskKind.STOPPED_WITHOUT_BACKUP: _INFO,
}


def rank(need: Need) -> int:
    """Return the place of a need. The most urgent one has 0."""
    return [*Need].index(need)


def rule_of(found: Held | State) -> Rule:
    """Return the row of the table. A hold may know more about its end than its reason says."""
    if not isinstance(found, Held):
        return TABLE[found]
    parts = parts_of(found)
    if len(parts) > 1:
        return min(map(rule_of, parts), key=lambda rule: rank(rule.need))
    if found.is_refused:
        return _INTENDED
    if found.is_stuck or found.is_outage:
        return _PERSON
    if found.is_intended:
        return _INFO
    return _WORK if found.is_routine or found.has_task else TABLE[found.reason]


def need_of(found: Held | State, *, is_late: bool = False) -> Need:
    """Return what a hold or a state needs. ``is_late``: it has lasted longer than its patience."""
    need = rule_of(found).need
    return Need.PERSON if is_late and need is Need.WAITS else need


def need_of_dump(dump: DumpStatus, now: datetime) -> Need:
    """Return what the dumps of a server need. A dump that is being made gets twice the time."""
    if dump.problem or dump.small or dump.unread or (dump.missing_bytes and not dump.doing):
        return Need.PERSON
    if dump.verified_at is None:
        return Need.WAITS if dump.doing else Need.PERSON
    age = now - dump.verified_at
    if age <= dump.max_data_loss:
        return Need.INFO
    return Need.WAITS if dump.doing and age <= 2 * dump.max_data_loss else Need.PERSON
