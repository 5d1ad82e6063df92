"""Describe manifest files and their directory."""

from dataclasses import dataclass

from qlop.model.desired.commit import Commit
from qlop.model.finding import Finding

MAX_FILE_BYTES = 1024**2
"""Larger files are refused without parsing. People don't write such manifests."""

MAX_FILES = 50_000
"""No cluster needs more files. If there are more, the directory is probably a wrong one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceFile:
    """A file with its content. ``path`` is relative to the root, with ``/``.

    ``size_bytes`` is the size of the whole file. If it is above ``MAX_FILE_BYTES``, ``content``
    may be incomplete or empty.
    """

    path: str
    content: bytes
    size_bytes: int


@dataclass(frozen=True, slots=True, kw_only=True)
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
