"""Plan the steps of a guest that was removed from the manifests.

Such a guest is *orphaned*. So is a guest that was replaced by a new one. If the policy allows
it, the guest is shut down, gets a *tombstone*, is kept for a grace period, and is then
destroyed, if it has a backup. Every step except the last one can be undone. The last backup of a
removed guest is protected first.
"""

from dataclasses import replace
from datetime import timedelta

from qlop.cycle.planner import unplanned
from qlop.cycle.planner.removal_delay import removal_delay_hold
from qlop.model.action.action import DestroyGuest, StartGuest
from qlop.model.action.action_id import action_id
from qlop.model.desired import pruning
from qlop.model.desired.site_policy import BackupNeed, Prune
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Tombstone
from qlop.model.ids import GuestName, ReplicaId, ServiceName
from qlop.model.observed.state import GuestConfig, ObservedBackup, ObservedGuest
from qlop.model.observed.task_words import WAIT_FOR_TASK, task_text
from qlop.model.orders.endless import written_end
from qlop.model.orders.orders import Undelete
from qlop.model.plan.plan import ProposedAction
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.adoption import release, renaming
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence, on_guest, precondition_of
from qlop.rules.changes import power, replication_targets
from qlop.rules.config import existing_volumes
from qlop.rules.existence import last_seen
from qlop.rules.failback import old_disks
from qlop.rules.ownership import ownership
from qlop.rules.ownership.marks import config_of
from qlop.rules.ownership.ownership import needs_hardware_id
from qlop.rules.preconditions import availability, in_flight
from qlop.rules.removal import backup_check, backup_protection, only_copies, waiting_for_deletion
from qlop.rules.replacement import handover, predecessor

SHUTDOWN_TIMEOUT = timedelta(seconds=180)
"""How long an orphaned guest may take to shut down: PVE's default. Its own timeout was in its
manifest."""


@value_class
class _Orphan:
    """An orphaned guest that may be changed now.

    ``why`` is the reason: it was removed or replaced. ``may_start`` is false if another guest has
    replaced it.
    """

    name: GuestName
    replica: ReplicaId
    guest: ObservedGuest
    have: GuestConfig
    why: str
    way_back: str
    was_replaced: bool
    may_start: bool

    @property
    def service(self) -> ServiceName:
        """Return the service that the guest belonged to."""
        return self.replica[0]

    @property
    def is_protected(self) -> bool:
        """Return whether PVE refuses to delete the guest."""
        return self.have.options.get("protection") == "1"


@value_class
class _Deletion:
    """An orphaned guest whose grace period is over, and the backup that allows its deletion."""

    orphan: _Orphan
    tombstone: Tombstone
    backup: ObservedBackup | None


def plan_removed_guests(builder: PlanBuilder) -> None:
    """Plan the next step of each orphaned guest, as far as the policy allows it."""
    deletions = _plan_undeclared(builder)
    deletions += _plan_out_of_use(builder)
    oldest_first = sorted(deletions, key=lambda due: (due.tombstone.at, due.orphan.replica))
    for deletion in oldest_first:
        with builder.planning(deletion.orphan.name):
            _destroy(builder, deletion)
    builder.journal_notes += waiting_for_deletion.cleared_tombstones(builder)


def _plan_undeclared(builder: PlanBuilder) -> list[_Deletion]:
    """Plan the guests in use that have no manifest any more. Return the deletions that are due."""
    owned = builder.ownership.owned
    deletions: list[_Deletion] = []
    for replica in sorted(owned.keys() - builder.wanted.keys()):
        guest = owned[replica]
        name = waiting_for_deletion.last_known_name(builder, guest, replica)
        builder.orphans.add(name)
        if name in builder.unplanned:
            unplanned.hold_orphan(builder, name, replica, guest)
            continue
        with builder.planning(name):
            if not in_flight.hold_if_busy(builder, name, replica):
                deletions += _plan_orphan(builder, replica, guest, name=name, replacing=None)
    return deletions


