"""Check that a plan sends requests only to declared guests, and drains a guest before it stops."""

from collections.abc import Iterator

from qlop.model.action.action import SetServers
from qlop.model.action.traits import takes_down
from qlop.model.addresses.guest_addresses import present_address
from qlop.model.desired.contact_address import static_address
from qlop.model.features.balancer import CONFIG_FILE, Key
from qlop.model.guest.guest import FileLocation, Power
from qlop.model.guest.health import Condition
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.safety.finding import refused
from qlop.safety.managed_guests import managed_guests


def check_balancers(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield wrong changes of servers, and interruptions of guests that still get requests."""
    for planned in plan.on_guests:
        if isinstance(planned.action, SetServers):
            yield from _check_servers(source, planned, planned.action)
        elif source.observed.load_balancers and _interrupts_server(source, plan, planned):
            yield refused(planned, "not-drained", "interrupts a guest that still gets requests")


def _check_servers(
    source: PlanInput, planned: PlannedAction, action: SetServers
) -> Iterator[Finding]:
    found = source.observed.load_balancers.get(action.vmid)
    if not isinstance(found, Known):
        yield refused(planned, "no-evidence", "changes servers that could not be read")
        return
    desired = source.desired
    service = desired.services.get(planned.service)
    routes = service.balancer.routes if service and service.balancer else ()
    declared = {
        (want.service, want.index): (want, route.port)
        for route in routes
        for want in (desired.guests[name] for name in desired.services[route.service].guests)
    }
    location = FileLocation(vmid=action.vmid, node=action.node, path=CONFIG_FILE)
    config = source.observed.guest_files.get(location)
    settings = config.value.settings if isinstance(config, Known) else ()
    written = {(one.service, int(one.value)) for one in settings if one.key is Key.PORT}
    addresses = {(one, static_address(want)) for one, (want, _) in declared.items()}
    addresses |= {
        (replica, present_address(declared[replica][0], one.guest))
        for one in managed_guests(source).values()
        if (replica := (one.mark.service, one.mark.index)) in declared
    }
    addresses |= {(one.replica, one.address) for one in found.value.servers}
    ports = {(route.service, route.port) for route in routes} | written
    ports |= {(one.service, one.port) for one in found.value.servers}
    if any(
        (one.replica, one.address) not in addresses or (one.service, one.port) not in ports
        for one in action.servers
    ):
        yield refused(planned, "unwanted", "adds a server that no manifest declares")
    working = {one: slot.server for one, slot in found.value.slots.items() if slot.is_up}
    if any(
        (old := working.get(one.replica))
        and old.port != one.port
        and (one.service, one.port) not in written
        for one in action.servers
    ):
        yield refused(planned, "consent", "moves a working server to a port without an approval")
    lost = {one.replica for one in found.value.servers} - {one.replica for one in action.servers}
    if any(declared[one][0].power is Power.RUNNING for one in lost & declared.keys()):
        yield refused(planned, "wanted", "removes a server that should run")


def _interrupts_server(source: PlanInput, plan: Plan, planned: PlannedAction) -> bool:
    """Return whether a working guest goes down while a working balancer could do without it."""
    action, observed = planned.action, source.observed
    if not takes_down(action, planned.impact) or in_force(source.orders, source.now).emergencies:
        return False
    if action.subject not in source.desired.guests:
        return False

    def works(vmid: VmId) -> bool:
        guest, health = observed.guests.get(vmid), observed.health.get(vmid)
        is_running = guest is not None and guest.power is Power.RUNNING
        return is_running and (health is None or health.condition is not Condition.UNHEALTHY)

    publishing = {
        plan.verdicts[name].vmid
        for service in source.desired.services.values()
        if service.balancer and any(r.service == planned.service for r in service.balancer.routes)
        for name in service.guests
    }
    return works(action.vmid) and any(
        {planned.index}
        < {
            i
            for (name, i), slot in found.value.slots.items()
            if name == planned.service and slot.is_up
        }
        for vmid, found in observed.load_balancers.items()
        if vmid in publishing and isinstance(found, Known) and works(vmid)
    )
