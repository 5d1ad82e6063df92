"""Keep one backup job of PVE for each service that declares backups.

A new job deletes nothing. The retention of the manifest is written in a second step. If there are
backups that others have made, a person is asked first, and sees which of them PVE would delete.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from qlop.model.desired.backup import BackupPolicy
from qlop.model.desired.declared_job import declared_job
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.state import DesiredService
from qlop.model.guest.guest import Power
from qlop.model.ids import ClusterName, ObjectId, StorageId, VmId
from qlop.model.observed import archive, backup_job
from qlop.model.observed.archive import Archive, Archives, PruneRequest
from qlop.model.observed.cluster_object import DesiredObject, ObservedObject, ObservedObjects
from qlop.model.observed.reading import Absent, Known, Reading, Unknown
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.observed.verification import Verification
from qlop.model.plan.questions import Questions
from qlop.model.plan.verdict import Held, Hold
from qlop.model.subject import SubjectKind
from qlop.model.units import counted
from qlop.planner.builder.plan_builder import PlanBuilder
from qlop.planner.builder.proposal import replica_of
from qlop.planner.lost_answers import SKEW

SHOWN_MAX = 5
"""How many backups a message names."""

HALF_A_YEAR = timedelta(days=182)
"""Two time zones may agree only in summer or only in winter."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NextStep:
    """What is written to a job now. ``warning``: the backups of others to which this applies."""

    options: Mapping[str, str]
    warning: str = ""


def wanted_jobs(builder: PlanBuilder) -> dict[ObjectId, DesiredObject]:
    """Return the jobs that should exist. A service without guests has no job yet."""
    services = [found for found in builder.source.desired.services.values() if found.backup]
    if not services:
        return {}
    # Also before a guest exists, so that `qlop plan` can predict its job.
    builder.ask(Questions(archives=True, objects=frozenset({SubjectKind.BACKUP_JOB})))
    listing = builder.source.observed.objects.get(SubjectKind.BACKUP_JOB)
    found = {}
    for service in sorted(services, key=lambda service: service.name):
        job = backup_job.job_of(service.name)
        have = _job(listing, job.object_id)
        if have is None and is_without_jobs(listing):
            continue  # Then qlop makes each backup itself.
        vmids = _vmids(builder, service, have)
        declared = declared_job(service, builder.source.desired.cluster.name, vmids)
        if vmids and declared is not None:
            found[job.object_id] = declared
    return found


def is_without_jobs(listing: ObservedObjects | None) -> bool:
    """Return whether the token may not change backup jobs."""
    return listing is not None and bool(listing.lacking)


def is_made_by_qlop_itself(builder: PlanBuilder, service: DesiredService, vmid: VmId) -> bool:
    """Return whether qlop makes the backups of a guest, because no job does and it can't add one."""
    listing = builder.source.observed.objects.get(SubjectKind.BACKUP_JOB)
    if service.backup is None or listing is None or not isinstance(listing.found, Known):
        return False
    job = listing.found.value.get(backup_job.job_of(service.name).object_id)
    is_in_job = job is not None and job.options.get(backup_job.ENABLED) == "1"
    return is_without_jobs(listing) and not (is_in_job and vmid in backup_job.vmids_in(job))


def _job(listing: ObservedObjects | None, name: ObjectId) -> ObservedObject | None:
    if listing is None or not isinstance(listing.found, Known):
        return None
    return listing.found.value.get(name)


def _vmids(
    builder: PlanBuilder, service: DesiredService, have: ObservedObject | None
) -> frozenset[VmId]:
    """Return the VMIDs that belong in the job of a service.

    Replaced and removed guests stay in the job until they have a backup from after their end. They
    are destroyed only with such a backup. While a guest of the service is missing, VMIDs of the job stay in it,
    unless they belong to other guests now. So no guest loses its backups because it was not seen.
    """
    own = {guest.vmid for guest in builder.guests_by_service.get(service.name, ())}
    is_complete = all(
        replica_of(builder.source.desired.guests[name]) in builder.ownership.owned
        for name in service.guests
    )
    if not is_complete:
        guests = builder.source.observed.guests
        own |= {
            vmid
            for vmid in backup_job.vmids_in(have)
            if vmid not in guests or _may_be_of(guests[vmid], service)
        }
    return frozenset(vmid for vmid in own if not _has_final_backup(builder, vmid))


def _has_final_backup(builder: PlanBuilder, vmid: VmId) -> bool:
    """Return whether a replaced or removed guest has a good backup from after it was stopped.

    More backups would be equal, and PVE would delete older ones for them.
    """
    tombstone = builder.source.history.tombstones.get(vmid)
    guest = builder.source.observed.guests.get(vmid)
    archives = builder.source.observed.archives
    if tombstone is None or guest is None or archives is None or guest.power is not Power.STOPPED:
        return False
    readings = (archives.of(vmid, guest.kind, storage) for storage in archives.on_storage)
    listed = [backup for found in readings if isinstance(found, Known) for backup in found.value]
    return any(
        backup.is_usable
        and backup.verification is not Verification.PENDING
        and backup.taken_at > tombstone.at + SKEW
        for backup in listed
    )