def _plan_out_of_use(builder: PlanBuilder) -> list[_Deletion]:
    """Plan replaced guests, and successors without a manifest. Return the deletions that are due."""
    owners = builder.ownership
    deletions: list[_Deletion] = []
    for replica in sorted(owners.predecessors.keys() | owners.successors.keys()):
        want = builder.wanted.get(replica)
        guests = list(owners.predecessors.get(replica, ()))
        # If the manifest was removed during a replacement, the new guest is orphaned too.
        if want is None and replica in owners.successors:
            guests.append(owners.successors[replica])
        for guest in guests:
            name = waiting_for_deletion.last_known_name(builder, guest, replica)
            builder.orphans.add(name)
            if name in builder.unplanned:
                unplanned.hold_orphan(builder, name, replica, guest)
                continue
            with builder.planning(name):
                if not in_flight.hold_predecessor(builder, name, guest.vmid):
                    deletions += _plan_orphan(builder, replica, guest, name=name, replacing=want)
    return deletions


def _plan_orphan(
    builder: PlanBuilder,
    replica: ReplicaId,
    guest: ObservedGuest,
    *,
    name: GuestName,
    replacing: DesiredGuest | None,
) -> list[_Deletion]:
    """Plan the next step of an orphaned guest. Return its deletion if that is the next step.

    ``replacing`` is the desired guest if another guest has replaced this one.
    """
    if replacing is not None and replacing.name in builder.unplanned:
        # This guest may be the way back, or may still have the users.
        unplanned.keep_predecessor(builder, name, replica, guest)
        return []
    # An ordered release or rename changes the owner mark, and comes before all other steps.
    if release.plan_guest(builder, name, replica, guest):
        return []
    if renaming.plan_guest(builder, name, replica, guest):
        return []

    if replacing is None:
        why = "removed from the manifests"
        if not guest.template:
            builder.removed.add(name)
    else:
        why = predecessor.text(builder, replica, guest)

    held = _why_unchangeable(builder, name, guest, why)
    if held is None and replacing is not None and replica not in builder.ownership.owned:
        # The guest that replaced this one is missing, so this one may have the only data left.
        held = predecessor.last_guest_hold(builder, replacing, guest)
    if held is not None:
        builder.set_verdict(name, guest.vmid, held)
        return []

    orphan = _Orphan(
        name=name,
        replica=replica,
        guest=guest,
        have=config_of(guest),
        why=why,
        way_back=waiting_for_deletion.way_back(builder, replica),
        was_replaced=replacing is not None,
        may_start=builder.ownership.owned.get(replica) is guest,
    )
    if replacing is not None:
        # A replaced guest is first taken out of use, and kept until its successor is healthy.
        if retirement := predecessor.retire(builder, name, replacing, guest):
            builder.add_actions(name, guest.vmid, replica, retirement)
            return []
    step = _next_step(builder, orphan)
    if isinstance(step, _Deletion):
        return [step]
    builder.add_actions(name, guest.vmid, replica, step)
    return []


def _next_step(builder: PlanBuilder, orphan: _Orphan) -> Proposal | _Deletion:
    """Return the next action for an orphaned guest, why there is none, or its deletion."""
    if kept := old_disks.kept_hold(builder, orphan.guest):
        return Proposal(held=kept)  # Its disks on a dead node may have the newest data.
    undelete = builder.orders.undeleted.get(orphan.replica)
    if undelete is not None:
        return _undeleted(builder, orphan, undelete)

    desired = builder.inputs.desired
    mode = pruning.mode_of(desired, orphan.replica)
    is_stopped = orphan.guest.power is Power.STOPPED
    is_unwanted_vpn = _is_unwanted_vpn(builder, orphan)
    if is_stopped and (mode is not Prune.NEVER or is_unwanted_vpn):
        if write := _stop_booting(builder, orphan):
            return Proposal(steps=(write,))
    if is_unwanted_vpn and not is_stopped and (mode is Prune.NEVER or orphan.is_protected):
        return _end_of_access(builder, orphan)

    stays_as_it_is = mode is Prune.NEVER or (mode is Prune.STOP and is_stopped)
    if stays_as_it_is:
        # The guest is retired only if somebody has chosen to keep it. The default is no choice.
        if pruning.keeps(desired, orphan.replica):
            return _retired(builder, orphan)
        return _undecided(builder, orphan)

    if orphan.is_protected:
        return Proposal.hold(
            Hold.PROTECTED,
            message=f"The guest was {orphan.why}. Its protection flag is set.",
            remedy="To delete the guest, clear the flag in PVE.",
        )
    held = ownership.unread_hold(
        builder.ownership,
        "qlop changes no removed guest until it has read all configurations.",
    )
    if held is not None:
        return Proposal(held=held)
    if not is_stopped:
        if held := removal_delay_hold(builder, orphan.replica):
            return Proposal(held=held)
        return Proposal(steps=(_shutdown(orphan),))
    return _deletion(builder, orphan)


