"""Keep the last valid desired state, even if the files become invalid or disappear."""

from dataclasses import dataclass, replace
from typing import Protocol

from qlop.controller.manifests.read_log import ReadLog
from qlop.model.desired.commit import Commit
from qlop.model.desired.manifest_reads import SINGLE_READ, ManifestReads
from qlop.model.desired.state import Desired
from qlop.model.finding import Finding
from qlop.ports import Clock


@dataclass(frozen=True, slots=True, kw_only=True)
class ActiveManifests:
    """The desired state that the planner uses.

    ``desired`` is the last valid state, None if there never was one. ``findings`` are those of the
    newest manifests. ``is_current`` is true if ``desired`` comes from the newest manifests.
    """

    desired: Desired | None
    findings: tuple[Finding, ...]
    is_current: bool
    reads: ManifestReads = SINGLE_READ
    """Since when services are missing in the manifests."""
    commit: Commit | None = None
    """The commit with the active manifests, None if they come from a directory."""


class ManifestSource(Protocol):
    """What a cycle needs from the manifests."""

    async def refresh(self) -> ActiveManifests:
        """Read the manifests again, and return the active ones."""

    def in_force(self) -> ActiveManifests:
        """Return the active manifests without reading anything."""


@dataclass(frozen=True, slots=True)
class KnownManifests:
    """Manifests that were read already."""

    active: ActiveManifests

    async def refresh(self) -> ActiveManifests:
        """Return the known manifests."""
        return self.active

    def in_force(self) -> ActiveManifests:
        """Return the known manifests."""
        return self.active


class LastGoodManifests:
    """The last valid desired state, which stays active even if the files change or disappear."""

    def __init__(self, clock: Clock | None = None) -> None:
        """Begin without manifests.

        With a ``clock``, the removal of a service counts only after some time. Without one it
        counts at once. This is for commands, where a person sees the result.
        """
        self.in_force = ActiveManifests(desired=None, findings=(), is_current=False)
        self._clock = clock
        self._log = ReadLog()

    def take(
        self,
        fresh: Desired | None,
        findings: tuple[Finding, ...],
        *,
        busy: str,
        is_changed: bool,
        commit: Commit | None = None,
    ) -> None:
        """Update ``in_force`` after a read. ``fresh`` is None if the manifests have an error."""
        before = self.in_force.desired
        valid = before if fresh is None or fresh == before else fresh
        reads = replace(SINGLE_READ, busy=busy)
        if self._clock is not None:
            reads = self._log.note(
                at=self._clock.now(),
                desired=valid if fresh is not None else None,
                is_changed=is_changed,
                busy=busy,
            )
        self.in_force = ActiveManifests(
            desired=valid,
            findings=findings,
            is_current=fresh is not None,
            reads=reads,
            commit=self.in_force.commit if fresh is None else commit,
        )
