"""Give a command the manifests in force, if the daemon has refused the newest commit.

A typo in that commit must stop no backup and no restore.
"""

import asyncio

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.daemon.wiring import manifest_sources
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.status.status import OLD_REVISION

TIMEOUT_S = 3.0


def instead_of_newest(settings: Settings) -> SourceTree | None:
    """Return the manifests that the daemon uses, if it has refused newer ones from git."""
    if settings.git is None:
        return None
    match daemon_client.ask(settings.socket_file, "status", timeout_s=TIMEOUT_S):
        case DaemonReply(document={"stalled": stalled, "commit": {"id": str(commit)}}):
            if stalled == OLD_REVISION:
                return asyncio.run(manifest_sources.fetched_manifests(settings.git, commit))
        case _:
            pass
    return None
