"""Comment on pull requests: the predicted impact before the merge, the measured one after it."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

import structlog

from qlop.adapters.system import progress
from qlop.model.history.records import CommitRecord
from qlop.model.history.selection import Records, Selection
from qlop.model.messages.finding import Finding, Severity
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.status.status import Status
from qlop.ports import PortError
from qlop.reporting.render.commit_report import CommitReport, report, report_markdown
from qlop.sources.forge import Comment, Forge, ForgeDownError, ForgeError, PullRequest

REPORTED_FOR: Final = timedelta(days=7)
"""How long after its beginning or its end the results of a commit are added to its comment."""
REPORTS_MAX: Final = 20

log = structlog.get_logger(__name__)


@dataclass(slots=True, kw_only=True)
class PullRequestComments:
    """Keeps one comment on each pull request of ``branch`` up to date."""

    forge: Forge
    branch: str
    interval: timedelta
    predict: Callable[[PullRequest], Awaitable[str]]
    """Returns the predicted impact as Markdown. Raises ``PortError`` if this is not possible."""
    revision: Callable[[], str]
    """Returns the active revision. After a change of it, the impact may be another one."""
    reports: Callable[[Collection[str]], Awaitable[Iterable[CommitReport]]]
    """Returns the reports of the last commits, except those with these ids."""
    problem: str = ""
    _is_server_down: bool = False
    _finished: set[str] = field(default_factory=set)
    """Commits whose comment is complete, or that have no pull request."""
    _requested: asyncio.Event = field(default_factory=asyncio.Event)

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning if the server refuses comments."""
        if not self.problem:
            return ()
        message = f"qlop can't comment on pull requests: {self.problem}"
        hint = "Check git.comments_url and git.comments_token"
        if self._is_server_down:
            hint = "Check that the git server works. qlop tries again by itself"
        severity, code = Severity.WARNING, "git-comments"
        return (Finding(severity=severity, code=code, message=message, hint=hint),)

    def request(self) -> None:
        """Look for new pull requests as soon as possible."""
        self._requested.set()

    async def run(self) -> None:
        """Update the comments until this task is cancelled."""
        while True:
            self._requested.clear()
            await self.update()
            try:
                async with asyncio.timeout(self.interval.total_seconds()):
                    await progress.rest(self._requested.wait())
            except TimeoutError:
                continue

    async def update(self) -> None:
        """Update all comments once."""
        try:
            for pull_request in await self.forge.open_pull_requests():
                if pull_request.branch == self.branch:
                    await self._add_prediction(pull_request)
            for found in await self.reports(self._finished):
                await self._add_result(found)
        except (ForgeError, PortError) as error:
            if not self.problem:
                log.warning("pull requests not commented", error=str(error))
            self.problem = str(error)
            self._is_server_down = isinstance(error, ForgeDownError)
        else:
            self.problem = ""

    async def _add_prediction(self, pull_request: PullRequest) -> None:
        """Write the predicted impact, if it is missing or outdated."""
        number = pull_request.number
        before = await self.forge.comment(number)
        key = _prediction_key(f"{pull_request.head} {self.revision()}")
        if before is not None and key in before.body:
            return
        try:
            text = await progress.rest(self.predict(pull_request))
        except PortError as error:  # The cluster was not read yet.
            log.info("impact not predicted", pull_request=number, error=str(error))
            return
        await self.forge.write(number, f"{self.forge.mark(number)}\n{key}\n{text}", before)

    async def _add_result(self, found: CommitReport) -> None:
        """Write the measured impact of a merged pull request above the predicted one."""
        pull_request = await self.forge.merged_by(found.commit.id)
        if pull_request is not None:
            number = pull_request.number
            before = await self.forge.comment(number)
            body = f"{self.forge.mark(number)}\n{report_markdown(found)}\n{_prediction_in(before)}"
            if before is None or before.body.strip() != body.strip():
                await self.forge.write(number, body, before)
        has_ended = found.done_at is not None or found.is_replaced
        may_change = any(one.outcome is TakesEffect.WAITS_FOR_BOOT for one in found.outcomes)
        if pull_request is None or (has_ended and not may_change and not found.awaits_agent):
            self._finished.add(found.commit.id)


def recent_reports(
    read: Records, status: Status, now: datetime, finished: Collection[str] = ()
) -> tuple[CommitReport, ...]:
    """Return the reports of the commits that are open, or have lately begun or ended.

    A window may open weeks after the merge. The commits in ``finished`` are left out.
    """
    since = now - REPORTED_FOR
    recent = (
        record
        for record in read(Selection(since=since))
        if isinstance(record, CommitRecord) and record.at >= since
    )
    wanted = {record.commit.id: record.commit for record in (*status.open_commits, *recent)}
    commits = [commit for commit in wanted.values() if commit.id not in finished][-REPORTS_MAX:]
    if not commits:
        return ()
    records = read(Selection(since=min(since, *(commit.at for commit in commits))))
    reports = (report(records, commit.id, status) for commit in reversed(commits))
    return tuple(filter(None, reports))


_KEY_START: Final = "<!-- prediction for "


def _prediction_key(text: str) -> str:
    """Return an invisible line with the commit and the active revision of a prediction."""
    return f"{_KEY_START}{text} -->"


def _prediction_in(comment: Comment | None) -> str:
    """Return the prediction in a comment, with its invisible first line."""
    _, start, text = comment.body.partition(_KEY_START) if comment is not None else ("", "", "")
    return f"{start}{text}"
