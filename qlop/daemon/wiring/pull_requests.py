"""Connect the comments on pull requests to the cycles."""

import asyncio
from collections.abc import Awaitable, Callable, Collection

from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.git.pull_requests import PullRequestComments, recent_reports
from qlop.daemon.wiring.components import Components
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.messages.finding import Severity
from qlop.model.plan.preview import Preview, Review
from qlop.model.plan.questions import NONE as NO_QUESTIONS
from qlop.ports import ErrorKind, PortError
from qlop.prediction.preview import UnreadError
from qlop.reporting.render.commit_report import CommitReport
from qlop.reporting.render.preview_markdown import preview_markdown
from qlop.sources.forge import Forge, PullRequest


def comments_for(
    parts: Components,
    manifests_at: Callable[[str], Awaitable[SourceTree]],
    preview: Callable[[SourceTree, Review], Awaitable[Preview]],
    last: Callable[[], CycleResult | None],
) -> PullRequestComments | None:
    """Return what comments on pull requests, None if this is not set up."""
    git = parts.settings.git
    if git is None or git.comments_url is None or git.comments_token is None:
        return None

    async def predict(pull_request: PullRequest) -> str:
        tree = await manifests_at(f"refs/pull/{pull_request.number}/head")
        runner = parts.cycle_runner
        try:
            found = await preview(tree, Review.COMPARE)
        except UnreadError as error:  # The next cycles read the data for the next attempt.
            runner.reads.for_previews = runner.reads.for_previews.joined(error.questions)
            parts.triggers.request_cycle("pull request")
            raise
        runner.reads.for_previews = NO_QUESTIONS
        if found.problem and all(one.severity is not Severity.ERROR for one in found.findings):
            raise PortError(ErrorKind.TRANSIENT, found.problem)
        return preview_markdown(found)

    async def reports(finished: Collection[str]) -> tuple[CommitReport, ...]:
        if (cycle := last()) is None:
            return ()
        now, status = parts.clock.now(), cycle.status
        return await asyncio.to_thread(recent_reports, parts.records, status, now, finished)

    return PullRequestComments(
        forge=Forge(git.comments_url, git.comments_token, git.ca_file),
        branch=git.branch,
        interval=git.interval,
        predict=predict,
        revision=lambda: ((cycle := last()) and cycle.status.revision) or "",
        reports=reports,
    )
