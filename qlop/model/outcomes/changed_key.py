"""Describe a changed key of the manifests, as far as it does not depend on the progress of qlop."""

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import GuestName
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.value_class import value_class

GUEST = "guest"
"""The key of a guest that is added or removed as a whole."""
GROW_KEY = "growFilesystems"
PATH, FILE_SYSTEM = "path", "filesystem"
"""The keys of a disk that qlop mounts in a VM."""
VM_SSH_KEYS = "cloudInit.sshKeys"
FILES = "files"
SNAPSHOTS = "snapshots"


@value_class
class Leftover:
    """An old value that a guest keeps beside the new one."""

    reason: str
    remedy: str


@value_class
class Caution:
    """A harm that a value can do when it arrives, and the way back."""

    reason: str
    remedy: str


@value_class
class ChangedKey:
    """A key that has changed in the same way for some guests.

    The journal stores it, so it has no value. ``NAME`` in ``remedy`` is each of the guests.
    """

    guests: tuple[GuestName, ...]
    kind: GuestKind
    key: str
    field: str
    """The name in PVE, as in ``changes.fields``. For a key that PVE does not have, the key itself."""
    reach: TakesEffect = TakesEffect.NOW
    """The outcome after qlop has done all that it can. ``WAITS_FOR_PERSON``: it will ask later."""
    reason: str = ""
    remedy: str = ""
    """With ``NOW``, it is a step that only a person can take, such as growing a file system."""
    is_open: bool = False
    """The guest lacked the value, and the plan had no action for it. So a hold may be about it."""
    leftover: Leftover | None = None
    """With ``WAITS_FOR_BOOT``: the part of the change that applies only to a new guest."""
    step: Leftover | None = None
    """With ``WAITS_FOR_BOOT``: what a person still has to check or change after the boot."""
    caution: Caution | None = None
    """It is told whatever the key waits for, and also after the key has arrived."""

    @property
    def needs_growth(self) -> bool:
        """Return whether the key takes effect only when the file systems of a VM are ready."""
        if self.kind is not GuestKind.VM:
            return False
        is_about_size = self.field == GROW_KEY or self.field.endswith(".size")
        return self.field.endswith(f".{PATH}") or (is_about_size and not self.remedy)