def _is_unwanted_vpn(builder: PlanBuilder, orphan: _Orphan) -> bool:
    """Return whether a guest is the gateway of a deleted ``Vpn``, and nobody has chosen to keep it."""
    watched = builder.inputs.history.watched.get(orphan.guest.vmid)
    if orphan.was_replaced or watched is None or not watched.is_vpn:
        return False
    policy = builder.inputs.desired.cluster.policy.prune
    return policy.services.get(orphan.service) is not Prune.NEVER


def _end_of_access(builder: PlanBuilder, orphan: _Orphan) -> Proposal:
    """Return the shutdown of a VPN gateway if a person has approved it, or else the question."""
    reason = "the Vpn was removed from the manifests, but its peers still have access"
    step = replace(_shutdown(orphan), reason=reason)
    (planned,) = in_sequence([step], *orphan.replica)
    what = f"to shut down the gateway, because {reason}"
    if held := approvals.approval_hold(builder, planned, what):
        return Proposal(held=held)
    # Only the shutdown waits. The delay begins again with each daemon, and would end the question.
    if removal_delay_hold(builder, orphan.replica) or builder.ownership.unread:
        return Proposal.hold(
            Hold.REMOVAL_UNCONFIRMED,
            message="The Vpn was removed from the manifests. Its peers still have access.",
            remedy="qlop soon shuts the gateway down, as approved. If the removal was a"
            f" mistake, {orphan.way_back}.",
        )
    return Proposal(steps=(step,))


def _stop_booting(builder: PlanBuilder, orphan: _Orphan) -> ProposedAction | None:
    """Return the write that turns ``onboot`` off, if it is due.

    Otherwise the guest would start with its node, when another guest may have its address.
    """
    if not orphan.may_start:
        return None  # The rules of its replacement take care of `onboot`.
    write = handover.stop_booting(orphan.name, orphan.guest)
    if write is None:
        return None
    if builder.ownership.unread:
        return None  # No removed guest is changed until all configurations were read.
    if last_seen.keeps_onboot(builder, orphan.guest, orphan.replica):
        return None  # An older qlop has retired the guest, and an upgrade changes no guest.
    if waiting_for_deletion.valid_tombstone(builder, orphan.replica, orphan.guest, orphan.have):
        return None  # The write would restart the grace period.
    if removal_delay_hold(builder, orphan.replica):
        return None  # The manifest may be missing only for a moment.
    if builder.backoff_hold(action_id(write.action)):
        return None  # A write that has failed must not delay the last backup.
    return write


