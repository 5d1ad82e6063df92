"""Decide how each guest comes back that has a disk or its configuration on a dead node.

This is the only such plan: ``qlop restore --node`` carries it out, and "Are we safe?" rehearses it.
PVE can't show these guests, so the plan uses the journal. The planner compares each guest with its
order after the move.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import override

from qlop.cycle.controller.cycle import CycleResult
from qlop.model.desired.state import BackupSource, DesiredGuest, ExistingSource, Identity
from qlop.model.guest.guest import Power
from qlop.model.guest.means import Means
from qlop.model.ids import GuestName, NodeName, StorageId
from qlop.model.observed.last_known import KnownGuest, VanishedGuest
from qlop.model.observed.state import BackupContent
from qlop.model.orders.orders import Restore
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import is_off
from qlop.model.plan.site_restore import Comeback, DataCopy, Way
from qlop.model.verdict import Hold
from qlop.recovery.site_restore import copies, emergency_memory, ha_guests, new_home
from qlop.recovery.site_restore import stranded as stranded_guests
from qlop.recovery.site_restore.copy_choice import Choice, Copies
from qlop.recovery.site_restore.other_guests import OWN_MACHINE, OtherGuests
from qlop.recovery.site_restore.site_plan import SitePlan, Wishes, with_hold
from qlop.recovery.site_restore.stranded import Stranded
from qlop.rules.data.disk_data import DiskData
from qlop.rules.dead_node import means
from qlop.rules.preconditions import suspend
from qlop.rules.restore import missing
from qlop.rules.stops import memory


class NodePlan(SitePlan):
    """The plan for a node whose guests are not missing, because PVE has their configurations."""

    def __init__(self, inputs: PlanInput, cycle: Plan | None, wishes: Wishes) -> None:
        assert wishes.node is not None, "the plan is for one node"
        self.node: NodeName = wishes.node
        self._cycle = cycle
        self._left_off = cycle.left_off if cycle is not None else {}
        self._staying: set[GuestName] = set()
        self._by_ha: dict[GuestName, Comeback] = {}
        self.stranded: dict[GuestName, Stranded] = {}
        self.others: tuple[Comeback, ...] = ()
        """The rows of the unmanaged guests. Only root's block acts on them."""
        super().__init__(inputs, cycle, wishes)

    @cached_property
    def _unmanaged(self) -> OtherGuests:
        return OtherGuests(self.builder, self.wishes)

    def rows(self) -> Iterator[tuple[Comeback, Stranded]]:
        """Yield the stranded guests, the managed ones first."""
        for row in (*self.guests, *self.others):
            if row.name in self.stranded:
                yield row, self.stranded[row.name]

    @property
    def has_missing(self) -> bool:
        """Return whether the configuration of a guest is gone, as after the removal of the node."""
        return any(row.vmid is None and row.way is not Way.EXISTS for row in self.guests)

    def should_run(self, stranded: Stranded) -> bool:
        """Return whether people expect a guest to run."""
        want = stranded.want
        # An interrupted block may have left the guest `disabled`.
        is_taken_from_ha = stranded.earlier is not None and stranded.earlier.was_in_ha
        if stranded.guest.ha_state in ha_guests.LEFT_OFF and not is_taken_from_ha:
            return False
        if want is None:
            return stranded_guests.was_running(self.inputs, stranded)
        if want.power is not Power.RUNNING:
            return self._was_started_by_hand(stranded)
        if want.name in self._left_off:
            return False
        return memory.stop_by_hand(self.builder, stranded.guest) is None

    def _was_started_by_hand(self, stranded: Stranded) -> bool:
        """Return whether a guest ran until the failure, although its manifest wants it off."""
        if stranded.want is None or stranded.want.power is Power.RUNNING:
            return False
        outage = self.inputs.history.offline_nodes.get(self.node)
        return outage is not None and stranded.guest.vmid in (outage.running or ())

    @override
    def ordered(self, want: DesiredGuest) -> Restore | None:
        stranded = self.stranded.get(want.name)
        if stranded is None:
            return super().ordered(want)
        order, earlier = self.inputs.orders.restores.get(want.replica), stranded.earlier
        if earlier is None or not is_off(self.inputs, self.node, earlier.at):
            return None
        if isinstance(order, Restore) and order.replaces == stranded.guest.vmid:
            return None if order.has_ended(self.inputs.now) else order
        return None

    @override
    def _prepare(self) -> Iterator[None]:
        builder, records = self.builder, dict(self.inputs.history.last_known)
        if self._cycle is not None and self._cycle.seen is not None:
            records |= {known.vmid: known for known in self._cycle.seen.guests}
        guests = [*stranded_guests.find(builder, self.node, records)]
        self.stranded = {stranded.name: stranded for stranded in guests}
        has_ha = any(stranded.guest.ha_state for stranded in guests)
        builder.ask(Questions(replication=True, site=True, cpus=True, ha_services=has_ha))
        # Their backups are found in the same way as those of missing guests.
        lost = {
            stranded.want.replica: self._gone(stranded) for stranded in guests if stranded.want
        }
        builder.vanished = {**self.vanished, **lost}
        vmids = {stranded.guest.vmid for stranded in guests}
        emergency_memory.recount(builder, self._left_off, vmids)
        for stranded in guests:  # PVE HA takes its memory first, whatever the plan says.
            if row := ha_guests.recovery(builder, stranded, self.ha_nodes(stranded)):
                self._by_ha[stranded.name] = row
            if stranded.guest.ha_state:
                yield

    def ha_nodes(self, stranded: Stranded) -> tuple[NodeName, ...]:
        """Return the nodes on which PVE HA may try to start a guest."""
        return ha_guests.nodes_of(self.inputs.observed, stranded)

    def _gone(self, stranded: Stranded) -> VanishedGuest:
        return VanishedGuest(guest=stranded.known, since=self.inputs.now)

    @override
    def _finish(self) -> Iterator[None]:
        unmanaged = (stranded for stranded in self.stranded.values() if stranded.want is None)
        ways = {Way.RESTORE, Way.BUILD, Way.EMPTY}
        wanted = self.inputs.desired.guests
        new = [wanted[row.name] for row in self.guests if row.way in ways and not row.stays]
        others = []
        for stranded in unmanaged:
            others.append(self._unmanaged.out_of_the_way(stranded, self._row(stranded), new))
            yield
        self.others = tuple(others)

    @override
    def _is_meant(self, want: DesiredGuest) -> bool:
        if want.name in self.stranded:
            return True
        for order in self.inputs.orders.relocations.values():
            if (order.node, order.name) == (self.node, want.name) and not order.is_unmanaged:
                return True
        if not super()._is_meant(want):
            return False
        return all(guest.node != self.node for guest in self.inputs.observed.guests.values())

    @override
    def _comeback(self, want: DesiredGuest) -> Comeback:
        stranded = self.stranded.get(want.name)
        if stranded is None:
            row = super()._comeback(want)
            if row.way is Way.EXISTS and self.wishes.chooses_for(want.name):
                return row.noting(
                    "It has started already. To go back to its backup now:"
                    f" `qlop restore {want.name} --swap`."
                )
            return row
        row = self._row(stranded)
        if row.stays:
            self._staying.add(row.name)
        elif row.way is not Way.HA:
            for chore in self._waits(want):
                row = row.needing(chore)
        if want.name in self.wishes.empty and isinstance(want.source, ExistingSource):
            return row.noting("--empty needs a source in its manifest.")
        return row

    def _waits(self, want: DesiredGuest) -> Iterator[str]:
        """Yield what keeps qlop from starting a guest."""
        if paused := suspend.hold_of_guest(self.builder.orders, want, ()):
            yield f"{paused.message} {paused.way_out or paused.remedy}"
        services = self.inputs.desired.services
        for name in sorted(services[want.service].depends_on):
            if self._staying.issuperset(services[name].guests):
                yield (
                    f"It starts only after {name}, which stays down. To start it anyway, remove"
                    f" {name} from its dependsOn."
                )

    def _row(self, stranded: Stranded) -> Comeback:
        """Return the plan for one guest, whether qlop manages it or not."""
        name, wishes = stranded.name, self.wishes
        row = Comeback(name=name, way=Way.SHARED, vmid=stranded.guest.vmid)
        if name in self._by_ha:
            row = self._by_ha[name]
            if beside_twin := self._unmanaged.beside_twin(stranded, row):
                return beside_twin
            return self._unmanaged.with_doubt(stranded, self._with_backup_named(stranded, row))
        if stranded.is_template and (stranded.local or not stranded.is_known):
            return replace(row, way=Way.LEFT, note=f"This template needs {self.node}.")
        if name in wishes.skip:
            skipped = replace(row, way=Way.LEFT, note="It was left out with --skip.")
            # Its node would start it beside the twin.
            row = self._unmanaged.beside_twin(stranded, row) or skipped
        elif not stranded.local:
            row = self._with_own_disks(stranded, row)
        elif copies.may_have_unread_replica(self.inputs.observed, stranded):
            note = "The replication jobs could not be read. Try again in a minute."
            row = replace(row, way=Way.LOST, hold=Hold.MISSING, note=note)
        else:
            row = self._from_copy(stranded, row)
        if self._was_started_by_hand(stranded) and not row.stays:
            row = row.noting(
                "It was running. qlop starts it when its manifest says `power: running`."
            )
        row = self._unmanaged.with_doubt(stranded, row)
        return ha_guests.taken_over(row, stranded, self.ha_nodes(stranded))

    def _with_backup_named(self, stranded: Stranded, row: Comeback) -> Comeback:
        """Return the row of a guest that PVE HA starts, with the backup that may be newer."""
        if self.wishes.chooses_for(stranded.name) or stranded.name in self.wishes.skip:
            row = row.noting(
                "PVE HA starts it, so --skip and the options for a copy do not apply."
            )
        backup = self._backup_row(stranded).copy if stranded.local else None
        return replace(row, copies=(*row.copies, backup)) if backup is not None else row

    def _exception(self, stranded: Stranded, row: Comeback) -> Comeback | None:
        """Return the row of a guest whose start could make a second copy, else None."""
        if kept_off := self._unmanaged.beside_twin(stranded, row):
            return kept_off
        if stranded.want is None:
            return self._unmanaged.exception(stranded, row)
        note = self._why_left(stranded.want, self._gone(stranded))
        return replace(row, way=Way.LEFT, note=note) if note else None

    def _with_own_disks(self, stranded: Stranded, row: Comeback) -> Comeback:
        if stranded.is_known:
            row = replace(row, copy=DataCopy(way=Way.SHARED))
        else:
            note = "qlop does not know its disks. Run this command again after the move."
            row = replace(row, way=Way.MOVE, note=note)
        if self.wishes.chooses_for(stranded.name) and stranded.is_known:
            row = row.noting("It keeps all its disks, so the options for a copy do not apply.")
        if stranded.guest.is_ha_managed and not self.should_run(stranded):
            return replace(row, way=Way.LEFT, note="It was shut down on purpose, and stays off.")
        return self._exception(stranded, row) or self._as_it_is(stranded, row, ())

    def _as_it_is(self, stranded: Stranded, row: Comeback, among: Sequence[NodeName]) -> Comeback:
        """Return a guest that starts with its own configuration, with its node."""
        size = new_home.memory_of(stranded)
        if not self.should_run(stranded):
            size = 0
            if stranded.is_known and not stranded.is_template:
                row = row.noting("It was off before the failure, and is only moved.")
        return new_home.for_start(self.builder, stranded, row, among, size)

    def _from_copy(self, stranded: Stranded, row: Comeback) -> Comeback:
        """Return the plan for a guest whose local disks are on the dead node."""
        restore = replace(self._backup_row(stranded), vmid=row.vmid)
        replicas = [*copies.replicas(self.builder, stranded)]
        surviving = copies.surviving_disks(self.builder, stranded)
        listed = Copies(stranded, replicas, restore.copy, surviving)
        choice = listed.choice(self.wishes)
        row = replace(row, copies=listed.all, copy=choice.copy)
        if exception := self._exception(stranded, row):
            return exception
        if not (self.should_run(stranded) or choice.is_explicit or self._is_emptied(stranded)):
            note = f"It was shut down on purpose, so it waits for {self.node}, and loses nothing."
            return replace(row, way=Way.LEFT, note=note).noting(listed.options())
        if built := self._from_manifest(stranded, row, choice):
            return built
        if choice.question is not None:
            way = choice.copy.way if choice.copy is not None else Way.LOST
            return with_hold(replace(row, way=way), choice.question)
        if choice.copy is not None and choice.copy.way is Way.REPLICA:
            row = self._from_replica(stranded, row, listed, choice)
            # A backup that can't be read may be newer.
            return row.noting(restore.note) if restore.hold else row
        restore = replace(restore, copies=listed.all, copy=choice.copy, kept=choice.kept)
        if stranded.want is None:
            return self._unmanaged.kept_off(stranded, restore)
        return self._restored(stranded, stranded.want, restore)

    def _is_emptied(self, stranded: Stranded) -> bool:
        """Return whether a person wants a new guest from the manifest."""
        if self.wishes.chooses_for(stranded.name):
            return stranded.name in self.wishes.empty
        return stranded.was_ordered(Means.MANIFEST)

    def _from_manifest(self, stranded: Stranded, row: Comeback, choice: Choice) -> Comeback | None:
        want = stranded.want
        if want is None or isinstance(want.source, ExistingSource):
            return None
        if not self._is_emptied(stranded):
            has_replica = choice.copy is not None and choice.copy.way is Way.REPLICA
            if choice.is_explicit or (has_replica and not choice.question):
                return None
            if not self._has_no_data(want):
                return None
        if self._has_no_data(want):
            return replace(row, way=Way.BUILD)
        return replace(row, way=Way.EMPTY, unsaved=stranded.known.disks.used)

    def _from_replica(
        self, stranded: Stranded, row: Comeback, listed: Copies, choice: Choice
    ) -> Comeback:
        replicas = {NodeName(copy.place): copy for copy in listed.as_good_as(choice)}
        row = self._as_it_is(stranded, replace(row, way=Way.REPLICA), [*replicas])
        if row.node is None:
            return row.noting(listed.options(without=[*replicas.values()]))
        copy = replicas[row.node]
        return replace(row, copy=copy, taken_at=copy.taken_at, unsaved=copy.lacks)

    def _backup_row(self, stranded: Stranded) -> Comeback:
        """Return the restore of the best backup, still without a node. Or why there is none."""
        want = stranded.want
        if want is None:
            return self._unmanaged.backup_row(stranded)
        row = self._from_backup(want, self._gone(stranded))
        if row.way is not Way.RESTORE:
            return row
        data = DiskData(self.builder, want)
        saved = data.saved_in(row.backup)
        used = stranded.known.disks.used or data.missing_in(row.backup)
        copy = DataCopy(
            way=Way.RESTORE,
            place=means.storage_of(row.backup),
            taken_at=row.taken_at,
            lacks=tuple(slot for slot in used if saved and slot not in saved),
        )
        return replace(row, copy=copy)

    def _restored(self, stranded: Stranded, want: DesiredGuest, row: Comeback) -> Comeback:
        if row.copy is None:
            return row
        row = replace(row, unsaved=row.copy.lacks)
        if row.kept:
            row = row.noting(f"The restored guest takes {', '.join(row.kept)} from the old one.")
        if given := self.ordered(want):
            row = row.noting(missing.after_failure(self.builder, want, given))
        if self._has_begun(want):
            return replace(row, node=stranded.guest.node)
        backup = BackupSource(
            volume=row.backup,
            storage=StorageId(row.storage) if row.storage else None,
            identity=Identity.SUCCESSOR,
            ignores_disk_size=bool(self.ignores_disk_size(want)),
        )
        return new_home.for_restore(self.builder, stranded, row, backup)

    def _has_begun(self, want: DesiredGuest) -> bool:
        """Return whether the new guest of an earlier run has its room already."""
        builder = self.builder
        is_busy = want.replica in builder.working or want.replica in builder.ownership.successors
        return is_busy and self.stranded[want.name].has_left

    @override
    def _own_text(self, want: DesiredGuest) -> str:
        return OWN_MACHINE if want.name in self.stranded else super()._own_text(want)

    @override
    def _why_not_restored(
        self, want: DesiredGuest, content: BackupContent, known: KnownGuest
    ) -> str:
        if want.name in self.stranded:
            return ""
        return super()._why_not_restored(want, content, known)

    @override
    def _other_data(
        self, want: DesiredGuest, backup: str, content: BackupContent, known: KnownGuest
    ) -> Iterator[str]:
        if want.name not in self.stranded:  # A stranded guest has the list of its copies.
            yield from super()._other_data(want, backup, content, known)

    @override
    def _with_place(self, want: DesiredGuest, row: Comeback, gone: VanishedGuest) -> Comeback:
        if want.name in self.stranded:
            return row  # It gets its room only if its backup is the chosen copy.
        return super()._with_place(want, row, gone)

    @override
    def _placed(self, want: DesiredGuest, row: Comeback) -> Comeback:
        if want.name in self.stranded and self._has_begun(want):
            return replace(row, node=self.stranded[want.name].guest.node)
        return super()._placed(want, row)


def plan_for(seen: CycleResult, wishes: Wishes) -> SitePlan:
    """Return the plan for a site or a node. A removed node has only missing guests."""
    inputs = seen.inputs
    assert inputs is not None, "the cluster was read"
    nodes = set(inputs.observed.nodes)
    nodes |= {guest.node for guest in inputs.observed.guests.values()}
    nodes |= {order.node for order in inputs.orders.relocations.values()}
    kind = NodePlan if wishes.node in nodes else SitePlan
    return kind(inputs, seen.plan, wishes)
