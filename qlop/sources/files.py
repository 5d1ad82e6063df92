"""Read all manifests in a directory.

Every unreadable file has a finding. If it were left out, its services would seem to be removed.
"""

import os
import stat
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice
from pathlib import Path
from typing import Final

from qlop.model.desired.manifest_files import (
    MAX_FILE_BYTES,
    MAX_FILES,
    PROVISION_FOLDER,
    SourceFile,
    SourceTree,
    has_yaml_ending,
)
from qlop.model.messages.finding import Finding, Origin
from qlop.model.secrets.secret import name_of_file
from qlop.sources import git, lookalikes

CLUSTERS: Final = "clusters"
SHARED: Final = "../_shared"
"""The manifests in ``clusters/NAME`` include those in ``clusters/_shared``."""
DEPTH_MAX = 32
"""The maximum depth of directories."""
TOTAL_BYTES_MAX = 32 * 1024**2
"""The maximum size of all manifests, several times the size of ten thousand services."""
ENTRIES_MAX = 200_000
"""The maximum number of files and directories of any kind."""
ATTEMPTS = 5
"""How often a directory is read if it changes at the same time."""

_OUTSIDE = "{path} is a symlink to something outside of the directory of the manifests"
_OUTSIDE_HINT = "move the target into the directory; nothing outside of it is read"

_Signature = tuple[int, int, int, int]


class _TreeChangedError(Exception):
    """A file or directory has changed while the manifests were read."""


class _TooManyEntriesError(Exception):
    """The directory contains more than ``ENTRIES_MAX`` files and directories."""


def load(root: Path) -> SourceTree:
    """Return every ``*.yaml`` and ``*.yml`` in ``root`` and its subdirectories.

    If a file changes while they are read, all are read again. So they all have the state of one
    moment. Hidden files are ignored. An empty directory, an empty file, and an unreadable file are
    errors.
    """
    for _ in range(ATTEMPTS):
        try:
            return _load_once(root)
        except _TreeChangedError:
            continue
    return refused(
        root, "manifests-changing", f"the manifests in {root} keep changing while they are read"
    )


def is_read(path: str) -> bool:
    """Return whether the file at ``path`` below the root is a manifest, a secret, or for guests."""
    path = _own_path(path)
    return (
        path.startswith(PROVISION_FOLDER)
        or has_yaml_ending(path)
        or name_of_file(path) is not None
    )


def may_be_empty(path: str) -> bool:
    """Return whether an empty file is normal at ``path``, as in the roles of Ansible."""
    return _own_path(path).startswith(PROVISION_FOLDER)


def includes_shared(root: Path) -> bool:
    """Return whether ``root`` is the directory of one of many clusters."""
    return root.parent.name == CLUSTERS and root.name != Path(SHARED).name


def merged(found: Sequence[SourceFile]) -> tuple[SourceFile, ...]:
    """Give shared secrets and playbooks the paths that manifests use. A cluster's own ones win."""
    paths = {file.path for file in found}
    return tuple(
        file if path == file.path else replace(file, path=path)
        for file in found
        if (path := _own_path(file.path)) == file.path or path not in paths
    )


def _own_path(path: str) -> str:
    own = path.removeprefix(f"{SHARED}/")
    return own if own.startswith(PROVISION_FOLDER) or name_of_file(own) is not None else path


def is_hidden(name: str) -> bool:
    """Return whether a file or directory is hidden, or a temporary file of an editor."""
    return name.startswith(".") or name.endswith(("~", ".tmp", ".swp")) or name == "4913"


