"""Read the fields of a guest that qlop watches, and compare them with the manifest.

These are the fields that the manifest names, the sizes of its disks, and which slots are in use.
"""

from functools import cached_property
from hashlib import sha256

from qlop.model.desired.change_policy import POOL, ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import wording
from qlop.model.guest.device import ROUNDING_BYTES
from qlop.model.guest.manifest_keys import DEVICE_LISTS
from qlop.model.guest.option import base_of
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.guest.owner_mark import signed_description, strip_mark
from qlop.model.guest.value_record import checksum
from qlop.model.history.by_hand import SIZE
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import NOTES
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.model.units import format_size
from qlop.rules.config import allowed_changes, config_actions, config_diff, drives
from qlop.rules.ownership.marks import mark_of
from qlop.rules.reverts import fields

PRESENT = "+"
"""The stored value of a slot that is in use, and of a password."""
PUBLIC = frozenset({"sshkeys"})
"""The journal hides these values, but they are no secrets."""
HASHED = "#"
_LENGTH_MAX = 60
_STORAGE = f".{fields.STORAGE}"
OF_VOLUME = (SIZE, _STORAGE)


def stored(name: str, value: str) -> str:
    """Return a value as the journal keeps it. The checksum of a secret is too short to find it."""
    if value in {"", PRESENT}:
        return value
    if name in wording.SECRET:
        return HASHED + checksum(value)
    if name == NOTES or len(value) > _LENGTH_MAX or value.startswith(HASHED):
        return HASHED + sha256(value.encode(errors="replace")).hexdigest()[:10]
    return value


class Fields:
    """The watched fields of a guest with the configuration ``have``."""

    def __init__(self, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> None:
        want = drives.with_cloud_init_slot(want, have)
        self.want, self.guest, self.have = want, guest, have
        declared = fields.declared(want)
        if PASSWORD_OPTION in want.options:
            declared[PASSWORD_OPTION] = PRESENT if want.options[PASSWORD_OPTION] else ""
        declared |= fields.of_volumes(want)
        slots = (*(one.slot for one in want.disks), *(one.slot for one in want.nics))
        declared |= dict.fromkeys(slots, PRESENT)
        others = (
            *have.disks,
            *have.nics,
            *(key for key in have.options if base_of(key) in DEVICE_LISTS),
        )
        self.declared = dict.fromkeys(others, "") | declared
        """The value in the manifest. A slot that the manifest does not have is empty."""

    def is_slot(self, name: str) -> bool:
        """Return whether a field says that a disk or NIC exists."""
        base = base_of(name)
        return "." not in name and (base == "net" or base in DISK_BASES[self.want.kind])

    def is_listed(self, name: str) -> bool:
        """Return whether a field is a slot that is empty if the manifest does not name it."""
        return self.is_slot(name) or base_of(name) in DEVICE_LISTS

    def value(self, name: str) -> str:
        """Return the value that the guest has, or that is pending."""
        have, key = self.have, fields.key_of(name)
        if self.is_slot(name) or name == PASSWORD_OPTION:
            return PRESENT if key in have.disks or key in have.nics or key in have.options else ""
        if name.endswith(SIZE):
            size = have.disks[key].size_bytes if key in have.disks else None
            return format_size(size) if size else ""
        if name.endswith(_STORAGE):
            return (have.disks[key].storage if key in have.disks else None) or ""
        return fields.value_of(self.guest, have, name)

    def whole(self, name: str) -> str:
        """Return the value for people. For a slot, this is the text of its device."""
        if self.is_slot(name):
            return config_actions.value_of(self.want.kind, name, self.have)
        return self.value(name)

    def snapshot(self) -> dict[str, str]:
        """Return all values for the journal."""
        return {name: stored(name, self.value(name)) for name in sorted(self.declared)}

    def has(self, name: str, kept: str) -> bool:
        """Return whether a field has a value from the journal, or one that means the same."""
        if stored(name, self.value(name)) == kept:
            return True
        is_plain = not (self.is_slot(name) or name.endswith(OF_VOLUME) or name == PASSWORD_OPTION)
        if not is_plain or name == NOTES or kept.startswith(HASHED):
            return False
        return fields.has_value(self.guest, self.have, name, kept)

    def differs(self, name: str) -> bool:
        """Return whether the manifest has another value for a field than the guest."""
        key, wanted = fields.key_of(name), self.declared.get(name)
        if wanted is None or self.want.change_policy.of_field(name) is ChangeMode.IGNORE:
            return False
        if name == NOTES and self.want.change_policy.asks_by_hand:
            return False  # See ``edited_notes``.
        if self.is_slot(name):
            return self._slot_differs(name, wanted)
        if self.is_listed(name) and not wanted:
            return key in self._written
        if self.is_slot(key) and not self.value(key):
            return False  # The change of the slot says it all.
        if name.endswith(SIZE):
            size = self.have.disks[key].size_bytes
            sizes = (one.size_bytes or 0 for one in self.want.disks if one.slot == key)
            return size is not None and not 0 <= size - next(sizes) < ROUNDING_BYTES
        if name == NOTES:
            wanted = self.wanted_notes()
        if self.value(name) == wanted:
            return False
        if name in {POOL, NOTES, PASSWORD_OPTION} or name.endswith(_STORAGE):
            return True
        is_met = fields.has_value(self.guest, self.have, name, wanted)
        return not is_met and (key in self._written or bool(self._diff.holds))

    def wanted_notes(self) -> str:
        """Return the description of the manifest, as PVE would store it."""
        return strip_mark(signed_description(self.declared[NOTES], mark_of(self.guest)))

    def can_undo(self, name: str) -> bool:
        """Return whether a write would give a field its wanted value. qlop removes no disk."""
        mode = self.want.change_policy.of_field(name)
        if self.is_too_small(name):
            return mode is not ChangeMode.WARN
        is_written = name == POOL or fields.key_of(name) in self._written
        return is_written and not name.endswith(OF_VOLUME) and mode is not ChangeMode.WARN

    def is_too_small(self, name: str) -> bool:
        """Return whether a field is a size that qlop would raise, as after a rollback."""
        disk = self.have.disks.get(fields.key_of(name)) if name.endswith(SIZE) else None
        return disk is not None and any(
            one.slot == disk.slot and 0 < (disk.size_bytes or 0) < (one.size_bytes or 0)
            for one in self.want.disks
        )

    def _slot_differs(self, slot: str, wanted: str) -> bool:
        if self.value(slot) == wanted:
            return False
        disk = self.have.disks.get(slot)
        return slot in self._written or (not disk.is_cdrom if disk else base_of(slot) != "net")

    @cached_property
    def _diff(self) -> config_diff.ConfigDiff:
        want = allowed_changes.without_ignored(self.want, self.have)
        return config_diff.config_diff(want, self.guest, self.have)

    @cached_property
    def _written(self) -> set[str]:
        return {*self._diff.set, *self._diff.delete}
