"""Compare each ``path`` with what is mounted in the VM.

qlop mounts a disk again only with an approval, because a person may have unmounted it on purpose.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from qlop.features.software.plan.mounts import mounts_of
from qlop.features.software.plan.run_steps import RunGuest
from qlop.model.action.action import Mount
from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest_run import RunKind
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.mount_table import MountTable
from qlop.model.orders.orders import Approve, ScopeKind
from qlop.model.orders.renames import former_guest_names
from qlop.model.plan.plan import PlanInput, ProposedAction
from qlop.model.reading import Known
from qlop.model.verdict import Held
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import allowed_changes
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import suspend

UNLISTED = "qlop can't check the mounts, because the guest agent does not list them"
RESTART_ADVICE = "After the mount, programs that have started without the folder need a restart"


def table_of(target: RunGuest, inputs: PlanInput) -> MountTable | None:
    """Return what is mounted in the VM, None if that is unknown."""
    found = inputs.observed.mounts.get(target.guest.vmid)
    return found.value if isinstance(found, Known) else None


def missing(target: RunGuest, inputs: PlanInput) -> tuple[Mount, ...]:
    """Return the disks that are known not to be at their paths, also during a boot."""
    table = table_of(target, inputs)
    disks = as_running(config_of(target.guest)).disks
    if table is None:
        return ()
    return tuple(
        mount for mount in mounts_of(target, inputs) if table.lacks(mount.path, mount.slot, disks)
    )


def remember(builder: PlanBuilder, target: RunGuest, failed_slots: Collection[str]) -> None:
    """Note in the journal which disks the last run has mounted."""
    if watched := builder.watched.get(target.guest.vmid):
        mounts = mounts_of(target, builder.inputs)
        mounted = tuple(
            (mount.slot, mount.path) for mount in mounts if mount.slot not in failed_slots
        )
        builder.watched[watched.vmid] = replace(watched, mounted=mounted)


def earlier_mounts(target: RunGuest, inputs: PlanInput) -> tuple[Mount, ...]:
    """Return the disks that qlop has mounted at their paths, also with another volume or size."""
    watched = inputs.history.watched.get(target.guest.vmid)
    if watched is None or RunKind.GROW not in target.runs:  # The VM is from before its mounts.
        return ()
    return tuple(
        mount
        for mount in mounts_of(target, inputs)
        if (mount.slot, mount.path) in watched.mounted and not mount.new_file_system
    )


def unmounted_slots(target: RunGuest, inputs: PlanInput) -> tuple[str, ...]:
    """Return the slots of the ``earlier_mounts`` that are missing now."""
    earlier = earlier_mounts(target, inputs)
    return tuple(sorted(mount.slot for mount in missing(target, inputs) if mount in earlier))


def text(mounts: tuple[Mount, ...]) -> str:
    """Return what is wrong, without a full stop."""
    return ", and ".join(f"{mount.slot} is not mounted at {mount.path}" for mount in mounts)


def end_outdated_answers(builder: PlanBuilder, target: RunGuest, step: ProposedAction) -> None:
    """End the approvals and refusals of other runs than ``step``, if the mounts are known.

    The question for a disk has the same id each time that the disk is missing. An answer that
    stayed would hide the next absence, or mount a disk that a person has unmounted.
    """
    inputs = builder.inputs
    orders = builder.orders
    table = table_of(target, inputs)
    if table is None or table.entries is None:
        return
    if table.boots_until is not None and missing(target, inputs):
        return
    current = approvals.approval_of(orders, inputs.history, step.action, inputs.now)
    for answer in _answers(builder, target):
        is_current = current is not None and current.id == answer.id
        if not is_current and not approvals.is_used(answer, inputs.history, inputs.now):
            builder.ended_orders[answer.id] = "the mounts of the VM have changed"


def has_refusal(builder: PlanBuilder, target: RunGuest) -> bool:
    """Return whether a disk is missing in a VM for which a person has refused a run."""
    is_refused = any(answer.is_refusal for answer in _answers(builder, target))
    return is_refused and bool(missing(target, builder.inputs))


def _answers(builder: PlanBuilder, target: RunGuest) -> Iterator[Approve]:
    """Yield the approvals and refusals of the VM's mounts and growths."""
    names = [target.want.name]
    names += [name for name, _ in former_guest_names(builder.orders.renames, target.want.name)]
    for answer in builder.orders.approvals.values():
        if any(does(answer.action, Verb.GROW_FILE_SYSTEMS, name) for name in names):
            yield answer


def _is_worked_on(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether a suspension names this guest or its service, and not a node or everything."""
    return any(
        order.scope.kind is not ScopeKind.ALL and order.scope.covers(want.name, want.service, ())
        for order in builder.orders.suspensions
    )


def request(builder: PlanBuilder, target: RunGuest, step: ProposedAction) -> Held | None:
    """Ask whether to mount the missing disks. Return the hold, None after an approval."""
    fault = text(missing(target, builder.inputs))
    paused = suspend.hold_of_guest(builder.orders, target.want, ())
    if paused is not None and _is_worked_on(builder, target.want):
        return replace(paused, message=f"{fault}. {paused.message}")
    again = replace(step, reason=f"{fault}. {RESTART_ADVICE}")
    held = allowed_changes.require_approval(builder, target.want, again).held
    if held is None or not held.approval:
        return held
    return replace(
        held,
        message=f"{fault}, so programs in the VM lack the data of this folder.",
        remedy=f"To mount it, run `qlop approve {held.approval}`. {RESTART_ADVICE}.",
    )
