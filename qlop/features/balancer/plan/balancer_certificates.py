"""Keep the certificate of a published service until its new host is in the configuration.

A certificate for the new host would cut off the users of the old one.
"""

from qlop.model.desired.state import DesiredService
from qlop.model.features import balancer
from qlop.model.features.balancer import CONFIG_FILE
from qlop.model.features.files import DesiredFile, FileLocation
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown


def tied_to_config(
    source: PlanInput, service: DesiredService, guest: ObservedGuest
) -> dict[str, DesiredFile]:
    """Return the paths of the certificates that wait for the configuration, each with that file."""
    config = next((file for file in service.files if file.path == CONFIG_FILE), None)
    if service.balancer is None or config is None:
        return {}
    routes = [route for route in service.balancer.routes if route.certificate]
    location = FileLocation(vmid=guest.vmid, node=guest.node, path=CONFIG_FILE)
    match source.observed.guest_files.get(location):
        case Known(value=old) if routes:
            ended = balancer.ended(old.endpoints, config.content)
            moved = {endpoint.service for endpoint in ended}
            return {route.certificate: config for route in routes if route.service in moved}
        case Unknown():
            return {route.certificate: config for route in routes}
        case _:
            return {}
