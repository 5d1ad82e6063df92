"""Describe manifest files and their directory."""

import codecs
from collections.abc import Mapping
from dataclasses import dataclass

from qlop.model.desired.commit import Commit
from qlop.model.finding import Finding

PROVISION_FOLDER = "provision/"
"""The folder of playbooks, scripts and their files, among the manifests."""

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

    def with_files(self, texts: Mapping[str, str]) -> "SourceTree":
        """Return the tree with more files, whose paths are the keys of ``texts``."""
        files = (
            SourceFile(path=path, content=text.encode(), size_bytes=len(text.encode()))
            for path, text in texts.items()
        )
        return SourceTree(root=self.root, files=(*self.files, *files), findings=self.findings)


def has_yaml_ending(path: str) -> bool:
    """Return whether a name ends with ``.yaml`` or ``.yml``, in any letter case."""
    return path.lower().endswith((".yaml", ".yml"))


def encoding_of(content: bytes) -> str:
    """Return the encoding of a text file: that of its byte order mark, else UTF-8."""
    if content.startswith((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE)):
        return "utf-32"
    is_utf_16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return "utf-16" if is_utf_16 else "utf-8-sig"
