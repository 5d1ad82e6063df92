"""Check that a plan writes only declared files, and overwrites only managed ones."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import product

from qlop.model.action.action import WriteFile
from qlop.model.addresses.peer_addresses import KEEPALIVED_FILE, with_present_peers
from qlop.model.desired.state import DesiredService
from qlop.model.features.balancer import Route
from qlop.model.features.files import DesiredFile, is_ours
from qlop.model.features.firewall import contains
from qlop.model.guest.guest import FileLocation
from qlop.model.guest.purpose import Purpose, original_service, purpose_of
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Absent, Known
from qlop.safety.consent import cut_off
from qlop.safety.finding import refused
from qlop.safety.identity import renames
from qlop.safety.managed_guests import managed_guests


def check_files(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the writes of files that are not declared, not known, or not managed."""
    for planned in plan.on_guests:
        action = planned.action
        if not isinstance(action, WriteFile):
            continue
        is_copy = purpose_of(planned.service) is Purpose.LOAD_TEST
        service = source.desired.services.get(
            original_service(planned.service) if is_copy else planned.service
        )
        routes = service.balancer.routes if service and service.balancer else ()
        is_list = any(
            route.allow_file == action.file.path
            and _follows_firewall(source, route, action.file.content)
            for route in routes
        )
        declared = replace(action.file, content="") if is_list else action.file
        is_carrying = bool(renames.carried_routes(source, planned.service, action))
        if service is None or not (is_carrying or _is_declared(source, service, declared)):
            yield refused(planned, "unwanted", "writes a file that no manifest declares")
        location = FileLocation(vmid=action.vmid, node=action.node, path=action.file.path)
        found = source.observed.guest_files.get(location)
        if not isinstance(found, Known | Absent):
            yield refused(planned, "no-evidence", "writes a file that could not be read")
        elif isinstance(found, Known) and not is_ours(found.value, action.file):
            yield refused(planned, "not-ours", "overwrites a file that qlop does not manage")
        elif action.digest != (found.value.digest if isinstance(found, Known) else ""):
            yield refused(planned, "premise", "expects another content of the file")


def _is_declared(source: PlanInput, service: DesiredService, file: DesiredFile) -> bool:
    """Return whether a service has a file, with the wanted or the present addresses of its guests."""
    if file in service.files:
        return True
    wanted = [source.desired.guests[name] for name in service.guests]
    marked = managed_guests(source).values()
    choices = (  # During a replacement, a replica has two guests.
        [(want, None)]
        + [
            (want, one.guest)
            for one in marked
            if (one.mark.service, one.mark.index) == want.replica
        ]
        for want in wanted
    )
    return file.path == KEEPALIVED_FILE and any(
        file == with_present_peers(one, guests)
        for guests in product(*choices)
        for one in service.files
    )


def _follows_firewall(source: PlanInput, route: Route, content: str) -> bool:
    """Return whether a list of clients has only addresses that the service's firewall admits."""
    found = cut_off.known_firewall(source, route.service)
    if found is None or found.version is None:
        return False
    admitted = tuple(address for one in cut_off.admitted(found) for address in one.addresses)
    listed = cut_off.listed_clients(content)
    return not found.version.is_enforced or all(contains(admitted, one) for one in listed)
