"""Return why a replacement can't begin or continue."""

from dataclasses import replace

from qlop.model.action.action import ReassignDisk
from qlop.model.desired.change_policy import REPLACE, ChangeMode
from qlop.model.desired.source_name import is_restored, source_name
from qlop.model.desired.state import BackupSource, CloneSource, DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import power
from qlop.rules.config import slot_check, unmount_steps
from qlop.rules.data.disk_data import DiskData
from qlop.rules.dead_node import moved_guest
from qlop.rules.existence import interrupted_creation
from qlop.rules.existence.missing_guest import RESTORES
from qlop.rules.ownership.marks import config_of, disks_to_move, mark_of
from qlop.rules.placement import find_template
from qlop.rules.preconditions import availability
from qlop.rules.replacement import disk_handover, replacement_reason, unsaved_disks
from qlop.rules.replacement.replacement_reason import ReplacementReason


def begin_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, reason: str
) -> Held | None:
    """Return why a replacement can't begin, and no approval is requested; None if it can."""
    # A person has confirmed the rebuild after a dead node, and the old disks stay.
    is_rebuilt = moved_guest.is_rebuilt(builder, guest)
    mode = want.change_policy.of(REPLACE, Impact.DATA_LOSS)
    is_unasked = mode in {ChangeMode.DO, ChangeMode.WINDOW} and not is_rebuilt
    if is_unasked and not mark_of(guest).build and not isinstance(want.source, BackupSource):
        return Held(
            reason=Hold.REPLACEMENT,
            message="The guest can't follow its template: its source is unknown, and it may have data.",
            remedy="Write changes: {fields: {replace: ask}}, and approve its replacement once."
            " Or remove follow.",
        )
    if want.vmid == guest.vmid:
        return Held(
            reason=Hold.REPLACEMENT,
            message="The guest has to be replaced, but its manifest has vmid:"
            f" {guest.vmid}. Two guests can't have the same VMID. Reason: {reason}.",
            remedy="Write a free VMID in the manifest, or remove vmid, so that qlop chooses one.",
        )
    # A person has confirmed a swap. It takes only existing volumes from the old guest.
    is_swap = isinstance(want.source, BackupSource) and want.source.replaces is not None
    is_ordered = is_swap or is_rebuilt
    stays_whole = is_ordered and not any(one.existing_volume for one in want.disks)
    if have.options.get("protection") == "1" and not stays_whole:
        return Held(
            reason=Hold.PROTECTED,
            message="The guest has to be replaced, but its protection flag is set."
            f" Reason: {reason}.",
            remedy="To have it replaced, set protection: false first.",
        )
    held = (
        _declared_backup_hold(want, have)
        or ha_hold(builder, guest)
        or _unused_hold(builder, want)
        or slot_hold(builder, want, guest)
        or _lost_hold(builder, want, guest)
        or unsaved_disks.hold(builder, want, guest)
    )
    if held is not None:
        return held
    is_halted = is_swap and guest.power is Power.PAUSED  # A resume may not help.
    if guest.power not in {Power.RUNNING, Power.STOPPED} and not is_halted:
        return Held(
            reason=Hold.POWER_UNKNOWN,
            message=f"The guest has to be replaced, but it is {guest.power.value}. Reason:"
            f" {reason}.",
            remedy=builder.start_remedy(guest, "Start it or shut it down."),
        )
    slots = replacement_reason.moved_disks(want, guest, have)
    return disks_hold(builder, guest, slots, reason) or _template_hold(
        builder, want, slots, reason
    )


def _declared_backup_hold(want: DesiredGuest, have: GuestConfig) -> Held | None:
    """Return the hold if the backup in a manifest can't become the guest that it describes."""
    if not isinstance(want.source, BackupSource) or want.source.replaces is not None:
        return None
    if want.kind is GuestKind.VM and have.mark and have.mark.build == source_name(want.source):
        return _blocked(
            "The guest has to be replaced, but its backup gives the same machine and bios again.",
            "Undo the change in the manifest. Or, if the system supports the change, allow it in"
            " changes.fields, such as machine: ask.",
        )
    slots = sorted(one.slot for one in want.disks if one.persistent and one.slot in have.disks)
    if not slots:
        return None
    return _blocked(
        "The guest has to be replaced, but a guest from source.backup has only the disks of the"
        f" backup. It can't get the persistent {', '.join(slots)}.",
        "Undo the change in the manifest. For a backup of this guest, then run"
        f" `qlop restore {want.name} --swap`, with --at TIME for an older one. For another backup,"
        " remove persistent: true instead.",
    )


def ha_hold(builder: PlanBuilder, guest: ObservedGuest) -> Held | None:
    """Return the hold of a guest that PVE HA would start again, else None.

    An ignored resource keeps its rules, so qlop can name them for the new guest.
    qlop sets its own resources to ``ignored`` itself (``gates.ha_manager``).
    """
    if not power.is_in_unmanaged_ha(builder, guest):
        return None
    return Held(
        reason=Hold.HA_MANAGED,
        message="The guest has to be replaced, but PVE HA controls its power.",
        remedy=f"Run `ha-manager set {power.ha_id(guest)} --state ignored` on a node. After the"
        " replacement, qlop shows the commands that add the new guest to HA.",
    )


