"""Find the commits that an action on a guest comes from."""

from collections.abc import Iterable

from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.guest import wording
from qlop.model.guest.guest import GuestKind
from qlop.model.history.commits import CommitActive
from qlop.model.history.records import Intended
from qlop.model.outcomes.changed_key import ChangedKey

NOT_CAUSED = (expect.HEALING, expect.ORDER)
"""Actions with one of these have another reason than the manifests."""
_MANY_CAUSES = frozenset({Verb.UPDATE_PACKAGES, Verb.MIGRATE, Verb.REBOOT, Verb.RESTART})
"""They are no sign of a commit. A reboot comes from the writes that it applies."""


def awaits(active: CommitActive, intended: Intended) -> bool:
    """Return whether a commit still waits for the guest of an action."""
    # A consequence, such as a file, may still need actions of a finished service.
    if intended.service in (active.finished or ()) and not active.consequences:
        return False
    subjects = (consequence.subject for consequence in active.consequences or ())
    return intended.service in active.awaited or intended.subject in subjects


def commits_of(intended: Intended, incomplete: Iterable[CommitActive]) -> tuple[CommitActive, ...]:
    """Return the commits with an option that an action writes, or else all that wait for it."""
    waiting = (active for active in incomplete if awaits(active, intended))
    if intended.verb is Verb.CONFIGURE:
        return tuple(active for active in waiting if _has_option(active, intended))
    if intended.verb in _MANY_CAUSES or any(key.is_in(intended) for key in NOT_CAUSED):
        return ()
    return tuple(waiting)


def _has_option(active: CommitActive, intended: Intended) -> bool:
    keys = (key for key in active.changes or () if intended.subject in key.guests)
    return any(writes(intended, key) for key in keys)


def writes(intended: Intended, change: ChangedKey) -> bool:
    """Return whether an action on a guest of a changed key writes that key."""
    if change.kind is GuestKind.VM and expect.CLOUD_INIT.is_in(intended):
        return True
    return wording.key_text(change.kind, change.field) in (expect.WRITTEN.get(intended) or "")
