"""Read the manifests in a directory or commit, within their limits.

Every unreadable file has a finding. If it were left out, its services would seem to be removed.
"""

import errno
import os
import stat
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from qlop.model.desired.manifest_files import (
    LFS_POINTER,
    MAX_FILE_BYTES,
    MAX_FILES,
    PROVISION_FOLDER,
    SourceFile,
    SourceTree,
)
from qlop.model.messages.finding import Finding
from qlop.sources import git, lookalikes, tree_walk
from qlop.sources.tree_walk import Entry, Kind, Store, TreeChangedError, Walk, file_error

TOTAL_BYTES_MAX = 32 * 1024**2
"""The maximum size of all manifests, several times the size of ten thousand services."""
ATTEMPTS = 5
"""How often a directory is read if it changes at the same time."""

_KINDS = {stat.S_IFREG: Kind.FILE, stat.S_IFDIR: Kind.FOLDER}


def load(root: Path) -> SourceTree:
    """Return every ``*.yaml`` and ``*.yml`` in ``root`` and its subdirectories.

    Hidden files are ignored. An empty directory, an empty file, and an unreadable file are errors.
    """
    return load_steady(root, partial(store_of, root))


def load_steady(root: Path, open_store: Callable[[], Store]) -> SourceTree:
    """Return the manifests in the state of one moment: if a file changes, all are read again."""
    for _ in range(ATTEMPTS):
        busy = git.unfinished_work(root)
        try:
            tree = read(open_store(), open_store)
        except TreeChangedError:
            continue
        except FileNotFoundError:
            hint = (
                "correct the path, or create the directory; a path that you did not type comes"
                " from the settings (qlop.yaml), as in `desired_state: /etc/qlop/desired-state`"
            )
            return refused(root, "manifests-missing", f"{root} does not exist", hint)
        except NotADirectoryError:
            return refused(root, "manifests-missing", f"{root} is not a directory")
        except OSError as error:
            return refused(root, "manifests-unreadable", f"{root}: {error.strerror}")
        return replace(tree, busy=busy or git.unfinished_work(root))
    return refused(
        root, "manifests-changing", f"the manifests in {root} keep changing while they are read"
    )


def read(store: Store, open_again: Callable[[], Store] | None = None) -> SourceTree:
    """Return the manifests of a directory or commit. With ``open_again``, look for changes too.

    Raises:
        OSError: if the root can't be listed.
        TreeChangedError: if a file changes meanwhile.
    """
    try:
        walk = Walk(store)
        tree = _read_found(store, walk)
        if open_again is not None and Walk(open_again()).files != walk.files:
            raise TreeChangedError
    except tree_walk.TooManyEntriesError:
        message = f"{store.name} has more than {tree_walk.ENTRIES_MAX} files and directories"
        hint = "what a symlink leads to is counted again for each symlink"
        return refused(store.name, "manifests-too-many", message, hint)
    return tree


def _read_found(store: Store, walk: Walk) -> SourceTree:
    name = store.name
    if len(walk.files) > MAX_FILES:
        return refused(name, "manifests-too-many", f"{name} has more than {MAX_FILES} manifests")
    small = [entry for entry in walk.files.values() if entry.size <= MAX_FILE_BYTES]
    if sum(entry.size for entry in small) > TOTAL_BYTES_MAX:
        message = f"the manifests in {name} are larger than 32 MiB"
        return refused(name, "manifests-too-large", message)
    findings = [*walk.findings, *_lookalikes(store, walk)]
    if not walk.files and not walk.findings:
        message = f"no manifests in {name}, so nothing is changed"
        hint = "to create manifests from your guests: `qlop import --all`"
        findings.insert(0, Finding.error("manifests-none", message, hint=hint))
    contents = store.read([entry for entry in small if entry.kind is Kind.FILE])
    files = []
    for path, entry in sorted(walk.files.items()):
        file = _checked(path, entry, contents.get(entry, b""))
        if isinstance(file, Finding):
            findings.append(file)
        else:
            files.append(file)
    return SourceTree(root=name, files=_merged(files), findings=tuple(findings))