def _unused_hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return the hold while the guest of a cancelled replacement could be taken for the new one."""
    for other in builder.ownership.predecessors.get(want.replica, ()):
        if not mark_of(other).next_build:
            return _blocked(
                f"The guest has to be replaced. First, guest {other.vmid} has to be marked as not"
                " in use.",
                f"No action needed, unless `qlop explain {other.vmid}` shows a problem.",
            )
    return None


def slot_hold(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Held | None:
    """Return the hold while the lists of the manifest do not fit the slots of the old guest."""
    held = slot_check.replacement_hold(builder, want, guest, config_of(guest))
    if held is None:
        return None
    message = "The replacement waits until the lists in the manifest fit the guest."
    if not mark_of(guest).next_build:  # The guest's own changes have the reason and the remedy.
        return _blocked(message)
    return replace(held, reason=Hold.REPLACEMENT, message=f"{message} {held.message}")


def _lost_hold(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Held | None:
    """Return the hold of a guest that has lost a disk, which its successor would get empty."""
    data = DiskData(builder, want)
    lost = [one.slot for one in want.disks if one.persistent and one.slot in data.lost(guest)]
    if not lost or isinstance(want.source, BackupSource):
        return None
    message = f"The guest has to be replaced, but {', '.join(lost)} had data and is gone."
    if not mark_of(guest).next_build:
        return _blocked(message)  # The hold of the disk has the remedies.
    empty = f"To go on without its data, add an empty {lost[0]} to guest {guest.vmid} in PVE."
    return _blocked(message, f"{data.way_back(guest, lost[0])} {empty}")


def unrecorded_restore_hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return the hold while a restore that the journal has lost may be creating the successor."""
    recorded = {action.intended.vmid for action in builder.inputs.history.inflight.values()}
    for vmid, task in sorted(builder.tasks.items()):
        if task.verb in RESTORES and task.user == builder.inputs.caller and vmid not in recorded:
            return Held(
                reason=Hold.TASK_RUNNING,
                message=f"Guest {vmid} is being restored. qlop has no record of this task, and"
                f" the task may be creating {want.name}.",
                remedy="Wait for the restore to finish.",
            )
    return None


def continue_hold(
    builder: PlanBuilder,
    name: GuestName,
    guest: ObservedGuest,
    successor: ObservedGuest,
) -> Held | None:
    """Return why a replacement can't continue with its successor now, None if it can."""
    who = f"Guest {successor.vmid} (the replacement for {guest.vmid})"
    if held := availability.new_clone_hold(builder, successor, who):
        return held
    if successor.template:
        return Held(reason=Hold.IS_TEMPLATE, message=f"{who} was converted to a template.")
    held = availability.why_unavailable(
        builder, name, successor
    ) or interrupted_creation.incomplete_hold(builder, successor)
    if held is not None:
        return replace(held, message=f"{who} has to wait. {held.message}")
    if successor.power is Power.RUNNING and is_restored(mark_of(guest).next_build):
        return _blocked(f"{who} was started before its turn.", "Shut it down.")
    if successor.power is Power.SUSPENDED:
        return Held(
            reason=Hold.LOCKED,
            message=f"{who} is hibernated.",
            remedy=builder.start_remedy(successor, "Start it in PVE, then shut it down."),
            is_stuck=True,
        )
    slots = disks_to_move(guest)
    if power.is_in_unmanaged_ha(builder, guest):
        return ha_hold(builder, guest)
    if not slots:
        return None
    return (
        slot_hold(builder, builder.inputs.desired.guests[name], guest)
        or _successor_hold(guest, successor, slots, who)
        or disks_hold(builder, guest, slots, f"the replacement by {successor.vmid} has begun")
    )


def manifest_changed_hold(
    guest: ObservedGuest, successor: ObservedGuest, why: ReplacementReason
) -> Held:
    """Return the hold of a replacement whose successor no longer matches the manifest."""
    return Held(
        reason=Hold.REPLACEMENT,
        message=f"Guest {successor.vmid} was created to replace {guest.vmid}, but the"
        f" manifest has changed since: {replacement_reason.changes_text(why, successor.kind)}.",
        remedy="Undo the later change in the manifest, and make it again when the"
        f" replacement has ended. Or destroy {successor.vmid} by hand if no disk was"
        f" moved to it. Disks: {_disks_text(guest, successor)}.",
    )


