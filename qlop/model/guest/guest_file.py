"""Describe configuration files in guests, and find out which of them qlop manages.

qlop manages a file if it manages the guest, and the mark in the first line names this path. So a
copy at another path does not count. The mark does not name the guest: guests can be renamed and
restored.
"""

import re
from dataclasses import dataclass
from hashlib import sha256

from qlop.model.ids import GuestName, NodeName, VmId
from qlop.model.subject import Subject, SubjectKind

NEW_FILE = "{file}"
"""The placeholder for the new file in the command that checks it."""

_MARK = re.compile(rb"[^\n]*\[qlop/v1 (?P<path>/[!-~]+) [0-9a-f]{8}\]\r?\n")


@dataclass(frozen=True, slots=True, kw_only=True)
class DesiredFile:
    """A file in the manifest of a service. ``comment`` begins a comment in this kind of file."""

    path: str
    content: str
    mode: str = "0644"
    comment: str = "#"
    check: tuple[str, ...] = ()
    reload: str = ""


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class FileLocation:
    """A path in a VM."""

    vmid: VmId
    node: NodeName
    path: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ObservedFile:
    """A file in a guest, without its content: people may have written secrets into it."""

    digest: str
    marked_path: str
    """The path in the mark, empty if the file has no mark."""


def file_subject(guest: GuestName, path: str) -> Subject:
    """Return the subject of a file: ``file/web-1/etc/app.conf``."""
    return Subject(SubjectKind.FILE, f"{guest}{path}")


def with_mark(want: DesiredFile) -> bytes:
    """Return the data to write. The fingerprint includes the mode, which PVE can't read."""
    fingerprint = sha256(f"{want.mode}\n{want.content}".encode()).hexdigest()[:8]
    mark = f"[qlop/v1 {want.path} {fingerprint}]"
    header = f"{want.comment} Managed by qlop. Changes are overwritten. {mark}"
    return f"{header}\n{want.content}".encode()


def observed_file(data: bytes) -> ObservedFile:
    """Return the digest and the mark of a file with this data."""
    mark = _MARK.match(data)
    return ObservedFile(
        digest=sha256(data).hexdigest(), marked_path=mark["path"].decode() if mark else ""
    )


def is_ours(found: ObservedFile, path: str) -> bool:
    """Return whether qlop manages the file at ``path`` of a managed guest."""
    return found.marked_path == path
