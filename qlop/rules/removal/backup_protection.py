"""Protect the last backup of a removed guest, before the guest is destroyed.

PVE gives the free VMID to the next guest, whose retention then deletes the old backups. The
protection needs the same privileges as the list of backups (``check_volume_access`` in
PVE/Storage.pm). Only a person ends it.
"""

from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.action import ProtectBackup
from qlop.model.action.action_id import action_id
from qlop.model.archives.archives import cluster_in
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, ReplicaId
from qlop.model.observed.state import GuestConfig, ObservedBackup, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.data.judged_backup import record
from qlop.rules.ownership.marks import config_of, mark_of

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
    backup = required or _newest(builder, guest)
    if isinstance(backup, Held):
        return Proposal(held=backup)
    # qlop would end the protection that it has set after a restore test, so it sets that one again.
    temporary = builder.inputs.history.protected_backups.get(replica, frozenset())
    if backup is None or (backup.is_protected and backup.volume not in temporary):
        return Proposal()
    step = ProposedAction(
        action=ProtectBackup(
            **on_guest(name, guest), volume=backup.volume, holder=backup.node, protected=True
        ),
        reason="it is the last backup of a removed guest. To free it, open the backups of storage"
        f" {backup.storage} in PVE, choose Change Protection, and then Remove",
        impact=Impact.NONE,
        precondition=precondition_of(config_of(guest)),
        expects=expect.PROTECTED.of("lasting"),
        prepares=True,
    )
    if held := builder.backoff_hold(action_id(step.action)):
        remedy = (
            f"Protect {backup.volume} in PVE or on the backup server. If the storage limits the"
            " protected backups of a guest, end the protection of an older one, or raise its"
            f" max-protected-backups. {_WITHOUT}"
        )
        return Proposal(held=replace(held, message=f"{_KEPT} {held.message}", remedy=remedy))
    return Proposal(steps=(step,))


def _newest(builder: PlanBuilder, guest: ObservedGuest) -> ObservedBackup | Held | None:
    """Return the newest sound backup of a guest, or why it is unknown. None if there is none."""
    inputs = builder.inputs
    # The list is read from a day before the destruction. Only a forecast of later days lacks it.
    listed = inputs.observed.backups.get(guest.vmid)
    if isinstance(listed, Unknown):
        return _unknown(listed.reason)
    if gaps := inputs.observed.backup_gaps.get(guest.vmid):
        return _unknown("; ".join(gaps))
    backups = listed.value if isinstance(listed, Known) else ()
    clusters = {None, *builder.cluster_names}
    for backup in sorted(backups, key=lambda backup: backup.taken_at, reverse=True):
        if backup.kind is not guest.kind or cluster_in(backup.notes) not in clusters:
            continue
        judged = record(builder, guest.vmid, backup)
        if inputs.is_future(backup.taken_at) or not judged.is_sound:
            continue
        builder.ask(Questions(backup_contents=frozenset({backup.volume})))
        if judged.content is None:
            return _unknown(f"backup {backup.volume} has not been read")
        if _is_of_guest(judged.content.config, guest):
            return backup
    return None


def _is_of_guest(saved: GuestConfig, guest: ObservedGuest) -> bool:
    """Return whether a backup has this guest, also from before its adoption or a new MAC."""
    if saved.hardware_id == config_of(guest).hardware_id:
        return True
    if saved.mark is None:
        return False
    mark = mark_of(guest)
    saved_replica = (saved.mark.cluster, saved.mark.service, saved.mark.index)
    return saved_replica == (mark.cluster, mark.service, mark.index)


def _unknown(why: str) -> Held:
    return Held(
        reason=Hold.OBSERVATION_INCOMPLETE,
        message=f"{_KEPT} qlop can't tell which backup that is: {why}.",
        remedy="Check that the storages answer, and that the API token may list backups. Disable"
        f" a storage that is no longer used. {_WITHOUT}",
    )