def _lookalikes(store: Store, walk: Walk) -> Iterator[Finding]:
    sizes = {path: entry.size for path, entry in walk.others.items()}
    paths = lookalikes.to_look_into(sizes)
    contents = store.read([walk.others[path] for path in paths])
    heads = {}
    for path in paths:
        if isinstance(content := contents[walk.others[path]], bytes):
            heads[path] = content
    return lookalikes.warnings(sizes, heads)


def _checked(path: str, entry: Entry, content: bytes | OSError) -> SourceFile | Finding:
    if isinstance(content, FileNotFoundError):
        raise TreeChangedError
    if isinstance(content, OSError):
        hint = "give the user of the daemon read access"
        return file_error(path, "manifest-unreadable", f"{path}: {content.strerror}", hint)
    if entry.kind is not Kind.FILE:
        return file_error(path, "manifest-unreadable", f"{path} is not a file")
    # Roles of Ansible have empty files, and a file for guests matters only if a service uses it.
    if not tree_walk.own_path(path).startswith(PROVISION_FOLDER):
        if entry.size == 0:
            hint = "delete the file, unless a program is still writing it"
            return file_error(path, "manifest-empty", f"{path} is empty", hint)
        if content.startswith(LFS_POINTER):
            message = f"{path} is a pointer of Git LFS, and qlop does not fetch such files"
            return file_error(path, "lfs-pointer", message, "commit the file without Git LFS")
    return SourceFile(path=path, content=content, size_bytes=entry.size)


def _merged(files: Sequence[SourceFile]) -> tuple[SourceFile, ...]:
    """Give shared secrets and playbooks the paths that manifests use. A cluster's own ones win."""
    paths = {file.path for file in files}
    return tuple(
        file if path == file.path else replace(file, path=path)
        for file in files
        if (path := tree_walk.own_path(file.path)) == file.path or path not in paths
    )


def refused(root: Path | str, code: str, message: str, hint: str = "") -> SourceTree:
    """Return the result for manifests that can't be used at all."""
    finding = Finding.error(code, message, hint=hint)
    return SourceTree(root=str(root), files=(), findings=(finding,))


# The file system. Its places are absolute paths.


def store_of(root: Path) -> Store:
    """Return the file system with the directory ``root``, which may be a symlink itself."""
    return Store(str(root), os.path.realpath(root), _names, entry_at, contents_of)


def _names(place: str) -> Iterator[str]:
    with os.scandir(place) as listing:
        for entry in listing:
            yield entry.name


def entry_at(place: str) -> Entry:
    """Return what is at a place. A symlink is not followed."""
    seen = os.lstat(place)
    if stat.S_ISLNK(seen.st_mode):
        return Entry(place, Kind.LINK, target=os.readlink(place))  # noqa: PTH115 - the exact text
    kind = _KINDS.get(stat.S_IFMT(seen.st_mode), Kind.DEVICE)
    return Entry(place, kind, seen.st_size, _version(seen))


def contents_of(entries: Sequence[Entry], folder: str = "/") -> dict[Entry, bytes | OSError]:
    """Return the content of each file in ``folder``. A file that has changed is not found."""
    contents: dict[Entry, bytes | OSError] = {}
    for entry in entries:
        try:
            contents[entry] = _content(os.path.join(folder, entry.place), entry)  # noqa: PTH118 - faster
        except OSError as error:
            contents[entry] = error
    return contents


def _content(path: str, entry: Entry) -> bytes:
    # Without O_NONBLOCK, a FIFO that has just replaced the file would block this forever.
    handle = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    with os.fdopen(handle, "rb") as stream:
        content = stream.read(entry.size + 1) or b""
        if _version(os.fstat(handle)) != entry.version or len(content) != entry.size:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
    return content


def _version(seen: os.stat_result) -> str:
    return f"{seen.st_dev} {seen.st_ino} {seen.st_size} {seen.st_mtime_ns}"
