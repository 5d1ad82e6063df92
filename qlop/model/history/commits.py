"""Record which commit was in force, and when its changes were complete.

A change belongs to its commit until a later one changes the same key of that guest. So a commit is
complete even if another one follows before a maintenance window opens.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime

from qlop.model.desired.commit import Commit
from qlop.model.ids import ActionId, GuestName, ServiceName
from qlop.model.outcomes.changed_key import GUEST, ChangedKey
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.times.lifetime import Lifetime
from qlop.model.value_class import value_class

_TIMING_KEYS = frozenset({"windows", "changes"})
"""They only say when other changes are made, so they are complete at once."""


@value_class
class Edit:
    """One of several commits that came into force together, with the services that it changes."""

    commit: Commit
    services: tuple[ServiceName, ...]


@value_class
class Consequence:
    """A guest or an object that a commit gives work, although it does not edit its manifest."""

    subject: str
    earlier: tuple[str, ...] = ()
    """The work that it would have had without the commit. The commit does not wait for that."""


@value_class
class CommitActive:
    """A commit is in force since ``at``. ``services`` are those that it has changed."""

    lifetime = Lifetime.WITH_COMMIT
    at: datetime
    commit: Commit
    services: tuple[ServiceName, ...]
    follows: str = ""
    """The id of the commit that was in force before, empty if it is unknown."""
    unblocked: tuple[ServiceName, ...] | None = None
    """Other services that the commit waits for. Only older releases have recorded them."""
    changes: tuple[ChangedKey, ...] | None = None
    """The keys that the commit has changed. Older releases have not recorded them."""
    consequences: tuple[Consequence, ...] | None = None
    edits: tuple[Edit, ...] | None = None
    """The commits since ``follows``, oldest first. None if ``commit`` is the only one."""
    earlier: tuple[ActionId, ...] | None = None
    """The requests of its guests that would wait without it too. None if that is unknown."""
    finished: tuple[ServiceName, ...] | None = None
    """The services that have been complete while the commit waited for others."""
    replaces_by_key: bool | None = None
    """Earlier commits keep their other keys. In older releases, one key replaced a whole service."""

    @property
    def awaited(self) -> tuple[ServiceName, ...]:
        """Return the services whose guests must match and work before the commit is complete."""
        return (*self.services, *(self.unblocked or ()))

    @property
    def unfinished(self) -> set[ServiceName]:
        """Return the awaited services that were not complete yet. Later work has other causes."""
        return {*self.awaited} - {*(self.finished or ())}

    @property
    def awaits_work(self) -> bool:
        """Return whether the commit is not complete as soon as it is in force."""
        return bool(self.awaited or self.consequences)

    def commits_of(self, service: ServiceName) -> list[Commit]:
        """Return the commits that are known to have changed a service, oldest first."""
        if service not in self.services:
            return []
        if self.edits is None:
            return [self.commit]
        return [edit.commit for edit in self.edits if service in edit.services]

    def after(self, record: CommitActive | CommitDone) -> CommitActive:
        """Return what the commit still waits for after a later record."""
        if isinstance(record, CommitDone):
            if record.commit.id != self.commit.id:
                return self
            if record.subjects is None:
                return replace(self, services=(), unblocked=None, consequences=None)
            rest = (
                each for each in self.consequences or () if each.subject not in record.subjects
            )
            finished = (*(self.finished or ()), *(record.services or ()))
            return replace(self, consequences=tuple(rest), finished=finished)
        left = self._without_keys_of(record) if record.replaces_by_key else self
        taken = self._taken_over_by(record)
        if record.replaces_by_key:
            kept = _keys_by_service(left)
            # The keys of a finished service may still have consequences, which a revert ends.
            known = self.unfinished & _keys_by_service(record).keys()
            taken -= {name for name in known if kept[name] - _TIMING_KEYS}
        if not taken:
            return left
        services = tuple(name for name in self.services if name not in taken)
        unblocked = tuple(name for name in self.unblocked or () if name not in taken)
        # The later commit may be a revert, after which the consequences only seem to be finished.
        consequences = self.consequences if services else None
        return replace(
            left, services=services, unblocked=unblocked or None, consequences=consequences
        )

    def _without_keys_of(self, later: CommitActive) -> CommitActive:
        """Return the commit without the unfinished keys that a later one changes again."""
        changes = []
        unfinished = self.unfinished
        for change in self.changes or ():
            again: set[GuestName] = set()
            for other in later.changes or ():
                if other.key == GUEST or _is_same_value(change.key, other.key):
                    again.update(other.guests)
            again = {name for name in again if not unfinished.isdisjoint(owners_of(name))}
            guests = tuple(name for name in change.guests if name not in again)
            changes.append(replace(change, guests=guests))
        return replace(self, changes=tuple(changes))

    def keys_replaced_since(self, whole: CommitActive) -> Iterator[tuple[GuestName, str]]:
        """Yield each guest and key of ``whole`` that is lost, although its service is not."""
        for before, now in zip(whole.changes or (), self.changes or (), strict=True):
            for guest in sorted({*before.guests} - {*now.guests}):
                if before.key not in _TIMING_KEYS and {*self.services} & {*owners_of(guest)}:
                    yield guest, before.key

    def _taken_over_by(self, later: CommitActive) -> set[ServiceName]:
        """Return the services in which a later commit may have changed one of the same keys."""
        shared = {*later.services}.intersection(self.awaited)
        if later.earlier is None:
            return shared
        own = _keys_by_service(self)
        new = _keys_by_service(later)
        return {name for name in shared if _overlap(own[name], new[name])}

    def until(self, edit: Edit) -> CommitActive:
        """Return the part of a push that ends with one of its commits."""
        assert self.edits is not None, "the edit is one of them"
        end = self.edits.index(edit) + 1
        own = {name for each in self.edits[:end] for name in each.services}
        later = {name for each in self.edits[end:] for name in each.services} - own
        changes = (
            replace(
                change,
                guests=tuple(name for name in change.guests if later.isdisjoint(owners_of(name))),
            )
            for change in self.changes or ()
        )
        services = tuple(name for name in self.services if name not in later)
        if self.consequences and not services:
            return self  # They may be its own, and they end with the services of the whole.
        return replace(self, services=services, changes=tuple(changes), edits=self.edits[:end])

    @property
    def keys_for_boot(self) -> dict[GuestName, list[ChangedKey]]:
        """Return the changed keys that each guest reads only at a boot."""
        found: dict[GuestName, list[ChangedKey]] = {}
        for change in self.changes or ():
            if change.reach is TakesEffect.WAITS_FOR_BOOT:
                for guest in change.guests:
                    found.setdefault(guest, []).append(change)
        return found


@value_class
class CommitDone:
    """All guests of the services that the commit has changed match their manifests and work."""

    lifetime = Lifetime.WITH_COMMIT
    at: datetime
    commit: Commit
    subjects: tuple[str, ...] | None = None
    """If set, only these consequences are finished. Their later work has other causes."""
    services: tuple[ServiceName, ...] | None = None
    """With ``subjects``: the services that are complete while others are not."""


def window_wait(guest: str) -> ActionId:
    """Return the entry of ``CommitActive.earlier`` for a change that waits for its window."""
    return ActionId(f"window/{guest}")


def owners_of(guest: str) -> tuple[str, ...]:
    """Return the names that the service of a guest can have: ``web-2`` and ``web``."""
    service, _, number = guest.rpartition("-")
    return (guest, service) if number.isdecimal() else (guest,)


def _keys_by_service(active: CommitActive) -> defaultdict[str, set[str]]:
    keys = defaultdict[str, set[str]](set)
    for change in active.changes or ():
        for guest in change.guests:
            for name in owners_of(guest):
                keys[name].add(change.key)
    return keys


def _overlap(first: set[str], second: set[str]) -> bool:
    """Return whether two changes of a service may share a value. An empty set is unknown."""
    if not first or not second or GUEST in first | second:
        return True
    return any(_is_same_value(key, other) for key in first for other in second)


def _is_same_value(key: str, other: str) -> bool:
    outer, inner = sorted((f"{key}.", f"{other}."))
    return inner.startswith(outer)


@dataclass(slots=True)
class CommitFold:
    """The last commit, and each commit whose changes are not complete."""

    last: str = ""
    incomplete: dict[str, CommitActive] = field(default_factory=dict)

    def note(self, record: CommitActive | CommitDone) -> None:
        """Update the state with a new record."""
        commits = [earlier.after(record) for earlier in self.incomplete.values()]
        if isinstance(record, CommitActive):
            self.last = record.commit.id
            commits.append(record)
        self.incomplete = {active.commit.id: active for active in commits if active.awaits_work}
