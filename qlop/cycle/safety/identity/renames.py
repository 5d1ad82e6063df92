"""Check that a renamed service keeps its filter and its route, and gets no empty guest."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from qlop.cycle.safety.finding import refused
from qlop.cycle.safety.managed_guests import is_data
from qlop.model.action.action import Creation, WriteFile
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.balancer import CONFIG_FILE, Endpoint, Server, Setting, saving_command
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
from qlop.model.observed.last_known import KnownGuest
from qlop.model.orders.orders import Rename
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known


def service_now(inputs: PlanInput, name: ServiceName) -> ServiceName:
    """Return the service of the manifests that was called ``name``, else ``name`` itself."""
    if name in inputs.desired.services:
        return name
    last_name = _last_name(inputs, name)
    if last_name in inputs.desired.services:
        return last_name
    return name


def _last_name(inputs: PlanInput, name: ServiceName) -> ServiceName:
    for order in inputs.orders.renames:
        if isinstance(order, Rename) and order.old == name:
            name = order.new
    return name


def _old_names(inputs: PlanInput, service: ServiceName) -> list[ServiceName]:
    """Return the names from which renames lead to a service, newest first."""
    names = [service]
    for order in reversed(inputs.orders.renames):
        if not isinstance(order, Rename):
            continue
        if order.new in names and order.old not in names:
            names.append(order.old)
    return names[1:]


def _firewall(inputs: PlanInput, service: ServiceName) -> ServiceFirewall | None:
    reading = inputs.observed.firewalls.get(service)
    if reading is None or not isinstance(reading.found, Known):
        return None
    return reading.found.value


def _is_enforced(firewall: ServiceFirewall | None) -> bool:
    if firewall is None:
        return False
    version = firewall.version or Version()
    return version.is_enforced


def _wants_enforced(inputs: PlanInput, name: ServiceName) -> bool:
    service = inputs.desired.services.get(name)
    if service is None or service.access is None:
        return False
    return service.access.mode is AccessMode.ENFORCE


def _has_group_of(guest: GuestFirewall, service: ServiceName) -> bool:
    """Return whether any rule of a guest names the group of a service, also a disabled rule."""
    return any(includes(rule, group_name(service)) for rule in guest.rules)


def _begins_with_group_of(guest: GuestFirewall, service: ServiceName) -> bool:
    """Return whether the first rule of a guest is exactly qlop's rule for a service."""
    if not guest.rules:
        return False
    return guest.rules[0] == group_rule(group_name(service))


def under_new_name(inputs: PlanInput, change: AccessChange) -> AccessChange:
    """Return a change as if the group of the old name, and the rules for it, had the new name."""
    name = change.question.service
    old_names = _old_names(inputs, name)
    if not old_names:
        return change
    guests = dict(change.found.guests)
    for vmid, guest in change.found.guests.items():
        if any(_has_group_of(guest, old_name) for old_name in old_names):
            guests[vmid] = replace(guest, rules=(group_rule(group_name(name)),))
    firewall = _firewall_in_effect(inputs, change, old_names)
    return replace(change, found=replace(firewall, guests=guests))


def _firewall_in_effect(
    inputs: PlanInput, change: AccessChange, old_names: list[ServiceName]
) -> ServiceFirewall:
    """Return the group of the new name, or an enforced old one as long as the new one is idle."""
    new = change.found
    is_used = any(_has_group_of(guest, change.question.service) for guest in new.guests.values())
    if is_used or _is_enforced(new):
        return new
    for old_name in old_names:
        old = _firewall(inputs, old_name)
        if old is not None and _is_enforced(old):
            return old
    return new


def opens_guests(inputs: PlanInput, change: AccessChange) -> bool:
    """Return whether a group that only logs would come before an enforced one of the old name."""
    name = change.question.service
    if change.content is not None:
        will_be_enforced = change.content.version.is_enforced
    else:
        will_be_enforced = _is_enforced(change.found)
    if will_be_enforced or not _wants_enforced(inputs, name):
        return False

    old_names = _old_names(inputs, name)
    enforced_names = [old for old in old_names if _is_enforced(_firewall(inputs, old))]
    for edit in change.guests:
        guest = change.found.guests[edit.place.vmid]
        if any(_begins_with_group_of(guest, old) for old in enforced_names):
            return True
    return False


def is_replaced(inputs: PlanInput, removal: AccessChange, service: ServiceName) -> bool:
    """Return whether the group of ``service`` filters all guests that lose the rule of its old name."""
    new = _firewall(inputs, service)
    if new is None:
        return False
    version = new.version or Version()
    if not version.number:
        return False
    must_stay_enforced = _is_enforced(removal.found) and _wants_enforced(inputs, service)
    if must_stay_enforced and not version.is_enforced:
        return False  # The new group only logs, so everybody could connect.
    for edit in removal.guests:
        guest = new.guests.get(edit.place.vmid, GuestFirewall())
        if not guest.is_on or not _begins_with_group_of(guest, service):
            return False
    return True


