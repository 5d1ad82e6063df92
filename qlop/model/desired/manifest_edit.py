"""Describe what the daemon writes into the manifests, and why it sometimes can't."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import field

from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.own_branch import Purpose
from qlop.model.value_class import value_class


@value_class
class ManifestEdit:
    """One commit, which changes one file. Its texts may come from PVE."""

    file: str
    """The path below the directory of the manifests."""
    content: bytes | None = field(repr=False)
    """None deletes the file."""
    author: str
    subject: str
    body: str = ""
    purpose: Purpose | None = None
    """With it, the commit gets a branch of its own if the server protects the manifests."""


Editor = Callable[[SourceTree], Awaitable[ManifestEdit | None]]
"""Returns the edit of the newest manifests, None if they must stay as they are."""
BulkEditor = Callable[[SourceTree], Awaitable[Sequence[ManifestEdit]]]
"""Returns the edits of several files. The daemon makes these only when a person asks."""


class WriteError(Exception):
    """The manifests can't be written. The message says why, and ``hint`` what a person can do."""

    def __init__(self, message: str, hint: str = "", *, is_refusal: bool) -> None:
        """A refusal lasts until a person acts, unlike an outage of the git server."""
        super().__init__(message)
        self.hint, self.is_refusal = hint, is_refusal
