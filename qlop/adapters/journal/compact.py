"""Choose the journal records that can be deleted without changing the history.

Without them, the records still fold to the same ``History``. Only four things may differ: how
often old actions were tried, repeated or not sent, old turns, old steps of healing and of copies,
when an old schedule began, and results that matter only to an observation that is still running.
"""

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from datetime import datetime

import structlog

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.cluster.cluster_object import HA_MODE
from qlop.model.guest.source_file import VOLUME
from qlop.model.history.folds import empty_disks
from qlop.model.history.folds.earlier_values import proving_records
from qlop.model.history.folds.fold import fold
from qlop.model.history.folds.outcomes import FAILS_BY_TARGET
from qlop.model.history.folds.software import CHANGING_RUNS, fingerprint_of
from qlop.model.history.folds.trial_fold import ENDS_PROCESS
from qlop.model.history.records import (
    OURS,
    AnyIntended,
    CommitRecord,
    Dispatched,
    Finished,
    GuestsSeen,
    History,
    Intended,
    JournalRecord,
    Outcome,
)
from qlop.model.history.trial import TrialRole, is_visible
from qlop.model.ids import ActionId, NodeName, ServiceName, VmId
from qlop.model.subject import service_of_access
from qlop.model.times.lifetime import Lifetime

log = structlog.get_logger()


@dataclass(slots=True, eq=False)
class _Attempt:
    """One attempt of one action: the indexes of its records, and its result."""

    intended: AnyIntended
    indexes: list[int]
    newest: datetime
    outcome: Outcome | None = None
    was_sent: bool = False
    """PVE accepted the action, or may have accepted it."""
    was_accepted: bool = False


def forgettable(records: Sequence[JournalRecord], keep_after: datetime) -> frozenset[int]:
    """Return the indexes of the records that can be deleted: finished, and before ``keep_after``.

    Records of running actions, repeated failures, existing guests and unfinished work stay. If
    the other records would fold to another history, nothing can be deleted.
    """
    history = fold(records)
    gone = outdated(records, history, keep_after)
    if gone and changes_history(records, history, gone):
        log.warning("old records are kept, because the journal would have another meaning")
        return frozenset()
    return gone


def changes_history(
    records: Sequence[JournalRecord], history: History, gone: frozenset[int]
) -> bool:
    """Return whether the records fold to another history without those in ``gone``."""
    kept = [record for index, record in enumerate(records) if index not in gone]
    return _without_counts(fold(kept)) != _without_counts(history)


def outdated(
    records: Sequence[JournalRecord], history: History, keep_after: datetime
) -> frozenset[int]:
    """Return the indexes of the old records that no part of ``history`` should depend on."""
    attempts, held = _attempts(records), {*map(id, _records_in(history))}
    needed = {*_needed(attempts)}
    ended = (one for one in attempts if one not in needed and one.newest < keep_after)
    old = {index for index, record in enumerate(records) if record.at < keep_after}
    unheld = {index for index, record in enumerate(records) if id(record) not in held}
    gone: Mapping[Lifetime, Container[int]] = {
        Lifetime.RECENT: old,
        Lifetime.IN_HISTORY: old & unheld,
        Lifetime.ONLY_IN_HISTORY: unheld,
        Lifetime.WITH_ATTEMPT: {index for attempt in ended for index in attempt.indexes},
        Lifetime.UNTIL_SEEN_AGAIN: _outdated_guests_seen(records, keep_after)
        - proving_records(records, history),
        Lifetime.WITH_COMMIT: _outdated_commits(records, history, keep_after),
        Lifetime.FOR_EVER: (),
    }
    return frozenset(index for index, one in enumerate(records) if index in gone[one.lifetime])


def _records_in(value: object) -> Iterator[JournalRecord]:
    """Yield the records that a part of the history contains."""
    if isinstance(value, JournalRecord):
        yield value
    elif isinstance(value, dict | tuple):
        parts = value.values() if isinstance(value, dict) else value
        for part in parts:
            yield from _records_in(part)
    elif is_dataclass(value):
        yield from _records_in(tuple(getattr(value, one.name) for one in fields(value)))


def _outdated_commits(
    records: Sequence[JournalRecord], history: History, keep_after: datetime
) -> frozenset[int]:
    """Return the indexes of old records about commits, before the first one that still matters."""
    needed = {history.commit, *history.incomplete_commits}
    found = []
    for index, record in enumerate(records):
        if isinstance(record, CommitRecord):
            if record.commit.id in needed or record.at >= keep_after:
                break
            found.append(index)
    return frozenset(found)


