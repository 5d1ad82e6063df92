"""Find the manifests in a directory or in a commit. Both have the same rules.

Whatever may hide manifests is an error. If it were left out, services would seem to be removed.
"""

import errno
import os
import posixpath
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum, auto
from pathlib import PurePosixPath
from typing import Final, NamedTuple

from qlop.model.desired.manifest_files import PROVISION_FOLDER, has_yaml_ending
from qlop.model.messages.finding import Finding, Origin
from qlop.model.secrets.secret import name_of_file

CLUSTERS: Final = "clusters"
SHARED: Final = "../_shared"
"""The manifests in ``clusters/NAME`` include those in ``clusters/_shared``."""
DEPTH_MAX = 32
"""The maximum depth of directories."""
ENTRIES_MAX = 200_000
"""The maximum number of files and directories of any kind, with each step through a symlink."""
LINKS_MAX: Final = 40
"""Linux follows so many symlinks in one path."""


class Kind(Enum):
    """What is at a place."""

    FILE = auto()
    FOLDER = auto()
    LINK = auto()
    DEVICE = auto()
    """Also a FIFO or a socket."""
    SUBMODULE = auto()
    BEYOND = auto()
    """Anything outside of a repository."""


class Entry(NamedTuple):
    """A file of any kind. Its ``place`` is a path that leads through no symlink."""

    place: str
    kind: Kind
    size: int = 0
    version: str = ""
    """Changes with the content. In a commit, this is the id of the blob."""
    target: str = ""
    """The text of a symlink."""


type Reader = Callable[[Sequence[Entry]], Mapping[Entry, bytes | OSError]]


class Store(NamedTuple):
    """A file system or a repository. ``names`` and ``entry`` take a place, and raise ``OSError``."""

    name: str
    root: str
    """The place of the directory of the manifests."""
    names: Callable[[str], Iterable[str]]
    entry: Callable[[str], Entry]
    read: Reader


class TreeChangedError(Exception):
    """A file or directory has changed while the manifests were read."""


class TooManyEntriesError(Exception):
    """The directory contains more than ``ENTRIES_MAX`` files and directories."""


def is_read(path: str) -> bool:
    """Return whether the file at ``path`` below the root is a manifest, a secret, or for guests."""
    path = own_path(path)
    return (
        path.startswith(PROVISION_FOLDER)
        or has_yaml_ending(path)
        or name_of_file(path) is not None
    )


def own_path(path: str) -> str:
    """Return the path that manifests use for a shared secret or playbook, else ``path``."""
    own = path.removeprefix(f"{SHARED}/")
    return own if own.startswith(PROVISION_FOLDER) or name_of_file(own) is not None else path


def is_hidden(name: str) -> bool:
    """Return whether a file or directory is hidden, or a temporary file of an editor."""
    return name.startswith(".") or name.endswith(("~", ".tmp", ".swp")) or name == "4913"


def folders_of(root: str) -> list[str]:
    """Return the place ``root``. For one of many clusters, add the directory that they share."""
    shared = posixpath.normpath(f"{root}/{SHARED}")
    if PurePosixPath(root).parent.name == CLUSTERS and shared != root:
        return [root, shared]
    return [root]


def file_error(path: str, code: str, message: str, hint: str = "") -> Finding:
    """Return an error about one file."""
    return Finding.error(code, message, origin=Origin(file=path), hint=hint)


