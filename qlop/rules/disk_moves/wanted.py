"""Find the disks that are on another storage than their manifest says."""

from collections.abc import Iterable
from dataclasses import replace

from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.guest.value_record import checksum
from qlop.model.ids import StorageId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.units import MIB
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.disk_moves.limits import Limits
from qlop.rules.ownership.marks import is_pending
from qlop.rules.ownership.ownership import needs_hardware_id
from qlop.rules.reverts.fields import STORAGE

_LATER = ("efidisk", "mp")
"""The first move names the request, so it should be that of a main disk."""
FIRMWARE = ("efidisk", "tpmstate")
_FIRMWARE_BYTES = 4 * MIB
"""The size of a TPM state, and more than an EFI disk has. Their entries may state no size."""


@value_class
class Move:
    """A disk that should be on ``target``."""

    disk: Disk
    target: StorageId
    declared_bytes: int | None = None
    format: str = "raw"
    """The format of the copy."""
    is_too_old: bool = False
    """The VM would not start with qcow2 on the target."""
    is_protected: bool = False
    """PVE refuses the move while the guest has the option ``protection``."""
    needs_stop: bool = False
    """PVE moves the disk only while its guest is off."""
    why_off: str = ""
    """The reason, unless this kind of disk always needs a stop."""
    unread: str = ""
    """A fact on which these answers depend, and which is unknown."""

    @property
    def slot(self) -> str:
        """Return the slot of the disk."""
        return self.disk.slot

    @property
    def field(self) -> str:
        """Return the field that the move changes."""
        return f"{self.slot}.{STORAGE}"

    @property
    def size_bytes(self) -> int:
        """Return the full size of the disk, 0 if it is unknown or has no limit."""
        if self.slot.startswith(FIRMWARE):
            return max(self.disk.size_bytes or 0, _FIRMWARE_BYTES)
        return self.disk.size_bytes or 0

    @property
    def grows_to(self) -> int | None:
        """Return the size that the disk gets after its move, None if it keeps its size."""
        return self.declared_bytes if (self.declared_bytes or 0) > self.size_bytes else None

    @property
    def basis(self) -> str:
        """Return the checksum of the settings on which a refusal of PVE may depend."""
        settings = (f"{name}={value}" for name, value in sorted(self.disk.properties.items()))
        return checksum(",".join((self.format, *settings)))


def moves_of(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> list[Move]:
    """Return the moves that a guest needs."""
    moves = [
        Move(disk=current, target=disk.storage, declared_bytes=disk.size_bytes)
        for disk in want.disks
        if disk.storage is not None and disk.volume is None
        if (current := have.disks.get(disk.slot)) is not None
        if current.storage not in {None, disk.storage} and not current.is_cdrom
    ]
    if not moves or needs_hardware_id(have) or is_pending(have):
        return []
    if want.replica not in builder.ownership.owned:
        return []  # This is only the preview of an adoption.
    formats = {disk.slot: disk.format for disk in want.disks}
    return in_order(
        _with_limits(builder, guest, move, formats[move.slot])
        for move in moves
        if _is_enforced(want, move) and not _was_moved_by_hand(builder, guest, move)
    )


def in_order(moves: Iterable[Move]) -> list[Move]:
    """Return the moves in their order. Those with a stop come last, which keeps it short."""
    return sorted(
        moves,
        key=lambda move: (
            move.needs_stop,
            move.slot.startswith("tpmstate"),
            move.slot.startswith(_LATER),
            move.slot,
        ),
    )


def _with_limits(
    builder: PlanBuilder, guest: ObservedGuest, move: Move, declared_format: str | None
) -> Move:
    storages = builder.inputs.observed.storages
    limits = Limits(builder, guest)
    assert move.disk.storage is not None, "only volumes move"
    source = storages.get((move.disk.storage, guest.node))
    target = storages.get((move.target, guest.node))
    if source is None or target is None:
        return move  # An obstacle names the storage.
    new_format = limits.format_on(target, move.slot, declared_format)
    is_always_off = guest.kind is GuestKind.CONTAINER or move.slot.startswith("tpmstate")
    why_off = "" if is_always_off else limits.why_off(move.disk, source, target, new_format)
    return replace(
        move,
        format=new_format,
        is_too_old=limits.is_too_old_for(target),
        is_protected=limits.is_protected(),
        needs_stop=is_always_off or bool(why_off),
        why_off=why_off,
        unread=limits.unread,
    )


def without_storages(want: DesiredGuest, moves: Iterable[Move]) -> DesiredGuest:
    """Return the guest for the rules that write its other settings. A disk grows after its move."""
    slots = {move.slot for move in moves}
    if not slots:
        return want
    disks = (
        replace(disk, storage=None, size_bytes=None) if disk.slot in slots else disk
        for disk in want.disks
    )
    return replace(want, disks=tuple(disks))


def _is_enforced(want: DesiredGuest, move: Move) -> bool:
    modes = want.change_policy.fields
    mode = modes.get(move.field) or modes.get(move.slot)
    return mode not in {ChangeMode.WARN, ChangeMode.IGNORE}


def _was_moved_by_hand(builder: PlanBuilder, guest: ObservedGuest, move: Move) -> bool:
    """Return whether the move would undo that of a person, which qlop keeps."""
    watched = builder.watched.get(guest.vmid)
    changes = watched.open if watched is not None else ()
    return any(
        change.field == move.field and change.is_certain and change.before == move.target
        for change in changes
    )
