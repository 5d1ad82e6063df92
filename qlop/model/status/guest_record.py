"""Give one record for each guest of the cluster, whoever manages it. All views read it."""

from collections.abc import Iterator
from dataclasses import field, replace
from datetime import datetime
from enum import Enum
from functools import cached_property

from qlop.model.addresses.own_addresses import GuestAddress, own_addresses
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupStatus
from qlop.model.features.oversight import TroubledGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import Check, Health
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.labels import Labels
from qlop.model.observed.state import ObservedGuest, ObservedSnapshot
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.observed.usage import FileSystem, VmDetails
from qlop.model.orders.timed_snapshot import SnapshotState, TimedSnapshot
from qlop.model.reading import Known
from qlop.model.status.guest_outage import is_missing, outage_of, with_failed_checks
from qlop.model.status.outage import Cause, Outage
from qlop.model.status.renamed_guests import labels_of
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.value_class import value_class
from qlop.model.verdict import Hold, held_in


class State(Enum):
    """Whether a guest works."""

    WORKS = "works"
    DOWN = "down"
    INTERRUPTED = "interrupted"
    """A task has stopped it for a while: a reboot, a backup, a migration."""
    OFF = "off"
    """It is off on purpose."""
    UNKNOWN = "unknown"
    """It has given no sign of life yet, or qlop can't see it."""


class _ForViews:
    """The parts of a status that only a view needs for each guest, and no cycle."""

    def __init__(self, status: Status) -> None:
        self._status = status
        self.backups_by_vmid = status.risks.other_backups if status.risks else {}

    @cached_property
    def backups_by_name(self) -> dict[str, BackupStatus]:
        return {backup.guest: backup for backup in self._status.backups}

    @cached_property
    def labels(self) -> Labels:
        return labels_of(self._status)

    def addresses(self, guest: GuestRecord) -> tuple[GuestAddress, ...]:
        status, vmid = self._status, guest.vmid
        entry = status.listed_checks.get(vmid) if vmid else None
        report = status.usage.addresses.get(vmid) if vmid else None
        listed = entry.address if entry else ""
        found = own_addresses(guest.in_pve, self._want(guest), report, status.at, listed=listed)
        return found if status.is_read else tuple(replace(one, is_current=False) for one in found)

    def details(self, guest: GuestRecord) -> VmDetails:
        found = self._status.usage.details.get(guest.vmid) if guest.vmid else None
        return found or VmDetails()

    def names_in_pve(self, guest: ObservedGuest) -> tuple[str, ...]:
        return guest.name, *self._status.seen.former_names.get(guest.vmid, ())

    def checks(self, guest: GuestRecord) -> tuple[Check, ...]:
        entry = self._status.listed_checks.get(guest.vmid) if guest.vmid else None
        if entry is not None and entry.checks:
            return entry.checks
        desired, want = self._status.desired, self._want(guest)
        return desired.services[want.service].all_checks if desired and want else ()

    def _want(self, guest: GuestRecord) -> DesiredGuest | None:
        desired = self._status.desired
        return desired.guests.get(guest.declared.name) if desired and guest.declared else None


