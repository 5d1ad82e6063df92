"""Decide how each guest comes back that PVE still has on a dead node.

PVE can't show these guests, so the plan uses the journal. The planner compares each guest with its
order after the move.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property

from typing_extensions import override

from qlop.controller.cycle import CycleResult
from qlop.controller.site_restore import new_home
from qlop.controller.site_restore.site_plan import SitePlan, Wishes, with_hold
from qlop.model.desired.state import BackupSource, DesiredGuest, ExistingSource, Identity
from qlop.model.guest.guest import Power
from qlop.model.guest.means import Means
from qlop.model.ids import GuestName, NodeName, ReplicaId, StorageId
from qlop.model.observed.last_known import KnownGuest, KnownHardware, VanishedGuest
from qlop.model.observed.state import BackupContent, ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.plan.config_move import ConfigMove
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import relocation_of
from qlop.model.plan.site_restore import Comeback, Way
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.capacity import promised_bytes
from qlop.rules.changes import power
from qlop.rules.data.disk_data import DiskData
from qlop.rules.dead_node import means
from qlop.rules.existence import own_backups
from qlop.rules.preconditions import suspend
from qlop.rules.restore import missing
from qlop.rules.stops import memory


@dataclass(frozen=True, slots=True)
class Stranded:
    """A managed guest that has not run since its node died. Its configuration may have moved."""

    guest: ObservedGuest
    known: KnownGuest

    @property
    def hardware(self) -> KnownHardware | None:
        """Return what the guest needs, None if qlop does not know it."""
        is_read = isinstance(self.guest.config, Known)
        return means.hardware_of(self.guest) if is_read else self.known.hardware


class NodePlan(SitePlan):
    """The plan for a node whose guests are not missing, because PVE has their configurations."""

    def __init__(self, seen: CycleResult, wishes: Wishes) -> None:
        assert wishes.node is not None, "the plan is for one node"
        self.node: NodeName = wishes.node
        self._unrecorded = seen.plan.seen.guests if seen.plan and seen.plan.seen else ()
        self._staying: set[GuestName] = set()
        super().__init__(seen, wishes)

    @cached_property
    def stranded(self) -> dict[ReplicaId, Stranded]:
        """Return the guests in use that are on the node, or wait for a start on another one."""
        builder, found = self.builder, {}
        records = {**self.source.history.last_known, **{one.vmid: one for one in self._unrecorded}}
        for vmid, guest in sorted(self.source.observed.guests.items()):
            moved = relocation_of(self.source, vmid)
            waits = moved is not None and moved.order.node == self.node and not moved.has_run
            if vmid not in records or not (guest.node == self.node or waits):
                continue
            known = builder.renames.known(records[vmid], self.source.desired.services)
            if known.replica is None or known.replica not in builder.wanted:
                continue
            line = builder.ownership.generations.get(known.replica)
            if line is None or line.lineage[-1].vmid == vmid:
                found[known.replica] = Stranded(guest, known)
        return found

    def stranded_as(self, name: GuestName) -> Stranded | None:
        """Return the stranded guest of a row."""
        return self.stranded.get(self.source.desired.guests[name].replica)

    def local_volumes(self, one: Stranded) -> tuple[str, ...]:
        """Return the disks that stay on the node."""
        return means.local_volumes(one.hardware or KnownHardware(), self.source.observed)

    def moves(self) -> Iterator[tuple[Comeback, Stranded, ConfigMove]]:
        """Yield the guests that leave the node, also those whose configuration has left it."""
        for row in self.guests:
            one = self.stranded_as(row.name)
            if one is None or row.node is None or row.stays:
                continue
            vmid, jobs = one.guest.vmid, means.jobs_of(one.guest.vmid, self.source.observed)
            # An enabled job would run at once on the new node, and overwrite its replica. That may
            # be newer than qlop knows, because qlop reads the jobs only every few minutes.
            ids = tuple(job.id for job in jobs if not job.is_being_removed)
            kind, node = one.guest.kind, self.node
            yield row, one, ConfigMove(vmid=vmid, kind=kind, node=node, target=row.node, jobs=ids)

    def _kept_replicas_note(self, stranded: Stranded, chosen: NodeName) -> str:
        """Return which other replicas are kept, empty if there is none."""
        return " ".join(
            f"Its replica on {job.target} may be newer, so the block disables the job {job.id}."
            f" To overwrite that replica, and to replicate again: `pvesr enable {job.id}`."
            for job in means.jobs_of(stranded.guest.vmid, self.source.observed)
            if job.target not in {chosen, self.node} and not job.is_being_removed
        )

    @property
    def has_missing(self) -> bool:
        """Return whether the configuration of a guest is gone, as after the removal of the node."""
        return any(row.vmid is None and row.way is not Way.EXISTS for row in self.guests)

    @property
    def pending(self) -> list[ConfigMove]:
        """Return the moves that root still has to make."""
        return [move for _, one, move in self.moves() if one.guest.node == self.node]

    @override
    def ordered(self, want: DesiredGuest) -> Restore | None:
        one, order = self.stranded.get(want.replica), self.source.orders.restores.get(want.replica)
        if one is None:
            return super().ordered(want)
        if not isinstance(order, Restore) or not self._earlier(one):
            return None
        is_open = order.replaces == one.guest.vmid and self.source.now < order.until
        return order if is_open else None

    def _earlier(self, one: Stranded) -> Means | None:
        """Return what an earlier run has ordered, if its confirmation still counts."""
        found = relocation_of(self.source, one.guest.vmid)
        return found.order.means if found is not None and found.is_confirmed else None

    @override
    def _prepare(self) -> None:
        builder, now = self.builder, self.source.now
        builder.ask(Questions(replication=True))
        lost = {
            key: VanishedGuest(guest=one.known, since=now) for key, one in self.stranded.items()
        }
        builder.vanished = {**self.vanished, **lost}  # Their backups are found in the same way.
        for replica, one in self.stranded.items():  # Each of them gets its room anew.
            if builder.ownership.owned.get(replica) is one.guest:
                size = promised_bytes(one.guest, builder.wanted[replica])
                builder.capacity.remove_guest(one.guest.node, replica[0], size)

    @override
    def _is_meant(self, want: DesiredGuest) -> bool:
        moved = (one for one in self.source.orders.relocations.values() if one.node == self.node)
        if want.replica in self.stranded or any(one.name == want.name for one in moved):
            return True
        is_empty = all(one.node != self.node for one in self.source.observed.guests.values())
        return is_empty and super()._is_meant(want)

    @override
    def _comeback(self, want: DesiredGuest) -> Comeback:
        one = self.stranded.get(want.replica)
        if one is None:
            return super()._comeback(want)
        row = self._way(want, one)
        paused = suspend.hold_of_guest(self.builder.orders, want, ())
        notes = [f"{paused.message} {paused.way_out or paused.remedy}"] if paused else []
        services = self.source.desired.services
        notes += (
            f"It starts only after {name}, which stays down. To start it anyway, remove {name} from"
            " its dependsOn."
            for name in services[want.service].depends_on
            if self._staying.issuperset(services[name].guests)
        )
        if row.way in {Way.SHARED, Way.REPLICA} and memory.stop_by_hand(self.builder, one.guest):
            notes.append(
                f"It was shut down by hand, so its start may need `qlop approve {want.name}` after"
                f" the move. To leave it on {self.node}, add `--skip {want.name}`."
            )
        if want.name in self.wishes.from_backup | self.wishes.empty and row.way is Way.SHARED:
            notes.append("It keeps all its disks, so --from-backup and --empty do not apply.")
        elif want.name in self.wishes.empty and isinstance(want.source, ExistingSource):
            row = replace(row, note=f"{row.note} --empty needs a source in its manifest.".strip())
        row = replace(row, vmid=one.guest.vmid)
        if row.stays:
            self._staying.add(row.name)
            return row
        return replace(row, note=" ".join([row.note, *notes]).strip())

    def _way(self, want: DesiredGuest, one: Stranded) -> Comeback:
        row, earlier = Comeback(name=want.name, way=Way.SHARED), self._earlier(one)
        gone = VanishedGuest(guest=one.known, since=self.source.now)
        if note := self._why_left(want, gone) or _left_to_ha(want, one.guest):
            return replace(row, way=Way.LEFT, note=note)
        if not self.local_volumes(one):
            return self._as_it_is(want, one, row if one.hardware else replace(row, way=Way.MOVE))
        if not isinstance(self.source.observed.replication, Known):
            note = "The replication jobs could not be read. Run this command again."
            return replace(row, way=Way.LOST, hold=Hold.MISSING, note=note)
        can_be_built = not isinstance(want.source, ExistingSource)
        wants_backup = want.name in self.wishes.from_backup
        is_new = want.name in self.wishes.empty or (earlier is Means.MANIFEST and not wants_backup)
        is_asked = is_new or wants_backup or earlier is Means.BACKUP
        may_run = want.power is Power.RUNNING
        copy = self._from_replica(want, one) if may_run and not is_asked else ""
        if isinstance(copy, Comeback):
            return copy
        if not is_asked and (not may_run or memory.stop_by_hand(self.builder, one.guest)):
            note = (
                f"It was shut down on purpose, so it waits for {self.node}, and loses nothing. To"
                f" restore it now, add `--from-backup {want.name}`."
            )
            return replace(row, way=Way.LEFT, note=note)
        if can_be_built and not wants_backup and (is_new or self._has_no_data(want)):
            empty = replace(row, way=Way.EMPTY, unsaved=one.known.disks.used)
            return replace(row, way=Way.BUILD) if self._has_no_data(want) else empty
        row = self._from_backup(want, gone)
        return replace(row, note=f"{copy} {row.note}".strip())

    @override
    def _own_text(self, want: DesiredGuest) -> str:
        one = self.stranded.get(want.replica)
        if one is None:
            return super()._own_text(want)
        return (
            "It seems to be the old machine of qlop, which must not run beside this one. Before"
            f" {self.node} returns, see docs/emergencies.md#qlop-was-on-the-dead-node."
        )

    def _as_it_is(
        self, want: DesiredGuest, one: Stranded, row: Comeback, among: tuple[NodeName, ...] = ()
    ) -> Comeback:
        """Return a guest that starts with its own configuration, with its node."""
        if one.guest.node != self.node:
            self.builder.capacity.add_guest(one.guest.node, want.service, want.memory_bytes)
            return replace(row, node=one.guest.node)
        home = new_home.for_start(self.builder, want, one.guest, one.hardware, among)
        if isinstance(home, Held):
            return with_hold(row, home)
        return replace(row, node=home.node, note=home.note)

    def _from_replica(self, want: DesiredGuest, one: Stranded) -> Comeback | str:
        """Return the start from the newest replica, or why an existing one is not used."""
        assert one.hardware is not None, "it has local disks"
        copies = new_home.copies(self.builder, one.guest, self.node, one.hardware)
        backup = (
            own_backups.OwnBackups(self.builder, want).choice().found if copies.times else None
        )
        lacks = self._unsaved(want, one, backup.backup.volume) if backup is not None else ()
        saved_at = backup.backup.taken_at if backup is not None else None
        times = {
            node: at
            for node, at in copies.times.items()
            if at is None or means.prefers_replica(at, saved_at, lacks)
        }
        if not times:
            older = (utc_text(at) for at in copies.times.values() if at is not None)
            texts = (f"Its replica from {at} is older than the backup." for at in older)
            return " ".join((*copies.faults, *texts))
        other = f"To restore its backup instead, add `--from-backup {want.name}`."
        row = self._as_it_is(want, one, Comeback(name=want.name, way=Way.REPLICA), (*times,))
        if row.node is None:
            return replace(row, note=f"{row.note} {other}")
        note = _age_note(one, row.node, saved_at, other) if times[row.node] is None else ""
        if (at := times[row.node]) and saved_at and at < saved_at:
            note = f"Its backup from {utc_text(saved_at)} is NEWER, but lacks {', '.join(lacks)}. {other}"
        notes = (row.note, note, self._kept_replicas_note(one, row.node))
        return replace(row, taken_at=times[row.node], note=" ".join(filter(None, notes)))

    @override
    def _why_not_restored(
        self, want: DesiredGuest, content: BackupContent, known: KnownGuest
    ) -> str:
        is_stranded = want.replica in self.stranded
        return "" if is_stranded else super()._why_not_restored(want, content, known)

    @override
    def _with_place(self, want: DesiredGuest, row: Comeback, gone: VanishedGuest) -> Comeback:
        one, given = self.stranded.get(want.replica), self.ordered(want)
        if one is None:
            return super()._with_place(want, row, gone)
        row = replace(row, unsaved=self._unsaved(want, one, row.backup))
        is_agreed = want.name in self.wishes.from_backup or (given and given.volume == row.backup)
        if row.unsaved and not is_agreed:
            held = Held(
                reason=Hold.DATA_LOSS,
                message=f"Its backup lacks {', '.join(row.unsaved)}, so it waits for {self.node}.",
                remedy=f"To start it without that data, add `--from-backup {want.name}`.",
            )
            return with_hold(row, held)
        if given is not None:
            failure = missing.after_failure(self.builder, want, given)
            row = replace(row, note=f"{failure} {row.note}".strip())
        if self._has_begun(want):
            return replace(row, node=one.guest.node)
        source = BackupSource(
            volume=row.backup,
            storage=StorageId(row.storage) if row.storage else None,
            identity=Identity.SUCCESSOR,
            ignores_disk_size=bool(self.ignores_disk_size(want)),
        )
        home = new_home.for_restore(self.builder, want, one.guest, one.hardware, source)
        if isinstance(home, Held):
            return with_hold(row, home)
        return replace(
            row, node=home.node, queues=home.queues, note=f"{home.note} {row.note}".strip()
        )

    @override
    def _placed(self, want: DesiredGuest, row: Comeback) -> Comeback:
        one = self.stranded.get(want.replica)
        if one is not None and self._has_begun(want):
            return replace(row, node=one.guest.node)
        return super()._placed(want, row)

    def _unsaved(self, want: DesiredGuest, one: Stranded, backup: str) -> tuple[str, ...]:
        """Return the disks with data that a backup lacks, also those that were added after it."""
        data = DiskData(self.builder, want)
        saved = data.saved_in(backup)
        used = one.known.disks.used or data.missing_in(backup)
        return tuple(slot for slot in used if saved and slot not in saved)

    def _has_begun(self, want: DesiredGuest) -> bool:
        """Return whether the new guest of an earlier run has its room already."""
        builder = self.builder
        is_busy = want.replica in builder.working or want.replica in builder.ownership.successors
        return is_busy and self.stranded[want.replica].guest.node != self.node


def _left_to_ha(want: DesiredGuest, guest: ObservedGuest) -> str:
    if not power.is_ha_managed(guest):
        return ""
    states = ["disabled", "ignored"] if guest.ha_state == "error" else ["ignored"]
    end = " && ".join(f"ha-manager set {power.ha_id(guest)} --state {one}" for one in states)
    return (
        f"PVE HA recovers it, which `ha-manager status` shows. If that has failed, run `{end}` on a"
        " node, and then this command again. If PVE HA has moved it without its disks, run"
        f" `qlop restore {want.name} --swap` instead of this command."
    )


def _age_note(one: Stranded, node: NodeName, saved_at: datetime | None, other: str) -> str:
    snapshots = f"zfs list -t snapshot -o name,creation | grep __replicate_{one.guest.vmid}-"
    backup = f" Its backup is from {utc_text(saved_at)}. {other}" if saved_at else ""
    return f"qlop does not know the time of its replica. See it on {node}: `{snapshots}`.{backup}"


def plan_for(seen: CycleResult, wishes: Wishes) -> SitePlan:
    """Return the plan for a site or a node. A removed node has only missing guests."""
    assert seen.source is not None, "the cluster was read"
    guests, moved = seen.source.observed.guests, seen.source.orders.relocations
    nodes = {one.node for one in guests.values()} | {one.node for one in moved.values()}
    return NodePlan(seen, wishes) if wishes.node in nodes else SitePlan(seen, wishes)
