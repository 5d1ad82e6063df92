"""Check that a renamed service keeps its filter and its route, and gets no empty guest."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.model.action.action import Creation, WriteFile
from qlop.model.desired.contact_address import static_address
from qlop.model.features.balancer import CONFIG_FILE, saving_command
from qlop.model.features.firewall import (
    AccessChange,
    AccessMode,
    GuestFirewall,
    ServiceFirewall,
    Version,
    group_name,
    group_rule,
    includes,
)
from qlop.model.guest.guest import FileLocation
from qlop.model.ids import ServiceName
from qlop.model.messages.finding import Finding
from qlop.model.orders.orders import Rename
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.safety.finding import refused
from qlop.safety.managed_guests import is_data


def service_now(source: PlanInput, name: ServiceName) -> ServiceName:
    """Return the service of the manifests that was called ``name``, else ``name`` itself."""
    found = _last_name(source, name)
    is_renamed = name not in source.desired.services and found in source.desired.services
    return found if is_renamed else name


def _last_name(source: PlanInput, name: ServiceName) -> ServiceName:
    for order in source.orders.renames:
        if isinstance(order, Rename) and order.old == name:
            name = order.new
    return name


def _old_names(source: PlanInput, service: ServiceName) -> list[ServiceName]:
    """Return the names from which renames lead to a service, newest first."""
    names = [service]
    for order in reversed(source.orders.renames):
        if isinstance(order, Rename) and order.new in names and order.old not in names:
            names.append(order.old)
    return names[1:]


def _firewall(source: PlanInput, service: ServiceName) -> ServiceFirewall | None:
    reading = source.observed.firewalls.get(service)
    return reading.found.value if reading and isinstance(reading.found, Known) else None


def _is_enforced(found: ServiceFirewall | None) -> bool:
    return found is not None and (found.version or Version()).is_enforced


def _wants_enforced(source: PlanInput, name: ServiceName) -> bool:
    service = source.desired.services.get(name)
    return bool(service and service.access and service.access.mode is AccessMode.ENFORCE)


def under_new_name(source: PlanInput, change: AccessChange) -> AccessChange:
    """Return a change as if the group of the old name, and the rules for it, had the new name."""
    name, found = change.question.service, change.found
    old_names, group = _old_names(source, name), group_name(name)
    if not old_names:
        return change
    is_used = any(includes(rule, group) for one in found.guests.values() for rule in one.rules)
    enforced = (one for one in (_firewall(source, old) for old in old_names) if _is_enforced(one))
    if not (is_used or _is_enforced(found)):
        found = next(enforced, None) or found
    guests = {
        vmid: replace(one, rules=(group_rule(group),))
        if any(includes(rule, group_name(old)) for rule in one.rules for old in old_names)
        else one
        for vmid, one in change.found.guests.items()
    }
    return replace(change, found=replace(found, guests=guests))


def opens_guests(source: PlanInput, change: AccessChange) -> bool:
    """Return whether a group that only logs would come before an enforced one of the old name."""
    name, content = change.question.service, change.content
    is_enforced = content.version.is_enforced if content else _is_enforced(change.found)
    if is_enforced or not _wants_enforced(source, name):
        return False
    old = [one for one in _old_names(source, name) if _is_enforced(_firewall(source, one))]
    firsts = (change.found.guests[edit.place.vmid].rules[:1] for edit in change.guests)
    return any(first == (group_rule(group_name(one)),) for first in firsts for one in old)


def is_replaced(source: PlanInput, removal: AccessChange, service: ServiceName) -> bool:
    """Return whether the group of ``service`` filters all guests that lose the rule of its old name."""
    new = _firewall(source, service)
    if new is None or not (new.version or Version()).number:
        return False
    if _is_enforced(removal.found) and _wants_enforced(source, service) and not _is_enforced(new):
        return False
    guests = (new.guests.get(edit.place.vmid, GuestFirewall()) for edit in removal.guests)
    return all(one.is_on and one.rules[:1] == (group_rule(group_name(service)),) for one in guests)


def carried_routes(
    source: PlanInput, balancer: ServiceName, action: WriteFile
) -> dict[str, ServiceName]:
    """Return the new names of backends, if a declared configuration gets all their servers."""
    found, service = (
        source.observed.load_balancers.get(action.vmid),
        source.desired.services.get(balancer),
    )
    if action.file.path != CONFIG_FILE or not isinstance(found, Known) or service is None:
        return {}
    backends = {name for name, _ in found.value.slots}
    routes = {route.service for route in service.balancer.routes} if service.balancer else set()
    names: dict[str, ServiceName] = {
        old: new
        for new in routes - backends
        for old in _old_names(source, new)
        if old in backends and old not in source.desired.services
    }
    old = found.value.servers
    servers = {*old, *(replace(one, service=names.get(one.service, one.service)) for one in old)}
    expected = (
        replace(one, prepare=saving_command(servers, one.prepare)) for one in service.files
    )
    return names if names and action.file in expected else {}


def with_carried_routes(source: PlanInput, balancer: ServiceName, action: WriteFile) -> PlanInput:
    """Return the input as if the backends that a write carries over had their new names."""
    names, observed = carried_routes(source, balancer, action), source.observed
    location = FileLocation(vmid=action.vmid, node=action.node, path=action.file.path)
    running, file = observed.load_balancers.get(action.vmid), observed.guest_files.get(location)
    if not names or not isinstance(running, Known) or not isinstance(file, Known):
        return source
    slots = {
        (new := names.get(old, old), index): replace(
            slot, server=slot.server and replace(slot.server, service=new)
        )
        for (old, index), slot in running.value.slots.items()
    }
    config = replace(
        file.value,
        endpoints=tuple(
            replace(e, service=names.get(e.service, e.service)) for e in file.value.endpoints
        ),
        settings=tuple(
            replace(s, service=names.get(s.service, s.service)) for s in file.value.settings
        ),
    )
    observed = replace(
        observed,
        load_balancers={action.vmid: Known(replace(running.value, slots=slots))},
        guest_files={location: Known(config)},
    )
    return replace(source, observed=observed)


def check_creations(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the first creations that take the VMID or the address of a missing guest."""
    answered = {order.missing_since for order in source.orders.recreations.values()}
    missing = [
        gone.guest
        for (service, _), gone in source.history.vanished.items()
        if _last_name(source, service) not in source.desired.services
        and service not in source.desired.services
        and gone.guest.has_run
        and not gone.guest.is_removed
        and gone.guest.vmid not in source.observed.guests
        and gone.since not in answered
    ]
    for planned in plan.on_guests if missing else ():
        want = source.desired.guests.get(planned.action.subject)
        if want is None or not isinstance(planned.action, Creation):
            continue
        is_known = (want.service, want.index) in source.history.replicas
        if is_known or not is_data(want):
            continue
        places = {
            (static_address(want), nic.properties.get("bridge"), nic.properties.get("tag", ""))
            for nic in want.nics[:1]
        }
        for guest in missing:
            if guest.kind is want.kind and (want.vmid == guest.vmid or places & {*guest.claims}):
                why = f"creates an empty guest, although guest {guest.vmid} may be renamed"
                yield refused(planned, "missing", why)
