"""Follow from cycle to cycle how long each hold and problem has lasted, and which wait is late."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from qlop.model.features.backups import BackupState, BackupStatus
from qlop.model.features.risks import RiskKind
from qlop.model.features.survive import SurviveStatus
from qlop.model.guest.health import Condition
from qlop.model.status.needs import Need, Rule, State, need_of, rank, rule_of
from qlop.model.status.problem import HELD
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus, Wait
from qlop.model.verdict import Converged, Held, Hold, by_cause, held_in


@dataclass(frozen=True, slots=True)
class Unseen:
    """A guest that should work, and was not seen working in time."""

    guest: str
    state: Condition = Condition.UNKNOWN


@dataclass(frozen=True, slots=True)
class UnreadBackups:
    """qlop can't tell whether some guests have a recent backup."""

    state: RiskKind = RiskKind.BACKUP_UNKNOWN


Subject = SubjectStatus | ObjectStatus


@dataclass(frozen=True, slots=True)
class OneHold:
    """One of the holds of a subject. Each has its own need, beginning and end."""

    subject: Subject
    cause: str
    state: Held


Watched = Subject | OneHold | BackupStatus | SurviveStatus | Unseen | UnreadBackups


def holds_of(subject: Subject) -> list[OneHold]:
    """Return each hold of a guest or an object."""
    causes = by_cause(held_in(subject.verdict))
    return [OneHold(subject, cause, held) for cause, held in causes.items()]


def key_of(one: Watched) -> str:
    """Return the key in ``Status.waits``. Notifications have stored it as the key of the problem."""
    if isinstance(one, Subject):
        return f"{HELD}{one.name}"
    if isinstance(one, OneHold):
        return f"{key_of(one.subject)}/{one.cause}"
    if isinstance(one, Unseen):
        return f"unseen/{one.guest}"
    if isinstance(one, UnreadBackups):
        return one.state.value
    kind = "backup" if isinstance(one, BackupStatus) else "survive"
    return f"{kind}/{one.guest}/{one.state.value}"


def backup_keys(guest: str) -> tuple[str, ...]:
    """Return the keys of all problems that the declared backups of a guest can have."""
    return tuple(f"backup/{guest}/{state.value}" for state in BackupState)


def need_in(status: Status, one: Watched) -> Need:
    """Return what the hold of a subject needs now, or the backups or the failover of a guest."""
    if isinstance(one, Subject):
        needs = [need_in(status, hold) for hold in holds_of(one)]
        return min(needs, key=rank, default=Need.INFO)
    if isinstance(one, BackupStatus) and one.is_expected:
        return Need.INTENDED
    wait = status.waits.get(key_of(one))
    return need_of(one.state, is_late=wait is not None and wait.is_late)


def since_in(status: Status, one: Watched) -> datetime | None:
    """Return when a hold or a problem began, None if that was before qlop started."""
    if isinstance(one, Subject) and (holds := holds_of(one)):
        one = holds[0]
    wait = status.waits.get(key_of(one))
    return wait.since if wait is not None and wait.is_start_known else None


def newly_late(before: Status | None, after: Status) -> set[str]:
    """Return the keys of the waits that have just begun to need a person."""
    old = before.waits if before is not None else {}
    late = (key for key, wait in after.waits.items() if wait.is_late)
    return {key for key in late if key not in old or not old[key].is_late}


def _states_of(watched: Watched) -> dict[str, Held | State]:
    if isinstance(watched, Subject):
        return {key_of(hold): hold.state for hold in holds_of(watched)}
    return {key_of(watched): watched.state}


@dataclass(slots=True)
class WaitClock:
    """The beginning of each wait. It is only in memory, so after a restart each wait is new."""

    _first: datetime | None = None
    _begun: dict[str, dict[tuple[object, Rule], datetime]] = field(default_factory=dict)
    """For each key: its present state, and the failures since the subject last matched."""
    _last: Mapping[str, Wait] = field(default_factory=dict)

    def waits(self, status: Status) -> Mapping[str, Wait]:
        """Return ``Status.waits`` for the status of a new cycle."""
        self._first = self._first or status.at
        is_read = status.is_read and not status.lacks_plan
        before, self._begun = self._begun, {} if is_read else self._begun
        unsettled: dict[str, Subject] = {
            one.name: one for one in status.everything if not isinstance(one.verdict, Converged)
        }
        is_busy = any(one.inflight is not None for one in unsettled.values())
        found = {}
        for one in (*unsettled.values(), *_problems(status), *map(Unseen, status.unseen)):
            states = _states_of(one)
            known = before.get(key_of(one), {})
            # Without a hold, an action is planned. It may be the next attempt after a failure.
            is_trying = not states or Need.WAITS in map(need_of, states.values())
            begun = self._begun[key_of(one)] = {
                what: at
                for what, at in known.items()
                if not is_read or (what[1].is_failure and is_trying)
            }
            for key, state in states.items():
                rule = rule_of(state)
                what = ((key, _identity(one, state)), rule)
                since = known.get(what, status.at)
                is_late = rule.patience is not None and status.at - since >= rule.patience
                if isinstance(state, Held):
                    # Any action may be progress for a queue. It does not end a problem, though.
                    is_moving = is_busy and not (key in self._last and self._last[key].is_late)
                    if rule.follows and (is_moving or _is_explained(state, unsettled, status)):
                        since, is_late = status.at, False
                    is_late = is_late and (state.until is None or state.until <= status.at)
                begun[what] = since
                is_known = since > self._first and (is_late or not rule.follows)
                found[key] = Wait(since=since, is_late=is_late, is_start_known=is_known)
        self._last = found
        return found


def _problems(status: Status) -> Iterator[Watched]:
    found: tuple[BackupStatus | SurviveStatus, ...] = (*status.backups, *status.survive)
    for one in found:
        is_expected = isinstance(one, BackupStatus) and one.is_expected
        if rule_of(one.state).need is not Need.INFO and not is_expected:
            yield one
    unread = status.risks.guests_with(RiskKind.BACKUP_UNKNOWN) if status.risks else ()
    if not all(guest.is_expected for guest in unread):
        yield UnreadBackups()


def _identity(one: Watched, state: Held | State) -> object:
    """Return what stays the same while a wait lasts. The next action is progress, so it is new."""
    if not isinstance(state, Held):
        return state
    is_action = state.reason in {Hold.IN_FLIGHT, Hold.AMBIGUOUS}
    if is_action and isinstance(one, Subject) and one.inflight is not None:
        return state.reason, one.inflight.intended.at
    return state.reason, state.waits_for


def _is_explained(held: Held, unsettled: Mapping[str, Subject], status: Status) -> bool:
    """Return whether the hold waits for a subject that has a row of its own, or is being changed.

    So one cause needs a person only once. Subjects that wait for each other explain nothing.
    """
    seen, rest = set[str](), [*held.waits_for]
    while rest:
        name = rest.pop()
        if name in seen:
            continue
        seen.add(name)
        if name in status.unhealthy or name in status.unseen:
            return True
        if (cause := unsettled.get(name)) is None:
            continue
        its = held_in(cause.verdict)
        if its is None or not rule_of(its).follows or not its.waits_for:
            return True
        rest += its.waits_for
    return False
