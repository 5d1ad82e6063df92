"""Describe whether the daemon can write changes from PVE into the manifests, and whether it will."""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime, timedelta

from qlop.model.desired.own_branch import Kind, OwnBranch
from qlop.model.history.by_hand import HandChange, Watched
from qlop.model.ids import ActionId, GuestName
from qlop.model.value_class import value_class


@value_class
class Obstacle:
    """Why the last attempt to keep these changes has failed."""

    changes: tuple[HandChange, ...]
    why: str
    is_outage: bool = False
    """It may end without a person."""


@value_class
class LeftOut:
    """The change of a setting without a key, which no manifest can have. It stays only in PVE."""

    change: HandChange
    why: str
    at: datetime


@value_class
class Writing:
    """What the planner knows of the writer. The default is for commands."""

    refusal: str = "Only the daemon writes manifests."
    """Why nothing may be written, in sentences. Empty if the settings allow it."""
    wait: timedelta = timedelta()
    obstacles: Mapping[GuestName, Obstacle] = field(default_factory=dict)
    left_out: Mapping[GuestName, tuple[LeftOut, ...]] = field(default_factory=dict)
    was_rewritten: bool = False
    """A forced push has removed commits lately."""
    sent: Mapping[GuestName, datetime] = field(default_factory=dict)
    """The last commit for each guest has the changes that were open at this time."""
    branches: tuple[OwnBranch, ...] = ()

    def branch_of(self, guest: GuestName, kind: Kind) -> OwnBranch | None:
        """Return the branch in which changes of a guest wait for their merge."""
        for branch in self.branches:
            if branch.purpose.kind is kind and branch.purpose.subject == guest:
                return branch
        return None

    def obstacle_of(self, guest: Watched) -> Obstacle | None:
        """Return the obstacle of exactly the changes that a guest has now."""
        found = self.obstacles.get(guest.name)
        return found if found is not None and found.changes == guest.open else None


@value_class
class Keeping:
    """What happens to the changes by hand of one guest."""

    remedy: str = ""
    """The sentence with the command that keeps them."""
    version: str = ""
    """It identifies the open changes, and the values that the manifest has for them."""
    why_asked: str = ""
    """Why ``byHand: keep`` leaves them to a person, in sentences."""
    is_answered: bool = False
    """A person has chosen to undo them, or to decide later."""
    is_automatic: bool = False
    """Nobody is asked."""
    is_due: bool = False
    """The daemon writes them now. After a refusal it also tries again while the question is open."""
    own_reboot: ActionId | None = None
    """The request for a reboot that the person will probably make in PVE."""
    restless: tuple[str, ...] = ()
    """The fields that are changed again and again."""
    left_out: tuple[LeftOut, ...] = ()
    """The changes that qlop has lately left out of the manifest, and that the guest still has."""
