"""Mount and grow the file systems of a VM whose disks have other paths or sizes than at its last run.

``file-systems/GUEST`` has the verdict, so a failure holds nothing else of the guest. The record is
on the disk of the guest, so a restore from before the growth leads to a new one.
"""

from dataclasses import replace
from datetime import timedelta
from hashlib import sha256

from qlop.features.software.plan import missing_mounts, refused_growth, unreachable
from qlop.features.software.plan.mounts import mounts_of
from qlop.features.software.plan.run_steps import RunGuest, run_guest, run_step
from qlop.model.action.action import GrowFileSystems
from qlop.model.action.action_id import action_id
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import agent_limits
from qlop.model.guest.guest_run import GuestRun, RunKind, RunState
from qlop.model.guest.impact import Impact
from qlop.model.messages.text import sentence
from qlop.model.observed import file_systems
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Unknown
from qlop.model.units import GIB
from qlop.model.verdict import Converged, Held, Hold, Verdict
from qlop.rules.builder import thin_disks
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import allowed_changes
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions.idle import idle_guest

TIMEOUT = timedelta(minutes=10)
"""A guest is not healed during a run."""

_INODE_SHARE = 1 / 64
"""After a growth, ext4 fills the new inode tables with zeros: 256 bytes for each 16 KiB."""
_WAY_OUT = "To leave this VM to people, write growFilesystems: false."
_WITHOUT_PATH = "To leave a disk to people, remove its path from the manifest."

BEFORE_PROVISION = Held(
    reason=Hold.DEPENDENCY,
    message="The playbooks or the script wait until the disks of the VM are mounted.",
    remedy="No action needed, unless `qlop status` shows a problem with its file systems.",
)
_BEFORE_FILE = replace(BEFORE_PROVISION, message="The file waits until its disk is mounted.")
_LATER = Held(
    reason=Hold.TASK_RUNNING,
    message="The guest is booting or busy, so qlop has not checked its file systems yet.",
    remedy="No action needed.",
)


def disks_of(target: RunGuest) -> tuple[tuple[str, int, str], ...]:
    """Return the disks whose file systems qlop grows, with the sizes that they have now."""
    if not target.service.grows_file_systems or target.want.change_policy.forbids_hot:
        return ()
    have = config_of(target.guest)
    sized = (have.disks.get(disk.slot) for disk in target.want.disks if disk.size_bytes)
    return tuple(
        (disk.slot, disk.size_bytes, disk.properties.get("serial", ""))
        for disk in sorted(filter(None, sized), key=lambda disk: disk.slot)
        if disk.size_bytes and file_systems.obstacle(have, disk.slot) is None
    )


def plan_growth(builder: PlanBuilder, target: RunGuest) -> Verdict | None:
    """Add the run if it is due. Return the verdict, or None if it is that of the guest."""
    if target.unread:
        return _unread_hold(builder, target)
    if target.is_busy:
        builder.replan_at(builder.inputs.now)
        return _LATER

    step, last = _step(builder, target), _last_run(builder, target)
    if last is not None:
        missing_mounts.end_outdated_answers(builder, target, step)
        if _has_mounted(last) or last.failed_mounts:
            missing_mounts.remember(
                builder, target, () if _has_mounted(last) else last.failed_mounts
            )
    if last is not None and _mounts_decide(builder, target, last):
        if verdict := _unless_mount_is_missing(builder, target):
            return verdict
        held = missing_mounts.request(builder, target, step)
    elif last is None and _may_lack_earlier_mount(builder, target):
        # The disks have changed. The run for that change would mount this disk too.
        if verdict := _unless_mount_is_missing(builder, target):
            return verdict
        held = missing_mounts.request(builder, target, step)
    elif held := _space_hold(builder, target):
        return held
    elif last is not None and not last.refused:
        held = _failure_hold(builder, target, step, last)
    elif last is not None and (held := refused_growth.hold(builder, target, last)):
        return held
    elif missing_mounts.has_refusal(builder, target):  # The run would mount that disk too.
        held = missing_mounts.request(builder, target, step)
    else:
        mode = target.want.change_policy.of_impact(step.impact)
        held = allowed_changes.apply_policy(builder, target.want, step, mode).held
    if held is not None:
        return held
    if held := builder.backoff_hold(action_id(step.action)):
        return _with_commands(builder, target, held)
    if idle_guest(builder, target.want) is None:
        return (
            _LATER if isinstance(builder.verdicts[target.want.name].verdict, Converged) else None
        )
    builder.add_care(target.want, [step])
    return None


