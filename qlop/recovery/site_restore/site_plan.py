"""Decide how each missing guest comes back. This only depends on its input."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field, replace
from datetime import datetime
from typing import Final

from qlop.cycle.controller import features
from qlop.model.action.action import RestoreGuest
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import CloneSource, DesiredGuest, ExistingSource
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.ids import GuestName, NodeName, OrderId, ReplicaId, StorageId
from qlop.model.observed.last_known import KnownGuest, VanishedGuest
from qlop.model.observed.state import BackupContent, ObservedBackup
from qlop.model.orders.orders import Recreate, Restore, Suspend
from qlop.model.plan import site_restore
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.plan.site_restore import Comeback, Way
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import node_check
from qlop.rules.creation import creation_actions, restored_disks
from qlop.rules.data import replicas
from qlop.rules.data.disk_data import DiskData
from qlop.rules.existence import (
    deleted_guests,
    journal_gap,
    last_seen,
    missing_guest,
    own_backups,
)
from qlop.rules.gates.restore_order import by_priority
from qlop.rules.ownership.catalogue import summary
from qlop.rules.placement import choose_node, find_template
from qlop.rules.restore import missing

OWN_NAME: Final = "qlop"
"""A service or a network with this name is that of qlop's own machine."""


@value_class
class Wishes:
    """What a person has asked for. Without ``node``, all guests are restored."""

    node: NodeName | None = None
    at: datetime | None = None
    storage: str = ""
    only: str = ""
    """The storage from which all backups are taken. Empty: any."""
    empty: frozenset[GuestName] = frozenset()
    skip: frozenset[GuestName] = frozenset()
    from_backup: frozenset[GuestName] = frozenset()
    from_replica: Mapping[GuestName, NodeName | None] = field(default_factory=dict)
    """The node of each chosen replica. None: the guest has only one."""
    keep_disks: frozenset[GuestName] = frozenset()
    not_replaced: frozenset[GuestName] = frozenset()
    with_dumps: bool = False
    ignores_unreadable: bool = False
    ignores_disk_size: bool = False
    dumps: Mapping[GuestName, site_restore.Restorable] = field(default_factory=dict)

    def chooses_for(self, name: GuestName) -> bool:
        """Return whether an option says from what a guest comes back."""
        options = (self.empty, self.from_backup, self.from_replica, self.keep_disks)
        return any(name in named for named in options)