def _deletion(builder: PlanBuilder, orphan: _Orphan) -> Proposal | _Deletion:
    """Return the deletion of a stopped guest, or why it is still kept.

    The first step is a tombstone: the record in the journal with which the grace period begins.
    """
    guest = orphan.guest
    policy = builder.inputs.desired.cluster.policy.prune
    tombstone = waiting_for_deletion.valid_tombstone(builder, orphan.replica, guest, orphan.have)
    unconfirmed = removal_delay_hold(builder, orphan.replica)
    if tombstone is None:
        if unconfirmed:
            return Proposal(held=unconfirmed)
        tombstone = waiting_for_deletion.new_tombstone(
            builder, orphan.name, orphan.replica, guest, orphan.have
        )
        builder.journal_notes.append(tombstone)
        return Proposal(
            held=waiting_for_deletion.grace_hold(
                builder, tombstone, None, orphan.why, was_replaced=orphan.was_replaced
            )
        )

    # The backup is judged during the grace period too, so that the hold can report a missing one.
    backup: ObservedBackup | Held | None = None
    if policy.backup is BackupNeed.REQUIRED:
        backup = backup_check.judge(builder, tombstone, guest)
    if waiting_for_deletion.kept_until(builder.inputs, tombstone) > builder.inputs.now:
        return Proposal(
            held=waiting_for_deletion.grace_hold(
                builder, tombstone, backup, orphan.why, was_replaced=orphan.was_replaced
            )
        )
    if isinstance(backup, Held):
        return Proposal(held=backup)
    if unconfirmed:
        return Proposal(held=unconfirmed)
    return _Deletion(orphan=orphan, tombstone=tombstone, backup=backup)


def _destroy(builder: PlanBuilder, deletion: _Deletion) -> None:
    """Add the deletion of a guest to the plan, unless one of the last checks holds it."""
    orphan = deletion.orphan
    backup = deletion.backup
    guest = orphan.guest
    # A deletion waits for other work. It must not take a volume that a manifest names, or leave
    # replicated disks behind on other nodes.
    held = (
        waiting_for_deletion.removal_hold(builder, guest)
        or existing_volumes.removal_hold(builder.inputs.desired, guest)
        or replication_targets.removal_hold(builder, guest)
    )
    if held is not None:
        builder.set_verdict(orphan.name, guest.vmid, held)
        return
    restorable = f"backup {backup.volume}" if backup else "the policy requires no backup"
    step = ProposedAction(
        action=DestroyGuest(**on_guest(orphan.name, guest)),
        reason=f"the guest was {orphan.why}; its grace period began at"
        f" {utc_text(deletion.tombstone.at)}; {restorable}",
        impact=Impact.DATA_LOSS,
        precondition=precondition_of(orphan.have, Power.STOPPED, backup),
    )
    if orphan.was_replaced:
        checked = predecessor.last_look(builder, orphan.replica, step)
        if isinstance(checked, Held):
            builder.set_verdict(orphan.name, guest.vmid, checked)
            return
        proposal = Proposal(steps=(checked,))
    else:
        proposal = backup_protection.plan_protection(
            builder, orphan.name, orphan.replica, guest, backup
        )
        if proposal.held is None:
            proposal = Proposal(steps=(*proposal.steps, step))
    builder.add_actions(orphan.name, guest.vmid, orphan.replica, proposal)


def _undeleted(builder: PlanBuilder, orphan: _Orphan, order: Undelete) -> Proposal:
    """Return the start of a guest whose deletion a person cancelled, or why it is kept."""
    guest = orphan.guest
    if guest.power is Power.STOPPED and orphan.may_start:
        start = ProposedAction(
            action=StartGuest(**on_guest(orphan.name, guest)),
            reason=f"{order.by} cancelled its deletion",
            impact=Impact.HOT,
            precondition=precondition_of(orphan.have, guest.power),
        )
        return Proposal(steps=(start,))
    if orphan.may_start:
        # If qlop has turned `onboot` off after the removal, it turns it on again.
        if write := handover.boot_again(builder, orphan.name, guest):
            return Proposal(steps=(write,))
    return Proposal(
        held=Held(
            reason=Hold.ORPHANED,
            message=f"The guest was {orphan.why}. {order.by} has cancelled its deletion until"
            f" {utc_text(written_end(order.until))}. After that time, qlop treats it as removed again.",
            remedy=f"To keep the guest, {orphan.way_back} before that time.",
            until=written_end(order.until),
        )
    )


