"""Find which commit of a push or of a merge has changed which service."""

import asyncio
import contextlib
from collections.abc import Collection
from dataclasses import replace

from qlop.cycle.controller.git.commit_progress import changed_services
from qlop.cycle.controller.manifests.earlier import READ_S
from qlop.cycle.controller.manifests.reader_process import ManifestProcess
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.state import Desired
from qlop.model.history.commits import Edit
from qlop.model.ids import ServiceName
from qlop.sources import git_log, git_tree
from qlop.sources.git_command import GitError
from qlop.sources.git_tree import GitSource


async def edits_between(
    source: GitSource, old: str, new: str, desired: Desired
) -> tuple[Edit, ...] | None:
    """Return the commits after ``old``, oldest first. None if ``new`` is alone.

    ``desired`` are the manifests of ``new``. After the time limit, the older commits are missing.
    """
    edits: list[Edit] = []
    with contextlib.suppress(GitError, TimeoutError):
        async with asyncio.timeout(READ_S):
            commits = await asyncio.to_thread(git_log.commits_between, source, old, new)
            if [*commits] == [new]:
                return None
            with contextlib.closing(ManifestProcess(await _tree(source, new))) as reader:
                await reader.refresh()
                for commit, parents in commits.items():
                    edits.append(await _edit(source, reader, commit, parents, desired))
    return tuple(reversed(edits))


async def _edit(
    source: GitSource, reader: ManifestProcess, commit: str, parents: list[str], desired: Desired
) -> Edit:
    """Return a commit with its services. A merge has none: it only brings the work of others."""
    after = await _tree(source, commit)
    if after.commit is None:
        raise GitError(f"Commit {commit} can't be read.")
    if len(parents) != 1:
        return Edit(commit=after.commit, services=())
    services = await _changed(reader, await _tree(source, parents[0]), after, desired)
    return Edit(commit=after.commit, services=tuple(services))


async def _tree(source: GitSource, revision: str) -> SourceTree:
    return await asyncio.to_thread(git_tree.load, replace(source, revision=revision))


async def _changed(
    reader: ManifestProcess, before: SourceTree, after: SourceTree, desired: Desired
) -> Collection[ServiceName]:
    """Return the services that differ. Where manifests have errors, only their files can tell."""
    paths = {file.path for file in {*before.files} ^ {*after.files}}
    if not paths:
        return ()
    old = await reader.preview(before)
    new = await reader.preview(after)
    if old.is_current and new.is_current and new.desired is not None:
        return changed_services(old.desired, new.desired)
    return [name for name, service in desired.services.items() if service.origin.file in paths]
