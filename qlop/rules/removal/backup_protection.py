"""Protect the last backup of a removed guest.

PVE gives the free VMID to the next guest, whose retention then deletes the old backups. The
protection needs the same privileges as the list of backups (``check_volume_access`` in
PVE/Storage.pm). Only a person ends it.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime

from qlop.model.action import expect
from qlop.model.action.action import ProtectBackup
from qlop.model.action.action_id import action_id
from qlop.model.archives.archives import cluster_in
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, NodeName, ReplicaId, VmId
from qlop.model.messages.remedy import Command, Remedy, command
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import GuestConfig, ObservedBackup, ObservedGuest
from qlop.model.plan.plan import Precondition, ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.data.judged_backup import Judged, record
from qlop.rules.ownership.catalogue import Ours
from qlop.rules.ownership.marks import config_of

_KEPT = "qlop keeps the guest until its last backup is protected."
_WITHOUT = "If nobody needs its backups, remove the guest in PVE yourself."


def plan_protection(
    builder: PlanBuilder,
    name: GuestName,
    replica: ReplicaId,
    guest: ObservedGuest,
    required: ObservedBackup | None,
) -> Proposal:
    """Return the protection that must come before a destruction, or why the destruction waits.

    ``required`` is the backup that allows the destruction, None if the policy requires none.
    """
    backup = required or _newest(builder, name, replica, guest)
    if isinstance(backup, Held):
        return Proposal(held=backup)
    # qlop would end the protection that it has set after a restore test, so it sets that one again.
    temporary = builder.inputs.history.protected_backups.get(replica, frozenset())
    if backup is None or (backup.is_protected and backup.volume not in temporary):
        return Proposal()
    action = ProtectBackup(
        **on_guest(name, guest), volume=backup.volume, holder=backup.node, protected=True
    )
    step = lasting_step(action, backup, precondition_of(config_of(guest)))
    if held := builder.backoff_hold(action_id(step.action)):
        remedy = (
            f"Protect {backup.volume} in PVE or on the backup server. If the storage limits the"
            " protected backups of a guest, end the protection of an older one, or raise its"
            f" max-protected-backups. {_WITHOUT}"
        )
        return Proposal(held=replace(held, message=f"{_KEPT} {held.message}", remedy=remedy))
    return Proposal(steps=(step,))


def lasting_step(
    action: ProtectBackup, backup: ObservedBackup, precondition: Precondition | None
) -> ProposedAction:
    """Return the step that protects a last backup. A deleted guest has no ``precondition``."""
    return ProposedAction(
        action=action,
        reason="it is the last backup of a removed guest. To free it, open the backups of storage"
        f" {backup.storage} in PVE, choose Change Protection, and then Remove",
        impact=Impact.NONE,
        precondition=precondition,
        expects=expect.PROTECTED.of("lasting"),
        prepares=True,
    )


def may_exist(builder: PlanBuilder, guest: KnownGuest) -> bool:
    """Return whether a lost guest may only lack its owner mark, or be on an offline node."""
    listed = builder.inputs.observed.guests.get(guest.vmid)
    if listed is None or listed.template:
        return False
    if not isinstance(listed.config, Known):
        return True
    return listed.config.value.hardware_id == guest.hardware_id


def last_backup(builder: PlanBuilder, guest: KnownGuest) -> ObservedBackup | None:
    """Ask for the backups of a lost guest, and return the newest sound one that is provably its own."""
    builder.ask(Questions(missing=frozenset({guest.vmid})))
    for judged in _candidates(builder, guest):
        if judged.content is not None:
            return judged.backup
        if judged.backup.volume not in builder.inputs.observed.backup_contents:
            return None  # It is read now. One that can't be read proves nothing.
    return None


def doubt(builder: PlanBuilder, guest: KnownGuest) -> str:
    """Return why a lost guest may have a newer backup than ``last_backup``, and what to do."""
    newest = next(_candidates(builder, guest), None)
    if newest is not None and newest.content is None:
        why = f"qlop can't read {newest.backup.volume}, which may be the last backup."
        return f"{why} {by_hand(newest.backup.node, newest.backup.volume)}"
    if why := _why_unlisted(builder, guest.vmid):
        remedy = by_hand(guest.node, "STORAGE:backup/NAME")
        return f"qlop may not see the last backup: {why.rstrip('.')}. {remedy}"
    return ""


def _why_unlisted(builder: PlanBuilder, vmid: VmId) -> str:
    """Return why the list of a guest's backups is incomplete, empty if it is not."""
    listed = builder.inputs.observed.backups.get(vmid)
    if isinstance(listed, Unknown):
        return listed.reason
    return "; ".join(builder.inputs.observed.backup_gaps.get(vmid, ()))


