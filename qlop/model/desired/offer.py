"""Describe the edits of the manifests that a person can ask the daemon for."""

from collections.abc import Sequence
from hashlib import sha256
from typing import Protocol

from qlop.model.desired.patch import Patch, Wishes
from qlop.model.ids import GuestName, VmId
from qlop.model.value_class import value_class

WRITE_S = 300.0
"""How long a person waits for a commit. A push can lose a race, and is then made again."""
OUTDATED = "The guest or its manifest has changed since you saw the edit. Check the new edit."


def not_deleted(name: str) -> Patch:
    """Return the refusal to forget a guest that may exist."""
    return Patch(
        guest=name, problem=f"qlop does not report {name} as deleted, so its manifest stays."
    )


def version_of(patch: Patch) -> str:
    """Return a short text that identifies what an edit changes."""
    return sha256(patch.diff.encode(errors="surrogatepass")).hexdigest()[:32]


def as_seen(patch: Patch, seen: str) -> Patch:
    """Return the patch, or a problem if a person has confirmed another version."""
    if seen and patch.diff and seen != version_of(patch):
        return Patch(guest=patch.guest, problem=OUTDATED)
    return patch


@value_class
class Consent:
    """A person's permission for the daemon to write an edit."""

    by: str
    reason: str = ""
    seen: str = ""
    """The version of the edit that the person saw. No other edit is then written."""


@value_class
class Offer:
    """An edit that the daemon would write, or has written."""

    patch: Patch
    is_removal: bool = False
    """The guest was deleted, and the edit removes its manifest."""
    refusal: str = ""
    """Why the daemon may not write, empty if it may."""


class Edits(Protocol):
    """The edits of the manifests that a person can ask the daemon for.

    Without ``consent`` nothing is written. No caller supplies their text.
    """

    @property
    def refusal(self) -> str:
        """Return why the daemon may not write, empty if it may."""

    async def choose(self, names: Sequence[str]) -> Sequence[GuestName]:
        """Read these guests again, and return their names. No names mean all changed guests.

        Raises:
            CommandError: if a name means no guest that can be kept.
        """

    async def keep(self, name: GuestName, wishes: Wishes, consent: Consent | None) -> Offer:
        """Keep what people have done to a managed guest."""

    async def forget(self, name: GuestName, consent: Consent | None) -> Offer:
        """Remove the manifest of a deleted guest. Any other guest is refused."""

    async def add(self, vmid: VmId, wishes: Wishes, consent: Consent | None) -> Offer:
        """Give an unmanaged guest a manifest."""