def _outdated_guests_seen(
    records: Sequence[JournalRecord], keep_after: datetime
) -> frozenset[int]:
    """Return the indexes of old ``GuestsSeen`` with newer ones for each of their guests."""
    newest: dict[VmId | NodeName | tuple[ServiceName | str, int] | None, int] = {}
    seen = [
        (index, record) for index, record in enumerate(records) if isinstance(record, GuestsSeen)
    ]
    for index, record in seen:
        newest |= dict.fromkeys((*(guest.vmid for guest in record.guests), *record.gone), index)
        newest |= dict.fromkeys(
            (*(guest.replica for guest in record.vanished), *record.returned), index
        )
        newest |= dict.fromkeys(
            (("deleted", deletion.vmid) for deletion in record.deletions), index
        )
        newest |= dict.fromkeys((("source of", vmid) for vmid, _ in record.sources), index)
        newest |= dict.fromkeys(((f"cut {limit}", vmid) for vmid, limit in record.cuts), index)
        newest |= {(f"passed {check}", vmid): index for vmid, check in record.passed_checks}
        newest |= {(f"left {volume}", vmid): index for vmid, volume in record.left_sources}
        newest |= {(f"unused {disk.volume}", disk.vmid): index for disk in record.unused_disks}
        newest |= {(f"volume in {slot}", vmid): index for vmid, slot, _ in record.new_volumes}
        newest |= {(f"booted {guest}", 0): index for guest in record.booted}
        newest |= {(f"turn of {turn.guest}", 0): index for turn in record.turns}
        if record.turn_stop is not None:
            newest["stop of turns", 0] = index
        if record.in_turn_at is not None:
            newest["approvals in turn", 0] = index
        if record.utc_schedules is not None:
            newest["schedules in UTC", 0] = index
        watched = (*(one.vmid for one in record.watched), *record.unwatched)
        newest |= dict.fromkeys((("values of", vmid) for vmid in watched), index)
        if node := record.offline.node if record.offline else record.no_longer_offline:
            newest[node] = index
    gaps = [index for index, record in seen if record.gap or record.gap_confirmed_by]
    needed = {*newest.values(), *gaps[-1:]}
    return frozenset(
        index for index, record in seen if record.at < keep_after and index not in needed
    )


def _attempts(records: Sequence[JournalRecord]) -> list[_Attempt]:
    attempts: list[_Attempt] = []
    latest: dict[tuple[ActionId, int], _Attempt] = {}
    for index, record in enumerate(records):
        if isinstance(record, AnyIntended):
            attempts.append(_Attempt(intended=record, indexes=[index], newest=record.at))
            latest[record.action, record.attempt] = attempts[-1]
        elif isinstance(record, Dispatched | Finished):
            known = latest.get((record.action, record.attempt))
            if known is None:
                continue
            known.indexes.append(index)
            known.newest = max(known.newest, record.at)
            known.was_accepted |= isinstance(record, Dispatched)
            known.was_sent |= isinstance(record, Dispatched) or record.outcome is Outcome.UNKNOWN
            if isinstance(record, Finished) and known.outcome in {None, Outcome.UNKNOWN}:
                known.outcome = record.outcome
    return attempts


def _needed(attempts: Sequence[_Attempt]) -> Iterator[_Attempt]:
    """Yield the attempts that the history still depends on."""
    last: dict[tuple[object, ...], _Attempt] = {}
    failures: dict[tuple[object, ...], list[_Attempt]] = {}
    for attempt in attempts:
        last |= dict.fromkeys(_entries(attempt), attempt)
        in_a_row = failures.setdefault((attempt.intended.subject, attempt.intended.verb), [])
        if attempt.outcome is Outcome.FAILED:
            is_other = in_a_row and in_a_row[-1].intended.action != attempt.intended.action
            if is_other and attempt.intended.verb not in FAILS_BY_TARGET:
                in_a_row.clear()
            in_a_row.append(attempt)
        elif attempt.outcome is Outcome.SUCCEEDED:
            if in_a_row and _undoes(in_a_row[-1].intended):  # Its trial keeps that failure.
                last["failure ended", attempt.intended.subject, attempt.intended.verb] = attempt
            in_a_row.clear()
    yield from last.values()
    for in_a_row in failures.values():
        yield from in_a_row


def _undoes(intended: AnyIntended) -> bool:
    return isinstance(intended, Intended) and intended.role is TrialRole.UNDO


def _entries(attempt: _Attempt) -> Iterator[tuple[object, ...]]:
    """Yield the entries of the history that an attempt sets, until a later attempt sets them."""
    intended = attempt.intended
    if attempt.outcome is None or attempt.outcome is Outcome.UNKNOWN:
        yield ("in flight", intended.subject)
    if isinstance(intended, Intended):
        yield from _guest_entries(attempt, intended)
        if intended.verb in CHANGING_RUNS:
            run = (intended.replica, intended.vmid, fingerprint_of(intended), intended.role)
            yield ("run", *run, attempt.was_sent, attempt.was_accepted, attempt.outcome)
    elif service_of_access(intended.subject):
        yield ("security group", intended.subject)
    elif VOLUME in intended.options:
        yield ("images",)
    elif HA_MODE in intended.options and attempt.was_sent:
        yield (HA_MODE, intended.subject, intended.options[HA_MODE], attempt.outcome)