class Walk:
    """One search for manifests. The keys of its results are paths from the root.

    Raises:
        OSError: if the root can't be listed.
        TooManyEntriesError: if it has too many files, or symlinks multiply them.
        TreeChangedError: if a file vanishes.
    """

    def __init__(self, store: Store) -> None:
        self.files: dict[str, Entry] = {}
        self.others: dict[str, Entry] = {}
        """The regular files that are not read."""
        self.findings: list[Finding] = []
        self._store = store
        self._steps = 0
        self._folders = folders_of(store.root)
        self._list("", (store.root,))
        if self.files and len(self._folders) > 1:
            self._add_shared(self._folders[1])

    def _add_shared(self, place: str) -> None:
        try:
            entry = self._store.entry(place)
        except FileNotFoundError:
            return
        if entry.kind is Kind.LINK:
            self._refuse_outside(SHARED)
        else:
            self._add(SHARED, entry, ())

    def _list(self, prefix: str, above: tuple[str, ...]) -> None:
        names = []
        for name in self._store.names(above[-1]):
            self._count()
            if not is_hidden(name):
                names.append(name)
        for name in sorted(names):
            path = f"{prefix}{name}"
            try:
                entry = self._store.entry(posixpath.normpath(posixpath.join(above[-1], name)))
            except FileNotFoundError:
                raise TreeChangedError from None
            except OSError as error:  # Whatever its name, it may be a directory with manifests.
                self._refuse(path, "manifest-unreadable", f"{path}: {error.strerror}")
            else:
                self._add(path, entry, above)

    def _add(self, path: str, entry: Entry, above: tuple[str, ...]) -> None:
        if entry.kind is Kind.LINK:
            self._follow(path, entry, above)
        elif entry.kind is Kind.FOLDER:
            self._descend(path, entry.place, above)
        elif entry.kind is Kind.SUBMODULE:
            message = f"{path} is a submodule, and qlop does not read submodules"
            hint = "commit its files in this repository, or move it away from the manifests"
            self._refuse(path, "manifest-submodule", message, hint)
        elif is_read(path):
            self.files[path] = entry
        elif entry.kind is Kind.FILE:
            self.others[path] = entry

    def _descend(self, path: str, place: str, above: tuple[str, ...]) -> None:
        if place in above:
            message = f"{path} is a symlink to one of its parent directories"
            hint = "remove the symlink: those manifests are read anyway"
            self._refuse(path, "manifest-loop", message, hint)
        elif len(above) >= DEPTH_MAX:
            self._refuse(path, "manifest-depth", f"{path} is deeper than {DEPTH_MAX} directories")
        else:
            try:
                self._list(f"{path}/", (*above, place))
            except OSError as error:
                self._refuse(path, "manifest-unreadable", f"{path}: {error.strerror}")

    def _follow(self, path: str, link: Entry, above: tuple[str, ...]) -> None:
        try:
            entry = self._target_of(link)
        except OSError as error:
            hint = f"a symlink to {link.target}, which does not exist: correct or remove it"
            self._refuse(path, "manifest-unreadable", f"{path}: {error.strerror}", hint)
            return
        if entry.kind in {Kind.FILE, Kind.DEVICE} and not is_read(path):
            # The file may be outside, so only its name is looked at.
            self.others[path] = entry._replace(size=0)
        elif entry.kind is not Kind.BEYOND and self._is_inside(entry.place):
            self._add(path, entry, above)
        else:
            self._refuse_outside(path)

    def _target_of(self, link: Entry) -> Entry:
        """Return where a symlink leads, as the kernel would find it."""
        entry = link
        links = 0
        remaining: list[str] = []
        while remaining or entry.kind is Kind.LINK:
            self._count()
            if entry.kind is Kind.LINK:
                links += 1
                if links > LINKS_MAX:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
                remaining += reversed(entry.target.split("/"))
                step = "/" if entry.target.startswith("/") else ".."
            elif entry.kind is Kind.FOLDER:
                step = remaining.pop()
            elif entry.kind in {Kind.SUBMODULE, Kind.BEYOND}:
                break
            else:
                raise OSError(errno.ENOTDIR, os.strerror(errno.ENOTDIR))
            entry = self._store.entry(posixpath.normpath(posixpath.join(entry.place, step)))
        return entry

    def _is_inside(self, place: str) -> bool:
        return any(PurePosixPath(place).is_relative_to(folder) for folder in self._folders)

    def _count(self) -> None:
        self._steps += 1
        if self._steps > ENTRIES_MAX:
            raise TooManyEntriesError

    def _refuse_outside(self, path: str) -> None:
        message = f"{path} is a symlink to something outside of the directory of the manifests"
        hint = "move the target into the directory, and link to it with a relative path"
        self._refuse(path, "manifest-outside", message, hint)

    def _refuse(self, path: str, code: str, message: str, hint: str = "") -> None:
        self.findings.append(file_error(path, code, message, hint))
