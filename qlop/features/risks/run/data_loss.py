"""Find the guests and disks that could not be restored."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial

from qlop.features.risks.run.findings import Findings
from qlop.guests.builder import schedule_times
from qlop.guests.lost_answers import SKEW
from qlop.guests.removal.backup_check import is_in_backups
from qlop.model import backup_job
from qlop.model.archives import locked_out
from qlop.model.evidence import Facts, Word, first_doubt
from qlop.model.features.backups import BackupState, MissingKey
from qlop.model.features.risks import RECENT, HiddenBackups, RiskKind
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.ids import NodeName, StorageId, VmId
from qlop.model.job_coverage import Coverage, jobs_in
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.schedule import cron_line, parse_schedule
from qlop.text.duration import age_text

RECENT_MIN = timedelta(days=1)
"""A backup of this age is recent with any schedule, because a run may take many hours."""

_BAD = frozenset({BackupState.LATE, BackupState.MISSING, BackupState.DAMAGED})
_NEW_JOB = "--schedule 02:30 --prune-backups keep-daily=7,keep-monthly=6"
_KEEPS = "It keeps 7 daily and 6 monthly backups of them, and deletes the others:"
_OF_THE_SYSTEM = "local"
"""Backups on this storage could fill the root file system of a node."""
_NO_STORAGE = "Add a storage for backups, without their disks, under Datacenter > Storage."
_DOCTOR = "Run `qlop doctor`."


class DataCheck:
    """Judges the backups of guests. ``declared`` has the verdicts on those that manifests declare."""

    def __init__(
        self,
        found: Findings,
        source: PlanInput,
        facts: Facts,
        declared: Mapping[VmId, BackupState],
    ) -> None:
        self._found, self._declared, self._now = found, declared, source.cluster_now
        self._observed = observed = source.observed
        self._jobs, self._hidden = jobs_in(observed), observed.hidden_backups or HiddenBackups()
        self._stores = [one for one in observed.storages.values() if "backup" in one.content]
        self._active = {
            one.storage for one in self._stores if one.active and observed.is_online(one.node)
        }
        rights = observed.own_rights
        self._sees_storages = rights is not None and not rights.lacks(
            "Datastore.Audit", "/storage"
        )
        reused = observed.reused_vmids
        self._reused = reused.value if isinstance(reused, Known) else {}
        self._outdated = first_doubt(facts.evidence(Word.GOOD), source.now) or (
            reused.reason if isinstance(reused, Unknown) else ""
        )
        self._due: dict[tuple[str, NodeName], datetime] = {}

    def add(self, guest: ObservedGuest) -> bool:
        """Add the risks of a running guest, and return whether it has a recent backup."""
        jobs, newest = self._covering(guest), self._newest(guest)
        since = max((self._since(one, guest.node) for one in jobs), default=self._now - RECENT)
        recent = {name for name, at in newest.items() if at >= since}
        state = self._declared.get(guest.vmid, BackupState.UNKNOWN)
        is_saved = state not in _BAD and (state is not BackupState.UNKNOWN or bool(recent))
        if state in _BAD:
            remedy = "For the reasons, run `qlop backups`. To make one now: `qlop backup NAME`."
            self._found.add(guest, RiskKind.NO_RECENT_BACKUP, "No recent backup", remedy)
        elif self._outdated or not is_saved:
            self._add_missing(guest, jobs, max(newest.values(), default=None), since)
        self._add_missing_keys(guest)
        if not jobs and guest.vmid not in self._declared:
            self._add_without_job(guest)
        if jobs or newest or guest.vmid in self._declared:
            self._add_disks(guest, {one.storage for one in jobs} or {*newest})
        return is_saved and not self._outdated

    def add_stopped(self, guest: ObservedGuest) -> None:
        """Add a stopped guest without any backup. Its data does not change, so any age will do."""
        is_certain = not self._doubt(guest, self._covering(guest), self._now - 2 * RECENT)
        self._add_missing_keys(guest)
        if is_certain and not self._newest(guest):
            self._add_backup_now(guest, RiskKind.STOPPED_WITHOUT_BACKUP, "Stopped, and no backup")

    def _add_missing_keys(self, guest: ObservedGuest) -> None:
        archives, deleted_at = self._observed.listed_backups, self._reused.get(guest.vmid)
        lists = (
            [archives.of(guest.vmid, guest.kind, one) for one in self._active] if archives else []
        )
        keys = {
            MissingKey(storage=one.storage, fingerprint=one.key)
            for one in locked_out(
                [one for got in lists if isinstance(got, Known) for one in got.value]
            )
            if deleted_at is None or one.taken_at > deleted_at
        }
        for key in sorted(keys):
            self._found.add(guest, RiskKind.KEY_MISSING, f"Backups need {key.text}", key.remedy)

    def _covering(self, guest: ObservedGuest) -> tuple[Coverage, ...]:
        if not isinstance(self._jobs, Known):
            return ()
        return self._jobs.value.covering(guest.vmid, guest.node, guest.pool)

    def _newest(self, guest: ObservedGuest) -> dict[StorageId, datetime]:
        """Return the newest usable backup on each storage that answers."""
        archives, found = self._observed.listed_backups, dict[StorageId, datetime]()
        if archives is None:
            return found
        for name in self._active:
            listed = archives.of(guest.vmid, guest.kind, name)
            if not isinstance(listed, Known):
                continue
            if usable := [one.taken_at for one in listed.value if one.is_usable]:
                found[name] = max(usable)
            elif self._is_hidden(guest, name) and guest.vmid in self._hidden.newest.get(name, ()):
                found[name] = self._hidden.newest[name][guest.vmid]
        deleted_at = self._reused.get(guest.vmid)
        return {name: at for name, at in found.items() if deleted_at is None or at > deleted_at}

    def _is_hidden(self, guest: ObservedGuest, storage: StorageId) -> bool:
        rights = self._observed.own_rights
        return rights is None or not rights.sees_backups(guest.vmid, storage)

    def _since(self, coverage: Coverage, node: NodeName) -> datetime:
        """Return the time of the run before the last one, because the last may still be running."""
        event = coverage.job.found.options.get(backup_job.SCHEDULE, "")
        if (event, node) not in self._due:
            archives, cron, before = self._observed.listed_backups, cron_line(event), None
            if cron is not None and archives is not None and node in archives.zones:
                before = _run_before_last(cron, archives.zones[node], self._now)
            since = before - SKEW if before else self._now - RECENT
            self._due[event, node] = min(since, self._now - RECENT_MIN)
        return self._due[event, node]

    def _doubt(self, guest: ObservedGuest, jobs: Sequence[Coverage], since: datetime) -> str:
        """Return why the guest may have a backup after ``since`` that qlop does not know."""
        archives = self._observed.listed_backups
        if archives is None or self._outdated:
            return self._outdated if archives else "the storages have not answered yet"
        if not self._sees_storages:
            return "the API token may not see all storages"
        if any(one.storage is None for one in jobs):
            return "the job writes to a place that qlop can't list"
        shared = {one.storage for one in self._stores if one.shared}
        for name in sorted(self._active | shared | self._named_by_jobs(guest)):
            if not isinstance(archives.of(guest.vmid, guest.kind, name), Known):
                return f"storage {name} does not answer"
            if not self._is_hidden(guest, name):
                continue
            if name in self._hidden.doubts or name not in self._hidden.newest:
                return self._hidden.doubts.get(name, f"storage {name} has not been read yet")
            if name in self._hidden.from_task_logs and since < self._now - RECENT:
                return f"the API token may not list older backups on {name}"
        return ""

    def _named_by_jobs(self, guest: ObservedGuest) -> set[StorageId]:
        """Return the storages of a guest's jobs. PVE does not list a storage that is disabled."""
        jobs = (
            self._jobs.value.selecting(guest.vmid, guest.pool)
            if isinstance(self._jobs, Known)
            else ()
        )
        names = (
            one.found.options.get(backup_job.STORAGE) for one in jobs if one.runs_on(guest.node)
        )
        return {StorageId(name) for name in names if name}

    def _add_missing(
        self, guest: ObservedGuest, jobs: Sequence[Coverage], at: datetime | None, since: datetime
    ) -> None:
        if doubt := self._doubt(guest, jobs, since):
            remedy = "Run `qlop doctor`. For a storage, also run `pvesm status` on a node."
            self._found.add(guest, RiskKind.BACKUP_UNKNOWN, f"Backups unknown, {doubt}", remedy)
            return
        logged = any(self._is_hidden(guest, name) for name in self._hidden.from_task_logs)
        message = "No recent backup task has succeeded" if logged else "No recent backup"
        detail = f"last {age_text(self._now - at)} ago" if at else ""
        self._add_backup_now(guest, RiskKind.NO_RECENT_BACKUP, message, detail)

    def _add_backup_now(
        self, guest: ObservedGuest, kind: RiskKind, message: str, detail: str = ""
    ) -> None:
        storage = self._target(guest)
        remedy = f"Make one now, on {storage}:" if storage else _NO_STORAGE
        commands = partial(_backup_now, storage) if storage else None
        self._found.add(guest, kind, message, remedy, commands=commands, detail=detail)

    def _add_without_job(self, guest: ObservedGuest) -> None:
        if isinstance(self._jobs, Known) and self._sees_storages:
            self._add_new_job(guest, RiskKind.NO_JOB, "In no backup job")
        else:
            self._found.add(guest, RiskKind.JOB_UNKNOWN, "Backup jobs could not be read", _DOCTOR)

    def _add_new_job(self, guest: ObservedGuest, kind: RiskKind, message: str) -> None:
        if (storage := self._target(guest)) is None:
            self._found.add(guest, kind, message, _NO_STORAGE)
        elif guest.vmid in self._found.managed:
            key = f'`backup: {{schedule: "02:30", storage: {storage}}}`'
            self._found.add(guest, kind, message, f"Write {key} in their manifests.")
        else:
            remedy = f"Add them to a job on {storage}, or create a job with this command. {_KEEPS}"
            self._found.add(guest, kind, message, remedy, commands=partial(_new_job, storage))

    def _add_disks(self, guest: ObservedGuest, places: set[StorageId | None]) -> None:
        """Add the disks that the backups on ``places`` lack, or would be lost with."""
        disks, kind = _disks(guest), RiskKind.DISK_LEFT_OUT
        saved = [one for one in disks if is_in_backups(guest.kind, one)]
        if slots := ", ".join(one.slot for one in disks if one not in saved):
            remedy = (
                "Write `backup: true` for these disks in the manifests."
                if guest.vmid in self._found.managed
                else "Edit each disk under Hardware or Resources, and turn on Backup."
            )
            self._found.add(guest, kind, "Disks in no backup", remedy, detail=slots)
        paths = ", ".join(one.slot for one in disks if one.storage is None)
        if paths and guest.kind is GuestKind.CONTAINER:
            remedy = "PVE can't save them. Save them on the node, or move the data to a volume."
            self._found.add(guest, kind, "Bind mounts in no backup", remedy, detail=paths)
        is_beside = None not in places and places <= {one.storage for one in saved}
        if is_beside and len(places) == 1 and guest.vmid not in self._declared:
            message = f"Disks and backups are both on storage {next(iter(places))}"
            self._add_new_job(guest, RiskKind.BESIDE_BACKUP, message)

    def _target(self, guest: ObservedGuest) -> StorageId | None:
        """Return the best storage for backups of a guest: that of its job, else a shared one."""
        used = {one.storage for one in _disks(guest)}
        own = {one.storage for one in self._covering(guest)}
        ranked = [
            (one.storage in own, one.shared, one.plugin == "pbs", one.free_bytes, one.storage)
            for one in self._stores
            if one.node == guest.node and one.active and one.storage not in used
            if one.storage in own or one.storage != _OF_THE_SYSTEM
        ]
        return max(ranked)[-1] if ranked else None