def _mounts_decide(builder: PlanBuilder, target: RunGuest, last: GuestRun) -> bool:
    """Return whether the verdict is about the mounts. They come before a failed growth."""
    if last.only_growth_failed:
        return _may_lack_mount(builder, target)
    if last.only_mounts_failed and _has_mounted(last):  # A person may have mounted the disk since.
        return _unless_mount_is_missing(builder, target) is not None
    return last.state is RunState.SUCCEEDED


def _may_lack_mount(builder: PlanBuilder, target: RunGuest) -> bool:
    """Return whether a mount is missing or unknown."""
    inputs = builder.inputs
    if missing_mounts.table_of(target, inputs) is None:
        return bool(mounts_of(target, inputs))
    return bool(missing_mounts.missing(target, inputs))


def _may_lack_earlier_mount(builder: PlanBuilder, target: RunGuest) -> bool:
    """Return whether a mount of an earlier run is missing or unknown."""
    if missing_mounts.table_of(target, builder.inputs) is None:
        return bool(missing_mounts.earlier_mounts(target, builder.inputs))
    return bool(missing_mounts.unmounted_slots(target, builder.inputs))


def _unless_mount_is_missing(builder: PlanBuilder, target: RunGuest) -> Verdict | None:
    """Return the verdict on disks that were mounted, None if a VM that has booted lacks a mount."""
    inputs = builder.inputs
    if not mounts_of(target, inputs):
        return Converged()
    table = missing_mounts.table_of(target, inputs)
    if table is None:
        found = inputs.observed.mounts.get(target.guest.vmid, Unknown("not read yet"))
        reason = found.reason if isinstance(found, Unknown) else ""
        return _unread_hold(builder, replace(target, unread=reason or "no answer"))
    if not missing_mounts.missing(target, inputs):
        return Converged(note=missing_mounts.UNLISTED if table.entries is None else "")
    if table.boots_until is not None:
        builder.replan_at(table.boots_until)
        return _LATER
    in_flight = builder.in_flight.get(target.want.replica)
    is_mounting = in_flight is not None and in_flight.intended.verb is Verb.GROW_FILE_SYSTEMS
    return _LATER if is_mounting else None


def awaits_mounts(builder: PlanBuilder, target: RunGuest, *, is_due: bool) -> bool:
    """Return whether playbooks must wait, so that they do not fill a folder without its disk.

    Playbooks that are not due wait only for a missing mount, which would look like drift.
    """
    if target.unread or not mounts_of(target, builder.inputs):
        return False
    last = _last_run(builder, target)
    if _has_mounted(last):
        is_unknown = missing_mounts.table_of(target, builder.inputs) is None
        return bool(missing_mounts.missing(target, builder.inputs)) or (is_due and is_unknown)
    if not is_due:
        return False
    return last is None or (target.is_new and last.state is not RunState.SUCCEEDED)


def file_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, path: str
) -> Held | None:
    """Return the hold of a file below the path of a disk. It would make the mount impossible."""
    target = run_guest(builder, want, guest)
    above = {
        mount for mount in mounts_of(target, builder.inputs) if path.startswith(f"{mount.path}/")
    }
    if not above:
        return None
    table = missing_mounts.table_of(target, builder.inputs)
    last = _last_run(builder, target)
    if table is None or last is None or (table.entries is None and not _has_mounted(last)):
        return _BEFORE_FILE
    return (
        _BEFORE_FILE
        if above.intersection(missing_mounts.missing(target, builder.inputs))
        else None
    )


def _has_mounted(last: GuestRun | None) -> bool:
    """Return whether this run, or an earlier one for the same disks, has mounted them all."""
    return last is not None and last.good_digest == last.basis


def _basis(builder: PlanBuilder, target: RunGuest) -> str:
    sizes = " ".join(f"{slot}={size_bytes}" for slot, size_bytes, _ in disks_of(target))
    types = {disk.slot: disk.file_system for disk in target.want.disks}
    mounts = "".join(
        f"\n{one.slot} {one.volume} {types[one.slot]} {one.path}"
        for one in mounts_of(target, builder.inputs)
    )
    return sha256((sizes + mounts).encode()).hexdigest()[:16]


def _last_run(builder: PlanBuilder, target: RunGuest) -> GuestRun | None:
    """Return the run for the present sizes. A clone has the record of another guest."""
    last = target.runs.get(RunKind.GROW)
    if last is None or last.hardware_id != config_of(target.guest).hardware_id:
        return None
    return last if last.basis == _basis(builder, target) else None


