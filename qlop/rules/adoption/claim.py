"""Restore the owner mark of a guest that a person has identified.

If the guest in use is missing, this may also be a guest that it had replaced.

Only the mark is written. If the guest differs from its manifest, later cycles change it, with
the usual approvals.
"""

from collections.abc import Iterable

from qlop.model.desired.state import DesiredGuest, ExistingSource
from qlop.model.guest.lineage import Lineage, extended
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.guest.value_record import record_in
from qlop.model.history.records import History
from qlop.model.ids import ReplicaId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.orders import Adopt, Claim
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Known
from qlop.rules.adoption import mark_write
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.existence import last_seen, unreadable_guest
from qlop.rules.ownership import ownership
from qlop.rules.ownership.marks import config_of
from qlop.rules.replacement import handover
from qlop.rules.reverts import recording


def plan_guests(builder: PlanBuilder, missing: Iterable[DesiredGuest]) -> list[DesiredGuest]:
    """Plan the owner marks of guests that a person has identified; return the other guests."""
    claims = {order.replica: order for order in builder.orders.claims.values()}
    others = []
    for want in missing:
        with builder.planning(want.name):
            if not _plan_guest(builder, want, claims.get(want.replica)):
                others.append(want)
    return others


def _plan_guest(builder: PlanBuilder, want: DesiredGuest, order: Claim | None) -> bool:
    """Plan the owner mark of a guest; return False if no person has identified it."""
    guest = builder.inputs.observed.guests.get(order.vmid) if order is not None else None
    if order is None or guest is None or _is_outdated(builder, order):
        return False
    if is_used(order, builder.inputs.history):
        return False  # Somebody has removed the mark again, so qlop asks again.
    held = mark_write.why_not_writable(builder, guest)
    if held is None:
        have = config_of(guest)
        if have.hardware_id != order.hardware_id or refusal(builder, want, guest):
            return False  # Another guest has the VMID now, or the guest has an owner.
        held = mark_write.length_hold(want, guest, have)
        if held is None:
            step = _step(
                builder, want, guest, f"{order.by} said that guest {guest.vmid} is {want.name}"
            )
            builder.add_actions(want.name, guest.vmid, want.replica, Proposal(steps=(step,)))
            return True
    builder.set_verdict(want.name, guest.vmid, held)
    return True


def is_used(order: Adopt | Claim, history: History) -> bool:
    """Return whether qlop has written the owner mark since this order was given."""
    return order.vmid in history.marked_at and history.marked_at[order.vmid] >= order.at


def _is_outdated(builder: PlanBuilder, order: Claim) -> bool:
    """Return whether another guest came into use after the order."""
    found = builder.ownership.generations.get(order.replica)
    given = order.at + builder.inputs.cluster_ahead
    return found is not None and any(
        turn.vmid != order.vmid and turn.since is not None and turn.since > given
        for turn in found.lineage
    )


def _step(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, reason: str
) -> ProposedAction:
    if guest in builder.ownership.predecessors.get(want.replica, ()):
        return handover.begin_turn(builder, want, guest, reason)
    mark = mark_for(builder, want.replica, guest, config_of(guest))
    step = mark_write.mark_step(want.name, guest, config_of(guest), mark, reason=reason)
    return step if mark.record else recording.with_first_record(want, step)


def refusal(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> str:
    """Return why a person can't claim a guest: its owner. Empty if it has none."""
    replica = ownership.replicas(builder.ownership).get(guest.vmid)
    if replica == want.replica:
        unread = unreadable_guest.of_replica(builder, replica)
        return f"guest {unread[0].vmid} may still be in use, and can't be read" if unread else ""
    if replica is not None:
        return f"it is guest {replica[1]} of service {replica[0]}"
    have = guest.config.value if isinstance(guest.config, Known) else None
    mark = have.mark if have is not None else None
    if have is None or mark is None or mark.cluster == builder.inputs.desired.cluster.name:
        return ""
    if (mark.vmid, mark.hardware_id) != (guest.vmid, have.hardware_id):
        return ""
    return f"it belongs to the qlop of cluster {mark.cluster}"


def mark_for(
    builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest, have: GuestConfig
) -> OwnerMark:
    """Return the owner mark that gives ``guest`` to ``replica``.

    The source (``OwnerMark.build``) comes from an old mark of the replica, or from the journal.
    """
    cluster, old = builder.inputs.desired.cluster.name, have.mark
    is_same = old is not None and (old.service, old.index) == replica
    found = builder.ownership.generations.get(replica)
    line = found.lineage if found is not None else ()
    if found is None and is_same and old is not None and old.vmid == guest.vmid:
        line = old.line
    if found is None and not line:
        line = _line_of_adopted(builder, replica, guest)
    if line and line[-1].vmid != guest.vmid:
        generation = found.next_generation if found is not None else line[-1].generation + 1
        line = extended(line, generation, guest.vmid, builder.inputs.cluster_now)
    return OwnerMark(
        cluster=cluster,
        service=replica[0],
        index=replica[1],
        vmid=guest.vmid,
        hardware_id=have.hardware_id,
        generation=line[-1].generation if line else 0,
        build=old.build if is_same and old is not None else _last_build(builder, replica, guest),
        line=line,
        record=record_in(str(have.options.get("description", "")))
        if is_same or old is None
        else "",
    )


def _line_of_adopted(builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest) -> Lineage:
    """Return the lineage of an adopted guest that a person has restored under another VMID.

    Without it, the ``vmid`` of the manifest would be a difference that nobody can apply.
    """
    want, gone = builder.wanted.get(replica), last_seen.vanished(builder).get(replica)
    if want is None or gone is None or not isinstance(want.source, ExistingSource):
        return ()
    if guest.vmid == want.vmid:
        return ()
    return gone.guest.lineage


def _last_build(builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest) -> str:
    """Return the source that a guest had in its lost mark, if it was the guest of this replica."""
    known = builder.inputs.history.sources.get(guest.vmid)
    gone = last_seen.vanished(builder).get(replica)
    if known is None or gone is None or gone.guest.vmid != guest.vmid:
        return ""
    return known.build if known.hardware_id == config_of(guest).hardware_id else ""
