"""Keep a bare copy of a git repository: lock it, fetch into it, push from it, repair it."""

import contextlib
import fcntl
import os
import shlex
import shutil
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Final
from urllib.parse import quote, urlsplit

from qlop.adapters.settings.git import GitSettings
from qlop.adapters.system import atomic_file, progress
from qlop.sources import git_command, git_hints, git_process
from qlop.sources.git_command import GitError

FETCH_S: Final = 300.0
"""The time limit of a fetch. Usually it takes less than a second."""
LOCAL_S: Final = 60.0
"""The time limit of a command that only uses the local copy."""
BYTES_MAX: Final = 1024**3
"""The maximum size of the local copy. Manifests need less than a thousandth of it."""

FETCHED: Final = "refs/qlop/fetched"
"""The newest commit on the server. It was not checked yet."""
# A server with a shallow history is refused without --update-shallow.
_FETCH: Final = (
    "fetch",
    "--quiet",
    "--no-tags",
    "--no-recurse-submodules",
    "--update-shallow",
    "--force",
)
_FORMATS: Final = {40: "sha1", 64: "sha256"}
"""Git's object formats, by the length of the id of a commit."""


class GitCopy:
    """The copy, in a directory below ``directory``. Commands require ``locked`` or ``prepared``."""

    def __init__(self, settings: GitSettings, directory: Path) -> None:
        self.settings = settings
        # Another repository or branch gets another copy, so their commits are never compared.
        place = sha256(f"{settings.url}\0{settings.ref}".encode()).hexdigest()[:12]
        self.directory = directory / place
        self.repository = self.directory / "repository.git"
        self._in_use = directory / "in-use"
        """The file that names the copy with the commit in force, and ``git.path``."""
        self.lock = progress.Turns()
        self._descriptor = -1
        """The open lock file, while this process holds the lock."""

    @contextlib.asynccontextmanager
    async def locked(self) -> AsyncIterator[None]:
        """Use the copy alone.

        Raises:
            GitError: if another process uses it.
        """
        async with self.lock:
            with self.prepared() as is_ours:
                if not is_ours:
                    raise GitError("Another qlop is fetching the repository now. Try again.")
                yield

    def size(self) -> int:
        """Return the size of the copy in bytes."""
        return _bytes_in(self.repository)

    def note_in_use(self) -> None:
        """Remember that this copy has the commit in force."""
        own = self.directory.name, self.settings.path or ""
        if self._last_used() != own:
            atomic_file.write(self._in_use, "\n".join(own).encode())

    def former(self) -> Path | None:
        """Return the copy with the commit in force, if the URL or the branch was changed since.

        Another ``git.path`` would select manifests of that commit that were never in force.
        """
        place, path = self._last_used()
        if place in {"", self.directory.name} or path != (self.settings.path or ""):
            return None
        return (self.directory.parent / place / self.repository.name).absolute()

    async def inherit(self, refs: Sequence[str]) -> None:
        """Take these refs from the former copy, if there is one."""
        former = self.former()
        if former is None:
            return
        patterns = (f"+{ref}*:{ref}*" for ref in refs)  # With a pattern, a ref may be missing.
        fetch = (*_FETCH, "--prune", "--", str(former), *patterns)
        with contextlib.suppress(GitError):  # That copy may be deleted or damaged.
            needed = await self._format_of(former)
            await self._clean_up()
            if needed != await self._format_of(self.repository):
                await self.start_again(needed)
            await self.local("-c", "protocol.file.allow=always", *fetch)
            self.note_in_use()

    def accepted(self) -> str:
        """Return the last accepted commit, empty if none. It is known even if the copy is lost."""
        try:
            return (self.directory / "accepted").read_text("ascii", "replace").strip()
        except FileNotFoundError:
            return ""

    def _last_used(self) -> tuple[str, str]:
        try:
            place, _, path = self._in_use.read_text("utf-8", "replace").partition("\n")
        except FileNotFoundError:
            return "", ""
        return place if place.isalnum() else "", path

    async def push(self, refspec: str, *options: str, connection: int | None = None) -> str:
        """Push one ref to the URL, or through an open ``connection`` to ``git receive-pack``.

        Return the messages of the server.
        """
        push = ("push", "--quiet", *options, "--")
        if connection is not None:
            arguments = ("-c", "protocol.fd.allow=always", *push, f"fd::{connection}", refspec)
            return await self._run(
                arguments, FETCH_S, connections=(connection,), returns_errors=True
            )
        with self._credentials():
            return await self._run(
                (*push, self.settings.url, refspec), FETCH_S, returns_errors=True
            )

    async def fetch_or_repair(self, refspec: str) -> None:
        """Fetch, and replace the copy if it is damaged."""
        try:
            await self.fetch(refspec)
        except GitError:
            if not await self._is_damaged():
                raise
            await self._replace_copy(refspec, self._allowed_formats(), FETCH_S)

    async def fetch(self, refspec: str, deadline_s: float = FETCH_S) -> None:
        """Fetch one ref, or all that match a pattern. The copy gets the server's object format.

        Raises:
            GitError: with a hint what to do.
        """
        try:
            await self._fetch(refspec, deadline_s)
        except GitError as error:
            if not git_hints.is_other_format(error):
                raise
            own = await self._format_of(self.repository)
            others = [name for name in self._allowed_formats() if name != own]
            if not others:
                raise
            await self._replace_copy(refspec, others, deadline_s)

    async def _format_of(self, repository: Path) -> str:
        shown = await self.local("--git-dir", str(repository), "rev-parse", "--show-object-format")
        return shown.strip()

    def _allowed_formats(self) -> list[str]:
        """Return the object formats. A server may not end a signed history by changing its own."""
        if self.settings.signers is not None and len(self.accepted()) in _FORMATS:
            return [_FORMATS[len(self.accepted())]]
        return [*_FORMATS.values()]

    async def _fetch(self, refspec: str, deadline_s: float) -> None:
        await self._clean_up()
        is_pattern = "*" in refspec
        prune = ("--prune",) if is_pattern else ()
        arguments = (*_FETCH, *prune, "--", self.settings.url, refspec)
        try:
            with self._credentials():
                await self._run(
                    arguments, deadline_s, lambda: _bytes_in(self.repository) > BYTES_MAX
                )
        except GitError as error:
            if error.code == git_process.TOO_LARGE:
                await self._discard_fetched()
            hint = git_hints.hint_for(
                error, self.settings.url, self.directory, self.settings.key_file
            )
            raise GitError(str(error), hint, code=error.code, output=error.output) from error
        # Git can refuse a ref and still exit with 0. It lists each ref that it has delivered.
        if not is_pattern and not (self.repository / "FETCH_HEAD").stat().st_size:
            hint = "Check that `git clone` works, and that the server has the whole history"
            raise GitError("Git has not delivered the commit of the server.", hint)

    async def _discard_fetched(self) -> None:
        """Delete all files that were not accepted. Otherwise the copy would stay too large."""
        with contextlib.suppress(GitError):
            await self._clean_up()
            await self.local("update-ref", "-d", FETCHED)
            await self.local("gc", "--quiet", "--prune=now")

    async def local(self, *arguments: str, sent: bytes | None = None) -> str:
        """Return the output of a command that does not use the server."""
        return await self._run(arguments, LOCAL_S, sent=sent)

    async def _run(
        self,
        arguments: Sequence[str],
        deadline_s: float,
        is_too_large: Callable[[], bool] = lambda: False,
        *,
        sent: bytes | None = None,
        connections: Sequence[int] = (),
        returns_errors: bool = False,
    ) -> str:
        environment = git_command.isolated(self.directory / "config")
        environment |= ssh_variables(self.settings)
        return await git_process.run(
            # Git does not pass this option on, so the hooks of a local server still run.
            ["-c", f"core.hooksPath={os.devnull}", "--git-dir", str(self.repository), *arguments],
            environment,
            deadline_s=deadline_s,
            lock=self._descriptor,
            is_too_large=is_too_large,
            sent=sent,
            connections=connections,
            returns_errors=returns_errors,
        )

    async def _is_damaged(self) -> bool:
        """Return whether the local copy is the reason why a fetch has failed."""
        try:
            await self.local("fsck", "--connectivity-only", "--no-dangling", "--no-progress")
        except GitError:
            return True
        return False

    async def _replace_copy(self, refspec: str, formats: list[str], deadline_s: float) -> None:
        """Fetch into a new copy. If this fails, the former one stays: it may still be readable."""
        damaged = self.repository.with_name("damaged.git")
        shutil.rmtree(damaged, ignore_errors=True)
        if self.repository.exists():
            self.repository.rename(damaged)
        try:
            await self._fetch_all_again(refspec, formats, deadline_s)
        except GitError:
            if damaged.exists():
                shutil.rmtree(self.repository, ignore_errors=True)
                damaged.rename(self.repository)
            raise
        shutil.rmtree(damaged, ignore_errors=True)

    async def _fetch_all_again(self, refspec: str, formats: list[str], deadline_s: float) -> None:
        """Try each object format. A server names its own only in some versions of the protocol."""
        for name in formats:
            await self.start_again(name)
            try:
                await self._fetch(refspec, deadline_s)
            except GitError as error:
                if name == formats[-1] or not git_hints.is_other_format(error):
                    raise
            else:
                return

    async def _clean_up(self) -> None:
        """Delete the files of a killed fetch. Create the local copy if it is missing."""
        for pattern in ("objects/pack/tmp_*", "objects/??/tmp_obj_*", "**/*.lock"):
            for left in self.repository.glob(pattern):
                left.unlink(missing_ok=True)
        if not (self.repository / "HEAD").exists():
            await self.start_again()

    async def start_again(self, object_format: str = "sha1") -> None:
        """Delete the local copy and create an empty one."""
        shutil.rmtree(self.repository, ignore_errors=True)
        await self.local(
            "init", "--quiet", "--bare", "--template=", f"--object-format={object_format}"
        )

    @contextlib.contextmanager
    def prepared(self) -> Iterator[bool]:
        """Create the directory and lock it. Yield False if another process has locked it.

        Raises:
            GitError: if the directory can't be written.
        """
        try:
            self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            lock = os.open(self.directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise _unwritable(error) from error
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            yield False
        else:
            self._descriptor = lock
            try:
                credentials = self.directory / "credentials"
                self.write("config", configuration_text(self.settings, credentials))
                yield True
            except OSError as error:
                raise _unwritable(error) from error
        finally:
            os.close(lock)

    @contextlib.contextmanager
    def _credentials(self) -> Iterator[None]:
        """Write the token to a file that only this user can read, as long as git needs it."""
        settings, file = self.settings, self.directory / "credentials"
        if settings.token is None:
            yield
            return
        secret = (
            f"{quote(settings.user, safe='')}:{quote(settings.token.get_secret_value(), safe='')}"
        )
        self.write(file.name, f"https://{secret}@{urlsplit(settings.url).netloc}\n")
        try:
            yield
        finally:
            file.unlink(missing_ok=True)
            file.with_suffix(".lock").unlink(missing_ok=True)  # A killed git has left it.

    def write(self, name: str, text: str) -> None:
        """Replace a file in the directory. Unlike `atomic_file`, never force a token onto the disk.

        Raises:
            GitError: if this fails.
        """
        new = self.directory / f"{name}.new"
        try:
            new.unlink(missing_ok=True)
            descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
            with os.fdopen(descriptor, "w", encoding="utf-8") as stream:
                stream.write(text)
            new.replace(self.directory / name)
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


# Convert the settings of qlop to those of git and ssh.


def configuration_text(settings: GitSettings, credentials: Path) -> str:
    """Return git's settings. They are in a file, because git also runs other programs."""
    values = {
        "credential.helper": "",
        "gc.autoDetach": "false",
        "maintenance.autoDetach": "false",
        "gpg.format": "ssh",
        "gpg.program": "false",
        "gpg.x509.program": "false",
        "http.followRedirects": "false",
        "http.lowSpeedLimit": "100",
        "http.lowSpeedTime": "30",
        "pack.threads": "1",
        "protocol.allow": "never",
    }
    protocol = "file" if settings.url.startswith("/") else "ssh" if settings.is_ssh else "https"
    values[f"protocol.{protocol}.allow"] = "always"
    if protocol == "file":
        values["safe.directory"] = "*"
    if settings.ca_file is not None:
        values["http.sslCAInfo"] = str(settings.ca_file)
    if settings.signers is not None:
        values["gpg.ssh.allowedSignersFile"] = str(settings.signers)
    if settings.token is not None:
        file = shlex.quote(str(credentials))
        values["credential.helper"] = f"store --file={file}"
    return "".join(map(_configuration_line, values.items()))


def ssh_variables(settings: GitSettings) -> dict[str, str]:
    """Return the variables for git's connections over SSH."""
    key, known = settings.key_file, settings.known_hosts
    if key is None or known is None:
        return {}
    options = {
        "BatchMode": "yes",
        "ConnectTimeout": "15",
        "GlobalKnownHostsFile": os.devnull,
        "IdentitiesOnly": "yes",
        "IdentityAgent": "none",
        "PasswordAuthentication": "no",
        "ServerAliveInterval": "15",
        "StrictHostKeyChecking": "yes",
        "UpdateHostKeys": "no",
        # ssh separates the files in this option by spaces.
        "UserKnownHostsFile": f'"{known.absolute()}"',
    }
    command = ["ssh", "-F", os.devnull, "-i", str(key.absolute())]
    for name, value in options.items():
        command += ["-o", f"{name}={value}"]
    return {"GIT_SSH_COMMAND": shlex.join(command), "GIT_SSH_VARIANT": "ssh"}


def _configuration_line(item: tuple[str, str]) -> str:
    """Return a setting in the format of git."""
    (section, _, name), value = item[0].rpartition("."), item[1]
    section, _, subsection = section.partition(".")
    head = f'{section} "{subsection}"' if subsection else section
    escaped = value.replace("\\", "\\\\").replace('"', '\\"')
    return f'[{head}]\n\t{name} = "{escaped}"\n'