def _may_be_of(guest: ObservedGuest, service: DesiredService) -> bool:
    """Return whether a guest has the mark of a service, or can't be read."""
    if not isinstance(guest.config, Known):
        return True
    mark = guest.config.value.mark
    return mark is not None and mark.service == service.name


def hold(builder: PlanBuilder, service: DesiredService) -> Held | None:
    """Return why the backups of a service can't be made as declared, None if they can."""
    policy = service.backup
    assert policy is not None, "only services with backups have a job"
    stores = [
        store
        for (name, _), store in builder.source.observed.storages.items()
        if name == policy.storage
    ]
    if not stores:
        return Held(
            reason=Hold.NO_STORAGE,
            message=f"Storage {policy.storage} was not found, so {service.name} is not backed up.",
            remedy="Add the storage in PVE, or write another one in backup.storage. If it exists,"
            " the token lacks Datastore.Audit on it.",
        )
    if not any("backup" in store.content for store in stores):
        return Held(
            reason=Hold.NO_STORAGE,
            message=f"Storage {policy.storage} does not accept backups.",
            remedy=f"Add the content type: `pvesm set {policy.storage} --content"
            f" {','.join(sorted({'backup'}.union(*(store.content for store in stores))))}`.",
        )
    return _encryption_hold(policy, builder.source.observed.archives) if policy.encrypted else None


def _encryption_hold(policy: BackupPolicy, archives: Archives | None) -> Held | None:
    encrypting = archives.encrypting if archives is not None else Unknown("not read yet")
    if not isinstance(encrypting, Known):
        why = encrypting.reason if isinstance(encrypting, Unknown) else "not known"
        return Held(
            reason=Hold.OBSERVATION_INCOMPLETE,
            message=f"qlop can't check whether storage {policy.storage} encrypts backups: {why}.",
            remedy="Check that an API endpoint answers.",
        )
    if policy.storage in encrypting.value:
        return None
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"Storage {policy.storage} does not encrypt backups, and the manifest requires it"
        " (backup.encrypted: true).",
        remedy="Use a Proxmox Backup Server with an encryption key: Datacenter > Storage > Edit >"
        " Encryption. Or remove encrypted from the manifest.",
    )


def next_step(
    builder: PlanBuilder,
    options: Mapping[str, str],
    have: ObservedObject | None,
    names: frozenset[ClusterName],
) -> NextStep | Held:
    """Return the options to write now. Without options, the job is as declared.

    ``names`` are all names that the cluster had. A hold: PVE has not said yet what it would delete.
    """
    keep = options[backup_job.PRUNE]
    if have is None:
        return NextStep(options={**options, backup_job.PRUNE: backup_job.KEEP_ALL})
    differing = {key: value for key, value in options.items() if have.options.get(key) != value}
    is_new = backup_job.PRUNE in differing or backup_job.STORAGE in differing
    listed = backup_job.vmids_in(ObservedObject(subject=have.subject, options=options))
    affected = listed if is_new else listed - backup_job.vmids_in(have)
    if keep == backup_job.KEEP_ALL or not affected:
        return NextStep(options=differing)
    storage = StorageId(options[backup_job.STORAGE])
    warning = deletion_warning(builder, storage, affected, keep, names)
    if not warning:
        return NextStep(options=differing)
    rest = {key: value for key, value in differing.items() if key != backup_job.PRUNE}
    if rest:  # The rest of the job does not have to wait for a person.
        keeps_all = have.options.get(backup_job.PRUNE) == backup_job.KEEP_ALL
        safe = {} if keeps_all else {backup_job.PRUNE: backup_job.KEEP_ALL}
        return NextStep(options=rest | safe)
    return warning if isinstance(warning, Held) else NextStep(options=differing, warning=warning)


