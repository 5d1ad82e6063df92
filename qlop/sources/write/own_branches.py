"""Read qlop's own branches from the server, and remember their links.

Their commit has the trailer ``Qlop-Change``, and qlop as the committer, which each amend, rebase or
merge by a person changes. So a standby needs no state, and qlop needs no API of a forge.
"""

import contextlib
import json
import posixpath
import re
from collections.abc import Iterable
from dataclasses import asdict, replace
from typing import Final

from qlop.model.desired.commit import QLOP_ADDRESS
from qlop.model.desired.own_branch import Kind, OwnBranch, Purpose
from qlop.sources.git_command import GitError
from qlop.sources.git_copy import GitCopy
from qlop.sources.write import commit_text

_FETCHED: Final = "refs/qlop/branches/"
_FILE: Final = "branches.json"


class OwnBranches:
    """The branches of one cluster. Commands require the lock of the copy.

    The server has all facts but two: the link of a branch, and that a branch has existed. So
    after a takeover, a standby shows no links, and may push a deleted branch once more.
    """

    def __init__(self, copy: GitCopy) -> None:
        self._copy = copy
        # Clusters that share a repository differ in their branch or in their directory.
        folder = re.sub(r"[^\w/-]", "-", copy.settings.path or "", flags=re.ASCII)
        self.prefix = posixpath.join("qlop", copy.settings.branch, folder, "")
        self._known: tuple[OwnBranch, ...] | None = None

    @property
    def known(self) -> tuple[OwnBranch, ...]:
        """Return the branches that wait for a person, as they were last seen."""
        if self._known is None:
            self._known = self._stored()
        return self._known

    def named(self, name: str) -> OwnBranch | None:
        """Return the known branch with this name."""
        return next((branch for branch in self.known if branch.name == name), None)

    def remember(self, branches: Iterable[OwnBranch]) -> None:
        """Replace the known branches."""
        before = self.known
        self._known = tuple(sorted(branches, key=lambda branch: branch.name))
        if self._known != before:
            rows = [asdict(branch) for branch in self._known]
            self._copy.write(_FILE, json.dumps(rows, default=lambda kind: kind.value))

    def _stored(self) -> tuple[OwnBranch, ...]:
        try:
            branches = []
            for row in json.loads((self._copy.directory / _FILE).read_bytes()):
                purpose = Purpose(**row["purpose"] | {"kind": Kind(row["purpose"]["kind"])})
                branches.append(OwnBranch(**row | {"purpose": purpose}))
        except OSError, ValueError, TypeError, KeyError:
            return ()  # The next fetch finds the branches again, only without their links.
        return tuple(branches)

    async def fetch(self) -> dict[str, str]:
        """Return the newest commit of each branch with the prefix, by its name."""
        await self._copy.fetch_or_repair(f"+refs/heads/{self.prefix}*:{_FETCHED}*")
        form = "--format=%(refname:lstrip=3) %(objectname)"
        rows = await self._copy.local("for-each-ref", form, f"{_FETCHED}*")
        return {self.prefix + topic: tip for topic, tip in map(str.split, rows.splitlines())}

    async def read(self, name: str, tip: str, head: str) -> OwnBranch | None:
        """Return a branch of the server, None if no commit of qlop says why it exists."""
        messages = await self._copy.local("log", "--format=%B", tip, f"^{head}")
        messages = messages or await self._copy.local(
            "log", "--format=%B", "-1", "--first-parent", "--no-merges", tip
        )
        purpose = commit_text.purpose_in(messages, name.removeprefix(self.prefix))
        if purpose is None:
            return None
        known = self.named(name)
        branch = OwnBranch(
            name=name, commit=tip, purpose=purpose, link=known.link if known else ""
        )
        if await self.has_work_of_people(tip, head):
            return replace(branch, is_shared=True)
        files = await self._files(f"{head}...{tip}")
        return replace(branch, is_behind=bool(files & await self._files(f"{tip}...{head}")))

    async def has_work_of_people(self, tip: str, head: str) -> bool:
        """Return whether a branch has a commit of a person that ``head`` lacks.

        An amend, a rebase and a merge keep qlop's message, but the person becomes the committer.
        """
        committers = await self._copy.local("log", "--format=%ce", tip, f"^{head}")
        return any(address != QLOP_ADDRESS for address in committers.splitlines())

    async def is_merged(self, tip: str, head: str) -> bool:
        """Return whether ``head`` has the edits of a branch, also after a squash or a rebase."""
        if not await self._files(f"{head}...{tip}") & await self._files(f"{head}..{tip}"):
            return True
        with contextlib.suppress(GitError):  # A conflict, or a git older than 2.38.
            merged = await self._copy.local("merge-tree", "--write-tree", head, tip)
            if merged == await self._copy.local("rev-parse", f"{head}^{{tree}}"):
                return True
        return "+" not in await self._copy.local("cherry", head, tip)

    async def has_same_files(self, tip: str, commit: str) -> bool:
        """Return whether a branch already has the files that a new commit edits."""
        return not await self._files(f"{commit}^..{commit}") & await self._files(
            f"{tip}..{commit}"
        )

    async def _files(self, commits: str) -> set[str]:
        names = await self._copy.local("diff", "--name-only", "--no-renames", "-z", commits, "--")
        return {*names.split("\0")} - {""}
