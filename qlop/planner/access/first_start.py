"""Start a new guest of a service with enforced access only when it has its firewall rule.

Guests that have run before do not wait: an unreadable firewall must not prolong an outage.
"""

from qlop.model.action.action import ShutdownGuest, StartGuest
from qlop.model.desired.traffic.access import AccessMode
from qlop.model.observed.firewall import GuestFirewall, access_of, group_name
from qlop.model.observed.reading import Known
from qlop.model.plan.plan import PlanInput, PlannedAction
from qlop.model.plan.verdict import Held, Hold
from qlop.planner.access_rules import security_group
from qlop.planner.builder.plan_builder import PlanBuilder


def hold_unfiltered(builder: PlanBuilder) -> None:
    """Hold these starts. In a replacement, the old guest keeps running until then."""
    starts = builder.first_actions(lambda planned: _starts_unfiltered(builder.source, planned))
    for name, start in starts.items():
        held = Held(
            reason=Hold.DEPENDENCY,
            message=f"The new guest {start.action.vmid} starts when it has its firewall rule.",
            remedy=f"If this takes more than a minute: `qlop explain {access_of(start.service)}`.",
        )
        stops = (one for one in builder.actions[name] if isinstance(one.action, ShutdownGuest))
        builder.hold_from(name, next(stops, start).id, held)


def _starts_unfiltered(source: PlanInput, planned: PlannedAction) -> bool:
    service, vmid = source.desired.services.get(planned.service), planned.action.vmid
    access = service.access if service and isinstance(planned.action, StartGuest) else None
    if access is None or access.mode is not AccessMode.ENFORCE:
        return False
    known = source.history.last_known.get(vmid)
    if known is None or known.has_run:  # After a creation, a new plan decides about the start.
        return False
    reading = source.observed.firewalls.get(planned.service)
    if reading is None or not isinstance(reading.found, Known):
        return True
    version, guests = reading.found.value.version, reading.found.value.guests
    is_attached = security_group.is_attached(
        guests.get(vmid, GuestFirewall()), group_name(planned.service)
    )
    return not is_attached and (version is None or version.is_enforced)
