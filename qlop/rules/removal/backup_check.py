"""Check whether a removed guest has a backup that allows its deletion."""

from collections.abc import Mapping, Sequence
from dataclasses import field
from datetime import datetime, timedelta

from qlop.model.archives.archives import Verification, cluster_in, no_key_text
from qlop.model.desired import pruning
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.history.records import Tombstone
from qlop.model.ids import VmId
from qlop.model.observed.state import GuestConfig, ObservedBackup, ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.judged_backup import record
from qlop.rules.lost_answers import SKEW
from qlop.rules.ownership.marks import config_of

LEAD = timedelta(days=1)
"""How long before the end of the grace period qlop looks for backups, so that people have time to
add a missing one."""

_REMEDY = (
    "qlop does not destroy the guest without a good backup. Back it up in PVE (it may stay"
    " stopped). Or set policy.prune.backup: notNeeded in the Cluster document."
)


@value_class
class _Backups:
    """The backups under the VMID of a removed guest, by what they are good for."""

    good: list[ObservedBackup] = field(default_factory=list)
    unverified: list[ObservedBackup] = field(default_factory=list)
    damaged: list[ObservedBackup] = field(default_factory=list)
    without_key: list[ObservedBackup] = field(default_factory=list)
    unread: list[ObservedBackup] = field(default_factory=list)
    wrong_time: list[ObservedBackup] = field(default_factory=list)
    """From before the guest was stopped, or dated in the future."""


def wanted(
    tombstones: Mapping[VmId, Tombstone], desired: Desired, now: datetime
) -> frozenset[VmId]:
    """Return the guests whose backups have to be listed now."""
    policy = desired.cluster.policy.prune
    return frozenset(
        vmid
        for vmid, tombstone in tombstones.items()
        if pruning.mode_of(desired, (tombstone.service, tombstone.index)) is Prune.DESTROY
        and tombstone.at + policy.grace - LEAD <= now
    )


def judge(
    builder: PlanBuilder, tombstone: Tombstone, guest: ObservedGuest
) -> ObservedBackup | Held:
    """Return the backup that allows the deletion of a guest, or what is missing.

    It must have been started after the guest was stopped, and contain this very guest: another
    cluster may have the same VMID on the same storage. If the storage verifies backups, it must be
    verified.
    """
    excluded = _excluded_volumes(guest.kind, config_of(guest))
    if excluded:
        return Held(
            reason=Hold.BACKUP_NEEDED,
            message=f"Backups of this guest do not include {', '.join(excluded)}, which"
            " would be lost.",
            remedy="Include it in backups (backup: true), or detach it from the guest."
            " Or set policy.prune.backup: notNeeded in the Cluster document.",
        )
    reading = builder.inputs.observed.backups.get(guest.vmid)
    if not isinstance(reading, Known):
        why = "backups have not been listed yet"
        if isinstance(reading, Unknown):
            why = reading.reason
        return Held(
            reason=Hold.OBSERVATION_INCOMPLETE,
            message=f"qlop can't check whether the guest has a backup: {why}.",
            remedy="Check that the storages answer, and that the API token may list backups.",
        )
    backups = _classify(builder, tombstone, guest, reading.value)
    if backups.good:
        return max(backups.good, key=lambda backup: (backup.taken_at, backup.volume, backup.node))
    return _no_good_backup(tombstone, backups)


def _classify(
    builder: PlanBuilder,
    tombstone: Tombstone,
    guest: ObservedGuest,
    listed: Sequence[ObservedBackup],
) -> _Backups:
    """Sort the listed backups, and ask for their contents. Those of other guests are left out."""
    clusters = {None, *builder.cluster_names}
    backups = _Backups()
    to_open: list[ObservedBackup] = []
    for backup in listed:
        if backup.kind is not guest.kind or cluster_in(backup.notes) not in clusters:
            continue
        is_too_early = backup.taken_at <= tombstone.at + SKEW
        if is_too_early or builder.inputs.is_future(backup.taken_at):
            backups.wrong_time.append(backup)
        elif backup.verification is Verification.KEY_MISSING:
            backups.without_key.append(backup)
        else:
            to_open.append(backup)
    builder.ask(Questions(backup_contents=frozenset(backup.volume for backup in to_open)))

    for backup in to_open:
        judged = record(builder, guest.vmid, backup)
        if judged.content is None:
            backups.unread.append(backup)
        elif not _is_same_guest(judged.content.config, config_of(guest)):
            continue
        elif backup.verification is Verification.PENDING:
            backups.unverified.append(backup)
        elif judged.is_sound:
            backups.good.append(backup)
        else:
            backups.damaged.append(backup)
    return backups


def _is_same_guest(saved: GuestConfig, have: GuestConfig) -> bool:
    return (saved.mark, saved.hardware_id) == (have.mark, have.hardware_id)


def _no_good_backup(tombstone: Tombstone, backups: _Backups) -> Held:
    """Return the hold that names the backup which is nearest to a good one."""
    if backups.unverified:
        return Held(
            reason=Hold.BACKUP_NEEDED,
            message=f"Backup {backups.unverified[-1].volume} is not verified yet.",
            remedy="Verify it on the backup server, or wait for the verify job.",
        )
    if backups.damaged:
        message = f"Backup {backups.damaged[-1].volume} is damaged."
    elif backups.without_key:
        backup = backups.without_key[-1]
        why = no_key_text(backup.storage, backup.key)
        message = f"Backup {backup.volume} can't be restored: {why}."
    elif backups.unread:
        message = (
            f"Backup {backups.unread[-1].volume} could not be read, so it may be of another guest."
        )
    else:
        older = ""
        if backups.wrong_time:
            newest = max(backup.taken_at for backup in backups.wrong_time)
            older = f"; the newest is of {utc_text(newest)}"
        message = f"The guest has no backup from after {utc_text(tombstone.at)}, when it was stopped{older}."
    return Held(reason=Hold.BACKUP_NEEDED, message=message, remedy=_REMEDY)


def _excluded_volumes(kind: GuestKind, have: GuestConfig) -> list[str]:
    """Return the volumes that the deletion would destroy, and that are in no backup."""
    slots = [slot for slot, disk in have.disks.items() if not is_in_backups(kind, disk)]
    return [*sorted(slots), *sorted(have.unused.values())]


def is_in_backups(kind: GuestKind, disk: Disk) -> bool:
    """Return whether backups include a disk, or the deletion does not destroy it.

    Backups of a VM include all disks without ``backup=0``. Backups of a container include its
    root and the mount points with ``backup=1`` (``mountpoint_backup_enabled``,
    PVE/LXC/Config.pm). A deletion keeps ISO files and paths of the node.
    """
    if disk.storage is None or disk.is_cdrom:
        return True
    if kind is GuestKind.VM:
        return disk.properties.get("backup", "1") != "0"
    return disk.slot == "rootfs" or disk.properties.get("backup") == "1"
