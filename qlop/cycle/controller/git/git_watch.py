"""Fetch the repository of the manifests regularly, and report problems with it."""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from qlop.adapters.system import progress
from qlop.model.desired.commit import SHORT_ID_LENGTH, Commit
from qlop.model.messages.finding import Finding, Severity
from qlop.ports import Clock
from qlop.sources.git_command import GitError
from qlop.sources.git_mirror import GitMirror

FIRST_FETCH_S: Final = 30.0
"""How long the first cycle after a start waits for a fetch. The git server may be a crashed guest."""
PAUSE_S: Final = 1.0
"""The minimum time between two fetches, however many requests arrive."""
REFUSED: Final = frozenset({"git-unsigned", "git-rewritten", "git-too-large"})
"""Problems with a new commit. All others may end without a new commit."""


@dataclass(slots=True, kw_only=True)
class GitWatch:
    """Fetches new commits. ``on_commit`` is called when another commit can be read."""

    mirror: GitMirror
    clock: Clock
    on_commit: Callable[[], None] = lambda: None
    on_problem: Callable[[], None] = lambda: None
    """Called when a problem begins, changes or ends."""
    allowed: Callable[[], frozenset[str]] | None = None
    """Returns the commits that the previous ring has passed. None allows all."""
    waiting: str = ""
    """The newest commit, if it is not allowed yet."""
    problem: Finding | None = None
    _note: Finding | None = None
    """A warning about the newest commit, which is in use nevertheless."""
    _rewritten_at: datetime | None = None
    _commit: str = ""
    _active: Commit | None = None
    """The last commit with valid manifests."""
    _requested: asyncio.Event = field(default_factory=asyncio.Event)
    _was_tried: asyncio.Event = field(default_factory=asyncio.Event)
    _next_ended: asyncio.Event = field(default_factory=asyncio.Event)
    """Set at the end of the next fetch that begins."""

    @property
    def has_commit(self) -> bool:
        """Return whether the last fetch found a commit that may be used."""
        return bool(self._commit)

    def was_rewritten(self) -> bool:
        """Return whether the newest push was a forced one, or one of the last hour."""
        at = self._rewritten_at
        return bool(self._note) or (at is not None and self.clock.now() < at + timedelta(hours=1))

    def findings(self) -> tuple[Finding, ...]:
        """Return the problems with the repository."""
        return tuple(filter(None, (self.problem, self._note)))

    def request(self) -> None:
        """Fetch as soon as possible."""
        self._requested.set()

    async def await_next(self) -> None:
        """Request a fetch, and wait for its end. A running fetch may miss the last push."""
        self.request()
        await self._next_ended.wait()

    async def run(self) -> None:
        """Fetch until this task is cancelled."""
        while True:
            self._requested.clear()
            ended, self._next_ended = self._next_ended, asyncio.Event()
            while not await self.fetch():
                await progress.rest(asyncio.sleep(PAUSE_S))
            self._was_tried.set()
            ended.set()
            await asyncio.sleep(PAUSE_S)
            try:
                async with asyncio.timeout(self.mirror.settings.interval.total_seconds()):
                    await progress.rest(self._requested.wait())
            except TimeoutError:
                continue

    async def await_first(self) -> None:
        """Wait for the first fetch, because the commit in the local copy may be outdated."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(FIRST_FETCH_S):
                await self._was_tried.wait()

    def stop(self) -> None:
        """Let ``await_first`` return at once."""
        self._was_tried.set()

    def note_active(self, commit: Commit | None) -> None:
        """Remember which commit is in force. After a restart, it is used if the newest is invalid."""
        self._active = commit

    async def fetch(self) -> bool:
        """Fetch once, and keep the result. Return False if another process uses the local copy."""
        before = self.problem
        try:
            if self._active is not None:
                await self.mirror.keep(self._active.id)
            found = await self.mirror.fetch(self.allowed() if self.allowed else None)
        except GitError as error:
            self.problem = self._problem(error)
        else:
            if found is None:
                return False
            self.problem, self.waiting = None, found.waiting
            if found.commit != self._commit:
                self._commit = found.commit
                self._note = self._rewritten(found.rewritten) if found.rewritten else None
                self._rewritten_at = self.clock.now() if found.rewritten else self._rewritten_at
                self.on_commit()
        if self.problem != before:
            self.on_problem()
        return True

    def _problem(self, error: GitError) -> Finding:
        """Return an error for a refused commit, and a warning for a repository out of reach."""
        settings = self.mirror.settings
        if error.code in REFUSED:
            severity, message = Severity.ERROR, str(error)
        else:
            severity = Severity.WARNING
            message = f"{settings.url} ({settings.ref_text}) can't be fetched: {error}"
        return Finding(severity=severity, code=error.code, message=message, hint=error.hint)

    def _rewritten(self, before: str) -> Finding:
        return Finding.warning(
            "git-rewritten",
            f"The {self.mirror.settings.ref_text} was rewritten: it no longer contains"
            f" commit {before[:SHORT_ID_LENGTH]}, which was in force before.",
            hint="If this was a mistake, push the old commit again",
        )
