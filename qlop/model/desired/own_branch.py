"""Describe the branches on which qlop's commits wait, if the server protects the manifests."""

from enum import Enum

from qlop.model.value_class import value_class


class Kind(Enum):
    """What a commit does. The branches on the server have these words."""

    KEEP = "keep"
    """It keeps the open changes of a guest."""
    AROUND = "keep-around"
    """It keeps an edited job, a move, or the deletion of a snapshot."""
    ADD = "add"
    """It adds the manifest of the guest with a VMID."""
    REMOVE = "remove"
    OTHER = "edit"
    """Nothing in PVE makes it needless."""


@value_class
class Purpose:
    """Why qlop makes a commit. A standby reads this from the commit."""

    topic: str
    """The last part of the name of its branch, usually a service."""
    kind: Kind = Kind.OTHER
    subject: str = ""
    """The name of the guest, or the VMID of a new one."""
    version: str = ""
    """For ``KEEP``: it identifies the changes."""
    has_around: bool = False
    """For ``KEEP``: a person has also kept a job, a move or a deleted snapshot."""

    @property
    def keeps_around(self) -> bool:
        """Return whether the commit has more than the changes of the guest itself."""
        return self.has_around or self.kind is Kind.AROUND

    def may_replace(self, earlier: Purpose) -> bool:
        """Return whether a commit supersedes an earlier one, so that nobody loses an edit."""
        is_lost = earlier.kind is Kind.OTHER and self.kind is not Kind.OTHER
        return self.subject == earlier.subject and not is_lost


@value_class
class OwnBranch:
    """A branch with a commit of qlop, which a person has to merge."""

    name: str
    commit: str
    purpose: Purpose
    link: str = ""
    """Where the server lets a person open or see the pull request."""
    is_behind: bool = False
    """Its files were changed on the protected branch, so the merge may have a conflict."""
    is_shared: bool = False
    """A person has committed to it, so qlop neither updates nor deletes it."""
    is_deleted: bool = False
    """A person has deleted it."""

    def has(self, version: str) -> bool:
        """Return whether these changes need no new commit."""
        return self.purpose.version == version and (self.is_deleted or not self.is_behind)

    @property
    def merge_text(self) -> str:
        """Return how to merge it, as a clause. No punctuation touches the link."""
        if self.link:
            return f"open {self.link} and merge the branch {self.name}"
        return f"merge the branch {self.name} with a pull request"

    @property
    def next_step(self) -> str:
        """Return what is left to do, in sentences."""
        text = f"The edit is not in force yet: {self.merge_text}."
        if self.purpose.kind is Kind.ADD:
            return f"{text} Then press Adopt again, or run `qlop adopt {self.purpose.subject}`."
        return text


Written = str | OwnBranch | None
"""The commit with an edit, an empty text without git, or its branch. None if nothing changes."""


def commit_in(written: Written) -> str | None:
    """Return the commit, on whichever branch it is."""
    return written.commit if isinstance(written, OwnBranch) else written


def next_step_after(written: Written) -> str:
    """Return what a person still has to do, empty if nothing."""
    return written.next_step if isinstance(written, OwnBranch) else ""
