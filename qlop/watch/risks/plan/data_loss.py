"""Find the guests and disks that could not be restored."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from qlop.features.backups.plan.holdings import are_lost_with_node
from qlop.model.archives import backup_job
from qlop.model.archives.archives import disabled_text, enabling
from qlop.model.evidence import Facts
from qlop.model.features.backups import VERIFY_AGAIN, BackupState, BackupStatus, Holdings
from qlop.model.features.risks import RECENT, RiskKind
from qlop.model.guest.guest import Disk, GuestKind, Power
from qlop.model.ids import StorageId, VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.text.duration import age_text
from qlop.model.units import counted
from qlop.rules.config import mount_backups
from qlop.rules.data.storage_homes import Home, lost_with
from qlop.rules.removal.backup_check import is_in_backups
from qlop.watch.risks.plan import commands
from qlop.watch.risks.plan.duties import Duties, Duty
from qlop.watch.risks.plan.findings import Findings
from qlop.watch.risks.plan.memory import Memory
from qlop.watch.risks.plan.storages import Storages

_BAD = frozenset({BackupState.LATE, BackupState.MISSING, BackupState.DAMAGED})
_UNDECIDED = frozenset({BackupState.UNKNOWN, BackupState.UNDECLARED})
_OF_BACKUPS = (
    *(RiskKind.NO_RECENT_BACKUP, RiskKind.KEY_MISSING, RiskKind.DAMAGED),
    *(RiskKind.NEW_MOUNT_POINT, RiskKind.DISK_LEFT_OUT, RiskKind.STOPPED_WITHOUT_BACKUP),
)
_OF_PLACES = (RiskKind.BESIDE_BACKUP, RiskKind.SAME_NODE)
_OF_JOBS = (RiskKind.NO_JOB, RiskKind.JOB_WITHOUT_BACKUP, RiskKind.SCHEDULE_UNKNOWN)
_NO_STORAGE = "Add a storage for backups, without their disks, under Datacenter > Storage."
_NO_SHARED = "Add a storage for backups on another machine, under Datacenter > Storage."
_FIRMWARE = frozenset({"efidisk0", "tpmstate0"})
_DOCTOR = "Run `qlop doctor`."
_NEVER = datetime.min.replace(tzinfo=UTC)


@dataclass(slots=True, kw_only=True)
class _Case:
    """A guest with the backups that it has, and those that it should have."""

    guest: ObservedGuest
    state: BackupState
    is_expected: bool
    """No declared backup is overdue, although the state is not good."""
    kept: Holdings
    newest: Mapping[StorageId, datetime]
    duties: Sequence[Duty]
    since: datetime
    """The strictest limit of its duties."""
    places: set[StorageId | None]
    """The storages of its duties."""


class DataCheck:
    """Finds the risks of backups. ``judged`` has the backups of the guests in the manifests."""

    def __init__(
        self,
        found: Findings,
        inputs: PlanInput,
        facts: Facts,
        judged: Mapping[VmId, BackupStatus],
        memory: Memory,
    ) -> None:
        self._found, self._inputs, self._judged, self._memory = found, inputs, judged, memory
        self._observed, self._now = inputs.observed, inputs.cluster_now
        self._duties, self.storages = Duties(inputs, memory), Storages(inputs, facts, memory)
        self._unjudged: dict[VmId, list[RiskKind]] = {}
        self._cases: dict[VmId, _Case] = {}
        guests = self._observed.guests.values()
        self._partly_read = {guest.node for guest in guests if not isinstance(guest.config, Known)}

    def add(self, guest: ObservedGuest) -> bool:
        """Add the risks of a running guest, and return whether it has a recent backup."""
        case = self._case(guest)
        self._duties.note_running(guest)
        is_recent = max(case.newest.values(), default=_NEVER) >= case.since
        is_saved = is_recent if case.state in _UNDECIDED else case.state not in _BAD
        is_saved = is_saved and not self.storages.outdated
        disks = [one for one in _disks(guest) if one.storage and one.slot not in _FIRMWARE]
        if disks and not any(is_in_backups(guest.kind, one) for one in disks):
            is_saved, message = False, "Backup is turned off for all disks"
            self._found.add(guest, RiskKind.NO_RECENT_BACKUP, message, self._include_disks(guest))
        elif not is_saved:
            self._add_missing(case)
        self._add_damage(case)
        self._add_jobs(case, is_saved=is_saved)
        self._add_mount_points(case)
        if case.duties or case.newest:
            self._add_disks(case)
            self._add_places(case)
        return is_saved

    def add_stopped(self, guest: ObservedGuest) -> None:
        """Add a stopped guest without any backup. Its data does not change, so any age will do."""
        case, kind = self._case(guest), RiskKind.STOPPED_WITHOUT_BACKUP
        self._duties.note_stopped(guest)
        self._add_damage(case)
        self._add_mount_points(case)
        if case.places & lost_with(self.storages.homes, guest.node):
            self._add_places(case)  # Otherwise a reboot of the node would resolve that problem.
        if not case.newest and self._doubt(case, _NEVER):
            self._leave(case, kind)
        elif not case.newest:
            self._add_backup_now(
                case, kind, "Stopped, and no backup", is_expected=self._awaits_run(case)
            )

    def finish(self) -> None:
        """Keep the risks of the last report that a failed read hides now."""
        for vmid, guest in self._observed.guests.items():
            if guest.power is Power.UNKNOWN or not isinstance(guest.config, Known):
                self._unjudged[vmid] = [*_OF_BACKUPS, *_OF_JOBS, *_OF_PLACES]
        if self._memory.findings is not None and self._unjudged:
            self._found.keep(self._memory.findings, self._unjudged)
        self._memory.findings = self._found

    def has_checked(self, guest: ObservedGuest) -> bool:
        """Return whether a guest was added, and could be read."""
        is_read = isinstance(guest.config, Known) and self._observed.is_online(guest.node)
        return is_read and guest.vmid in self._cases

    def backup_of(self, guest: ObservedGuest) -> BackupStatus:
        """Return the backups from which the risks of a guest without a manifest follow."""
        case = self._cases.get(guest.vmid) or self._case(guest)
        doubt = self._doubt(case, max(case.newest.values(), default=_NEVER))
        jobs = tuple(duty.job for duty in case.duties)
        are_jobs_known = isinstance(self._duties.jobs, Known)
        return self.storages.summary(guest, case.kept, doubt, jobs if are_jobs_known else None)

    def _leave(self, case: _Case, *kinds: RiskKind) -> None:
        """Leave these risks of a guest as they were in the last report."""
        self._unjudged.setdefault(case.guest.vmid, []).extend(kinds)

    def _case(self, guest: ObservedGuest) -> _Case:
        status, desired = self._judged.get(guest.vmid), self._inputs.desired
        want = desired.guests.get(status.guest) if status else None
        kept = status.holdings if status else self.storages.of_unmanaged(guest)
        duties = self._duties.of(guest, desired.services[want.service] if want else None)
        case = self._cases[guest.vmid] = _Case(
            guest=guest,
            state=status.state if status else BackupState.UNDECLARED,
            is_expected=status is not None and status.is_expected,
            kept=kept,
            newest=self.storages.newest(guest, kept),
            duties=duties,
            since=max((one.since for one in duties), default=self._now - RECENT),
            places={one.storage for one in duties},
        )
        return case

    def _used(self, case: _Case) -> set[StorageId | None]:
        """Return the storages that should have backups of a guest, or have had some."""
        known = self._memory.guests[case.guest.vmid].storages
        exist = (
            one for one in known if one in self.storages.names or one in self._observed.disabled
        )
        return case.places.union(exist)

    def _doubt(self, case: _Case, since: datetime) -> str:
        """Return why any storage may have a backup after ``since`` that qlop does not know."""
        guest, jobs = case.guest, self._duties.jobs
        names = self._used(case) | self.storages.names
        if isinstance(jobs, Known):
            for job in jobs.value.selecting(guest.vmid, guest.pool):
                if job.runs_on(guest.node) and (name := job.found.options.get(backup_job.STORAGE)):
                    names.add(StorageId(name))
        return self.storages.doubt(guest, case.kept, names, since)

    def _awaits_run(self, case: _Case) -> bool:
        if not case.duties:
            return self._duties.is_new(case.guest)
        return all(self._duties.awaits_run(case.guest, one) for one in case.duties)

    def _is_forgotten(self, guest: ObservedGuest, duty: Duty) -> bool:
        if duty.storage is None or duty.last_run is None:
            return False
        return self.storages.has_dropped_log(guest, duty.storage, duty.last_run)

    def _add_missing(self, case: _Case) -> None:
        guest, kind = case.guest, RiskKind.NO_RECENT_BACKUP
        if case.state in _BAD:
            remedy = "For the reasons, run `qlop backups`. To make one now: `qlop backup NAME`."
            awaits_run = case.is_expected or self._awaits_run(case)
            is_first = case.state is BackupState.MISSING and awaits_run
            self._found.add(guest, kind, "No recent backup", remedy, is_expected=is_first)
        elif doubt := self._doubt(case, case.since):
            self._add_unknown(case, doubt, case.since, self._used(case))
            self._leave(case, kind, RiskKind.DISK_LEFT_OUT)
        elif case.duties and all(self._is_forgotten(guest, duty) for duty in case.duties):
            message = "Backups unknown, PVE no longer has the task of the last run"
            remedy = "Look at them in PVE, under their storage. qlop sees the next run of the job."
            self._found.add(
                guest, RiskKind.BACKUP_UNKNOWN, message, remedy, is_expected=True, is_lasting=True
            )
            self._leave(case, kind, RiskKind.DISK_LEFT_OUT)
        else:
            logged, at = (
                self.storages.has_only_logs(guest),
                max(case.newest.values(), default=None),
            )
            message = "No recent backup task has succeeded" if logged else "No recent backup"
            details = [f"last {age_text(self._now - at)} ago"] if at else []
            details += [
                f"job {one.job}" for one in case.duties if one.job and one.since == case.since
            ]
            details += map(disabled_text, sorted(self._observed.disabled))
            self._add_backup_now(
                case, kind, message, is_expected=self._awaits_run(case), detail=", ".join(details)
            )

    def _add_unknown(
        self, case: _Case, doubt: str, since: datetime, used: set[StorageId | None]
    ) -> None:
        """Add unread backups. A storage that was enabled after ``since`` is off between two runs."""
        remedy = "Run `qlop doctor`. For a storage, also run `pvesm status` on a node."
        off, ahead = (
            [name for name in self._observed.disabled if name in used],
            self._inputs.cluster_ahead,
        )
        self._found.add(
            case.guest,
            RiskKind.BACKUP_UNKNOWN,
            f"Backups unknown, {doubt}",
            enabling(sorted(off)) if off else remedy,
            is_expected=any(self._observed.is_off_between_runs(one, since, ahead) for one in off),
            is_lasting=bool(off),
        )

    def _add_damage(self, case: _Case) -> None:
        guest, kept, seen = case.guest, case.kept, self._memory.guests[case.guest.vmid]
        for key in kept.missing_keys:
            seen.storages.add(key.storage)
            self._found.add(guest, RiskKind.KEY_MISSING, f"Backups need {key.text}", key.remedy)
        damaged = kept.damaged or self._observed.deleted_damage.get(guest.vmid, ())
        for name in sorted({one.storage for one in damaged}):
            seen.storages.add(name)
            detail = counted(sum(one.storage == name for one in damaged), "backup")
            message = f"Backups on {name} have failed their verification"
            self._found.add(guest, RiskKind.DAMAGED, message, VERIFY_AGAIN, detail=detail)
        seen.storages.update(case.newest)
        unseen = self._used(case) & seen.storages - case.newest.keys() if seen.storages else set()
        if unseen and self.storages.doubt(guest, kept, unseen, self._now):
            self._leave(case, RiskKind.KEY_MISSING, RiskKind.DAMAGED)

    def _add_jobs(self, case: _Case, *, is_saved: bool) -> None:
        """Add a guest without a job, and each job whose own storage has no recent backup."""
        guest = case.guest
        is_known = isinstance(self._duties.jobs, Known) and self.storages.are_visible
        is_known = is_known and not isinstance(self._observed.disabled_storages, Unknown)
        if not is_known:
            self._leave(case, *_OF_JOBS)
        if not case.duties and is_known:
            self._add_new_job(case, RiskKind.NO_JOB, "In no backup job")
        elif not case.duties:
            self._found.add(guest, RiskKind.JOB_UNKNOWN, "Backup jobs could not be read", _DOCTOR)
        for duty in case.duties:
            if duty.guess:
                message = f"Job {duty.job} is judged by a limit of {RECENT.days} days, because {duty.guess}"
                remedy = (
                    "Check its schedule under Datacenter > Backup, and the time zone of the node."
                )
                self._found.add(guest, RiskKind.SCHEDULE_UNKNOWN, message, remedy)
            if duty.storage and case.newest.get(duty.storage, _NEVER) < duty.since:
                self._add_idle_job(case, duty, duty.storage, is_saved=is_saved)

    def _add_idle_job(
        self, case: _Case, duty: Duty, storage: StorageId, *, is_saved: bool
    ) -> None:
        """Add a job without a recent backup. A guest without any has its own risk already."""
        guest, kind = case.guest, RiskKind.JOB_WITHOUT_BACKUP
        doubt = self.storages.doubt(guest, case.kept, {storage}, duty.since) if is_saved else ""
        if doubt or not is_saved or self._is_forgotten(guest, duty):
            self._leave(case, kind)
            if doubt and (
                storage in self._observed.disabled or not self.storages.is_hidden(guest, storage)
            ):
                self._add_unknown(case, doubt, duty.since, {storage})
            return
        who, at = (
            f"Job {duty.job}" if duty.job else "The manifest's schedule",
            case.newest.get(storage),
        )
        self._found.add(
            guest,
            kind,
            f"{who} has left no recent backup on {storage}",
            "Look at its last task in PVE. To make a backup there now:",
            commands=partial(commands.backup_now, storage),
            detail=f"last {age_text(self._now - at)} ago" if at else "",
            is_expected=self._duties.awaits_run(guest, duty),
        )

    def _add_backup_now(
        self,
        case: _Case,
        kind: RiskKind,
        message: str,
        *,
        is_expected: bool,
        detail: str = "",
        left_out: Sequence[str] = (),
    ) -> None:
        storage = self.storages.target(case.guest, case.places)
        self._found.add(
            case.guest,
            kind,
            message,
            f"Make one now, on {storage}: press Backup now in PVE, or run"
            if storage
            else self._without_storage(case, _NO_STORAGE),
            commands=partial(commands.backup_now, storage) if storage else None,
            detail=detail,
            left_out=left_out,
            is_expected=is_expected,
        )

    def _add_new_job(self, case: _Case, kind: RiskKind, message: str, cause: str = "") -> None:
        guest, is_elsewhere, steps = case.guest, kind is RiskKind.SAME_NODE, None
        storage = self.storages.target(guest, case.places, is_elsewhere=is_elsewhere)
        is_expected = kind is RiskKind.NO_JOB and self._duties.is_new(guest)
        if storage is None:
            remedy = self._without_storage(case, _NO_SHARED if is_elsewhere else _NO_STORAGE)
        elif own := [one for one in case.duties if one.storage == storage]:
            remedy, steps = f"Make a backup on {storage}:", partial(commands.backup_now, storage)
            is_expected = all(self._duties.awaits_run(guest, one) for one in own)
        elif case.state is not BackupState.UNDECLARED:
            remedy = f"Write `storage: {storage}` under `backup` in their manifests."
        elif guest.vmid in self._found.managed:
            remedy = (
                f"Add them to a job on {storage}, under Datacenter > Backup."
                f' Or write `backup: {{schedule: "02:30", storage: {storage}}}` in their manifests.'
            )
        else:
            remedy = f"Add them to a job on {storage}, or create a job with this command. {commands.KEEPS}"
            steps = partial(commands.new_job, storage)
        self._found.add(
            guest, kind, message, remedy, commands=steps, is_expected=is_expected, storage=cause
        )

    def _without_storage(self, case: _Case, remedy: str) -> str:
        """Return the remedy for a guest whose node lists no storage for its backups."""
        node = case.guest.node
        return remedy if self._observed.is_online(node) else f"First bring {node} back."

    def _include_disks(self, guest: ObservedGuest) -> str:
        if guest.vmid in self._found.only_by_manifest:
            return "Write `backup: true` for these disks in the manifests."
        return "Edit each disk under Hardware or Resources, and turn on Backup."

    def _add_mount_points(self, case: _Case) -> None:
        """Add the mount points that qlop has created, if nobody has chosen to leave them out.

        A guest that nothing saves has its own risk, and `backup: true` would not help it.
        """
        guest, kind, name = (
            case.guest,
            RiskKind.NEW_MOUNT_POINT,
            self._found.managed.get(case.guest.vmid),
        )
        want = self._inputs.desired.guests.get(name) if name else None
        if want is None or not isinstance(guest.config, Known):
            return
        if not (case.duties or case.newest):
            if not isinstance(self._duties.jobs, Known):
                self._leave(case, kind)
            return
        mark, added = (
            guest.config.value.mark,
            self._inputs.history.added_mounts.get(want.replica, ()),
        )
        is_built = mark is not None and bool(mark.build)
        undecided = {disk.slot for disk in want.disks if mount_backups.lacks_backup_choice(disk)}
        slots = [
            one.slot
            for one in _disks(guest)
            if one.slot in undecided and (is_built or one.slot in added)
            if not is_in_backups(guest.kind, one)
        ]
        if slots:
            message = "Mount points that qlop has created are in no backup"
            remedy = (
                "In the manifest, write `backup: true` in each of these entries of mountPoints."
                " That needs a reboot. If the data needs no backup, write `backup: false`."
            )
            self._found.add(guest, kind, message, remedy, left_out=slots)

    def _add_disks(self, case: _Case) -> None:
        """Add the disks and folders that the backups lack."""
        guest, disks, kind = case.guest, _disks(case.guest), RiskKind.DISK_LEFT_OUT
        if slots := [one.slot for one in disks if not is_in_backups(guest.kind, one)]:
            remedy = self._include_disks(guest)
            self._found.add(guest, kind, "Disks in no backup", remedy, left_out=slots)
        if new := [
            one.slot for one in disks if case.kept.lacks(one) and is_in_backups(guest.kind, one)
        ]:
            self._add_backup_now(
                case,
                kind,
                "Disks in no backup yet",
                is_expected=bool(case.duties),
                left_out=new,
            )
        what, paths = "Bind mounts", [one.slot for one in disks if one.storage is None]
        if guest.kind is GuestKind.VM:
            options = guest.config.value.options if isinstance(guest.config, Known) else {}
            what, paths = (
                "Virtiofs folders",
                sorted(one for one in options if one.startswith("virtiofs")),
            )
        if paths:
            remedy = "PVE can't save them. Save them on the node, or move the data to a volume."
            self._found.add(guest, kind, f"{what} in no backup", remedy, left_out=paths)

    def _add_places(self, case: _Case) -> None:
        """Add a guest whose recent backups would all be lost together with a disk."""
        guest, oldest = case.guest, min(case.since, self._now - RECENT)
        limits = {
            one.storage: one.since
            for one in sorted(case.duties, key=lambda one: one.since, reverse=True)
        }
        recent = {name for name, at in case.newest.items() if at >= limits.get(name, oldest)}
        places = recent or {*filter(None, case.places)} or {*case.newest}
        nodes = {one.storage: one.node for one in case.kept.newest if one.storage in recent}
        saved = {one.storage for one in _disks(guest) if is_in_backups(guest.kind, one)}
        homes = self.storages.homes
        cause = ""
        if len(places) == 1 and places <= saved and case.state is BackupState.UNDECLARED:
            kind = RiskKind.BESIDE_BACKUP
            message = f"Disks and backups are both on storage {min(places)}"
        elif are_lost_with_node(
            self._observed, homes, guest, [(one, nodes.get(one, guest.node)) for one in places]
        ):
            kind, message = RiskKind.SAME_NODE, "Disks and backups are all on one node"
            if served := sorted(places & homes.keys()):
                cause = served[0]
                message += f", because {_server_text(served[0], homes[served[0]])}"
        else:
            # A guest that could not be read may be the server of the storage.
            if not recent or (guest.node in self._partly_read and places <= homes.keys()):
                self._leave(case, *_OF_PLACES)
            return
        others = self._used(case).union(one.storage for one, _ in case.kept.unproven) - places
        if self.storages.doubt(guest, case.kept, others, oldest):
            self._leave(case, *_OF_PLACES)
        else:
            self._add_new_job(case, kind, message, cause)


def _server_text(storage: StorageId, home: Home) -> str:
    machine = f"its guest {home.guest}" if home.guest else "that node"
    return f"the server of storage {storage} ({home.server}) is {machine}"


def _disks(guest: ObservedGuest) -> list[Disk]:
    disks = guest.config.value.attached if isinstance(guest.config, Known) else {}
    return [one for _, one in sorted(disks.items()) if not one.is_cdrom]