@value_class
class GuestRecord:
    """What is true of one guest."""

    name: str
    """The subject of its problems: its name in the manifests, else ``NAME (VMID)``."""
    vmid: VmId | None
    node: NodeName | None
    state: State
    outage: Outage | None
    """Why it does not work, and since when. If a person has accepted that, it is not ``DOWN``."""
    troubled: TroubledGuest | None
    in_pve: ObservedGuest | None
    """Its configuration. None if it does not exist."""
    declared: SubjectStatus | None
    """What its manifest adds, None without one."""
    health: Health | None
    """The results of its checks, from its manifest or from the file of checks."""
    file_systems: tuple[FileSystem, ...]
    stuck_since: datetime | None
    """Since when it has a lock without a task."""
    snapshots: tuple[ObservedSnapshot, ...] | None
    """None if they are unknown."""
    timed_snapshots: tuple[TimedSnapshot, ...]
    unmanaged: Unmanaged | None
    """Why qlop does not manage it. None if it is ``declared``."""
    _for_views: _ForViews = field(compare=False, repr=False)

    @property
    def backup(self) -> BackupStatus | None:
        """Return how well the guest is backed up, None if this is unknown."""
        if self.vmid is not None and self.vmid in self._for_views.backups_by_vmid:
            return self._for_views.backups_by_vmid[self.vmid]
        return self._for_views.backups_by_name.get(self.name)

    @property
    def addresses(self) -> tuple[GuestAddress, ...]:
        """Return the fixed, stated and reported addresses of the guest, the current ones first."""
        return self._for_views.addresses(self)

    @property
    def unlisted_bytes(self) -> int:
        """Return the used space of the file systems that are too many for ``file_systems``."""
        return self._for_views.details(self).unlisted_bytes

    @property
    def unmeasured_mount_points(self) -> tuple[str, ...] | None:
        """Return the mount points that no figure includes, None if they are unknown.

        PVE measures only the root file system of a container.
        """
        if self.in_pve is None or self.in_pve.kind is GuestKind.VM:
            return ("/",) if self._for_views.details(self).lacks_root else ()
        if not isinstance(self.in_pve.config, Known):
            return None
        disks = self.in_pve.config.value.attached.values()
        mounted = (disk for disk in disks if disk.slot != "rootfs")
        return tuple(sorted(disk.properties.get("mp", disk.slot) for disk in mounted))

    @property
    def checks(self) -> tuple[Check, ...]:
        """Return the health checks of the guest, from the file of checks or from its manifest."""
        return self._for_views.checks(self)

    @property
    def power(self) -> Power | None:
        """Return the power of the guest, None if it does not exist."""
        if self.declared is not None:
            return self.declared.power
        return self.in_pve.power if self.in_pve else Power.UNKNOWN

    @property
    def has_checks(self) -> bool:
        """Return whether the guest has health checks, also if they have no result yet."""
        return self.health is not None or (self.declared is not None and self.declared.has_checks)

    @property
    def snapshots_of_people(self) -> list[ObservedSnapshot]:
        """Return the known snapshots that qlop will never delete."""
        timed = {timed.order.snapshot for timed in self.timed_snapshots}
        return [taken for taken in self.snapshots or () if not (taken.ours or taken.name in timed)]

    @property
    def lock(self) -> str:
        """Return the lock of the guest in PVE, empty if it has none."""
        return self.in_pve.lock if self.in_pve else ""

    @property
    def label(self) -> str:
        """Return the name that people read."""
        return self._for_views.labels.of(self.name)

    @property
    def names_in_pve(self) -> tuple[str, ...]:
        """Return the name of the guest in PVE, and its earlier names there."""
        return self._for_views.names_in_pve(self.in_pve) if self.in_pve else ()

    @property
    def short_name(self) -> str:
        """Return the name for a place that shows the VMID beside it."""
        return self.name.removesuffix(f" ({self.vmid})")