def _step(builder: PlanBuilder, target: RunGuest) -> ProposedAction:
    mounts = mounts_of(target, builder.inputs)
    reason = "a disk may not be mounted at its path" if mounts else "a disk may have unused space"
    step = run_step(target, RunKind.GROW, reason, basis=_basis(builder, target))
    assert isinstance(step.action, GrowFileSystems)
    action = replace(step.action, disks=disks_of(target), timeout_s=int(TIMEOUT.total_seconds()))
    action = replace(action, sizes=refused_growth.sizes_of(builder, target))
    last = _last_run(builder, target)
    if last is not None and (_has_mounted(last) or last.failed_mounts):
        slots = {mount.slot for mount in missing_mounts.missing(target, builder.inputs)}
        if not _has_mounted(last):
            slots -= last.failed_mounts  # These were never mounted.
        action = replace(action, remounts=tuple(sorted(slots)))
    if last is None:
        action = replace(action, remounts=missing_mounts.unmounted_slots(target, builder.inputs))
    if mounts and _has_mounted(last):
        action = replace(action, fallback=action.basis)
        # A disk that looks blank now has lost its data.
        mounts = tuple(replace(mount, new_file_system="") for mount in mounts)
    if last is not None and last.state is RunState.SUCCEEDED:
        action = replace(action, disks=())
    return replace(step, action=replace(action, mounts=mounts), impact=Impact.HOT)


def _space_hold(builder: PlanBuilder, target: RunGuest) -> Held | None:
    """Return a hold if the growth could fill a thin storage, which stops all guests on it."""
    observed, guest = builder.inputs.observed, target.guest
    for slot, size_bytes, _ in disks_of(target):
        name = config_of(guest).disks[slot].storage
        storage = storage_on(observed, name, guest.node) if name else None
        if storage is None or not thin_disks.is_thin(observed, storage, guest.kind):
            continue
        if storage.free_bytes < (needed := size_bytes * _INODE_SHARE):
            return Held(
                reason=Hold.NO_CAPACITY,
                message=f"The growth of the file system on {slot} may write {needed / GIB:.1f}GiB,"
                f" and {name} has {storage.free_bytes / GIB:.1f}GiB free.",
                remedy=f"Free space on {name}. {_WAY_OUT}",
            )
    return None


def _failure_hold(
    builder: PlanBuilder, target: RunGuest, step: ProposedAction, last: GuestRun
) -> Held | None:
    """Return the hold after a failure, None if a person has approved another attempt."""
    missing = missing_mounts.missing(target, builder.inputs)
    if untold := tuple(mount for mount in missing if mount.slot not in last.failed_mounts):
        last = replace(last, error=f"{missing_mounts.text(untold)}. {last.error}")
    again = replace(step, reason=f"the last attempt failed: {last.error.rstrip('.')}")
    if missing:
        again = replace(again, reason=f"{again.reason}. {missing_mounts.RESTART_ADVICE}")
    held = allowed_changes.require_approval(builder, target.want, again).held
    if held is None or not held.approval:
        return held
    failed = Held(
        reason=Hold.RUN_FAILED,
        message=sentence(f"qlop could not {_work(target)} all file systems: {last.error}"),
        remedy=f"See `qlop output {target.want.name}`. After a correction, or after the steps by"
        f" hand, run `qlop approve {held.approval}`.",
        second_attempt=held.approval,
    )
    return _with_commands(builder, target, failed)


def _unread_hold(builder: PlanBuilder, target: RunGuest) -> Held:
    started = builder.last_starts.get(target.want.name)
    if started is not None and builder.inputs.now < started + agent_limits.BOOT:
        builder.replan_at(started + agent_limits.BOOT)
        return _LATER
    message = sentence(
        f"qlop can't check or {_work(target)} the file systems of the VM: {target.unread}"
    )
    held = replace(unreachable.unread_hold(builder, target), message=message)
    return _with_commands(builder, target, held)


def _work(target: RunGuest) -> str:
    has_work = {"mount": any(disk.path for disk in target.want.disks), "grow": disks_of(target)}
    return " or ".join(verb for verb, is_due in has_work.items() if is_due)


def _with_commands(builder: PlanBuilder, target: RunGuest, held: Held) -> Held:
    if mounts_of(target, builder.inputs):
        held = replace(held, remedy=f"{held.remedy} {_WITHOUT_PATH}")
    if not disks_of(target):
        return held
    found = file_systems.reported(builder.inputs.observed, target.guest.vmid)
    commands = file_systems.by_hand(found, [slot for slot, _, _ in disks_of(target)])
    return replace(held, remedy=f"{held.remedy} {_WAY_OUT} {commands}")
