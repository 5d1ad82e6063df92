"""Find the manifests in force, with which a plan compares its own to find the changed keys.

No plan fails or waits long because of them: it then has only the outcomes that the cluster shows.
"""

import asyncio
import contextlib
from dataclasses import dataclass
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_client, daemon_plan
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.manifests.cached import CachedManifests
from qlop.cycle.controller.manifests.reader_source import Source
from qlop.daemon.wiring import manifest_sources
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.state import Desired
from qlop.ports import PortError

WAIT_S = 3.0
"""How long the daemon or the git server may take."""


@dataclass(frozen=True, slots=True)
class InForce:
    """What a running daemon works with. Without a daemon, all texts are empty."""

    commit: str = ""
    revision: str = ""
    token_id: str = ""


def ask_daemon(settings: Settings) -> InForce:
    """Return what the daemon works with."""
    match daemon_client.ask(settings.socket_file, "in-force", timeout_s=WAIT_S):
        case DaemonReply(
            document={"commit": str(commit), "revision": str(revision), "token_id": str(token)}
        ):
            return InForce(commit, revision, token)
        case _:
            return InForce()


async def find(
    settings: Settings, directory: Path | None, result: CycleResult, daemon: InForce
) -> Desired | None:
    """Return the manifests in force, None if they are unknown.

    ``result`` has the plan for ``directory``, or else for a commit or the manifests in ``settings``.
    """
    if result.inputs is None:
        return None
    planned = result.inputs.desired
    planned_commit = result.status.commit
    if settings.git is None:
        own = settings.desired_state
        if directory is not None and _is_other_folder(directory, own):
            return await _of_cluster(own, planned)
        return planned if daemon.revision == planned.revision else None

    commit = daemon.commit or result.inputs.history.commit
    if planned_commit is not None and planned_commit.id == commit:
        return planned
    if commit and directory is not None:
        in_clone = await asyncio.to_thread(daemon_plan.commit_in, directory, commit)
        if found := await _of_cluster(in_clone, planned):
            return found
    if not commit and directory is None:
        return None  # The newest commit is planned, or a review has read it.
    with contextlib.suppress(PortError, OSError):
        async with asyncio.timeout(WAIT_S):
            fetched = await _fetched(settings, commit)
        return await _of_cluster(fetched, planned)
    return None


def _is_other_folder(directory: Path, own: Path) -> bool:
    try:
        return not directory.samefile(own)
    except OSError:  # The settings name a folder that this machine does not have.
        return False


async def _fetched(settings: Settings, commit: str) -> SourceTree:
    """Return the manifests of a commit, by default of the newest one."""
    if commit and settings.git is not None:
        return await manifest_sources.fetched_manifests(settings.git, commit)
    return await manifest_sources.newest_manifests(settings)


async def _of_cluster(source: Source, planned: Desired) -> Desired | None:
    """Return the manifests in ``source``, if they are valid and about the same cluster."""
    found = (await CachedManifests(source).refresh()).desired
    return found if found is not None and found.cluster.name == planned.cluster.name else None
