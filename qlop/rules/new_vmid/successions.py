"""Find the guests in use that had another VMID before. A lost journal changes nothing."""

from collections.abc import Iterator

from qlop.model.archives.archives import Archive
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import GuestName, ReplicaId, VmId
from qlop.model.messages.remedy import Command
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import relocations
from qlop.model.reading import Known, Unknown
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.new_vmid.foreign_jobs import enabled_jobs
from qlop.rules.ownership import ownership
from qlop.rules.ownership.catalogue import Ours
from qlop.rules.ownership.marks import mark_of


@value_class
class Succession:
    """A guest in use, and the guests that were in its place."""

    name: GuestName
    want: DesiredGuest | None
    """None for an unmanaged guest of a dead node that a person has restored."""
    guest: ObservedGuest
    former: frozenset[VmId]
    """Its earlier VMIDs, except those that other guests have now."""
    olds: tuple[ObservedGuest, ...]
    """The earlier guests that still exist, the oldest first."""
    previous: ObservedGuest | None
    """The one of them that was in use last."""
    lost_vmid: VmId | None = None
    """Its last VMID, if another guest has that now."""


@value_class
class Chore:
    """Something in PVE that has not followed these guests, and the commands that make it follow."""

    guests: tuple[GuestName, ...]
    reason: str
    commands: tuple[Command, ...]


def find(builder: PlanBuilder) -> list[Succession]:
    """Return the successions in the order of their services, and then the unmanaged ones."""
    return [*_managed(builder), *_by_hand(builder)]


def _by_hand(builder: PlanBuilder) -> Iterator[Succession]:
    for relocation in relocations(builder.inputs):
        old, guest = relocation.guest, relocation.successor_by_hand
        if old is None or guest is None:
            continue
        yield Succession(
            name=GuestName(guest.name or relocation.order.name),
            want=None,
            guest=guest,
            former=frozenset({old.vmid}),
            olds=(old,),
            previous=old,
        )


def _managed(builder: PlanBuilder) -> list[Succession]:
    deleted = [*_deleted_in_jobs(builder)]
    successions = {}
    for replica, guest in builder.ownership.owned.items():
        want = builder.wanted.get(replica)
        if want is None:
            continue
        olds = tuple(builder.ownership.predecessors.get(replica, ()))
        vmids = {turn.vmid for turn in mark_of(guest).line} | {want.vmid or guest.vmid}
        vmids |= {vmid for vmid, owner in deleted if owner == replica}
        vmids.discard(guest.vmid)
        if not (vmids or olds):
            continue
        successions[replica] = Succession(
            name=want.name,
            want=want,
            guest=guest,
            former=frozenset(vmid for vmid in vmids if not is_reused(builder, replica, vmid)),
            olds=olds,
            previous=ownership.previous(builder.ownership, replica),
            lost_vmid=lost_vmid(builder, want, guest),
        )
    return [successions[replica] for replica in sorted(successions)]


def is_reused(builder: PlanBuilder, replica: ReplicaId, vmid: VmId) -> bool:
    """Return whether a VMID belongs to a guest that is not known as one of this replica."""
    return vmid in builder.inputs.observed.guests and builder.replicas.get(vmid) != replica


def is_lost(builder: PlanBuilder, replica: ReplicaId, vmid: VmId) -> bool:
    """Return whether a VMID is provably another guest's. An unread guest may be of this replica."""
    guests = builder.inputs.observed.guests
    return is_reused(builder, replica, vmid) and isinstance(guests[vmid].config, Known)


def lost_vmid(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> VmId | None:
    """Return the VMID that a guest had before this one, if another guest has it now."""
    for before in mark_of(guest).line[-2:-1]:
        if is_lost(builder, want.replica, before.vmid):
            return before.vmid
    return None


def archives_of(builder: PlanBuilder, vmid: VmId) -> list[Archive]:
    """Return the usable backups of a VMID on the storages that have answered, oldest first."""
    archives = builder.inputs.observed.archives
    if archives is None:
        return []
    return [backup for backup in archives.everywhere(vmid, None) if backup.is_usable]


def _deleted_in_jobs(builder: PlanBuilder) -> Iterator[tuple[VmId, ReplicaId]]:
    """Yield the deleted guests that a job still lists, and whose their last backup is.

    A guest that was created empty, or claimed, has no former VMID in its owner mark.
    """
    jobs = enabled_jobs(builder)
    if isinstance(jobs, Unknown) or not builder.ownership.owned:
        return
    listed = {vmid for job in jobs for vmid in job.vmids}
    for vmid in sorted(listed - builder.inputs.observed.guests.keys()):
        builder.ask(Questions(archives=True))
        for last in archives_of(builder, vmid)[-1:]:
            builder.ask(Questions(backup_contents=frozenset({last.volume})))
            owner = builder.catalogue.owner(last.volume, vmid, last.notes)
            if isinstance(owner, Ours):
                yield vmid, owner.replica