def protecting(node: NodeName, volume: str) -> Command:
    """Return the command that protects a backup."""
    path = f"/nodes/{node}/storage/{volume.partition(':')[0]}/content/{volume}"
    return command("pvesh", "set", path, "--protected", 1)


def by_hand(node: NodeName, volume: str) -> Remedy:
    """Return how a person protects the last backup of a guest."""
    return Remedy(
        "To protect the last backup, run as root on a node: ", protecting(node, volume), "."
    )


def _newest(
    builder: PlanBuilder, name: GuestName, replica: ReplicaId, guest: ObservedGuest
) -> ObservedBackup | Held | None:
    """Return the newest sound backup of a guest, or why it is unknown. None if there is none."""
    # The list is read from a day before the destruction. Only a forecast of later days lacks it.
    if why := _why_unlisted(builder, guest.vmid):
        return _unknown(why)
    known = KnownGuest(
        vmid=guest.vmid,
        kind=guest.kind,
        name=name,
        node=guest.node,
        replica=replica,
        hardware_id=config_of(guest).hardware_id,
    )
    judged = next(_candidates(builder, known), None)
    if judged is None:
        return None
    if judged.content is None:
        return _unknown(f"backup {judged.backup.volume} has not been read")
    return judged.backup


def _candidates(builder: PlanBuilder, guest: KnownGuest) -> Iterator[Judged[ObservedBackup]]:
    """Yield the sound backups that have a guest or are unread, the newest first."""
    listed = builder.inputs.observed.backups.get(guest.vmid)
    backups = listed.value if isinstance(listed, Known) else ()
    if deleted_at := _deleted_at(builder, guest):
        # Later backups are of the next guest, and each one would have to be read.
        backups = tuple(backup for backup in backups if backup.taken_at <= deleted_at)
    clusters = {None, *builder.cluster_names}
    for backup in sorted(backups, key=lambda backup: backup.taken_at, reverse=True):
        if backup.kind is not guest.kind or cluster_in(backup.notes) not in clusters:
            continue
        judged = record(builder, guest.vmid, backup)
        if builder.inputs.is_future(backup.taken_at) or not judged.is_sound:
            continue
        builder.ask(Questions(backup_contents=frozenset({backup.volume})))
        if judged.content is None or _is_of_guest(builder, backup, judged.content.config, guest):
            yield judged


def _deleted_at(builder: PlanBuilder, guest: KnownGuest) -> datetime | None:
    for gone in builder.inputs.history.vanished.values():
        if gone.guest == guest:
            return gone.deletion.at if gone.deletion else None
    return None


def _is_of_guest(
    builder: PlanBuilder, backup: ObservedBackup, saved: GuestConfig, guest: KnownGuest
) -> bool:
    """Return whether a backup has this guest, also from before its adoption or a new MAC."""
    if guest.hardware_id and saved.hardware_id == guest.hardware_id:
        return True
    owner = builder.catalogue.owner(backup.volume, guest.vmid, backup.notes)
    return isinstance(owner, Ours) and owner.replica == guest.replica


def _unknown(why: str) -> Held:
    return Held(
        reason=Hold.OBSERVATION_INCOMPLETE,
        message=f"{_KEPT} qlop can't tell which backup that is: {why}.",
        remedy="Check that the storages answer, and that the API token may list backups. Disable"
        f" a storage that is no longer used. {_WITHOUT}",
    )
