"""Check that no plan starts a guest with an address or MAC of a running guest."""

from collections.abc import Iterator

from qlop.model.action.action import ResumeGuest, ShutdownGuest, StartGuest
from qlop.model.addresses import guest_addresses
from qlop.model.guest.guest import Power
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import Plan, PlanInput
from qlop.safety.finding import refused


def check_addresses(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the starts of guests whose address or MAC a running guest already uses."""
    starts = [
        planned
        for planned in plan.on_guests
        if isinstance(planned.action, StartGuest | ResumeGuest)
    ]
    if not starts:
        return
    guests = source.observed.guests
    shut_down = {
        planned.action.vmid
        for planned in plan.on_guests
        if isinstance(planned.action, ShutdownGuest)
    }
    users = {
        address: vmid
        for vmid, guest in guests.items()
        if guest.power is Power.RUNNING and vmid not in shut_down
        for address in guest_addresses.observed_addresses(guest)
    }
    for planned in starts:
        vmid = planned.action.vmid
        for address in sorted(set(guest_addresses.observed_addresses(guests.get(vmid)))):
            user = users.get(address, vmid)
            if user != vmid:
                why = f"would start a second guest with {address[0]}, which guest {user} uses"
                yield refused(planned, "address", why)
