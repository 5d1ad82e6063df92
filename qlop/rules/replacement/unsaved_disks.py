"""Ask what a swap does with the data disks that its backup lacks: move them, or leave them empty."""

from collections.abc import Mapping

from qlop.model.desired.source_name import source_name
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.system_disk import system_disk
from qlop.model.orders.orders import Restore
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.disk_data import DiskData
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.replacement import disk_handover, returning_disks
from qlop.rules.replacement.disk_handover import Obstacle

Unsaved = Mapping[str, Obstacle | None]
"""The slots of the disks, each with the reason why it can't move. None if it can."""


def find(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, volume: str) -> Unsaved:
    """Return the data disks of a guest that are not in the backup ``volume``."""
    have = config_of(guest)
    successor = builder.ownership.successors.get(want.replica)
    moved = returning_disks.slots(guest, successor) if successor is not None else ()
    unsaved: dict[str, Obstacle | None] = {}
    for slot in DiskData(builder, want).unsaved(guest, volume):
        if slot in moved:
            unsaved[slot] = None
        elif slot not in have.disks:
            unsaved[slot] = Obstacle(f"guest {guest.vmid} no longer has it")
        elif slot == system_disk(guest.kind, have):
            unsaved[slot] = Obstacle("a restored guest boots from the disk in its backup")
        else:
            unsaved[slot] = disk_handover.obstacle(builder, guest, slot)
    return unsaved


def question(name: str, unsaved: Unsaved, order: Restore) -> Held | None:
    """Return the question if the order has no answer that works for each disk, else None."""
    kept = order.kept or ()
    emptied = order.emptied or ()
    movable = [slot for slot, obstacle in unsaved.items() if obstacle is None]
    if unsaved.keys() <= {*emptied, *set(kept).intersection(movable)}:
        return None
    sentences = [f"The backup of {name} lacks {', '.join(unsaved)}."]
    remedies = []
    for slot, obstacle in unsaved.items():
        if obstacle is not None:
            sentences.append(f"{slot} can't move to the restored guest: {obstacle.why}.")
            remedies.append(obstacle.remedy)
    options = _options(name, unsaved, movable)
    if first := " ".join(dict.fromkeys(filter(None, remedies))):
        options += f" You can also make the move possible first. {first}"
    return Held(reason=Hold.REPLACEMENT, message=" ".join(sentences), remedy=options)


def _options(name: str, unsaved: Unsaved, movable: list[str]) -> str:
    empty = f"To start without the data of {', '.join(unsaved)}, add `--from-backup {name}`."
    if not movable:
        return empty
    move = f"To move {', '.join(movable)} to the restored guest"
    flags = f"--keep-disks {name}"
    if others := [slot for slot in unsaved if slot not in movable]:
        move += f", and start without the data of {', '.join(others)}"
        flags += f" --from-backup {name}"
    return f"{move}, add `{flags}`. {empty}"


def hold(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Held | None:
    """Return the question of an ordered swap. The disks may have changed since the order."""
    order = builder.orders.restores.get(want.replica)
    if not isinstance(order, Restore) or not isinstance(want.source, BackupSource):
        return None
    if order.lost_with is not None:
        return None  # The plan for the dead node has asked.
    if order.emptied is None and mark_of(guest).next_build == source_name(want.source):
        return None  # An older qlop has begun this swap.
    held = question(want.name, find(builder, want, guest, order.volume), order)
    if held is None:
        return None
    again = f"Repeat `qlop restore {want.name} --swap`."
    return Held(reason=held.reason, message=held.message, remedy=f"{again} {held.remedy}")