def _load_once(root: Path) -> SourceTree:
    walk, busy = _Walk(root=root), git.unfinished_work(root)
    try:
        paths = sorted(walk.paths())
    except FileNotFoundError:
        return refused(
            root,
            "manifests-missing",
            f"{root} does not exist",
            "correct the path, or create the directory; a path that you did not type comes from"
            " the settings (qlop.yaml), as in `desired_state: /etc/qlop/desired-state`",
        )
    except NotADirectoryError:
        return refused(root, "manifests-missing", f"{root} is not a directory")
    except _TooManyEntriesError:
        message = f"{root} has more than {ENTRIES_MAX} files and directories"
        return refused(root, "manifests-too-many", message)
    except OSError as error:
        return refused(root, "manifests-unreadable", f"{root}: {error.strerror}")
    if len(paths) > MAX_FILES:
        return refused(root, "manifests-too-many", f"{root} has more than {MAX_FILES} manifests")
    heads = {path: _content(root / path) for path in lookalikes.to_look_into(walk.others)}
    warnings = tuple(lookalikes.warnings(walk.others, heads))
    if not paths and not walk.findings:
        none = refused(
            root,
            "manifests-none",
            f"no manifests in {root}, so nothing is changed",
            "to create manifests from your guests: `qlop import --all`",
        )
        return replace(none, findings=none.findings + warnings)
    files: list[SourceFile] = []
    findings = [*walk.findings, *warnings]
    total = 0
    for path in paths:
        found = _read(walk, path)
        if isinstance(found, Finding):
            findings.append(found)
            continue
        total += len(found.content)
        if total > TOTAL_BYTES_MAX:
            return refused(
                root, "manifests-too-large", f"the manifests in {root} are larger than 32 MiB"
            )
        files.append(found)
    _check_unchanged(walk)
    busy = busy or git.unfinished_work(root)
    return SourceTree(root=str(root), files=merged(files), findings=tuple(findings), busy=busy)


@dataclass(slots=True, kw_only=True)
class _Walk:
    """One search for manifests. ``signatures`` shows whether a file changes later."""

    root: Path
    signatures: dict[str, _Signature] = field(default_factory=dict)
    others: dict[str, int] = field(default_factory=dict)
    """The sizes of the regular files that are not read."""
    entries: int = 0
    findings: list[Finding] = field(default_factory=list)

    def paths(self) -> Iterator[str]:
        """Yield the path of each manifest, relative to the root.

        Raises:
            OSError: if the root can't be listed.
        """
        top = self.root.stat()
        own = [*self._below("", ((top.st_dev, top.st_ino),))]
        yield from own
        shared = self.root / SHARED
        if own and includes_shared(self.root.resolve()):
            if shared.is_symlink():
                self._refuse(
                    SHARED, "manifest-outside", _OUTSIDE.format(path=SHARED), _OUTSIDE_HINT
                )
            elif shared.exists():
                yield from self._descend(SHARED, shared.stat(), ())

    def _below(self, prefix: str, above: tuple[tuple[int, int], ...]) -> Iterator[str]:
        for entry in self._entries(prefix):
            path = f"{prefix}{entry.name}"
            try:
                seen = entry.stat()
            except OSError as error:
                # Whatever its name, it may be a directory with manifests.
                hint = _link_hint(self.root / path)
                if isinstance(error, FileNotFoundError) and not hint:
                    raise _TreeChangedError from None
                self._refuse(path, "manifest-unreadable", f"{path}: {error.strerror}", hint)
                continue
            is_directory = stat.S_ISDIR(seen.st_mode)
            if (is_directory or is_read(path)) and self._is_outside(entry):
                self._refuse(path, "manifest-outside", _OUTSIDE.format(path=path), _OUTSIDE_HINT)
            elif is_directory:
                yield from self._descend(path, seen, above)
            elif is_read(path):
                self.signatures[path] = _signature(seen)
                yield path
            elif stat.S_ISREG(seen.st_mode):
                self.others[path] = 0 if entry.is_symlink() else seen.st_size

    def _entries(self, prefix: str) -> list[os.DirEntry[str]]:
        with os.scandir(self.root / prefix) as listing:
            found = [*islice(listing, ENTRIES_MAX + 1)]
        self.entries += len(found)
        if self.entries > ENTRIES_MAX:
            raise _TooManyEntriesError
        return sorted((one for one in found if not is_hidden(one.name)), key=lambda one: one.name)

    def _is_outside(self, entry: os.DirEntry[str]) -> bool:
        """Return whether ``entry`` is a symlink to something outside of the root."""
        return entry.is_symlink() and not Path(entry).resolve().is_relative_to(self.root.resolve())

    def _descend(
        self, path: str, seen: os.stat_result, above: tuple[tuple[int, int], ...]
    ) -> Iterator[str]:
        identity = (seen.st_dev, seen.st_ino)
        if identity in above:
            message = f"{path} is a symlink to one of its parent directories"
            self._refuse(
                path,
                "manifest-loop",
                message,
                "remove the symlink: those manifests are read anyway",
            )
        elif len(above) >= DEPTH_MAX:
            self._refuse(path, "manifest-depth", f"{path} is deeper than {DEPTH_MAX} directories")
        else:
            try:
                yield from self._below(f"{path}/", (*above, identity))
            except OSError as error:
                self._refuse(path, "manifest-unreadable", f"{path}: {error.strerror}")

    def _refuse(self, path: str, code: str, message: str, hint: str = "") -> None:
        self.findings.append(file_error(path, code, message, hint))


