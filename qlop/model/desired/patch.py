"""Describe the edit of a manifest that keeps the changes which people have made to a guest."""

from collections.abc import Mapping
from dataclasses import field, replace

from qlop.model.desired.own_branch import Written, commit_in, next_step_after
from qlop.model.value_class import value_class


@value_class
class Wishes:
    """What a person asks for, beyond the changes that are known to be made by hand."""

    undone: bool = False
    everything: bool = False
    """Also the differences that may come from a commit."""
    all_replicas: bool = False
    notes: bool = False
    """Also the notes, which often contain passwords. Only the option ``--notes`` asks for them."""


@value_class
class Patch:
    """The new content of one file. With a ``problem``, the file must stay as it is."""

    guest: str
    file: str = ""
    """The path below the directory of the manifests."""
    content: bytes = field(default=b"", repr=False)
    diff: str = ""
    """In the format of git, empty if nothing changes."""
    summary: str = ""
    problem: str = ""
    lines: tuple[str, ...] = ()
    """The keys below ``spec`` that a person can write in spite of the problem."""
    notes: tuple[str, ...] = ()
    """What was left out and why, and what else is possible."""
    effects: tuple[str, ...] = ()
    """What happens in PVE when a person confirms."""
    is_complete: bool = True
    """False if a change that was, or may have been, made by hand is left out."""
    left_out: Mapping[str, str] = field(default_factory=dict)
    """The reason for each of these fields."""
    inheritance: tuple[str, ...] = ()
    """A sentence for each key that the service no longer inherits, or inherits again."""
    around: str = ""
    """The keys that keep edited jobs, moves and deleted snapshots, with their values."""
    commit: str | None = None
    """If the daemon has stored the edit: its commit, or an empty text without git."""
    next_step: str = ""
    """If that commit waits in a branch: what a person has to do."""
    is_refused: bool = False
    """The problem is that the daemon may not write. A person can make the edit."""

    def as_written(self, written: Written) -> Patch:
        """Return the patch with the result of the writer."""
        return replace(self, commit=commit_in(written), next_step=next_step_after(written))