class SitePlan:
    """How each guest comes back, in the order of the work."""

    _builder_class = PlanBuilder

    def __init__(self, inputs: PlanInput, cycle: Plan | None, wishes: Wishes) -> None:
        """Plan with the data and the plan of a ``cycle``. A watcher has no such plan."""
        self.inputs, self.wishes = inputs, wishes
        self.builder = builder = self._builder_class(inputs)
        unrecorded = cycle.seen if cycle is not None else None
        newly_vanished = unrecorded.vanished if unrecorded is not None else ()
        self.vanished: dict[ReplicaId, VanishedGuest] = {
            guest.replica: VanishedGuest(guest=guest, since=self.inputs.now)
            for guest in newly_vanished
            if guest.replica is not None
        } | dict(last_seen.vanished(builder))
        """The missing guests, also those that a new journal gets with its first cycle."""
        builder.vanished = self.vanished
        self.has_gap = bool(self.inputs.history.gap or (unrecorded and unrecorded.gap))
        self.suspensions: Mapping[str, Suspend] = {
            order.scope.name: order for order in builder.orders.suspensions if order.is_for_restore
        }
        """The guests that an earlier run keeps from being created."""
        self._given = builder.orders.restores
        builder.ask(Questions(vmid_uses=True, archived=True))
        self.without_manifest = deleted_guests.without_manifest(builder)
        """The newest backups of lost guests that this plan can't bring back."""
        self.guests: tuple[Comeback, ...] = ()
        self.questions = Questions()
        self._take(self._steps())

    def _take(self, steps: Iterator[None]) -> None:
        """Make the whole plan now."""
        for _ in steps:
            pass

    def _steps(self) -> Iterator[None]:
        """Make the plan, and yield after each guest."""
        builder = self.builder
        yield from self._prepare()
        wanted = [want for want in by_priority(self.inputs.desired) if self._is_meant(want)]
        rows = {}
        for want in wanted:
            rows[want.name] = self._comeback(want)
            yield
        for want in wanted:  # As in a cycle, restores get their room first.
            if rows[want.name].way in {Way.BUILD, Way.EMPTY}:
                rows[want.name] = self._placed(want, rows[want.name])
                yield
        self.guests = tuple(rows.values())
        yield from self._finish()
        self.has_gap |= self.inputs.history.is_gap_confirmed and any(
            map(self._is_in_doubt, wanted)
        )
        self.questions = builder.questions.joined(builder.capacity.questions())

    def _prepare(self) -> Iterator[None]:
        """Adjust the builder before the first guest is planned. Missing guests need nothing."""
        yield from ()

    def _finish(self) -> Iterator[None]:
        """Plan what gets the room that the managed guests have left."""
        yield from ()

    def ordered(self, want: DesiredGuest) -> Restore | None:
        """Return the order of an earlier run that still waits to restore a guest."""
        order, gone = self._given.get(want.replica), self.vanished.get(want.replica)
        is_open = isinstance(order, Restore) and gone and order.missing_since == gone.since
        return order if is_open and isinstance(order, Restore) else None

    def ignores_disk_size(self, want: DesiredGuest) -> bool | None:
        """Return this field for the order of a guest. A later run keeps it."""
        given = self.ordered(want)
        return self.wishes.ignores_disk_size or (given.ignores_disk_size if given else None)

    def is_confirmed(self, want: DesiredGuest) -> bool:
        """Return whether qlop may already create a guest, empty."""
        if want.name in self.suspensions:
            return False
        if want.replica in self.vanished:
            is_free = not want.has_data and not self.has_gap
            return is_free or missing_guest.recreation(self.builder, want) is not None
        confirmed = self.builder.orders.confirmed
        is_valid = (
            confirmed is not None and confirmed.id != self.inputs.history.former_confirmation
        )
        if confirmed is not None and is_valid and want.replica in confirmed.replicas:
            return True
        return not self.has_gap and not self._is_in_doubt(want)

    def _is_in_doubt(self, want: DesiredGuest) -> bool:
        """Return whether the daemon holds a new guest, because it may have a backup."""
        is_unknown = want.replica not in self.inputs.history.replicas and want.has_data
        is_searched = is_unknown and journal_gap.may_be_old(self.builder)
        return is_searched and bool(journal_gap.doubt(self.builder, want))

    def _is_meant(self, want: DesiredGuest) -> bool:
        if self.wishes.node is None:
            return True
        gone, order = self.vanished.get(want.replica), self._given.get(want.replica)
        if gone is not None:
            return gone.guest.node == self.wishes.node or gone.guest.is_only_named
        if want.replica not in self.builder.ownership.owned and self.has_gap:
            return True  # It has no backup, and the journal does not know its node.
        given = (order, self.builder.orders.recreations.get(want.replica))
        return any(
            isinstance(one, Restore | Recreate) and one.lost_with == self.wishes.node
            for one in given
        )

    def _comeback(self, want: DesiredGuest) -> Comeback:
        builder, row = self.builder, Comeback(name=want.name, way=Way.EXISTS)
        gone, guest = self.vanished.get(want.replica), builder.ownership.owned.get(want.replica)
        if guest is not None or want.replica in builder.in_flight:
            return replace(row, node=guest.node if guest is not None else None)
        if note := self._why_left(want, gone):
            return replace(row, way=Way.LEFT, note=note)
        if self._has_no_data(want):
            return replace(row, way=Way.BUILD)
        can_be_built = not isinstance(want.source, ExistingSource)
        is_agreed = want.name in self.wishes.empty or self.is_confirmed(want)
        if can_be_built and is_agreed and not self.ordered(want):
            return replace(row, way=Way.EMPTY)
        return self._from_backup(want, gone)

    def _has_no_data(self, want: DesiredGuest) -> bool:
        service = self.inputs.desired.services[want.service]
        return not want.has_data or bool(service.balancer or service.vpn)

    def _from_backup(self, want: DesiredGuest, gone: VanishedGuest | None) -> Comeback:
        builder, row = self.builder, Comeback(name=want.name, way=Way.LOST)
        own, given = own_backups.OwnBackups(builder, want, self.wishes.only), self.ordered(want)
        choice = own.choice(self.wishes.at)
        listed = own.restorable() if given is not None and self.wishes.at is None else []
        listed = [] if isinstance(listed, Unknown) else listed
        if gone and (
            same := [one for one in listed if given and one.backup.volume == given.volume]
        ):
            return self._restore(want, gone, same[0].backup, (), given)
        if choice.unseen and (choice.found is None or not self.wishes.ignores_unreadable):
            note = _unseen_text(want, choice, choice.repair(builder.catalogue.repair(want)))
            return replace(row, hold=Hold.MISSING, note=note)
        if choice.found is None or gone is None:
            return replace(row, note=self._none_text(want, choice))
        ignored = [f"Ignored: {summary(choice.unseen)}."] if choice.unseen else []
        return self._restore(want, gone, choice.found.backup, (*ignored, *choice.notes), None)

    def _none_text(self, want: DesiredGuest, choice: own_backups.Choice) -> str:
        if self.wishes.only:
            return " ".join((f"No backup was found on {self.wishes.only}.", *choice.notes))
        parts = [f"No backup was found{' from this time or before' if self.wishes.at else ''}."]
        parts += (*choice.notes, deleted_guests.other_cluster_hint(self.builder, want))
        gone = self.vanished.get(want.replica)
        remains = replicas.find(self.builder, want, gone.guest) if gone else replicas.Remains()
        parts.append(remains.text)
        if remains.may_be_usable:
            return " ".join(filter(None, parts))
        if hint := deleted_guests.rename_hint(self.builder, want):
            parts.append(hint)
        elif self.wishes.at and want.replica in self.builder.catalogue.lost:
            parts.append(f"It has later backups: `qlop backups {want.name}`.")
        elif not isinstance(want.source, ExistingSource):
            parts.append(f"To create it without data, add `--empty {want.name}`.")
        return " ".join(filter(None, parts))

    def _why_left(self, want: DesiredGuest, gone: VanishedGuest | None) -> str:
        if want.name in self.wishes.skip:
            return "It was left out with --skip."
        network = self.inputs.desired.cluster.networks.get(OWN_NAME)
        own = {one.removesuffix("/32") for one in network.addresses} if network else set()
        is_own = want.service == OWN_NAME or static_address(want) in own
        if gone is not None:
            is_own |= is_own_machine(self.inputs, gone.guest)
        is_named = self.wishes.chooses_for(want.name)
        return "" if not is_own or is_named or self.ordered(want) else self._own_text(want)

    def _own_text(self, want: DesiredGuest) -> str:
        return (
            "It seems to be the old machine of qlop, which must not run beside this one."
            f" If that is wrong: `qlop restore {want.name}`."
        )

    def _restore(
        self,
        want: DesiredGuest,
        gone: VanishedGuest,
        backup: ObservedBackup,
        notes: Iterable[str],
        same: Restore | None,
    ) -> Comeback:
        """Return the restore of a guest. ``same`` is an earlier order for this backup."""
        wishes, given = self.wishes, self.ordered(want)
        row = Comeback(
            name=want.name,
            way=Way.RESTORE,
            backup=backup.volume,
            taken_at=backup.taken_at,
            storage=wishes.storage or (given.storage if given else ""),
            note=" ".join(notes),
        )
        row = features.with_newer_data(
            row,
            wishes.dumps.get(want.name, {}),
            until=wishes.at,
            are_wanted=wishes.with_dumps,
            given=same,
        )
        content = self.inputs.observed.backup_contents.get(backup.volume)
        if isinstance(content, Known):
            row = self._with_content(want, row, content.value, gone.guest)
        return self._with_place(want, row, gone) if row.way is Way.RESTORE else row

    def _shared_slots(
        self, want: DesiredGuest, content: BackupContent, known: KnownGuest
    ) -> list[str]:
        if replicas.has_cut_restore(self.builder, want, known):
            return []  # The volumes there may be those of the restore.
        is_shared = self.inputs.observed.is_shared
        return [one.slot for one in _disks(content) if one.storage and is_shared(one.storage)]

    def _why_not_restored(
        self, want: DesiredGuest, content: BackupContent, known: KnownGuest
    ) -> str:
        """Return the better way for a guest of a removed node, empty if it has only its backup."""
        if not self.wishes.node or self.ordered(want) or want.name in self.wishes.from_backup:
            return ""
        remains = replicas.find(self.builder, want, known, content)
        if remains.may_be_usable:
            return f"{remains.text} To restore the backup instead: `qlop restore {want.name}`."
        # The guest may have got a disk after its last backup.
        later = {
            *known.disks.used,
            *(one.slot for one in want.disks if one.storage and not one.is_cd_drive),
        }
        later -= content.config.disks.keys()
        is_shared = self.inputs.observed.is_shared
        later -= {one.slot for one in want.disks if one.storage and is_shared(one.storage)}
        if later or not 0 < len(_disks(content)) == len(self._shared_slots(want, content, known)):
            return ""
        folder = "qemu-server" if known.kind is GuestKind.VM else "lxc"
        return (
            "All its disks are on shared storage, so it has lost nothing. Copy its saved"
            f" {known.vmid}.conf to /etc/pve/nodes/NODE/{folder}/ of a working node."
        )

    def _with_content(
        self, want: DesiredGuest, row: Comeback, content: BackupContent, known: KnownGuest
    ) -> Comeback:
        if note := self._why_not_restored(want, content, known):
            return Comeback(name=want.name, way=Way.LEFT, note=note)
        storage = StorageId(row.storage) if row.storage else None
        targets = restored_disks.layout(content, storage, want.disks).targets
        return replace(
            row.noting(*self._other_data(want, row.backup, content, known)),
            size_bytes=content.data_bytes or sum(one.size_bytes or 0 for one in _disks(content)),
            storages=tuple(sorted(set(targets.values()))),
        )

    def _other_data(
        self, want: DesiredGuest, backup: str, content: BackupContent, known: KnownGuest
    ) -> Iterator[str]:
        """Yield the data of a missing guest that its backup does not have."""
        yield replicas.find(self.builder, want, known, content).text
        if lacking := DiskData(self.builder, want).missing_in(backup):
            yield f"The data of {', '.join(lacking)} is not in the backup."
        if shared := self._shared_slots(want, content, known):
            yield (
                f"If the shared storage still has its {', '.join(shared)}, that has newer data."
                " qlop does not delete it."
            )

    def _with_place(self, want: DesiredGuest, row: Comeback, gone: VanishedGuest) -> Comeback:
        """Return a restore with its node, as the planner would choose it after the order."""
        builder = self.builder
        order = Restore(
            id=OrderId(""),
            at=self.inputs.now,
            by="",
            reason="",
            until=None,
            service=want.service,
            index=want.index,
            volume=row.backup,
            storage=row.storage,
            missing_since=gone.since,
            ignores_disk_size=self.ignores_disk_size(want),
        )
        builder.orders = replace(builder.orders, restores={**self._given, want.replica: order})
        missing.plan_guests(builder, [want])
        for planned in builder.actions.get(want.name, ()):
            if isinstance(planned.action, RestoreGuest):
                queues = tuple(one for one in planned.queues if one.startswith("storage:"))
                row = replace(row, node=planned.action.node, queues=queues)
        held = held_in(builder.verdicts[want.name].verdict)
        given = self.ordered(want)
        if given is not None and (held is None or held.reason is not Hold.BACKOFF):
            row = replace(
                row, note=f"{missing.after_failure(builder, want, given)} {row.note}".strip()
            )
        return with_hold(row, held)

    def _placed(self, want: DesiredGuest, row: Comeback) -> Comeback:
        """Return a new guest with a node that has room. Its template may not exist yet."""
        memory, capacity = creation_actions.memory_needed(want), self.builder.capacity
        node = choose_node.choose(
            want,
            self.inputs.desired.cluster,
            self.inputs.observed,
            capacity,
            refuses=lambda node: self._lacks_source(want, node),
            memory_bytes=memory,
        )
        if isinstance(node, Held):
            return with_hold(row, node)
        capacity.add_guest(node, want.service, memory)
        named = (getattr(want.source, "storage", None), *(disk.storage for disk in want.disks))
        return replace(row, node=node, storages=_sorted(named))

    def _lacks_source(self, want: DesiredGuest, node: NodeName) -> choose_node.Refusal:
        """Return the template or file that a node lacks, unless qlop makes it."""
        source, builder = want.source, self.builder
        if isinstance(source, CloneSource) and not source.is_built:
            found = find_template.find(want, source, node, self.inputs.observed, builder.templates)
            if isinstance(found, str):
                return Hold.NO_TEMPLATE, found
        lacking = node_check.file_refusal(want, node, builder.capacity)
        return lacking or node_check.refusal(want, node, builder.capacity)


