"""Commit an edit on top of the branch, and push it there or to a branch of qlop."""

import asyncio
import contextlib
import os
import posixpath
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import Final

from qlop.adapters.settings.git import GitSettings
from qlop.model.desired.manifest_edit import BulkEditor, Editor, ManifestEdit, WriteError
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.own_branch import Kind, OwnBranch, Purpose, Written
from qlop.sources import git_tree
from qlop.sources.git_command import GitError
from qlop.sources.git_copy import FETCHED, GitCopy
from qlop.sources.write import commit_text, push_errors, receiver, request_link, rules
from qlop.sources.write.own_branches import OwnBranches

_MADE: Final = "refs/qlop/made"
_FILE, _PROGRAM, _FOLDER = "100644", "100755", "040000"


class GitWriter:
    """The ``ManifestWriter`` for a git repository.

    It writes through a bare copy of its own. Each edit begins at the head on the server.
    """

    refusal: WriteError | None = None

    def __init__(self, settings: GitSettings, directory: Path) -> None:
        self._settings, self._copy = settings, GitCopy(settings, directory)
        self.branches = OwnBranches(self._copy)
        self.undeleted: dict[str, str] = {}
        """Why the server has refused to delete a branch. qlop does not ask it again."""
        self.left_to_people: list[str] = []
        """The needless branches that have a commit of a person."""

    async def write(self, editor: Editor) -> Written:
        """Return the commit with the edit or its branch, None if nothing had to change."""
        return await self.write_all(rules.as_bulk(editor))

    async def write_all(self, editor: BulkEditor) -> Written:
        """Return one commit with all edits, and the texts of the first.

        If somebody else pushes first, the edits are made again on top of that commit.
        """
        async with self._locked():
            head = await self._fetch()
            for _ in range(rules.ATTEMPTS):
                edits = await editor(await self._tree(head))
                commit = await self._commit(head, edits) if edits else None
                if commit is None:
                    return None
                purpose = edits[0].purpose
                if purpose and self.branches.named(self.branches.prefix + purpose.topic):
                    return await self._propose(head, edits, purpose)
                try:
                    await self._push(commit, head)
                except GitError as error:
                    if purpose and push_errors.is_rejected(error):
                        return await self._propose(head, edits, purpose)
                    before, head = head, await self._fetch()
                    if head == before:
                        raise
                    if await self._copy.local("rev-list", "--max-count=1", commit, f"^{head}"):
                        continue  # The branch lacks the commit. Otherwise only the answer was lost.
                return commit
        raise rules.overtaken()

    async def tidy(self, is_needless: Callable[[Purpose], bool]) -> None:
        """Read qlop's branches again. Delete those that are merged or needless."""
        async with self._locked():
            tips = await self.branches.fetch()
            head = await self._fetch() if tips else ""
            self.undeleted = {name: why for name, why in self.undeleted.items() if name in tips}
            waiting = []
            shared = []
            for name, tip in tips.items():
                if (branch := await self.branches.read(name, tip, head)) is None:
                    continue
                if not (is_needless(branch.purpose) or await self._is_done(branch, head)):
                    waiting.append(branch)
                elif branch.is_shared:
                    shared.append(name)
                elif name not in self.undeleted:
                    await self._delete(branch)
            for known in self.branches.known:
                # Without this memory, qlop would push a change again that a person has rejected.
                is_rejected = known.name not in tips and known.purpose.kind is Kind.KEEP
                if is_rejected and not is_needless(known.purpose):
                    waiting.append(replace(known, is_deleted=True, link=""))
            self.branches.remember(waiting)
            self.left_to_people = shared

    async def _is_done(self, branch: OwnBranch, head: str) -> bool:
        """Return whether a branch is merged. A question keeps its branch until the question ends."""
        if branch.purpose.kind is Kind.KEEP:
            return False
        return await self.branches.is_merged(branch.commit, head)

    async def _delete(self, branch: OwnBranch) -> None:
        try:
            await self._push("", branch.commit, ref=f"refs/heads/{branch.name}")
        except GitError as error:
            failure = push_errors.explained(error, self._settings, "delete", branch.name)
            if not failure.is_refusal:
                raise failure from error
            self.undeleted[branch.name] = str(failure)

    async def _propose(
        self, head: str, edits: Sequence[ManifestEdit], purpose: Purpose
    ) -> OwnBranch:
        """Put the edits into a branch of qlop, as its only commit."""
        name = self.branches.prefix + purpose.topic
        tip = (await self.branches.fetch()).get(name, "")
        commit = await self._commit(head, edits, commit_text.trailer_of(purpose))
        assert commit is not None, "the caller has made the same commit"
        old = await self.branches.read(name, tip, head) if tip else None
        is_current = old is not None and old.purpose == purpose and not old.is_behind
        if old and is_current and await self.branches.has_same_files(tip, commit):
            new = old
        else:
            if tip and await self.branches.has_work_of_people(tip, head):
                raise push_errors.of_a_person(name)
            if old and not purpose.may_replace(old.purpose) and not await self._is_done(old, head):
                raise push_errors.taken(old)
            link = await self._push_branch(name, commit, tip) or (old.link if old else "")
            new = OwnBranch(name=name, commit=commit, purpose=purpose, link=link)
        others = [branch for branch in self.branches.known if branch.name != name]
        self.branches.remember([*others, new])
        self.undeleted.pop(name, None)
        return new

    async def _push_branch(self, name: str, commit: str, tip: str) -> str:
        """Replace exactly ``tip``, or else create the branch. Return the link of the server."""
        try:
            output = await self._push(commit, tip, ref=f"refs/heads/{name}")
        except GitError as error:
            raise push_errors.explained(error, self._settings, branch=name) from error
        token = self._settings.token
        return request_link.link_in(output, token.get_secret_value() if token else "")

    async def check(self) -> None:
        """Raise ``WriteError`` if qlop may not push. Only a real push shows a branch's rules."""
        async with self._locked():
            head = await self._fetch()
            await self._push(head, head, "--dry-run")

    @contextlib.asynccontextmanager
    async def _locked(self) -> AsyncIterator[None]:
        try:
            async with self._copy.locked():
                yield
        except GitError as error:
            raise push_errors.explained(error, self._settings) from error

    async def _fetch(self) -> str:
        try:
            await self._copy.fetch_or_repair(f"+{self._settings.ref}:{FETCHED}")
        except GitError as error:
            raise push_errors.explained(error, self._settings, "fetch") from error
        return (await self._copy.local("rev-parse", "--verify", FETCHED)).strip()

    async def _tree(self, head: str) -> SourceTree:
        folder = self._settings.path or ""
        source = git_tree.GitSource(repository=self._copy.repository, path=folder, revision=head)
        tree = await asyncio.to_thread(git_tree.load, source)
        if tree.commit is None:
            await self._copy.start_again()
            raise GitError(tree.findings[0].message)
        return tree

    async def _commit(
        self, head: str, edits: Sequence[ManifestEdit], trailer: str = ""
    ) -> str | None:
        """Return a new commit whose only parent is ``head``, None if it would be empty."""
        folder = self._settings.path or ""
        rows = (await self._copy.local("ls-tree", "-r", "-t", "-z", head)).split("\0")
        modes = {row.partition("\t")[2]: row.partition(" ")[0] for row in rows}
        stream = _beginning(edits[0], head, trailer)
        for edit in edits:
            rules.check(edit)
            stream += _change(posixpath.join(folder, edit.file), edit.content, modes)
        stream += b"\ndone\n"
        await self._copy.local("update-ref", "-d", _MADE)
        await self._copy.local(
            "fast-import", "--quiet", "--done", "--date-format=now", sent=stream
        )
        ids = await self._copy.local("rev-parse", _MADE, f"{_MADE}^{{tree}}", f"{head}^{{tree}}")
        commit, new, old = ids.split()
        return commit if new != old else None

    async def _push(self, commit: str, head: str, *options: str, ref: str = "") -> str:
        """Move a branch from exactly ``head`` to a commit, and return what the server says.

        On the branch of the manifests, the commit is a child of ``head``, so the lease forces
        nothing. It only forbids more: a plain push would create a deleted branch, and bring back
        commits that somebody has just removed.
        """
        ref = ref or self._settings.ref
        place = Path(self._settings.url)
        with receiver.connected(place, self._settings.ref) as connection:
            if connection is not None:
                connection.settimeout(None)
            elif (
                place.is_absolute() and os.access(place, os.R_OK) and not os.access(place, os.W_OK)
            ):
                raise receiver.read_only(place)
            return await self._copy.push(
                f"{commit}:{ref}",
                f"--force-with-lease={ref}:{head}",
                *options,
                connection=connection.fileno() if connection else None,
            )


# The input of ``git fast-import``. With it, no text gets into the process list.


def _beginning(edit: ManifestEdit, head: str, trailer: str) -> bytes:
    people = f"author {commit_text.author_of(edit)} now\ncommitter {commit_text.COMMITTER} now\n"
    message = _data((commit_text.message_of(edit) + trailer).encode())
    return f"commit {_MADE}\n{people}".encode() + message + f"from {head}\n".encode()


def _change(path: str, content: bytes | None, modes: Mapping[str, str]) -> bytes:
    above = {modes.get(str(folder), _FOLDER) for folder in PurePosixPath(path).parents}
    mode = modes.get(path, _FILE)
    if mode not in {_FILE, _PROGRAM} or above != {_FOLDER}:
        raise rules.not_plain(path)
    quoted = "".join(f"\\{byte:03o}" for byte in path.encode())
    if content is None:
        return f'D "{quoted}"\n'.encode()
    return f'M {mode} inline "{quoted}"\n'.encode() + _data(content)


def _data(content: bytes) -> bytes:
    return b"data %d\n%b\n" % (len(content), content)
