"""Check that firewall changes concern only managed guests, and do not lock qlop out."""

from collections.abc import Collection, Iterator

from qlop.model.action.action import RemoveObject, StartGuest
from qlop.model.action.verb import Verb
from qlop.model.cluster.cluster_object import is_ours
from qlop.model.features.firewall import (
    OWN_NETWORK,
    AccessChange,
    AccessMode,
    GroupContent,
    group_name,
    group_rule,
    includes,
)
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Intended
from qlop.model.ids import ClusterName, GuestName, ServiceName, VmId
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.orders import Rename
from qlop.model.plan.plan import Plan, PlanInput, PlannedObject
from qlop.safety.consent import cut_off
from qlop.safety.consent.orders import is_approved
from qlop.safety.finding import refused
from qlop.safety.identity import renames
from qlop.safety.managed_guests import known_config


def check_access(
    source: PlanInput, planned: PlannedObject, change: AccessChange, names: Collection[ClusterName]
) -> Iterator[Finding]:
    """Yield the reasons why a change of firewall rules is not safe."""
    name, orders = change.question.service, in_force(source.orders, source.now)
    edited = {edit.place.vmid for edit in change.guests}
    if cut_off.known_firewall(source, name) != change.found or edited - {*change.found.guests}:
        yield refused(planned, "no-evidence", "changes firewall rules that were not read")
        return
    if change.found.group is not None and not is_ours(change.found.group, names):
        yield refused(planned, "not-ours", "changes a security group that qlop does not manage")
    owner = renames.service_now(source, name)
    guests = {*_guests_of(source, name, names), *_guests_of(source, owner, names)}
    for vmid in sorted(edited - guests):
        yield refused(
            planned, "not-ours", f"changes guest {vmid}, which does not belong to {name}"
        )
    is_removal, content = isinstance(planned.action, RemoveObject), change.content
    if is_removal and _may_be_in_use(source, change, guests - edited):
        yield refused(planned, "not-empty", "removes a security group that a guest may still use")
    drops = content is not None and any(rule["action"] != "ACCEPT" for rule in content.rules)
    if content is not None and drops and not _admits_qlop(source, content):
        yield refused(planned, "lockout", "would lock qlop out")
    is_allowed = planned.impact is Impact.DISCONNECT and is_approved(source, orders, planned)
    if is_removal and owner != name and source.desired.services[owner].access is not None:
        if not renames.is_replaced(source, change, owner):
            yield refused(planned, "unfiltered", "removes rules before the new name has them")
    elif not is_allowed and (
        is_removal or cut_off.rules_cut_off(renames.under_new_name(source, change))
    ):
        yield refused(planned, "consent", "lacks a required approval")
    if renames.opens_guests(source, change):
        yield refused(planned, "unfiltered", "overrides enforced rules of the old name")
    yield from _check_service(source, planned, change)


def check_first_starts(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the starts of new guests that may lack the enforced rules of their service."""
    for planned in (one for one in plan.on_guests if isinstance(one.action, StartGuest)):
        service = source.desired.services.get(planned.service)
        mode = service.access.mode if service and service.access else None
        if mode is not AccessMode.ENFORCE or not source.history.never_ran(planned.action.vmid):
            continue
        found = cut_off.known_firewall(source, planned.service)
        if found and found.version and not found.version.is_enforced:
            continue
        last = source.history.ended.get(planned.action.subject)
        if (
            found is None
            and last
            and _is_after_shutdown(source, last.intended, planned.action.vmid)
        ):
            continue  # The rule was seen before the old guest of the replacement was stopped.
        own = found.guests.get(planned.action.vmid) if found else None
        if not (own and own.is_on and group_rule(group_name(planned.service)) in own.rules[:1]):
            yield refused(planned, "unfiltered", "starts a new guest before its firewall rule")


def _is_after_shutdown(source: PlanInput, last: Intended, new: VmId) -> bool:
    """Return whether the last action was one of those between the shutdown and the start."""
    config = known_config(source.observed.guests.get(last.vmid))
    mark = config.mark if config is not None and last.verb is Verb.CONFIGURE else None
    if mark is not None and mark.line:
        return mark.boots or mark.line[-1].vmid == new
    return last.verb in {Verb.SHUTDOWN, Verb.HAND_OVER}


def _check_service(
    source: PlanInput, planned: PlannedObject, change: AccessChange
) -> Iterator[Finding]:
    name = change.question.service
    service = source.desired.services.get(name)
    is_declared = service is not None and service.access is not None
    if isinstance(planned.action, RemoveObject):
        if is_declared:
            yield refused(planned, "wanted", "removes rules that a manifest declares")
    elif (change.content or change.guests) and not is_declared:
        yield refused(planned, "unwanted", "writes rules that no manifest declares")
    name = renames.service_now(source, name)
    service = source.desired.services.get(name)
    guests = service.guests if service is not None else (GuestName(name),)
    nodes = {edit.place.node for edit in change.guests}
    for order in in_force(source.orders, source.now).suspensions:
        if any(order.scope.covers(guest, name, nodes) for guest in guests):
            yield refused(
                planned, "suspended", f"changes {order.scope.text()}, which is suspended"
            )


def _guests_of(
    source: PlanInput, service: ServiceName, names: Collection[ClusterName]
) -> Iterator[VmId]:
    """Yield the managed guests of a service, also if their marks still have its former name."""
    orders = [
        one for one in in_force(source.orders, source.now).renames if isinstance(one, Rename)
    ]
    clones = {one.vmid for one in source.history.reservations.values() if not one.has_hardware_id}
    for vmid, guest in source.observed.guests.items():
        config = known_config(guest)
        if config is None or (mark := config.mark) is None or mark.cluster not in names:
            continue
        is_same = mark.vmid == vmid and (mark.hardware_id == config.hardware_id or vmid in clones)
        name = mark.service
        for order in orders:
            if (order.old, order.guests.get(vmid)) == (name, mark.hardware_id):
                name = order.new
        if is_same and name == service:
            yield vmid


def _may_be_in_use(source: PlanInput, change: AccessChange, others: Collection[VmId]) -> bool:
    """Return whether a guest is unreadable, or one of ``others`` may have a rule for the group."""
    group, found = group_name(change.question.service), change.found.guests
    return not all(map(known_config, source.observed.guests.values())) or any(
        vmid not in found or any(includes(rule, group) for rule in found[vmid].rules)
        for vmid in others
    )


def _admits_qlop(source: PlanInput, content: GroupContent) -> bool:
    own, first = source.desired.cluster.networks.get(OWN_NETWORK), content.rules[0]
    members = content.sets.get(first.get("source", "").removeprefix("+dc/"))
    is_open = first["action"] == "ACCEPT" and "proto" not in first
    return own is not None and is_open and members == own.addresses
