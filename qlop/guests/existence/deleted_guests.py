"""Find deleted guests of qlop that the journal does not know.

Backups contain the owner marks of guests, and the task lists of PVE show which guests qlop has
started.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime

from qlop.guests.ownership.renames import Renames
from qlop.model.active_orders import in_force
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.restore_test_copy import purpose_of
from qlop.model.ids import ClusterName, VmId
from qlop.model.observed.last_known import ArchivedGuest, KnownGuest
from qlop.model.observed.state import ObservedTask
from qlop.model.plan.plan import PlanInput

_STARTS = {"qmstart": GuestKind.VM, "vzstart": GuestKind.CONTAINER}
_DESTROYERS = frozenset({"qmdestroy", "vzdestroy"})


@dataclass(frozen=True, slots=True, kw_only=True)
class DeletedGuest:
    """A deleted guest that is in no manifest, or has another name there."""

    vmid: VmId
    kind: GuestKind
    name: str = ""
    """Empty if only the task lists still know the guest."""
    cluster: ClusterName | None = None
    """The cluster in its owner mark. None if there is no backup with an owner mark."""
    started_at: datetime | None = None


def archived(source: PlanInput) -> tuple[KnownGuest, ...]:
    """Return the guests of this cluster that exist only in backups, with their current names.

    Backups from before a rename contain the old name.
    """
    renames = Renames(in_force(source.orders, source.now).renames)
    marks = ((found.guest, renames.current(found.mark)) for found in _in_backups(source))
    return tuple(
        replace(guest, replica=(mark.service, mark.index))
        for guest, mark in marks
        if mark.cluster == source.desired.cluster.name
    )


def unnamed(source: PlanInput) -> tuple[DeletedGuest, ...]:
    """Return the deleted guests that can't be matched to a guest of the manifests."""
    wanted = {want.replica for want in source.desired.guests.values()}
    matched = {guest.vmid for guest in archived(source) if guest.replica in wanted}
    deleted = {guest.vmid: guest for guest in _started(source)}
    for found in _in_backups(source):
        guest = found.guest
        deleted[guest.vmid] = DeletedGuest(
            vmid=guest.vmid,
            kind=guest.kind,
            name=guest.name,
            cluster=found.mark.cluster,
            started_at=deleted[guest.vmid].started_at if guest.vmid in deleted else None,
        )
    return tuple(guest for vmid, guest in sorted(deleted.items()) if vmid not in matched)


def _in_backups(source: PlanInput) -> Iterator[ArchivedGuest]:
    """Yield the guests in backups. A job for all guests also saves templates and test copies."""
    return (one for one in source.observed.archived or () if not purpose_of(one.mark.service))


def _started(source: PlanInput) -> Iterator[DeletedGuest]:
    """Yield the missing guests that qlop has started and not destroyed."""
    newest: dict[VmId, ObservedTask] = {}
    for task in sorted(source.observed.past_tasks or (), key=lambda task: task.started_at):
        is_relevant = task.verb in _STARTS or task.verb in _DESTROYERS
        if task.user == source.caller and task.vmid is not None and is_relevant:
            newest[task.vmid] = task
    for vmid, task in newest.items():
        if vmid not in source.observed.guests and task.verb in _STARTS:
            yield DeletedGuest(vmid=vmid, kind=_STARTS[task.verb], started_at=task.started_at)
