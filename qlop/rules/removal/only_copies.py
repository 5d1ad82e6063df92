"""Name the disks whose data would be lost with a guest that is no longer in use."""

from qlop.model.observed.state import BackupContent, ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data import sources
from qlop.rules.ownership.lineage import was_used
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.removal.backup_check import is_in_backups


def warning(builder: PlanBuilder, guest: ObservedGuest) -> str:
    """Return the sentence before each advice to remove a guest, empty if nothing would be lost."""
    have = config_of(guest)
    mark = mark_of(guest)
    replica = (mark.service, mark.index)
    found = builder.ownership.generations.get(replica)
    want = builder.wanted.get(replica)
    if found is not None and not was_used(guest, found.lineage) and want is not None:
        return ""  # It is the copy of a cancelled replacement.
    saved = _saved(builder, guest)
    slots = []
    for slot, disk in sorted(have.disks.items()):
        holds_data = want.holds_data(slot) if want is not None else slot != "efidisk0"
        if disk.storage is None or disk.is_cdrom or not holds_data:
            continue
        if slot not in saved or not is_in_backups(guest.kind, disk):
            slots.append(slot)
    slots += sorted(sources.without(builder, guest, have).unused.values())
    return f"Guest {guest.vmid} has the ONLY COPY of {', '.join(slots)}. " if slots else ""


def _saved(builder: PlanBuilder, guest: ObservedGuest) -> set[str]:
    """Return the slots in the last backup of a guest. All of them if qlop can't read it."""
    builder.ask(Questions(archives=True))
    archives = builder.inputs.observed.archives
    have = config_of(guest)
    if archives is None:
        return set(have.disks)
    backups = [
        backup for backup in archives.everywhere(guest.vmid, guest.kind) if backup.is_usable
    ]
    if not backups:
        return set() if archives.is_whole else set(have.disks)
    content = content_of(builder, backups[-1].volume)
    if not isinstance(content, BackupContent):
        return set(have.disks)
    if content.config.hardware_id != have.hardware_id:
        return set()  # An earlier guest had the same VMID.
    saved = content.config.disks.keys() - content.left_out
    for slot in saved & have.disks.keys():
        then = content.config.disks[slot]
        now = have.disks[slot]
        # A move to another storage renames a volume, and keeps its data.
        if then.storage == now.storage and then.volume != now.volume:
            saved.remove(slot)
    return saved
