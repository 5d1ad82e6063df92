"""Find the guests that qlop manages, and guests that only look like them.

A guest is managed if its notes have an owner mark of this cluster, and the VMID and the
hardware id in the mark are those of the guest. Other guests are not changed: a clone has
another VMID, and a new guest with a reused VMID has another hardware id.

A replica that was replaced has several guests. Its lineage says which one is in use.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from qlop.model.action.verb import Verb
from qlop.model.guest.lineage import Turn
from qlop.model.guest.owner_mark import OwnerMark, is_ours
from qlop.model.guest.purpose import Purpose, purpose_of
from qlop.model.history.records import History
from qlop.model.ids import ClusterName, ReplicaId, ServiceName, VmId
from qlop.model.messages.text import first_names
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.reading import CHANGED, NOT_READ, Known
from qlop.model.status.outage import offline_remedy
from qlop.model.verdict import Held, Hold
from qlop.rules.ownership.lineage import Generations, generations_of
from qlop.rules.ownership.marks import mark_of
from qlop.rules.ownership.renames import Renames


@dataclass(frozen=True, slots=True, kw_only=True)
class Ownership:
    """The guests of the cluster, sorted by their owner."""

    owned: Mapping[ReplicaId, ObservedGuest] = field(default_factory=dict)
    """The guest in use of each replica. This is never a guest that was replaced."""
    generations: Mapping[ReplicaId, Generations] = field(default_factory=dict)
    """The lines of the replicas that had, or are about to get, a second guest."""
    successors: Mapping[ReplicaId, ObservedGuest] = field(default_factory=dict)
    """Managed guests that will replace the active one."""
    predecessors: Mapping[ReplicaId, tuple[ObservedGuest, ...]] = field(default_factory=dict)
    """Managed guests that were replaced, or whose turn was cancelled."""
    duplicates: Mapping[ReplicaId, tuple[VmId, ...]] = field(default_factory=dict)
    """Guests with valid owner marks of the same replica. It is unknown which one is right."""
    mismatched: Mapping[ReplicaId, ObservedGuest] = field(default_factory=dict)
    """Guests with another hardware id than their owner mark."""
    unread: tuple[ObservedGuest, ...] = ()
    """Guests with an unreadable configuration. Each of them may be a managed one."""
    unmanaged: tuple[ObservedGuest, ...] = ()
    copies: Mapping[ReplicaId, ObservedGuest] = field(default_factory=dict)
    """Temporary copies of guests on the test network, and the VMs of templates."""
    offline: frozenset[str] = frozenset()
    """The nodes of ``unread`` that are offline."""
    moving: frozenset[VmId] = frozenset()
    """The guests that qlop is migrating. A read fails if it asks the node that they just left."""

    @property
    def unreadable(self) -> list[ObservedGuest]:
        """Return ``unread`` without the new, changed and moving guests, which are being read."""
        return [
            one
            for one in self.unread
            if one.node in self.offline
            or (one.config not in (CHANGED, NOT_READ) and one.vmid not in self.moving)
        ]


def identify(
    cluster: ClusterName, observed: Observed, history: History, renames: Renames | None = None
) -> Ownership:
    """Return the ownership of every observed guest."""
    managed: dict[ReplicaId, list[ObservedGuest]] = defaultdict(list)
    copies = _copies(cluster, observed, history, renames or Renames(()))
    temporary = {guest.vmid for guest in copies.values()}
    mismatched: dict[ReplicaId, ObservedGuest] = {}
    unread: list[ObservedGuest] = []
    unmanaged: list[ObservedGuest] = []
    for guest in _by_vmid(observed, without=temporary):
        if not isinstance(guest.config, Known):
            unread.append(guest)
            continue
        mark = guest.config.value.mark
        if mark is not None and renames is not None:
            mark = renames.current(mark)
        if not is_ours(mark, cluster, guest.vmid) or purpose_of(mark.service):
            unmanaged.append(guest)
            continue
        replica, hardware_id = (mark.service, mark.index), guest.config.value.hardware_id
        if mark.hardware_id == hardware_id or _is_new_clone(mark, history):
            managed[replica].append(guest)
        else:
            mismatched.setdefault(replica, guest)
    owned: dict[ReplicaId, ObservedGuest] = {}
    lines: dict[ReplicaId, Generations] = {}
    duplicates: dict[ReplicaId, tuple[VmId, ...]] = {}
    known = _replaced_in_journal(history)
    for replica in (*managed, *sorted(known.keys() - managed.keys())):
        guests = managed.get(replica, [])
        if replica not in known and len(guests) == 1 and _is_first(mark_of(guests[0])):
            owned[replica] = guests[0]
        elif (found := generations_of(guests, known.get(replica, ()), history)) is None:
            duplicates[replica] = tuple(guest.vmid for guest in guests)
        else:
            lines[replica] = found
            owned |= {replica: found.active} if found.active is not None else {}
    return Ownership(
        owned=owned,
        generations=lines,
        successors={key: one.successor for key, one in lines.items() if one.successor},
        predecessors={key: one.predecessors for key, one in lines.items() if one.predecessors},
        duplicates=duplicates,
        mismatched=mismatched,
        unread=tuple(unread),
        unmanaged=tuple(unmanaged),
        copies=copies,
        offline=frozenset(guest.node for guest in unread if not observed.is_online(guest.node)),
        moving=frozenset(
            one.intended.vmid
            for one in history.inflight.values()
            if one.intended.verb is Verb.MIGRATE
        ),
    )


def _by_vmid(observed: Observed, without: Collection[VmId] = ()) -> list[ObservedGuest]:
    return [guest for vmid, guest in sorted(observed.guests.items()) if vmid not in without]


def _copies(
    cluster: ClusterName, observed: Observed, history: History, renames: Renames
) -> dict[ReplicaId, ObservedGuest]:
    """Return the temporary copies of guests. Each has an owner mark and a hardware id of its own."""
    found: dict[ReplicaId, ObservedGuest] = {}
    for guest in _by_vmid(observed):
        config = guest.config.value if isinstance(guest.config, Known) else None
        if config is None or config.mark is None:
            continue
        purpose = purpose_of(config.mark.service)
        mark = renames.current(config.mark) if purpose is Purpose.TEMPLATE else config.mark
        if purpose is None or not is_ours(mark, cluster, guest.vmid):
            continue
        if has_false_copy_mark(guest, history):
            continue
        is_new = (
            purpose is Purpose.TEMPLATE
            and config.options.get("template") != "1"
            and history.is_new_clone(mark)
        )
        if mark.hardware_id == config.hardware_id or is_new:
            found.setdefault(renames.copy(mark, history), guest)
    return found


def has_false_copy_mark(guest: ObservedGuest, history: History) -> bool:
    """Return whether a guest that the journal knows as a real one has the mark of a temporary one.

    qlop deletes temporary guests unasked, and everybody who may edit the notes can write that mark.
    """
    config = guest.config.value if isinstance(guest.config, Known) else None
    if config is None or config.mark is None or purpose_of(config.mark.service) is None:
        return False
    known = history.last_known.get(guest.vmid)
    if known is None or known.hardware_id != config.hardware_id:
        return False
    if purpose_of(ServiceName(known.marked_as)) is not None:
        return False
    if known.hardware is None:
        return False  # Older versions did not record the marks of temporary guests.
    return not any(
        run.vmid == guest.vmid and not run.deleted_at for run in history.copies.values()
    )


def _is_first(mark: OwnerMark) -> bool:
    return not (mark.generation or mark.line or mark.next_build)


def _replaced_in_journal(history: History) -> Mapping[ReplicaId, list[KnownGuest]]:
    """Return the guests in the journal that have a part in a line."""
    found: dict[ReplicaId, list[KnownGuest]] = defaultdict(list)
    for known in (*history.last_known.values(), *(one.guest for one in history.vanished.values())):
        if known.replica is not None and (known.line or (known.generation and known.has_run)):
            found[known.replica].append(known)
    return found


def generations(found: Ownership, replica: ReplicaId, guest: ObservedGuest) -> Generations:
    """Return the line of a replica whose guest in use is ``guest``, also if it is the first."""
    first = Turn(generation=0, vmid=guest.vmid)
    return found.generations.get(replica) or Generations(lineage=(first,), active=guest)


def previous(found: Ownership, replica: ReplicaId) -> ObservedGuest | None:
    """Return the existing guest that was in use last, before the present one."""
    line = found.generations.get(replica)
    return line.previous if line is not None else None


def replicas(found: Ownership) -> dict[VmId, ReplicaId]:
    """Return the replica of each managed guest, including successors and predecessors."""
    current = (*found.owned.items(), *found.successors.items())
    former = ((replica, guest) for replica, old in found.predecessors.items() for guest in old)
    return {guest.vmid: replica for replica, guest in (*former, *current)}


def unread_hold(found: Ownership, consequence: str) -> Held | None:
    """Return the hold of an action that is unsafe while a configuration is unreadable.

    ``consequence`` is the sentence that explains why. The result is None if all configurations
    were read.
    """
    if not found.unread:
        return None
    failed = found.unreadable
    listed = first_names([str(guest.vmid) for guest in failed or found.unread], 5)
    if not failed:
        return Held(
            reason=Hold.CONFIG_UNREAD,
            message=f"The configuration of {listed} has changed, and is being read again."
            f" {consequence}",
            remedy="No action needed.",
        )
    node = next((one for one in failed if one.node in found.offline), failed[0]).node
    return Held(
        reason=Hold.CONFIG_UNREAD,
        message=f"The configuration of {listed} could not be read. {consequence}",
        remedy=offline_remedy(node)
        if node in found.offline
        else f"qlop tries again. If this lasts, check that {node} answers, and that the API token"
        " has VM.Audit on these guests. A container with variables also needs VM.Config.Options.",
    )


def unread_at(found: Ownership, vmid: VmId, consequence: str) -> Held | None:
    """Return ``unread_hold`` for the guest with this VMID alone, None if it was read or is absent."""
    unread = tuple(guest for guest in found.unread if guest.vmid == vmid)
    return unread_hold(replace(found, unread=unread), consequence)


def needs_hardware_id(config: GuestConfig) -> bool:
    """Return whether a managed guest still has the hardware id that PVE gave to the clone."""
    return config.mark is not None and config.mark.hardware_id != config.hardware_id


def _is_new_clone(mark: OwnerMark, history: History) -> bool:
    """Return whether qlop cloned this guest and has not set its hardware id yet."""
    reserved = history.reservations.get((mark.service, mark.index))
    return (
        reserved is not None
        and reserved.made
        and not reserved.has_hardware_id
        and reserved.vmid == mark.vmid
        and reserved.hardware_id == mark.hardware_id
    )


def guests_by_service(ownership: Ownership) -> Mapping[ServiceName, tuple[ObservedGuest, ...]]:
    """Return the managed guests of each service, including removed and replaced ones."""
    found: dict[ServiceName, list[ObservedGuest]] = {}
    for replica, guest in ownership.owned.items():
        found.setdefault(replica[0], []).append(guest)
    for replica, guests in ownership.predecessors.items():
        found.setdefault(replica[0], []).extend(guests)
    return {service: tuple(guests) for service, guests in found.items()}
