"""Keep a local copy of the git repository, and decide which commit may be used.

The copy is a bare repository in the state directory of qlop. It can be deleted at any time.
"""

import asyncio
import contextlib
import fcntl
import os
import re
import shutil
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Final
from urllib.parse import quote, urlsplit

from qlop.settings import GitSettings
from qlop.sources import git_command, git_configuration
from qlop.sources.git_command import GitError
from qlop.sources.git_tree import ACTIVE, NEWEST, GitSource

FETCH_S: Final = 300.0
"""The time limit of a fetch. Usually it takes less than a second."""
ASK_S: Final = 60.0
"""The time limit of a fetch while a person waits."""
ASKED_BYTES_MAX: Final = 256 * 1024**2
"""The copy for other revisions is deleted if it is larger. It is fetched again when needed."""
LOCAL_S: Final = 60.0
"""The time limit of a command that only uses the local copy."""
BYTES_MAX: Final = 1024**3
"""The maximum size of the local copy. Manifests need less than a thousandth of it."""

_FETCHED: Final = "refs/qlop/fetched"
"""The newest commit on the server. It was not checked yet."""
_ASKED: Final = "refs/qlop/asked"
_REVISION: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_./@+=,#-]{0,250}")
_HINTS: Final = {
    "Host key verification failed": "Add the host key of the server to git.known_hosts:"
    " `ssh-keyscan HOST`, and compare it with the one on the server",
    "Permission denied": "Add the public key of git.key_file to the repository as a deploy key,"
    " and let only qlop's user read the private key",
    "could not read Username": "Set git.token_file: the server requires a token",
    "Authentication failed": "Check git.token_file and git.user: the server refuses the token",
    "certificate": "Set git.ca_file to the CA certificate of the server, and check the clock of"
    " this machine",
    "No space left": "Free space on the disk of qlop",
    "Could not resolve host": "Check the name in git.url, and the DNS server",
    "not found": "Check git.url, and whether the token or key may read the repository",
    "does not appear to be a git repository": "Check git.url, and whether qlop may read it",
    "couldn't find remote ref": "Check git.branch or git.tag, or restore it on the server",
}
"""What a person can do about messages of git, ssh and curl."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fetched:
    """The newest commit that may be used."""

    commit: str
    rewritten: str = ""
    """The commit before, if the branch no longer contains it. Empty otherwise."""


class GitMirror:
    """The local copy of a repository, in a directory below ``directory``."""

    def __init__(self, settings: GitSettings, directory: Path) -> None:
        self.settings = settings
        # Another repository or branch gets another copy, so their commits are never compared.
        place = sha256(f"{settings.url}\0{settings.ref}".encode()).hexdigest()[:12]
        self._directory = directory / place
        self._repository = self._directory / "repository.git"
        self._lock = asyncio.Lock()
        self._descriptor = -1
        """The open lock file, while this process holds the lock."""

    @property
    def source(self) -> GitSource:
        """Return the place of the newest manifests."""
        return GitSource(repository=self._repository, path=self.settings.path or "")

    @property
    def exists(self) -> bool:
        """Return whether the repository was fetched before."""
        return self._repository.exists()

    async def fetch(self) -> Fetched | None:
        """Fetch the newest commit, check it, and let ``source`` use it.

        Return None if another process is fetching now.

        Raises:
            GitError: if this is not possible. ``source`` does not change then.
        """
        async with self._lock:
            with self._prepared() as is_ours:
                return await self._update() if is_ours else None

    async def ask(self, revision: str) -> GitSource:
        """Fetch a branch, tag, commit or ref (``refs/pull/7/head``), only to read it.

        Use another directory than for ``fetch``. Anybody who can open a pull request can make it
        large.

        Raises:
            GitError: if it does not exist or can't be fetched.
        """
        if _REVISION.fullmatch(revision) is None:
            message = f"{revision!r} is not a branch, tag or commit."
            raise GitError(message, code="git-no-revision")
        async with self._lock:
            with self._prepared() as is_ours:
                if not is_ours:
                    raise GitError("Another qlop is fetching the repository now. Try again.")
                if _bytes_in(self._repository) > ASKED_BYTES_MAX:
                    await self._start_again()
                found = await self._asked(revision)
        return GitSource(
            repository=self._repository, path=self.settings.path or "", revision=found
        )

    async def _asked(self, revision: str) -> str:
        """Fetch any revision, and return the id of its commit."""
        try:
            await self._fetch(f"+{revision}:{_ASKED}", ASK_S)
            found = await self._commit(_ASKED)
        except GitError as error:
            # Most servers send only branches and tags, but the commit may be in one of them.
            with contextlib.suppress(GitError):
                await self._fetch("+refs/heads/*:refs/heads/*", ASK_S)
            found = await self._commit(revision)
            if found is None:
                message = f"{revision} can't be fetched: {error}"
                raise GitError(message, error.hint, code=error.code) from error
        if found is None:
            raise GitError(f"{revision} is not a commit.", code="git-no-revision")
        return found

    async def keep(self, commit: str) -> None:
        """Remember the last commit with valid manifests, for the next start."""
        async with self._lock:
            with self._prepared() as is_ours:
                is_known = is_ours and await self._commit(commit) is not None
                if is_known and await self._commit(ACTIVE) != commit:
                    await self._local("update-ref", ACTIVE, commit)

    async def follow(self, commit: str) -> None:
        """Let ``source`` use the commit of the active daemon. This is for a standby.

        Raises:
            GitError: if the checked branch or tag does not contain it.
        """
        async with self._lock:
            with self._prepared() as is_ours:
                if not is_ours:
                    raise GitError("Another qlop is fetching the repository now.")
                if commit not in {await self._commit(NEWEST), await self._commit(ACTIVE)}:
                    newest = await self._checked_newest()
                    if not await self._contains(newest.commit, commit):
                        raise GitError(f"The {self.settings.ref_text} does not contain it.")
                await self._accept(commit)
                await self._local("update-ref", ACTIVE, commit)

    async def _update(self) -> Fetched:
        """Fetch the branch or tag, and use its commit if all checks allow it."""
        found = await self._checked_newest()
        await self._accept(found.commit)
        return found

    async def _accept(self, commit: str) -> None:
        if not commit == self._accepted() == await self._commit(NEWEST):
            await self._local("update-ref", NEWEST, commit)
            self._write("accepted", commit)

    async def _checked_newest(self) -> Fetched:
        """Fetch the branch or tag, and check its signature and history."""
        before = self._accepted()
        fetched = f"+{self.settings.ref}:{_FETCHED}"
        try:
            await self._fetch(fetched)
        except GitError:
            if not await self._is_damaged():
                raise
            await self._replace_copy(fetched)
        commit = await self._commit(_FETCHED)
        if commit is None:
            raise GitError(f"The {self.settings.ref_text} has no commit.")
        if commit == before == await self._commit(NEWEST):
            return Fetched(commit=commit)
        if self.settings.signers is not None:
            await self._check_signature(commit)
        rewritten = before if before and not await self._contains(commit, before) else ""
        if rewritten and self.settings.signers is not None:
            raise GitError(
                f"The {self.settings.ref_text} was rewritten, and no longer contains commit"
                f" {rewritten:.10}. Somebody may have restored an old signed commit.",
                f"If the branch is correct, run `git merge -S -s ours {rewritten:.10}` on it and"
                " push. This changes no file",
                code="git-rewritten",
            )
        return Fetched(commit=commit, rewritten=rewritten)

    def _accepted(self) -> str:
        """Return the last accepted commit, empty if none. It is known even if the copy is lost."""
        try:
            return (self._directory / "accepted").read_text("ascii", "replace").strip()
        except FileNotFoundError:
            return ""

    async def _check_signature(self, commit: str) -> None:
        """Raise an error if the commit has no valid signature. For a signed tag, check the tag."""
        kind = (await self._local("cat-file", "-t", _FETCHED)).strip()
        command, thing = ("verify-tag", _FETCHED) if kind == "tag" else ("verify-commit", commit)
        try:
            await self._local(command, thing)
        except GitError as error:
            subject = f"Tag {self.settings.tag}" if kind == "tag" else f"Commit {commit:.10}"
            raise GitError(
                f"{subject} has no valid signature of a person in {self.settings.signers}.",
                "Sign it with `git commit --amend -S` and push it again, or add the person's key"
                " to this file",
                code="git-unsigned",
            ) from error

    async def _contains(self, commit: str, other: str) -> bool:
        """Return whether ``other`` is part of the history of ``commit``."""
        if await self._commit(other) is None:
            return False
        missing = await self._local("rev-list", "--max-count=1", other, f"^{commit}")
        return not missing.strip()

    async def _commit(self, name: str) -> str | None:
        """Return the id of a commit in the local copy, None if it does not exist."""
        with contextlib.suppress(GitError):
            wanted = f"{name}^{{commit}}"
            found = await self._local("rev-parse", "--verify", "--end-of-options", wanted)
            return found.strip()
        return None

    async def _fetch(self, refspec: str, deadline_s: float = FETCH_S) -> None:
        """Fetch one ref.

        Raises:
            GitError: with a hint what to do.
        """
        await self._clean_up()
        options = ("--no-tags", "--no-recurse-submodules", "--no-write-fetch-head", "--force")
        arguments = ("fetch", "--quiet", *options, "--", self.settings.url, refspec)
        try:
            with self._credentials():
                await self._run(
                    arguments, deadline_s, lambda: _bytes_in(self._repository) > BYTES_MAX
                )
        except GitError as error:
            if error.code == git_command.TOO_LARGE:
                await self._discard_fetched()
            text = str(error)
            hint = next((hint for part, hint in _HINTS.items() if part in text), error.hint)
            raise GitError(text, hint, code=error.code) from error

    async def _discard_fetched(self) -> None:
        """Delete all files that were not accepted. Otherwise the copy would stay too large."""
        with contextlib.suppress(GitError):
            await self._clean_up()
            await self._local("update-ref", "-d", _FETCHED)
            await self._local("gc", "--quiet", "--prune=now")

    async def _local(self, *arguments: str) -> str:
        return await self._run(arguments, LOCAL_S)

    async def _run(
        self,
        arguments: Sequence[str],
        deadline_s: float,
        is_too_large: Callable[[], bool] = lambda: False,
    ) -> str:
        environment = git_command.isolated(self._directory / "config")
        environment |= git_configuration.ssh_variables(self.settings)
        return await git_command.run(
            ["--git-dir", str(self._repository), *arguments],
            environment,
            deadline_s=deadline_s,
            lock=self._descriptor,
            is_too_large=is_too_large,
        )

    async def _is_damaged(self) -> bool:
        """Return whether the local copy is the reason why a fetch has failed."""
        try:
            await self._local("fsck", "--connectivity-only", "--no-dangling", "--no-progress")
        except GitError:
            return True
        return False

    async def _replace_copy(self, refspec: str) -> None:
        """Fetch into a new copy. If this fails, the damaged one stays: it may still be readable."""
        damaged = self._repository.with_name("damaged.git")
        shutil.rmtree(damaged, ignore_errors=True)
        if self._repository.exists():
            self._repository.rename(damaged)
        try:
            await self._fetch(refspec)
        except GitError:
            if damaged.exists():
                shutil.rmtree(self._repository, ignore_errors=True)
                damaged.rename(self._repository)
            raise
        shutil.rmtree(damaged, ignore_errors=True)

    async def _clean_up(self) -> None:
        """Delete the files of a killed fetch. Create the local copy if it is missing."""
        for pattern in ("objects/pack/tmp_*", "objects/??/tmp_obj_*", "**/*.lock"):
            for left in self._repository.glob(pattern):
                left.unlink(missing_ok=True)
        if not (self._repository / "HEAD").exists():
            await self._start_again()

    async def _start_again(self) -> None:
        """Delete the local copy and create an empty one."""
        shutil.rmtree(self._repository, ignore_errors=True)
        await self._local("init", "--quiet", "--bare", "--template=")

    @contextlib.contextmanager
    def _prepared(self) -> Iterator[bool]:
        """Create the directory and lock it. Yield False if another process has locked it.

        Raises:
            GitError: if the directory can't be written.
        """
        try:
            self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            lock = os.open(self._directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise _unwritable(error) from error
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            yield False
        else:
            self._descriptor = lock
            try:
                credentials = self._directory / "credentials"
                self._write("config", git_configuration.file_text(self.settings, credentials))
                yield True
            except OSError as error:
                raise _unwritable(error) from error
        finally:
            os.close(lock)

    @contextlib.contextmanager
    def _credentials(self) -> Iterator[None]:
        """Write the token to a file that only this user can read, as long as git needs it."""
        settings, file = self.settings, self._directory / "credentials"
        if settings.token is None:
            yield
            return
        secret = (
            f"{quote(settings.user, safe='')}:{quote(settings.token.get_secret_value(), safe='')}"
        )
        self._write(file.name, f"https://{secret}@{urlsplit(settings.url).netloc}\n")
        try:
            yield
        finally:
            file.unlink(missing_ok=True)
            file.with_suffix(".lock").unlink(missing_ok=True)  # A killed git has left it.

    def _write(self, name: str, text: str) -> None:
        """Replace a file in the directory.

        Raises:
            GitError: if this fails.
        """
        new = self._directory / f"{name}.new"
        try:
            new.unlink(missing_ok=True)
            descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
            with os.fdopen(descriptor, "w", encoding="utf-8") as stream:
                stream.write(text)
            new.replace(self._directory / name)
        except OSError as error:
            raise _unwritable(error) from error


def _bytes_in(directory: Path) -> int:
    """Return the size of all files in ``directory``, as far as they still exist."""
    total = 0
    for file in directory.rglob("*"):
        with contextlib.suppress(OSError):
            total += file.lstat().st_size
    return total


def _unwritable(error: OSError) -> GitError:
    hint = "Free space on the disk of qlop, or give its user write access"
    return GitError(f"{error.filename}: {error.strerror}", hint)
