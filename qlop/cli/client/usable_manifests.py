"""Choose the commit for a command that gives orders or reads the cluster.

A restore must work while the git server is down, and after a typo in the newest commit.
"""

import os
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_client, earlier_manifests, fresh_manifests
from qlop.cli.client.chosen_commit import CHOSEN_COMMIT
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.printing import terminal
from qlop.cycle.controller.manifests.cached import CachedManifests
from qlop.daemon.wiring import manifest_sources
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.text.duration import age_text
from qlop.model.text.line import plain
from qlop.ports import PortError
from qlop.sources import git_tree
from qlop.sources.git_mirror import GitMirror

FETCH_S: Final = 15.0
"""How long a git server may take, if the copy of the daemon can replace it."""
_LAST_GOOD: Final = [git_tree.NEWEST, git_tree.ACTIVE]
"""The daemon starts with these. Both have passed its checks of signatures and rings."""


async def find(settings: Settings) -> SourceTree | None:
    """Return the commit of a running daemon, else the newest one, else the last good one.

    Return None if the manifests are in a directory.

    Raises:
        PortError: if the repository can't be fetched, and the daemon has left no good commit.
    """
    if settings.git is None:
        return None
    copy = GitMirror(settings.git, settings.git_directory).source_in_force()
    # Root must not obey settings that the user of the daemon can write.
    copy = replace(copy, variables={"GIT_CONFIG_GLOBAL": os.devnull})
    if earlier_manifests.ask_daemon(settings).commit:
        # The person may have pushed a moment ago.
        socket = settings.socket_file
        reply = daemon_client.send(socket, {}, "refresh", timeout_s=fresh_manifests.TIMEOUT_S)
        reason = plain(reply.lines[:1]).strip() if isinstance(reply, DaemonReply) else ""
        commit = earlier_manifests.ask_daemon(settings).commit
        if tree := await _first_valid(copy, [commit], reason):
            return tree
    if CHOSEN_COMMIT.without_daemon is None:
        CHOSEN_COMMIT.without_daemon = await _newest_or_kept(settings, copy)
    chosen = CHOSEN_COMMIT.without_daemon
    if (await CachedManifests(chosen).refresh()).is_current:
        return chosen
    reason = "The newest commit has errors: see `qlop plan`."
    return await _first_valid(copy, _LAST_GOOD, reason) or chosen


async def _newest_or_kept(settings: Settings, copy: git_tree.GitSource) -> SourceTree:
    """Return the newest commit, or the last good one if that can't be fetched or is refused."""
    limit_s = FETCH_S if copy.repository.exists() else None
    try:
        return await manifest_sources.newest_manifests(settings, limit_s)
    except PortError as error:
        if tree := await _first_valid(copy, _LAST_GOOD, str(error)):
            return tree
        raise


async def _first_valid(
    copy: git_tree.GitSource, revisions: list[str], reason: str
) -> SourceTree | None:
    """Return the first revision without errors. Name it if ``reason`` says why it may be old."""
    for revision in revisions:
        tree = git_tree.load(replace(copy, revision=revision))
        commit = (await CachedManifests(tree).refresh()).commit
        if commit is None:
            continue
        if reason and reason not in CHOSEN_COMMIT.notes:
            CHOSEN_COMMIT.notes.add(reason)
            age = age_text(datetime.now(UTC) - commit.at)
            terminal.show_note(reason)
            terminal.show_note(f"This command uses commit {commit.short_id}, which is {age} old.")
        return tree
    return None