def carried_routes(
    inputs: PlanInput, balancer: ServiceName, action: WriteFile
) -> dict[str, ServiceName]:
    """Return the new name of each renamed backend, by its old name, if a write carries them over.

    The write does so if it has the declared configuration, and saves all servers under both names.
    """
    running = inputs.observed.load_balancers.get(action.vmid)
    if action.file.path != CONFIG_FILE or not isinstance(running, Known):
        return {}
    service = inputs.desired.services.get(balancer)
    if service is None or service.balancer is None:
        return {}
    backends = {name for name, _ in running.value.slots}
    published = {route.service for route in service.balancer.routes}
    without_backend = published - backends
    new_names: dict[str, ServiceName] = {}
    for new_name in without_backend:
        for old_name in _old_names(inputs, new_name):
            if old_name in backends and old_name not in inputs.desired.services:
                new_names[old_name] = new_name
    if not new_names:
        return {}

    # Without saved servers, the renamed backend would be empty after the reload.
    servers = set(running.value.servers)
    for server in running.value.servers:
        servers.add(_with_new_name(server, new_names))
    for file in service.files:
        with_saved_servers = replace(file, prepare=saving_command(servers, file.prepare))
        if action.file == with_saved_servers:
            return new_names
    return {}


def _with_new_name[OfService: (Endpoint, Server, Setting)](
    part: OfService, new_names: Mapping[str, ServiceName]
) -> OfService:
    if part.service not in new_names:
        return part
    return replace(part, service=new_names[part.service])


def with_carried_routes(inputs: PlanInput, balancer: ServiceName, action: WriteFile) -> PlanInput:
    """Return the input as if the backends that a write carries over had their new names.

    If there are such backends, the result has only the load balancer and the file of this write.
    """
    new_names = carried_routes(inputs, balancer, action)
    if not new_names:
        return inputs
    location = FileLocation(vmid=action.vmid, node=action.node, path=action.file.path)
    running = inputs.observed.load_balancers.get(action.vmid)
    file = inputs.observed.guest_files.get(location)
    if not isinstance(running, Known) or not isinstance(file, Known):
        return inputs

    slots = {}
    for (old_name, index), slot in running.value.slots.items():
        name = new_names.get(old_name, old_name)
        server = slot.server
        if server is not None:
            server = replace(server, service=name)
        slots[name, index] = replace(slot, server=server)
    endpoints = tuple(_with_new_name(endpoint, new_names) for endpoint in file.value.endpoints)
    settings = tuple(_with_new_name(setting, new_names) for setting in file.value.settings)
    observed = replace(
        inputs.observed,
        load_balancers={action.vmid: Known(replace(running.value, slots=slots))},
        guest_files={location: Known(replace(file.value, endpoints=endpoints, settings=settings))},
    )
    return replace(inputs, observed=observed)


def check_creations(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the first creations that take the VMID or the address of a missing guest."""
    missing = list(_missing_without_manifest(inputs))
    if not missing:
        return
    for planned in plan.on_guests:
        want = inputs.desired.guests.get(planned.action.subject)
        if want is None or not isinstance(planned.action, Creation):
            continue
        is_known = (want.service, want.index) in inputs.history.replicas
        if is_known or not is_data(want) or _may_start_empty(inputs, want):
            continue
        # A service that is renamed while its guest is missing looks new, and would start empty.
        for guest in missing:
            if _takes_place_of(want, guest):
                why = f"creates an empty guest, although guest {guest.vmid} may be renamed"
                yield refused(planned, "missing", why)


def _missing_without_manifest(inputs: PlanInput) -> Iterator[KnownGuest]:
    """Yield the lost guests whose service is in no manifest."""
    for (service, _), missing in inputs.history.vanished.items():
        guest = missing.guest
        if service_now(inputs, service) in inputs.desired.services:
            continue
        if not guest.has_run or guest.is_removed:
            continue
        if guest.vmid not in inputs.observed.guests:
            yield guest


def _may_start_empty(inputs: PlanInput, want: DesiredGuest) -> bool:
    """Return whether a person has ordered to create this very guest in place of a missing one."""
    order = inputs.orders.recreations.get(want.replica)
    if order is None:
        return False
    return any(
        missing.since == order.missing_since for missing in inputs.history.vanished.values()
    )


def _takes_place_of(want: DesiredGuest, guest: KnownGuest) -> bool:
    """Return whether ``want`` has the kind of a guest, and also its VMID or one of its addresses."""
    if want.kind is not guest.kind:
        return False
    if want.vmid == guest.vmid:
        return True
    if not want.nics:
        return False
    first_nic = want.nics[0].properties
    claim = (static_address(want), first_nic.get("bridge"), first_nic.get("tag", ""))
    return claim in guest.claims