def _run_before_last(cron: str, zone: str, now: datetime) -> datetime | None:
    try:
        schedule = parse_schedule(cron, zone)
        last = schedule_times.last_due(schedule, now)
        return last and schedule_times.last_due(schedule, last - timedelta(seconds=1))
    except (ValueError, KeyError):  # This machine does not know the time zone of the node.
        return None


def _disks(guest: ObservedGuest) -> list[Disk]:
    disks = guest.config.value.attached if isinstance(guest.config, Known) else {}
    return [one for _, one in sorted(disks.items()) if not one.is_cdrom]


def _backup_now(storage: StorageId, guests: Sequence[ObservedGuest]) -> list[str]:
    """Return a command for each node. Without ``keep-all``, PVE may delete older backups."""
    return [
        f"pvesh create /nodes/{node}/vzdump --storage {storage} --prune-backups keep-all=1 --vmid "
        + backup_job.vmids_text(one.vmid for one in guests if one.node == node)
        for node in sorted({one.node for one in guests})
    ]


def _new_job(storage: StorageId, guests: Sequence[ObservedGuest]) -> list[str]:
    vmids = backup_job.vmids_text(one.vmid for one in guests)
    return [f"pvesh create /cluster/backup --storage {storage} {_NEW_JOB} --vmid {vmids}"]
