"""Check whether a removed guest has a backup that allows its deletion."""

from collections.abc import Mapping
from datetime import datetime, timedelta

from qlop.model.archives.archives import Verification, cluster_in, no_key_text
from qlop.model.desired.site_policy import BackupNeed, Prune, Pruning
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.history.records import Tombstone
from qlop.model.ids import VmId
from qlop.model.observed.state import GuestConfig, ObservedBackup, ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_text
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


def wanted(
    tombstones: Mapping[VmId, Tombstone], pruning: Pruning, now: datetime
) -> frozenset[VmId]:
    """Return the guests whose backups have to be listed now."""
    if pruning.backup is BackupNeed.NOT_NEEDED:
        return frozenset()
    return frozenset(
        vmid
        for vmid, tombstone in tombstones.items()
        if pruning.mode_of(tombstone.service) is Prune.DESTROY
        and tombstone.at + pruning.grace - LEAD <= now
    )


def judge(
    builder: PlanBuilder, tombstone: Tombstone, guest: ObservedGuest
) -> ObservedBackup | Held:
    """Return the backup that allows the deletion of a guest, or what is missing.

    It must have been started after the guest was stopped, and contain this very guest: another
    cluster may have the same VMID on the same storage. If the storage verifies backups, it must be
    verified.
    """
    kind, have, observed = guest.kind, config_of(guest), builder.source.observed
    reading = observed.backups.get(guest.vmid)
    excluded = _excluded_volumes(kind, have)
    if excluded:
        return Held(
            reason=Hold.BACKUP_NEEDED,
            message=f"Backups of this guest do not include {', '.join(excluded)}, which"
            " would be lost.",
            remedy="Include it in backups (backup: true), or detach it from the guest."
            " Or set policy.prune.backup: notNeeded in the Cluster document.",
        )
    if not isinstance(reading, Known):
        why = (
            reading.reason if isinstance(reading, Unknown) else "backups have not been listed yet"
        )
        return Held(
            reason=Hold.OBSERVATION_INCOMPLETE,
            message=f"qlop can't check whether the guest has a backup: {why}.",
            remedy="Check that the storages answer, and that the API token may list backups.",
        )
    clusters = {None, *builder.cluster_names}
    listed = [
        one for one in reading.value if one.kind is kind and cluster_in(one.notes) in clusters
    ]
    recent = [backup for backup in listed if backup.taken_at > tombstone.at + SKEW]
    recent = [backup for backup in recent if not builder.source.is_future(backup.taken_at)]
    locked = [one for one in recent if one.verification is Verification.KEY_MISSING]
    recent = [backup for backup in recent if backup not in locked]
    builder.ask(Questions(backup_contents=frozenset(backup.volume for backup in recent)))
    judged = {backup: record(builder, guest.vmid, backup) for backup in recent}
    unread = [backup for backup, one in judged.items() if one.content is None]
    recent = [
        backup
        for backup, one in judged.items()
        if one.content is not None and _is_same_guest(one.content.config, have)
    ]
    good = [
        one
        for one in recent
        if judged[one].is_sound and one.verification is not Verification.PENDING
    ]
    if good:
        return max(good, key=lambda backup: (backup.taken_at, backup.volume, backup.node))
    if recent:
        return _unusable(recent)
    if locked:
        why = no_key_text(locked[-1].storage, locked[-1].key)
        message = f"Backup {locked[-1].volume} can't be restored: {why}."
        return Held(reason=Hold.BACKUP_NEEDED, message=message, remedy=_REMEDY)
    if unread:
        return Held(
            reason=Hold.BACKUP_NEEDED,
            message=f"Backup {unread[-1].volume} could not be read, so it may be of another guest.",
            remedy=_REMEDY,
        )
    earlier = (backup.taken_at for backup in listed if backup not in judged)
    newest = max(earlier, default=None)
    older = f"; the newest is of {utc_text(newest)}" if newest else ""
    return Held(
        reason=Hold.BACKUP_NEEDED,
        message=f"The guest has no backup from after {utc_text(tombstone.at)}, when"
        f" it was stopped{older}.",
        remedy=_REMEDY,
    )


def _is_same_guest(saved: GuestConfig, have: GuestConfig) -> bool:
    return (saved.mark, saved.hardware_id) == (have.mark, have.hardware_id)


def _unusable(backups: list[ObservedBackup]) -> Held:
    pending = [backup for backup in backups if backup.verification is Verification.PENDING]
    if pending:
        return Held(
            reason=Hold.BACKUP_NEEDED,
            message=f"Backup {pending[-1].volume} is not verified yet.",
            remedy="Verify it on the backup server, or wait for the verify job.",
        )
    return Held(
        reason=Hold.BACKUP_NEEDED,
        message=f"Backup {backups[-1].volume} is damaged.",
        remedy=_REMEDY,
    )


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