def _shutdown(orphan: _Orphan) -> ProposedAction:
    return ProposedAction(
        action=power.shutdown(orphan.name, orphan.guest, SHUTDOWN_TIMEOUT, force_stop=False),
        reason=orphan.why,
        impact=Impact.DOWNTIME,
        precondition=precondition_of(orphan.have, orphan.guest.power),
    )


def _why_unchangeable(
    builder: PlanBuilder, name: GuestName, guest: ObservedGuest, why: str
) -> Held | None:
    """Return why an orphaned guest can't be changed now, None if it can."""
    if guest.template:
        return Held(
            reason=Hold.IS_TEMPLATE,
            message="The guest was converted to a template.",
            remedy="Delete it in PVE if nobody needs the template.",
            is_intended=True,
        )
    held = availability.why_unwritable(builder, name, guest)
    if held is not None:
        return replace(held, message=f"The guest was {why}. {held.message}")
    task = builder.tasks.get(guest.vmid)
    if task is not None:
        return Held(
            reason=Hold.TASK_RUNNING,
            message=f"The guest was {why}. {task.user} is running {task_text(task.verb)} on it.",
            remedy=WAIT_FOR_TASK,
        )
    if power.is_in_unmanaged_ha(builder, guest):
        return Held(
            reason=Hold.HA_MANAGED,
            message=f"The guest was {why}. PVE HA controls it.",
            remedy="Remove it from HA.",
        )
    if guest.power not in {Power.RUNNING, Power.STOPPED}:
        return Held(
            reason=Hold.POWER_UNKNOWN,
            message=f"The guest was {why}. It is {guest.power.value}.",
        )
    if needs_hardware_id(config_of(guest)):
        return Held(
            reason=Hold.IDENTITY_MISMATCH,
            message=f"The guest was {why}. qlop never set its SMBIOS UUID or MAC, so it could be"
            " a copy.",
            remedy="If nobody needs it, remove it in PVE.",
        )
    return None


def _undecided(builder: PlanBuilder, orphan: _Orphan) -> Proposal:
    """Return the hold of a guest about which ``policy.prune`` says nothing."""
    message = f"The guest was {orphan.why}. It stays as it is until you decide."
    retire = pruning.retire_remedy(builder.inputs.desired, orphan.replica)
    remedy = (
        f"If that was a mistake, {orphan.way_back}. {retire} qlop then shuts it down and keeps it."
    )
    if orphan.was_replaced:
        message = f"The guest was {orphan.why}. qlop does not delete it by itself (policy.prune)."
        remedy = (
            f"{only_copies.warning(builder, orphan.guest)}"
            "When nobody needs its data, remove it in PVE. To let qlop do that, write `prune:"
            f" {{services: {{{orphan.service}: destroy}}}}` under `policy` in the manifest"
            " with `kind: Cluster`. Remove that line when the guest is gone."
        )
    if orphan.is_protected:
        remedy += " Its protection flag in PVE prevents each deletion."
    needs_decision = not orphan.was_replaced
    return Proposal(
        held=Held(reason=Hold.ORPHANED, message=message, remedy=remedy, is_stuck=needs_decision)
    )


def _retired(builder: PlanBuilder, orphan: _Orphan) -> Proposal:
    """Return the hold of a guest that is as ``policy.prune`` says, with the steps to delete it."""
    guest = orphan.guest
    steps = []
    if guest.power is Power.RUNNING:
        steps.append("shut it down")
    if orphan.is_protected:
        steps.append("turn off Options > Protection")
    steps.append("choose More > Remove")
    back = "" if orphan.was_replaced else f" To use it again, {orphan.way_back}."
    return Proposal(
        held=Held(
            reason=Hold.ORPHANED,
            message=f"The guest was {orphan.why}. It is retired, and stays {guest.power.value}.",
            remedy=f"{only_copies.warning(builder, guest)}"
            f"To delete it with its disks, open guest {guest.vmid} in PVE and"
            f" {', then '.join(steps)}.{back}",
            is_intended=True,
        )
    )