def _link_hint(path: Path) -> str:
    """Return how to fix a symlink to a missing file, empty for other files."""
    try:
        return f"a symlink to {path.readlink()}, which does not exist: correct or remove it"
    except OSError:
        return ""


def _content(path: Path) -> bytes:
    """Return the beginning of a file that is not a manifest, nothing if it can't be read."""
    try:
        handle = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        with os.fdopen(handle, "rb") as stream:
            return stream.read(lookalikes.BYTES_MAX) or b""
    except OSError:
        return b""


def _read(walk: _Walk, path: str) -> SourceFile | Finding:
    expected = walk.signatures[path]
    try:
        # Without O_NONBLOCK, a FIFO with the name x.yaml would block this forever.
        handle = os.open(f"{walk.root}/{path}", os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    except FileNotFoundError:
        raise _TreeChangedError from None
    except OSError as error:
        hint = "give the user of the daemon read access"
        return file_error(path, "manifest-unreadable", f"{path}: {error.strerror}", hint)
    with os.fdopen(handle, "rb") as stream:
        seen = os.fstat(handle)
        if not stat.S_ISREG(seen.st_mode):
            return file_error(path, "manifest-unreadable", f"{path} is not a file")
        size = seen.st_size
        content = stream.read(size + 1) if size <= MAX_FILE_BYTES else b""
        if _signature(os.fstat(handle)) != expected or len(content) != size <= MAX_FILE_BYTES:
            raise _TreeChangedError
    if size == 0 and not may_be_empty(path):
        hint = (
            "the file may be in the middle of being written; delete it if it is meant to be empty"
        )
        return file_error(path, "manifest-empty", f"{path} is empty", hint)
    return SourceFile(path=path, content=content, size_bytes=size)


def _check_unchanged(walk: _Walk) -> None:
    again = _Walk(root=walk.root)
    try:
        paths = set(again.paths())
    except OSError:
        raise _TreeChangedError from None
    if paths != walk.signatures.keys() or again.signatures != walk.signatures:
        raise _TreeChangedError


def _signature(seen: os.stat_result) -> _Signature:
    return (seen.st_dev, seen.st_ino, seen.st_size, seen.st_mtime_ns)


def refused(root: Path | str, code: str, message: str, hint: str = "") -> SourceTree:
    """Return the result for manifests that can't be used at all."""
    finding = Finding.error(code, message, hint=hint)
    return SourceTree(root=str(root), files=(), findings=(finding,))


def file_error(path: str, code: str, message: str, hint: str = "") -> Finding:
    """Return an error about one file."""
    return Finding.error(code, message, origin=Origin(file=path), hint=hint)
