"""Record which commit was in force, and when its changes were complete.

A change belongs to the last commit before it that changed its service. So a commit is complete even
if another one follows before a maintenance window opens. A commit of qlop itself takes over
no service whose change still waits.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime

from qlop.model.desired.commit import Commit
from qlop.model.ids import GuestName, ServiceName
from qlop.model.outcomes.changed_key import ChangedKey
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.times.lifetime import Lifetime
from qlop.model.value_class import value_class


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

    @property
    def awaited(self) -> tuple[ServiceName, ...]:
        """Return the services whose guests must match and work before the commit is complete."""
        return (*self.services, *(self.unblocked or ()))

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
            left = (
                each for each in self.consequences or () if each.subject not in record.subjects
            )
            return replace(self, consequences=tuple(left))
        if {*record.services}.isdisjoint(self.awaited):
            return self
        services = tuple(name for name in self.services if name not in record.services)
        unblocked = tuple(name for name in self.unblocked or () if name not in record.services)
        # The later commit may be a revert, after which the consequences only seem to be finished.
        consequences = self.consequences if services else None
        return replace(
            self, services=services, unblocked=unblocked or None, consequences=consequences
        )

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


def last_commit_of(service: ServiceName, incomplete: Iterable[CommitActive]) -> Commit | None:
    """Return the newest commit that has changed a service, None if it is complete or unknown."""
    for active in incomplete:
        if commits := active.commits_of(service):
            return commits[-1]
    return None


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