def missing_disk_hold(
    want: DesiredGuest, guest: ObservedGuest, predecessor: ObservedGuest
) -> Held | None:
    """Return the hold of a guest if a persistent disk is in neither guest, else None.

    PVE removes a disk from the old guest before it adds it to the new one. If this is interrupted,
    the volume exists with the VMID of the new guest, but no configuration has it.
    """
    moved_disks = mark_of(predecessor).moved_disks
    present = {*config_of(guest).disks, *config_of(predecessor).disks}
    wanted = {disk.slot for disk in want.disks}
    missing = [slot for slot in moved_disks if slot in wanted - present]
    if not missing:
        return None
    slots = ", ".join(missing)
    rest = ""
    if len(missing) < len(moved_disks):
        rest = f" Disks: {_disks_text(predecessor, guest)}."
    tool = "qm disk rescan" if guest.kind is GuestKind.VM else "pct rescan"
    return Held(
        reason=Hold.DATA_LOSS,
        message=f"{slots} should have been moved from guest {predecessor.vmid} to this"
        " one, but neither has it. The move was probably interrupted, and the"
        f" volume is still on its storage.{rest}",
        remedy=f"Run `{tool} --vmid {guest.vmid}` on {guest.node}: it lists the volume as"
        f" unused. Attach it as {slots}. qlop then continues. If the volume is gone, add an"
        f" empty {slots} to guest {guest.vmid} in PVE. Then see `qlop backups {want.name}`.",
    )


def half_moved_disk_hold(action: ReassignDisk, message: str) -> Held | None:
    """Return the hold of a disk that PVE has renamed, but not moved in the configuration.

    PVE renames the volume first, and then writes the configurations (``move_vm_disk`` in
    PVE/API2/Qemu.pm). Without quorum, only the second step fails.
    """
    if "does not exist" not in message:
        return None
    slot, old, successor = action.slot, action.vmid, action.successor
    tool = "qm disk rescan" if action.kind is GuestKind.VM else "pct rescan"
    return Held(
        reason=Hold.DATA_LOSS,
        message=f"{slot} of guest {old} could not be moved to {successor}: {message}."
        " PVE may have renamed the volume without updating the configuration.",
        remedy=f"Run `{tool} --vmid {successor}` on {action.node}: it lists the volume as"
        f" unused. Attach it to {successor} as {slot}, and remove {slot} from"
        f" {old}.",
    )


def _disks_text(guest: ObservedGuest, successor: ObservedGuest) -> str:
    """Return which guest has which of the persistent disks."""
    staying = disks_to_move(guest)
    moved = [slot for slot in mark_of(guest).moved_disks if slot in config_of(successor).disks]
    parts = []
    if staying:
        parts.append(f"{', '.join(staying)} is still in {guest.vmid}")
    if moved:
        parts.append(f"{', '.join(moved)} is in {successor.vmid}")
    return "; ".join(parts) or "no disk has to be moved"


def disks_hold(
    builder: PlanBuilder, guest: ObservedGuest, slots: tuple[str, ...], reason: str
) -> Held | None:
    """Return why PVE can't move these disks to another guest, None if it can."""
    for slot in slots:
        if obstacle := disk_handover.obstacle(builder, guest, slot):
            return _blocked(
                f"The guest has to be replaced, but {slot} can't be moved to the new one:"
                f" {obstacle.why}. Reason: {reason}.",
                f"{obstacle.remedy} To leave its data in the old guest, remove persistent: true.",
            )
    return None


def _template_hold(
    builder: PlanBuilder, want: DesiredGuest, slots: tuple[str, ...], reason: str
) -> Held | None:
    """Return the hold if the template has a disk in the slot of a persistent disk, else None."""
    if not isinstance(want.source, CloneSource) or not slots:
        return None
    means = want.source.means
    for template in builder.templates:
        if not means(template.vmid, template.name) or not isinstance(template.config, Known):
            continue
        used = sorted(find_template.slots(template) & set(slots))
        if used:
            return _blocked(
                f"The guest has to be replaced, but template {template.vmid} has its"
                f" own {used[0]}. Reason: {reason}.",
                "Remove that disk from the template, or give the persistent disk"
                " another slot first.",
            )
    return None


def _successor_hold(
    guest: ObservedGuest, successor: ObservedGuest, slots: tuple[str, ...], who: str
) -> Held | None:
    """Return why the successor can't get these disks, None if it can."""
    in_both = [slot for slot in slots if slot in config_of(successor).disks]
    if in_both:
        remedy = f"Detach it from {successor.vmid} if its data is not needed."
        if unmount_steps.may_be_mounted(successor.kind, config_of(successor), in_both[0]):
            remedy = f"Guest {successor.vmid} may use it. {unmount_steps.IF_MOUNTED}. {remedy}"
        return _blocked(f"{who} already has {in_both[0]}, and {guest.vmid} has one too.", remedy)
    if successor.node != guest.node:
        return _blocked(
            f"{who} is on node {successor.node}, but {', '.join(slots)} is on"
            f" {guest.node}. PVE moves disks only between guests on the same node.",
            f"Migrate {successor.vmid} to {guest.node}.",
        )
    if successor.power is not Power.STOPPED:
        return _blocked(
            f"{who} is {successor.power.value} before it has its disks.", "Shut it down."
        )
    return None


def _blocked(message: str, remedy: str = "") -> Held:
    return Held(reason=Hold.REPLACEMENT, message=message, remedy=remedy)
