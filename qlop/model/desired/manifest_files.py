"""Describe manifest files, their digests, and when they were read."""

from collections.abc import Mapping
from dataclasses import field
from datetime import UTC, datetime, timedelta
from hashlib import sha256

from qlop.model.desired.commit import Commit
from qlop.model.ids import ReplicaId
from qlop.model.messages.finding import Finding
from qlop.model.value_class import value_class

PROVISION_FOLDER = "provision/"
"""The folder of playbooks, scripts and their files, among the manifests."""

MAX_FILE_BYTES = 1024**2
"""Larger files are refused without parsing. People don't write such manifests."""

LFS_POINTER = b"version https://git-lfs.github.com/spec/"
"""How a file begins in a commit if Git LFS has its content."""

MAX_FILES = 50_000
"""No cluster needs more files. If there are more, the directory is probably a wrong one."""


@value_class
class SourceFile:
    """A file with its content. ``path`` is relative to the root, with ``/``.

    ``size_bytes`` is the size of the whole file. If it is above ``MAX_FILE_BYTES``, ``content``
    may be incomplete or empty.
    """

    path: str
    content: bytes
    size_bytes: int


@value_class
class SourceTree:
    """All manifests below ``root`` (``*.yaml``, ``*.yml``) and encrypted secrets, in any order.

    ``findings`` are the problems while reading, for instance a file without read permission.
    With an error among them, the manifests are not used.
    """

    root: str
    files: tuple[SourceFile, ...]
    findings: tuple[Finding, ...] = ()
    busy: str = ""
    """The unfinished git operation that may still change the files. Empty if there is none."""
    commit: Commit | None = None
    """The commit that contains the files, None if they were read from a directory."""
    base: str = ""
    """The revision into which the commit would be merged. Empty if it is a part of it already."""

    def with_files(self, texts: Mapping[str, str]) -> SourceTree:
        """Return the tree with more files, whose paths are the keys of ``texts``."""
        files = (
            SourceFile(path=path, content=text.encode(), size_bytes=len(text.encode()))
            for path, text in texts.items()
        )
        return SourceTree(root=self.root, files=(*self.files, *files), findings=self.findings)


def has_yaml_ending(path: str) -> bool:
    """Return whether a name ends with ``.yaml`` or ``.yml``, in any letter case."""
    return path.lower().endswith((".yaml", ".yml"))


def decoded(content: bytes, errors: str = "strict") -> tuple[str, bytes, str]:
    """Return the text of a file, its byte order mark, and its encoding: UTF-8 without a mark."""
    for encoding in ("utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be", "utf-8"):
        mark = "\ufeff".encode(encoding)
        if content.startswith(mark):
            return content.removeprefix(mark).decode(encoding, errors), mark, encoding
    return content.decode(errors=errors), b"", "utf-8"


# Identify manifest files by their content.


def digest_of(file: SourceFile) -> bytes:
    """Return a digest of the content of a file."""
    return sha256(b"%d:%b" % (file.size_bytes, file.content)).digest()


def digest_of_tree(tree: SourceTree) -> bytes:
    """Return a digest of the names and contents of all files."""
    digest = sha256()
    for file in sorted(tree.files, key=lambda file: file.path):
        digest.update(sha256(file.path.encode("utf-8", "surrogateescape")).digest())
        digest.update(digest_of(file))
    return digest.digest()


# Describe when the manifests were read, and since when services are missing in them.
#
# A file that is missing for a moment looks like a removed service. This happens with ``git
# checkout``, editors and ``rsync``. So a removal counts only after some time, with reads that had
# no errors.

QUIET = timedelta(seconds=10)
"""A removal does not count until the manifests have been unchanged for this time."""

_LONG_AGO = datetime(1970, 1, 1, tzinfo=UTC)


@value_class
class ManifestReads:
    """What several reads of the manifests showed.

    The default is a single read, for a command that a person runs. A removal then counts at once.
    """

    last_at: datetime = _LONG_AGO
    """Time of the last read without errors."""
    changed_at: datetime = _LONG_AGO
    """Time of the last read that found changed files."""
    steady_since: datetime = _LONG_AGO
    """Since this time all reads had no errors, and the same rules on removal."""
    removed_at: Mapping[ReplicaId, datetime] = field(default_factory=dict)
    """When a replica was first missing. Only replicas that this process saw in the manifests."""
    busy: str = ""
    """The unfinished git operation that may still change the files. Empty if there is none."""

    def is_steady(self, settle: timedelta) -> bool:
        """Return whether the manifests have been unchanged for ``settle``, and git is not busy."""
        if self == SINGLE_READ:
            return True
        return not self.busy and self.last_at >= self.changed_at + settle

    def removed_since(self, replica: ReplicaId) -> datetime:
        """Return since when a replica has been missing in all reads."""
        return max(self.removed_at.get(replica, self.steady_since), self.steady_since)

    def counts_at(self, replica: ReplicaId, settle: timedelta) -> datetime:
        """Return the earliest time at which the removal of a replica counts."""
        return max(self.removed_since(replica) + settle, self.changed_at + QUIET)

    def is_settled(self, replica: ReplicaId, settle: timedelta) -> bool:
        """Return whether the removal of a replica counts."""
        if self == SINGLE_READ:
            return True
        return not self.busy and self.last_at >= self.counts_at(replica, settle)


SINGLE_READ = ManifestReads()
"""The manifests were read once, by a command that a person runs."""