def is_own_machine(inputs: PlanInput, guest: KnownGuest) -> bool:
    """Return whether qlop runs in this guest, or in a copy of it."""
    has_mac = any(claim[0] in inputs.machine.macs for claim in guest.claims)
    return has_mac or guest.vmid == inputs.machine.vmid


def _unseen_text(want: DesiredGuest, choice: own_backups.Choice, repair: str) -> str:
    """Return why a guest is not restored while qlop can't see all of its backups."""
    why = f"qlop can't tell which backup is the newest: {summary(choice.unseen)}."
    repair += " Then run this command again."
    if choice.found is None:
        return f"{want.name} may have a backup: {summary(choice.unseen)}. {repair}"
    at = utc_text(choice.found.backup.taken_at)
    return f"{why} {repair} To restore the readable backup from {at}, add `--ignore-unreadable`."


def _disks(content: BackupContent) -> list[Disk]:
    return [one for one in content.config.disks.values() if one.storage and not one.is_cdrom]


def _sorted(storages: Iterable[StorageId | None]) -> tuple[StorageId, ...]:
    return tuple(sorted({name for name in storages if name}))


def with_hold(row: Comeback, held: Held | None) -> Comeback:
    """Return a row with the reason why its guest can't come back now."""
    if held is None:
        return row
    return replace(row, hold=held.reason, note=f"{held.message} {held.remedy} {row.note}".strip())