def _guest_entries(attempt: _Attempt, intended: Intended) -> Iterator[tuple[object, ...]]:
    """Yield the entries that an action on a guest sets."""
    replica = (intended.service, intended.index)
    is_creation = TRAITS[intended.verb].is_creation
    if intended.confirmed is not None:
        yield ("confirmed values", intended.vmid, attempt.outcome is Outcome.SUCCEEDED)
    if is_creation:
        yield ("reserved", replica)
        if attempt.outcome is Outcome.FAILED and attempt.was_sent:
            yield ("creation", intended.vmid)
    if intended.role is not TrialRole.NONE:
        yield ("trial", replica, intended.role, intended.verb)
    if intended.verb is Verb.UPDATE_PACKAGES and attempt.was_sent:
        yield ("update snapshot", replica, expect.SNAPSHOT.get(intended) or "")
    if intended.verb is Verb.MOVE_DISK and attempt.outcome is Outcome.FAILED:
        source = expect.SOURCE.get(intended)
        target = expect.STORAGE.get(intended)
        yield ("failed move", intended.vmid, source, target, intended.impact)
    if attempt.outcome is not Outcome.SUCCEEDED:
        return
    yield from _written_entries(intended)
    yield from (("empty disk", *effect) for effect in empty_disks.effects(intended))
    if expect.MOUNTED.is_in(intended):
        yield ("mounted", intended.vmid)
    if intended.verb is Verb.ROLLBACK:
        yield ("rolled back", replica, intended.role)
    if is_creation:
        yield ("created", replica)
    if is_creation or intended.verb in {Verb.DESTROY, Verb.DELETE_COPY}:
        yield ("creation", intended.vmid)
        yield ("owner", intended.vmid)
    if intended.verb in {
        Verb.REGENERATE,
        Verb.START,
        Verb.REBOOT,
        Verb.RESTART,
        Verb.DESTROY,
    }:
        yield ("cloud-init written", intended.subject)
    if intended.verb in {Verb.START, Verb.REPLACE, Verb.DESTROY} or expect.MOVES_TO.is_in(
        intended
    ):
        yield (intended.verb, replica)


def _written_entries(intended: Intended) -> Iterator[tuple[object, ...]]:
    """Yield the entries that depend on the options that an action wrote, and on its guest."""
    replica = (intended.service, intended.index)
    if intended.verb in {Verb.START, Verb.RESUME, Verb.REBOOT}:
        yield ("has run", intended.vmid)
    if intended.verb is Verb.HAND_OVER:
        yield ("has run", intended.touches[-1])
    if expect.HARDWARE_ID.is_in(intended):
        yield ("hardware id", replica)
    if expect.OWNER.is_in(intended):
        yield ("owner", intended.vmid)
    for slot in expect.NEW_MOUNTS.get(intended) or ():
        yield ("new mount", replica, slot)
    if expect.OWNER.get(intended) == OURS:
        yield ("no mounts", replica)
    if expect.UNBOOTED.is_in(intended) or intended.verb in ENDS_PROCESS:
        yield ("unbooted", intended.vmid)
    if expect.CLOUD_INIT.is_in(intended):
        yield ("cloud-init changed", intended.subject)
    if is_visible(intended.verb, intended.impact) or expect.COMPLETION.is_in(intended):
        yield ("changed", replica)
    if expect.CHECKS_BEFORE.is_in(intended):
        yield ("checks before", replica)
    if intended.role is TrialRole.SNAPSHOT or intended.verb is Verb.DELETE_SNAPSHOT:
        yield ("snapshot", replica, expect.SNAPSHOT.get(intended) or "")
    if intended.verb is Verb.DELETE_SNAPSHOT:
        yield ("update snapshot", replica, expect.SNAPSHOT.get(intended) or "")
    if expect.SOURCE.is_in(intended):
        yield ("moved disk", intended.vmid, expect.SOURCE.read(intended))
    if intended.verb is Verb.PROTECT_BACKUP:
        yield ("protected", replica, expect.VOLUME.get(intended) or "")


def _without_counts(history: History) -> History:
    return replace(
        history,
        attempts={},
        tried={},
        healing={},
        turns={},
        restarted=frozenset(),
        unsent={},
        repetitions={},
        ended={},
        objects_ended={},
        replicas=frozenset(),
        creations=frozenset(),
        unanswered={},
        copies={},
        scheduled_since={},
        drains=replace(history.drains, durations=(), restarts={}),
    )
