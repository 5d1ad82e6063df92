"""Keep the keys that wait for a boot, until their guest was seen to have booted."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime

from qlop.model.action.verb import Verb
from qlop.model.history import action_commits
from qlop.model.history.boot_wait import BootWait
from qlop.model.history.commits import CommitActive
from qlop.model.history.records import (
    CommitRecord,
    Finished,
    GuestsSeen,
    Intended,
    JournalRecord,
    Outcome,
)
from qlop.model.ids import GuestName
from qlop.model.value_class import value_class

_NEW_PROCESS = frozenset({Verb.START, Verb.REBOOT, Verb.RESTART})
"""After a reset, a VM has the same process, and reads the same cloud-init drive."""


@dataclass(slots=True)
class BootKeyFold:
    """The keys of each guest that wait for its boot, oldest first."""

    waits: dict[GuestName, tuple[BootWait, ...]] = field(default_factory=dict)

    def note(self, active: CommitRecord) -> None:
        """Add the keys of a commit, and mark the earlier values of all keys that it changes."""
        if not isinstance(active, CommitActive):
            return
        for change in active.changes or ():
            for guest in self.waits.keys() & change.guests:
                self.waits[guest] = tuple(
                    replace(wait, is_replaced=True) if wait.change.key == change.key else wait
                    for wait in self.waits[guest]
                )
        for guest, changes in active.keys_for_boot.items():
            new = (
                BootWait(guest=guest, commit=active.commit.id, change=change, since=active.at)
                for change in changes
            )
            self.waits[guest] = (*self.waits.get(guest, ()), *new)

    def end(self, intended: Intended, finished: Finished) -> None:
        """Note a write, a migration or a boot of such a guest."""
        guest = intended.subject
        if guest in self.waits and finished.outcome is Outcome.SUCCEEDED:
            waits = self.waits[guest]
            self.waits[guest] = tuple(_after(wait, intended, finished.at) for wait in waits)

    def see(self, seen: GuestsSeen) -> None:
        """Forget the guests that have booted."""
        for guest in seen.booted:
            self.waits.pop(guest, None)


@value_class
class KeyBoot:
    """The boot at which a guest has read the waiting keys of a commit."""

    at: datetime
    action: Intended | None
    """None if qlop has only seen the boot."""
    is_replaced: bool
    """Later commits had changed all of these keys again."""


def boots_after(active: CommitActive, later: Iterable[JournalRecord]) -> dict[GuestName, KeyBoot]:
    """Return the boot of each guest that no longer waits with a key of the commit."""
    if not active.keys_for_boot:
        return {}
    fold, sent, found = BootKeyFold(), {}, dict[GuestName, KeyBoot]()
    fold.note(active)

    def left(guest: GuestName) -> list[BootWait]:
        own = (wait for wait in fold.waits.get(guest, ()) if wait.commit == active.commit.id)
        return [wait for wait in own if not wait.is_restarted]

    def note(guest: GuestName, waits: list[BootWait], at: datetime, by: Intended | None) -> None:
        if waits:
            is_replaced = all(wait.is_replaced for wait in waits)
            found[guest] = KeyBoot(at=at, action=by, is_replaced=is_replaced)

    for record in later:
        if isinstance(record, CommitActive):
            fold.note(record)
        elif isinstance(record, GuestsSeen):
            for guest in record.booted:
                note(guest, left(guest), record.at, None)
            fold.see(record)
        elif isinstance(record, Intended):
            sent[record.action, record.attempt] = record
        elif isinstance(record, Finished) and (one := sent.get((record.action, record.attempt))):
            before = left(one.subject)
            fold.end(one, record)
            if not left(one.subject):
                note(one.subject, before, record.at, one)
    return found


def _after(wait: BootWait, intended: Intended, at: datetime) -> BootWait:
    if not wait.is_written and action_commits.writes(intended, wait.change):
        wait = replace(wait, since=at, node=intended.target)
    if wait.is_written and intended.verb is Verb.MIGRATE:
        return replace(wait, node=intended.target, moved_at=at)
    if wait.is_written and intended.verb in _NEW_PROCESS:
        return replace(wait, is_restarted=True)
    return wait
