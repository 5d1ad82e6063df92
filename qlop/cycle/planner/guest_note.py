"""Write the note that the status shows beside a guest without an action."""

from qlop.model.desired.state import BackupSource, CloneSource, DesiredGuest, ExistingSource
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.guest_run import RunPlace
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.outcomes import detach
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import (
    snippets,
)
from qlop.rules.config import (
    cloud_init_drive,
    password,
    unmount_steps,
)
from qlop.rules.creation import first_boot
from qlop.rules.data.snapshot_support import pausing_disk
from qlop.rules.outcomes import disks, inside
from qlop.rules.ownership.marks import config_of
from qlop.rules.placement import find_template
from qlop.rules.reverts import kept_values
from qlop.rules.rollback import (
    rollback_snapshot,
)


def note(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> str:
    """Return a note about undeclared disks, detached volumes and snapshots; empty if none."""
    notes = []
    if undeclared := _undeclared_slots(builder, want, have):
        notes.append(_undeclared_text(builder, want, guest, undeclared))
    if have.unused:
        notes.append(f"detached volumes: {', '.join(sorted(have.unused.values()))}")
    notes.append(rollback_snapshot.note(builder, want, guest, have))
    if want.snapshots.schedule and (disk := pausing_disk(guest, builder.inputs.observed)):
        notes.append(f"each scheduled snapshot can pause the VM for minutes, because {disk}")
    notes.append(snippets.note(builder, want, guest, have))
    notes.append(first_boot.note(guest))
    notes.append(cloud_init_drive.note(want, have))
    notes.append(inside.note(want, have))
    notes.append(disks.note(want, have, builder.templates))
    notes.append(password.note(want, have))
    declared = builder.wanted.get(want.replica, want)
    notes += kept_values.notes(declared, guest, have)
    return "; ".join(text for text in notes if text)


def _undeclared_slots(builder: PlanBuilder, want: DesiredGuest, have: GuestConfig) -> list[str]:
    """Return the slots of the disks that are neither in the manifest nor from the guest's source."""
    existing = {slot for slot, disk in have.disks.items() if not disk.is_cdrom}
    declared = {disk.slot for disk in want.disks}
    return sorted(existing - declared - _slots_of_source(builder, want, have))


def _slots_of_source(
    builder: PlanBuilder, want: DesiredGuest, have: GuestConfig
) -> frozenset[str]:
    """Return the slots of the disks that a guest got from its source.

    The manifest does not have to name these disks.
    """
    all_slots = frozenset(have.disks)
    if isinstance(want.source, CloneSource):
        for template in builder.templates:
            is_source = want.source.means(template.vmid, template.name)
            if is_source and isinstance(template.config, Known):
                return find_template.slots(template)
        return all_slots  # The template is gone or unreadable, and each disk may be from it.
    if isinstance(want.source, ExistingSource):
        # The manifest of an adopted guest names all its disks, or none.
        names_disks = any(not disk.volume for disk in want.disks)
        return frozenset() if names_disks else all_slots
    if isinstance(want.source, BackupSource):
        return all_slots
    return frozenset()


def _undeclared_text(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, slots: list[str]
) -> str:
    text = f"disks that are not in the manifest: {', '.join(slots)}"
    detachable = [slot for slot in slots if slot != "rootfs"]
    if not detachable:
        return text
    if guest.kind is GuestKind.CONTAINER:
        is_protected = detach.is_protected(config_of(guest))
        steps = detach.of_mount_points(guest, detachable, is_protected=is_protected)
    else:
        steps = f"run on {guest.node}: `qm set {guest.vmid} --delete {','.join(detachable)}`"
    if first := _unmount_text(builder, want, guest, slots):
        return f"{text}; to detach: {first}. Then {steps}"
    return f"{text}; to detach, {steps}"


def _unmount_text(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, slots: list[str]
) -> str:
    """Return the steps in the VM before these disks are detached, empty if it needs none."""
    have = config_of(guest)
    mountable = [slot for slot in slots if unmount_steps.may_be_mounted(guest.kind, have, slot)]
    if not mountable:
        return ""
    if guest.power is Power.RUNNING:
        place = RunPlace(name=want.name, vmid=guest.vmid, kind=guest.kind, node=guest.node)
        builder.ask(Questions(mounts=frozenset({place})))
    found = builder.inputs.observed.mounts.get(guest.vmid)
    if not isinstance(found, Known):
        return unmount_steps.IF_MOUNTED
    folders = [found.value.folders_of(slot, have.disks) for slot in mountable]
    if not all(folders):  # A disk that is not mounted may still have its line.
        return unmount_steps.IF_MOUNTED
    return unmount_steps.at({path for paths in folders for path in paths})
