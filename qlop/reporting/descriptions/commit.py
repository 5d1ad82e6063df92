"""Name a commit or a revision in one line, and say how to undo a commit."""

from qlop.model.desired.commit import SHORT_ID_LENGTH, Commit
from qlop.model.history.commits import CommitActive
from qlop.model.messages.text import names_text
from qlop.model.outcomes.changed_key import GUEST
from qlop.model.status.status import Status

SUBJECT_LENGTH_MAX = 72
"""The usual maximum length of the first line of a commit message."""


def commit_text(commit: Commit) -> str:
    """Return the id, author and subject of a commit."""
    subject = commit.subject
    if len(subject) > SUBJECT_LENGTH_MAX:
        subject = f"{subject[: SUBJECT_LENGTH_MAX - 1]}…"
    return f"commit {commit.short_id} by {commit.author}: {subject}"


def short_revision(status: Status) -> str:
    """Return the first digits of the active revision, or ``none``."""
    return status.revision[:12] if status.revision else "none"


def undo_text(active: CommitActive, last: Commit, status: Status | None) -> str:
    """Return the revert of all that came into force until ``last``, unless it may remove a guest."""
    is_compared = active.earlier is not None or not active.services
    if not active.follows or not is_compared or status is None:
        return ""
    whole = {name for key in active.changes or () if key.key == GUEST for name in key.guests}
    declared = {guest.name for guest in status.subjects if not guest.orphan}
    if added := sorted(whole & declared):
        return f"To undo a change, edit the manifests. A revert would remove {names_text(added)}."
    # After `git pull`, the first parent of a merge is the new side, so -m 1 would undo the old one.
    commits = f"{active.follows[:SHORT_ID_LENGTH]}..{last.short_id}"
    return f"To undo these changes: `git revert --no-merges {commits}`"
