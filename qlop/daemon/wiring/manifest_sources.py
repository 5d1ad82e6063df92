"""Connect the daemon or a command to the source of the manifests."""

import asyncio
import contextlib
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from qlop.adapters.settings.git import GitSettings
from qlop.adapters.settings.settings import Settings
from qlop.cycle.controller.manifests import refresh
from qlop.cycle.controller.manifests.authors import edits_between
from qlop.cycle.controller.manifests.earlier import manifests_of
from qlop.cycle.controller.manifests.reader_process import COMMAND_DEADLINE_S, ManifestProcess
from qlop.cycle.controller.manifests.reader_source import Source
from qlop.daemon.wiring.components import Components
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.messages.finding import Finding
from qlop.ports import ErrorKind, PortError
from qlop.sources import git_tree
from qlop.sources.git_command import GitError
from qlop.sources.git_mirror import GitMirror
from qlop.upkeep.background import Task

if TYPE_CHECKING:
    from qlop.cycle.controller.fleet_member import FleetMember
    from qlop.cycle.controller.git.git_watch import GitWatch
    from qlop.cycle.controller.git.pull_requests import PullRequestComments


@asynccontextmanager
async def manifests_for_command(
    settings: Settings, tree: SourceTree | None = None
) -> AsyncIterator[ManifestProcess]:
    """Yield a reader for the manifests that ends soon if they can't be read."""
    source = tree or await source_for_command(settings)
    with contextlib.closing(ManifestProcess(source, deadline_s=COMMAND_DEADLINE_S)) as found:
        yield found


async def source_for_command(settings: Settings) -> Source:
    """Return the directory of the manifests, or the result of ``newest_manifests``."""
    return await newest_manifests(settings) if settings.git else settings.desired_state


async def newest_manifests(settings: Settings, limit_s: float | None = None) -> SourceTree:
    """Return the manifests of the newest commit, if it passes the checks of the daemon.

    A command has its own copy of a git repository. It may run as another user than the daemon.

    Raises:
        PortError: if the repository can't be fetched within ``limit_s``.
    """
    git = settings.git
    assert git is not None, "the manifests are in git"
    with tempfile.TemporaryDirectory(prefix="qlop-") as directory:
        mirror = GitMirror(git, Path(directory))
        try:
            if git.signers is not None:
                mirror.go_on_from(GitMirror(git, settings.git_directory))
            await asyncio.wait_for(mirror.fetch(), limit_s)
        except TimeoutError:
            text = f"{git.url} has not answered within {limit_s:.0f} s."
            raise PortError(ErrorKind.TRANSIENT, text) from None
        except GitError as error:
            message = f"{git.url} can't be used: {error}"
            text = f"{message} {error.hint}" if error.hint else message
            raise PortError(ErrorKind.TRANSIENT, text) from error
        return await asyncio.to_thread(git_tree.load, mirror.source)


async def fetched_manifests(settings: GitSettings, revision: str) -> SourceTree:
    """Return the manifests of a branch, tag or commit, for a command."""
    with tempfile.TemporaryDirectory(prefix="qlop-") as directory:
        return await manifests_at(GitMirror(settings, Path(directory)), revision)


async def manifests_at(mirror: GitMirror, revision: str) -> SourceTree:
    """Return the manifests of a branch, tag or commit. ``mirror`` must not be that of the daemon."""
    try:
        source = await mirror.ask(revision)
    except GitError as error:
        return git_tree.refused(mirror.source, error)
    return await asyncio.to_thread(git_tree.load, source)


async def load_newest(parts: Components | None) -> tuple[Finding, ...]:
    """Let the daemon plan with the newest manifests, and return what prevents this.

    A standby and a watcher read no manifests.
    """
    if parts is None or (runner := parts.cycle_runner).watching is not None:
        return ()
    assert isinstance(runner.manifests, ManifestProcess), "the daemon reads in another process"
    return await refresh.refresh(
        parts.git,
        runner.manifests,
        lambda: runner.last.status if runner.last is not None else None,
        partial(parts.triggers.request_cycle, "command needs the newest manifests"),
    )


def add_git(
    parts: Components, watch: GitWatch, comments: PullRequestComments | None
) -> FleetMember | None:
    """Let ``watch`` request cycles. Return what exchanges reports with a fleet, if there is one."""
    parts.git = watch
    parts.sources.append(Task("new commits", watch.run, watch.findings))
    if comments is not None:
        parts.sources.append(Task("pull requests", comments.run, comments.findings, changes=True))
    parts.cycle_runner.statuses.git_findings = parts.sources.findings
    parts.cycle_runner.records.manifests_of = partial(manifests_of, watch.mirror.source)
    parts.cycle_runner.records.edits_between = partial(edits_between, watch.mirror.source)
    watch.on_commit = partial(parts.triggers.request_read, "new commit")
    watch.on_problem = partial(parts.triggers.request_cycle, "state of git changed")
    if parts.settings.fleet is None:
        return None
    from qlop.cycle.controller.fleet_member import FleetMember  # noqa: PLC0415 - few sites use it

    member = FleetMember(parts.settings, watch)
    # Its reports must not wait for the first fetch.
    parts.sources.insert(0, Task("the fleet", member.run, member.findings, changes=True))
    return member
