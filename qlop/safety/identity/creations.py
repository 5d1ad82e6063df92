"""Check that no plan creates a guest in place of one that has run, unless a person ordered it."""

from collections.abc import Iterator

from qlop.model.action.action import Creation
from qlop.model.ids import ReplicaId
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.plan.relocation import is_retired
from qlop.safety.finding import broken, refused
from qlop.safety.identity.restores import is_ordered
from qlop.safety.managed_guests import is_data, is_on_template, known_config


def check_creations(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the creations that would give a replica an empty guest instead of its old one."""
    yield from _second_copies(source, plan)
    created = [
        planned
        for planned in plan.on_guests
        if isinstance(planned.action, Creation) and not is_ordered(source, planned)
    ]
    if not created:
        return
    has_run, existing = _replicas_that_ran(source), _existing_replicas(source)
    orders = in_force(source.orders, source.now)
    confirmed = orders.confirmed
    is_confirmed = confirmed is not None and confirmed.id != source.history.former_confirmation
    if source.history.gap and not is_confirmed and not all(map(is_on_template, created)):
        yield broken("unconfirmed", "guests would be created although the journal is incomplete")
    for planned in created:
        if _is_unchecked(source, planned):
            yield refused(
                planned,
                "vmid-unchecked",
                "uses a VMID that may still have backups or disks of a deleted guest",
            )
        replica = (planned.service, planned.index)
        want = source.desired.guests.get(planned.action.subject)
        if replica not in has_run or replica in existing:
            continue
        if want is not None and not is_data(want):
            continue
        vanished, order = source.history.vanished.get(replica), orders.recreations.get(replica)
        if vanished is None or order is None or order.missing_since != vanished.since:
            yield refused(
                planned, "recreated", "would create an empty guest in place of one that has run"
            )


def _second_copies(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the creations and restores of replicas that have an unreadable guest on an offline node."""
    created = [one for one in plan.on_guests if isinstance(one.action, Creation)]
    for guest in source.observed.guests.values() if created else ():
        known = source.history.last_known.get(guest.vmid)
        if known is None or known_config(guest) or source.observed.is_online(guest.node):
            continue
        for planned in () if is_retired(source, guest) else created:
            if (planned.service, planned.index) == known.replica:
                yield refused(planned, "second-copy", "would duplicate a guest on an offline node")


def _is_unchecked(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether a new guest could inherit backups. Those of its own replica do not count."""
    vmid, replica, history = planned.action.vmid, (planned.service, planned.index), source.history
    gone, reserved = history.vanished.get(replica), history.reservations.get(replica)
    known, uses = history.last_known.get(vmid), source.observed.vmid_uses
    if (
        (gone is not None and gone.guest.vmid == vmid)
        or (reserved is not None and reserved.vmid == vmid)
        or (known is not None and known.replica == replica)
    ):
        return False
    is_ignored = in_force(source.orders, source.now).ignore_unreadable(replica)
    if uses is None or (uses.unread and not is_ignored):
        return True
    return not (uses.checked is None or vmid in uses.checked or vmid in source.observed.guests)


def _replicas_that_ran(source: PlanInput) -> frozenset[ReplicaId]:
    """Return the replicas that had a running guest, according to the journal."""
    vanished = (gone.guest for gone in source.history.vanished.values())
    return frozenset(
        guest.replica
        for guest in (*source.history.last_known.values(), *vanished)
        if guest.replica is not None and guest.has_run
    )


def _existing_replicas(source: PlanInput) -> frozenset[ReplicaId]:
    """Return the replicas whose guest in use exists."""
    configs = map(known_config, source.observed.guests.values())
    return frozenset(
        (config.mark.service, config.mark.index)
        for config in configs
        if config is not None and config.mark is not None
        if all(turn.vmid == config.mark.vmid for turn in config.mark.line[-1:])
    )