def deletion_warning(
    builder: PlanBuilder,
    storage: StorageId,
    vmids: Iterable[VmId],
    keep: str,
    names: frozenset[ClusterName],
) -> str | Held:
    """Return to which backups of others the rules ``keep`` would apply, empty if there are none.

    PVE's own preview says which of them it would delete now. The others follow when they are
    older. The backups of a missing guest count too: they are all that is left of it, and the next
    backup after its restore would delete them.
    """
    observed = builder.source.observed
    foreign: list[Archive] = []
    for vmid in sorted(vmids):
        found = archives_of(observed, vmid, storage)
        if not isinstance(found, Known):
            return _unread_hold(storage, found)
        foreign += [
            backup
            for backup in found.value
            if not backup.is_protected and not archive.is_made_by_qlop(backup, names)
        ]
    previews = {
        PruneRequest(storage=storage, vmid=backup.vmid, kind=backup.kind, keep=keep)
        for backup in foreign
    }
    builder.ask(Questions(archives=True, previews=frozenset(previews)))
    deleted: set[str] = set()
    for asked in previews:
        answer = observed.pruned.get(asked, Unknown("not read yet"))
        if not isinstance(answer, Known):
            return _unread_hold(storage, answer)
        deleted.update(answer.value)
    now = [backup.volume for backup in foreign if backup.volume in deleted]
    return _warning_text(keep, len(foreign), now) if foreign else ""


def archives_of(
    observed: Observed, vmid: VmId, storage: StorageId
) -> Reading[tuple[Archive, ...]]:
    """Return the backups of a guest on a storage, oldest first. The guest may be missing."""
    if observed.archives is None:
        return Unknown("not read yet")
    guest = observed.guests.get(vmid)
    return observed.archives.of(vmid, guest.kind if guest is not None else None, storage)


def _unread_hold(storage: StorageId, unread: Absent | Unknown) -> Held:
    why = unread.reason if isinstance(unread, Unknown) else "not known"
    return Held(
        reason=Hold.OBSERVATION_INCOMPLETE,
        message="qlop can't check which backups the retention in the manifest would delete:"
        f" {why}. Until then, all backups are kept.",
        remedy=f"Check that storage {storage} is available.",
    )


def _warning_text(keep: str, count: int, deleted: Sequence[str]) -> str:
    names = [volume.rpartition("/")[2] for volume in deleted]
    more = f" and {len(names) - SHOWN_MAX} more" if len(names) > SHOWN_MAX else ""
    now = f"deletes {', '.join(names[:SHOWN_MAX])}{more} now" if names else "deletes none now"
    later = "" if len(names) == count else ", and the others when they are too old"
    return (
        f"{keep} also applies to {counted(count, 'backup')} that qlop did not make. PVE {now}"
        f"{later}"
    )


def note(builder: PlanBuilder, service: DesiredService) -> str:
    """Return remarks about a job that is as declared: other times than expected, other jobs."""
    return "; ".join(filter(None, (_zone_note(builder, service), _double_note(builder, service))))


def _zone_note(builder: PlanBuilder, service: DesiredService) -> str:
    archives, policy = builder.source.observed.archives, service.backup
    if archives is None or policy is None:
        return ""
    zone, now = policy.schedule.zone, builder.source.cluster_now
    others = sorted(
        {found for found in archives.zones.values() if not is_same_time(found, zone, now)}
    )
    if not others:
        return ""
    nodes = ", ".join(sorted(node for node, found in archives.zones.items() if found in others))
    return (
        f"backups start at {policy.schedule.text} in the time zone of the nodes ({nodes}:"
        f" {', '.join(others)}), not of the site ({zone}). Correct policy.timezone, or run"
        f" `timedatectl set-timezone` on the nodes"
    )


def is_same_time(one: str, other: str, now: datetime) -> bool:
    """Return whether two time zones have the same time, now and in half a year."""
    try:
        zones = ZoneInfo(one), ZoneInfo(other)
    except (ZoneInfoNotFoundError, ValueError):
        return one == other
    days = (now, now + HALF_A_YEAR)
    return all(
        day.astimezone(zones[0]).utcoffset() == day.astimezone(zones[1]).utcoffset()
        for day in days
    )


def _double_note(builder: PlanBuilder, service: DesiredService) -> str:
    """Return which other jobs back up the same guests, for example a copy made by hand."""
    own = {guest.vmid for guest in builder.guests_by_service.get(service.name, ())}
    others = sorted(
        backup_job.pve_id(other.subject)
        for other in builder.other_backup_jobs
        if own & backup_job.vmids_in(other)
    )
    return f"also backed up by {', '.join(others)} in PVE" if others else ""


def removal_hold(builder: PlanBuilder, job: ObservedObject, why: str) -> Held | None:
    """Return why a job that is no longer declared is kept, None if it may be removed."""
    existing = backup_job.vmids_in(job) & builder.source.observed.guests.keys()
    mode = builder.source.desired.cluster.policy.prune.mode
    if not existing and mode is Prune.DESTROY:
        return None
    kept = (
        f"because it still backs up guest {min(existing)}"
        if existing
        else f"(policy.prune: {mode.value})"
    )
    return Held(
        reason=Hold.ORPHANED,
        message=f"{why}. Its backup job is kept {kept}.",
        remedy=f"To end the backups, delete job {backup_job.pve_id(job.subject)} in PVE: Datacenter"
        " > Backup. To keep them, declare backups again.",
    )
