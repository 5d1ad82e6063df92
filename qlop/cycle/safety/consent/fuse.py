"""Check that a plan disrupts no more guests than the fuse allows.

One wrong line in a profile reaches many guests, and each single change may be allowed. So the fuse
counts the guests of the whole plan, except those whose number a person has accepted.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from qlop.cycle.safety.consent.orders import is_approved, is_emergency
from qlop.cycle.safety.finding import broken
from qlop.cycle.safety.managed_guests import managed_guests
from qlop.model.archives.retention import OF_STORAGE, RetentionApproved
from qlop.model.desired.site_policy import Disruption, Fuse
from qlop.model.guest.impact import Impact
from qlop.model.ids import ActionId, GuestName, ServiceName, VmId
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import Orders, in_force
from qlop.model.orders.orders import Approve
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction, PlannedObject
from qlop.model.plan.relocation import is_agreed_replacement


def check_fuse(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield a finding if the plan affects more guests than the fuse allows."""
    disrupted = _disrupted_guests(inputs, plan)
    total = len(managed_guests(inputs))
    if not _exceeds_a_limit(inputs.desired.cluster.policy.fuse, disrupted, total):
        return
    affected: set[VmId] = set()
    for vmids in disrupted.values():
        affected.update(vmids)
    yield broken(
        "fuse",
        f"{len(affected)} of {total} guests would be interrupted, more than the fuse allows",
    )


def _exceeds_a_limit(fuse: Fuse, disrupted: Mapping[Disruption, set[VmId]], total: int) -> bool:
    """Return whether too many of the ``total`` managed guests are disrupted.

    A kind of disruption may have a limit of its own. All other kinds share one limit.
    """
    for kind, own_limit in fuse.kinds.items():
        if len(disrupted.get(kind, ())) > own_limit.of(total):
            return True

    of_other_kinds: set[VmId] = set()
    for kind, vmids in disrupted.items():
        if kind not in fuse.kinds:
            of_other_kinds.update(vmids)
    common_limit = max(fuse.guests, int(fuse.share * total))
    return len(of_other_kinds) > common_limit


def _disrupted_guests(inputs: PlanInput, plan: Plan) -> dict[Disruption, set[VmId]]:
    """Return the guests that the fuse counts, by the kind of their disruption."""
    orders = in_force(inputs.orders, inputs.now)
    acknowledged = _acknowledged_actions(orders)
    scheduled = _scheduled_actions(inputs, orders, plan)
    disrupted: dict[Disruption, set[VmId]] = defaultdict(set)

    for planned in plan.on_guests:
        kind = planned.disruption
        if kind is None:
            continue
        if planned.id in acknowledged:
            continue
        if is_emergency(orders, planned):
            continue
        if is_agreed_replacement(inputs, planned):
            continue  # Its node has died, so the guest is down already.
        if _was_counted_at_approval(inputs, orders, planned, scheduled):
            continue
        disrupted[kind].add(planned.action.vmid)

    # One edit of firewall rules or of a backup job reaches many guests.
    for edit in plan.on_objects:
        if edit.id in acknowledged:
            continue
        disrupted[Disruption.DISCONNECT].update(_disconnected_guests(inputs, orders, edit))
        disrupted[Disruption.SHORTEN].update(edit.shortens)

    # A retention can become shorter without any action. Only a shorter one has an approval.
    for note in plan.journal_notes:
        if not isinstance(note, RetentionApproved):
            continue
        if note.approval and note.approval not in acknowledged:
            disrupted[Disruption.SHORTEN].update(_guests_of_retention(note))
    return disrupted


def _acknowledged_actions(orders: Orders) -> set[ActionId]:
    """Return the actions that a person has explicitly let pass the fuse."""
    acknowledged = set(_approvals_that_pass_the_fuse(orders))
    for order in orders.acknowledged:
        acknowledged.update(order.actions)
    return acknowledged


def _approvals_that_pass_the_fuse(orders: Orders) -> dict[ActionId, Approve]:
    return {key: approval for key, approval in orders.approvals.items() if approval.passes_fuse}


def _scheduled_actions(inputs: PlanInput, orders: Orders, plan: Plan) -> list[PlannedAction]:
    """Return the actions that a person has approved for a later time, which has now come."""
    for_later = {key: approval for key, approval in orders.approvals.items() if approval.since}
    if not for_later:
        return []
    only_for_later = replace(orders, approvals=for_later)
    return [planned for planned in plan.on_guests if is_approved(inputs, only_for_later, planned)]


def _was_counted_at_approval(
    inputs: PlanInput, orders: Orders, planned: PlannedAction, scheduled: Sequence[PlannedAction]
) -> bool:
    """Return whether an action passes the fuse because it is scheduled, or prepares one that is.

    Nobody may be there at the scheduled time, so the number was checked with the approval.
    """
    for approved in scheduled:
        is_preparation = planned.prepares and planned.action.vmid == approved.action.vmid
        if planned is not approved and not is_preparation:
            continue
        if planned.impact is not Impact.DATA_LOSS:
            return True
        # A loss of data passes only if a person has confirmed the number.
        only_answered = replace(orders, approvals=_approvals_that_pass_the_fuse(orders))
        if is_approved(inputs, only_answered, approved):
            return True
    return False


def _disconnected_guests(inputs: PlanInput, orders: Orders, edit: PlannedObject) -> Iterator[VmId]:
    """Yield the guests whose users an edit may cut off, except those in an emergency."""
    service = ServiceName(edit.action.about.name)
    emergencies = [order.scope for order in orders.emergencies]
    for guest in edit.disconnected(inputs.observed):
        name = GuestName(guest.name)
        if not any(scope.covers(name, service, (guest.node,)) for scope in emergencies):
            yield guest.vmid


def _guests_of_retention(note: RetentionApproved) -> Iterator[VmId]:
    """Yield the VMIDs in the keys of a retention, such as ``backup/10000``."""
    for key in note.keys:
        if key.startswith(("dump/", OF_STORAGE)):
            continue  # This key has the name of a dump or a storage, and no VMID.
        _, _, vmid = key.partition("/")
        yield VmId(int(vmid))
