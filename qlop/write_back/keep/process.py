"""Make a patch for the daemon in a process of its own, like each read of the manifests."""

import asyncio
import contextlib
import pickle
from collections.abc import Sequence
from pathlib import Path

from qlop.adapters.system import progress, workers
from qlop.cycle.controller.manifests.reader_process import ManifestProcess
from qlop.model.desired.manifest_edit import WriteError
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.desired.state import Desired
from qlop.model.guest.added_checks import AddedChecks, EditedManifest
from qlop.sources.tree_process import HANGS
from qlop.write_back.keep.edited_guest import EditedGuest

DEADLINE_S = 50.0
"""The page waits a little longer."""


async def patch_of(
    source: Path | SourceTree, live: EditedGuest, wishes: Wishes, folder: str
) -> Patch:
    """Return the edit that keeps the changes of a guest. No file is written.

    Raises:
        WriteError: if the process gives no answer.
    """
    found: Patch = pickle.loads(await _answer(source, live, wishes, folder))  # noqa: S301 - our own process
    return found


async def patches_of(
    tree: SourceTree, added: Sequence[AddedChecks], folder: str
) -> list[EditedManifest]:
    """Return the edits that add health checks to services. It raises like ``patch_of``."""
    answer = await _answer(tree, [*added], None, folder)
    found: list[EditedManifest] = pickle.loads(answer)  # noqa: S301 - our own process
    return found


async def _answer(*request: object) -> bytes:
    process = await asyncio.create_subprocess_exec(
        *workers.command("qlop.write_back.keep.worker"),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        env=workers.environment(),
    )
    try:
        async with progress.within(DEADLINE_S):
            answer, _ = await process.communicate(pickle.dumps(request))
    except TimeoutError:
        raise _too_slow() from None
    finally:
        if process.returncode is None:
            process.kill()
    if not answer or process.returncode:
        why = f"The process that edits the manifest has ended with the code {process.returncode}."
        raise WriteError(why, "The log of the daemon may have the cause.", is_refusal=True)
    return answer


async def desired_in(tree: SourceTree) -> Desired | None:
    """Return the desired state of these manifests, None if they have errors.

    Raises:
        WriteError: if reading them takes too long.
    """
    with contextlib.closing(ManifestProcess(tree, deadline_s=DEADLINE_S)) as reader:
        manifests = await reader.refresh()
    if any(finding.code == HANGS for finding in manifests.findings):
        raise _too_slow()
    return manifests.desired


def _too_slow() -> WriteError:
    why = f"Preparing the edit of the manifest took more than {DEADLINE_S:.0f} seconds."
    return WriteError(why, "The machine of qlop may be too busy.", is_refusal=False)