class GuestRecords:
    """The records of a status. Each is made when it is needed, because few guests have news."""

    def __init__(self, status: Status) -> None:
        self._status = status
        self._for_views = _ForViews(status)
        self._troubled = {guest.vmid: guest for guest in status.seen.guests}
        self._timed = [
            timed for timed in status.timed_snapshots if timed.state is not SnapshotState.UNKNOWN
        ]
        self._hiding = {node.name for node in status.nodes if node.hides_guests}

    def __iter__(self) -> Iterator[GuestRecord]:
        """Yield the guests of the manifests, and then all others. Templates are no guests."""
        return iter(self._all)

    @cached_property
    def _all(self) -> tuple[GuestRecord, ...]:
        return (*map(self.of, self._status.subjects), *self.others())

    def others(self) -> Iterator[GuestRecord]:
        """Yield the guests without a manifest."""
        for vmid in self._other_names:
            if vmid not in self._declared:
                yield self._record(self._other_names[vmid], vmid, None)

    @cached_property
    def unusual(self) -> tuple[GuestRecord, ...]:
        """Return the guests that may be down or unknown. All others work, or are off on purpose."""
        status = self._status
        online = {node.name for node in status.nodes if node.online}
        noted = {
            *self._troubled,
            *status.seen.undecided,
            *status.seen.interrupted,
            *status.seen.silent,
            *(vmid for vmid, health in status.other_health.items() if not health.is_good),
        }
        if self._hiding:
            noted |= {vmid for vmid, guest in status.guests.items() if guest.node in self._hiding}
        records = []
        for guest in status.subjects:
            is_calm = guest.node in online and _is_as_wished(guest)
            if not is_calm or guest.vmid in noted or guest.name in status.unhealthy:
                records.append(self.of(guest))
        others = sorted(noted - {record.vmid for record in records})
        return (*records, *filter(None, map(self.with_vmid, others)))

    def of(self, guest: SubjectStatus) -> GuestRecord:
        """Return the record of a guest of the manifests."""
        return self._record(guest.name, None if is_missing(guest) else guest.vmid, guest)

    def with_vmid(self, vmid: VmId) -> GuestRecord | None:
        """Return the record of the guest that has a VMID now, None if there is none."""
        if vmid in self._declared:
            return self.of(self._declared[vmid])
        if vmid in self._other_names:
            return self._record(self._other_names[vmid], vmid, None)
        return None

    @cached_property
    def _declared(self) -> dict[VmId | None, SubjectStatus]:
        return {guest.vmid: guest for guest in self._status.subjects if not is_missing(guest)}

    @cached_property
    def _unmanaged(self) -> dict[VmId | None, Unmanaged]:
        return {guest.vmid: guest for guest in (*self._status.unmanaged, *self._status.unknown)}

    @cached_property
    def _other_names(self) -> dict[VmId, str]:
        names = {}
        for guest in self._unmanaged.values():
            in_pve = self._status.guests.get(guest.vmid)
            if in_pve is None or not in_pve.template:
                names[guest.vmid] = str(guest)
        for vmid, troubled in self._troubled.items():
            # After some minutes, PVE lists the guests of an offline node without their names.
            names[vmid] = f"{troubled.name or 'unnamed'} ({vmid})"
        return names

    def _record(self, name: str, vmid: VmId | None, declared: SubjectStatus | None) -> GuestRecord:
        status = self._status
        in_pve = status.guests.get(vmid) if vmid else None
        troubled = self._troubled.get(vmid) if vmid else None
        # Until the adoption, a manifest wishes nothing. A command has no other facts, though.
        wishes = None if status.watched and in_pve and awaits_adoption(declared) else declared
        health = status.other_health.get(vmid) if vmid else None
        outage = outage_of(status, name, wishes, troubled) if status.is_read else None
        if status.is_read and in_pve and health:
            outage = with_failed_checks(status, name, in_pve, health, troubled) or outage
        guest = wishes or in_pve
        if not status.is_read or guest is None:
            state = State.UNKNOWN
        elif outage is not None and not _is_accepted(outage, troubled):
            state = State.DOWN
        elif guest.power is Power.RUNNING:
            state = self._while_running(guest)
        else:
            state = self._while_off(guest)
        unmanaged = None if declared else self._unmanaged.get(vmid)
        listed = guest or unmanaged
        return GuestRecord(
            name=name,
            vmid=vmid,
            node=listed.node if listed else None,
            state=state,
            outage=outage,
            troubled=troubled,
            in_pve=in_pve,
            declared=declared,
            health=health or (declared.health if declared else None),
            file_systems=file_systems_of(status, guest) if guest else (),
            stuck_since=status.seen.stuck.get(vmid) if vmid else None,
            snapshots=self._snapshots(in_pve) if in_pve and status.is_read else None,
            timed_snapshots=tuple(timed for timed in self._timed if timed.guest == name),
            unmanaged=unmanaged,
            _for_views=self._for_views,
        )

    def _snapshots(self, guest: ObservedGuest) -> tuple[ObservedSnapshot, ...] | None:
        of_plan = guest.snapshots.value if isinstance(guest.snapshots, Known) else None
        if of_plan is not None and any(timed.order.vmid == guest.vmid for timed in self._timed):
            return of_plan  # The other list may not have the new snapshot yet.
        return self._status.snapshots.get(guest.vmid, of_plan)

    def _while_running(self, guest: SubjectStatus | ObservedGuest) -> State:
        if isinstance(guest, SubjectStatus) and (guest.has_checks or guest.health):
            works = guest.is_working and guest.vmid not in self._status.seen.silent
            return State.WORKS if works else State.UNKNOWN
        if guest.vmid in self._status.seen.silent or guest.node in self._hiding:
            return State.UNKNOWN
        health = self._status.other_health.get(guest.vmid) if guest.vmid else None
        return State.WORKS if health is None or health.is_good else State.UNKNOWN

    def _while_off(self, guest: SubjectStatus | ObservedGuest) -> State:
        seen = self._status.seen
        if isinstance(guest, SubjectStatus):
            if not guest.is_in_service:
                return State.UNKNOWN if guest.awaits_start else State.OFF
            if guest.is_interrupted or guest.vmid in seen.interrupted:
                return State.INTERRUPTED
            return State.UNKNOWN
        if guest.vmid in seen.interrupted:
            return State.INTERRUPTED
        if guest.vmid in seen.undecided or (
            guest.vmid in self._troubled and guest.node in self._hiding
        ):
            return State.UNKNOWN
        if self._status.watched is None and guest.power is Power.UNKNOWN:
            return State.UNKNOWN
        return State.OFF


def _is_accepted(outage: Outage, troubled: TroubledGuest | None) -> bool:
    """Return whether a person has accepted an outage. An accepted silent agent covers no check."""
    return troubled is not None and troubled.is_accepted and outage.cause is not Cause.UNHEALTHY


def awaits_adoption(guest: SubjectStatus | None) -> bool:
    """Return whether a guest has a manifest, and qlop does not manage it yet."""
    held = held_in(guest.verdict) if guest else None
    return held is not None and held.reason is Hold.ADOPTION


def _is_as_wished(guest: SubjectStatus) -> bool:
    if not guest.is_ready or guest.was_deleted:
        return False
    if guest.power is Power.STOPPED:
        return not (guest.is_in_service or guest.is_left_off or guest.health)
    return guest.is_working


def file_systems_of(
    status: Status, guest: SubjectStatus | ObservedGuest | Unmanaged
) -> tuple[FileSystem, ...]:
    """Return the known file systems of a guest. PVE's list is parsed only for containers."""
    usage = status.usage
    known = usage.guests if guest.kind is GuestKind.CONTAINER else usage.details
    figures = known.get(guest.vmid) if guest.vmid is not None else None
    return figures.file_systems if figures is not None else ()
