"""Check that the guest agents answer that health checks, playbooks and updates need."""

import asyncio

from qlop.model.check_result import CheckResult, passed, skipped, warning
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import AgentCheck
from qlop.model.history.records import History
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.units import counted
from qlop.observer.health.checked_guest import checked_guests
from qlop.planner.ownership import ownership
from qlop.ports import PortError, PveApi
from qlop.pve.calls import read_calls

AT_ONCE = 6
"""Two for each worker of pvedaemon."""
TIMEOUT_S = 7.0
"""A silent agent takes three seconds. Agents that were not asked in this time are left out."""


async def check(api: PveApi, desired: Desired, observed: Observed) -> list[CheckResult]:
    """Return a result for each agent that does not answer, and one for all others."""
    vmids = {
        vmid
        for vmid, checked in sorted(checked_guests(desired, observed).items())
        if any(isinstance(check, AgentCheck) for check in checked.checks)
        and checked.power is Power.RUNNING
    }
    wanted = [observed.guests[vmid] for vmid in sorted(vmids | _with_runs(desired, observed))]
    if not wanted:
        return [skipped("No running guest has a health check with the guest agent.")]
    errors = await _ask_all(api, wanted)
    silent = [(guest, errors[guest.vmid]) for guest in wanted if errors.get(guest.vmid)]
    results = [
        warning(
            f"The guest agent of {guest.name} ({guest.vmid}) does not answer: {error}",
            "In the guest: systemctl status qemu-guest-agent",
        )
        for guest, error in silent
    ]
    answered = sum(not error for error in errors.values())
    if answered:
        results.append(passed(f"{counted(answered, 'guest agent')} answered."))
    if len(errors) < len(wanted):
        left = counted(len(wanted) - len(errors), "guest agent")
        results.append(skipped(f"{left} could not be asked in time."))
    return results


def _with_runs(desired: Desired, observed: Observed) -> set[VmId]:
    """Return the running VMs that get playbooks, a script or updates."""
    names = {name for name, one in desired.services.items() if one.provision or one.os_updates}
    owned = ownership.identify(desired.cluster.name, observed, History()).owned if names else {}
    return {
        guest.vmid
        for (service, _), guest in owned.items()
        if service in names and (guest.kind, guest.power) == (GuestKind.VM, Power.RUNNING)
    }


async def _ask_all(api: PveApi, guests: list[ObservedGuest]) -> dict[int, str]:
    """Return the error of each agent by VMID, empty if it has answered."""
    limit = asyncio.Semaphore(AT_ONCE)
    errors: dict[int, str] = {}

    async def ask(guest: ObservedGuest) -> None:
        async with limit:
            try:
                await api.call(read_calls.agent_info(guest.node, guest.vmid))
            except PortError as error:
                errors[guest.vmid] = str(error)
            else:
                errors[guest.vmid] = ""

    tasks = [asyncio.create_task(ask(guest)) for guest in guests]
    _, late = await asyncio.wait(tasks, timeout=TIMEOUT_S)
    for task in late:
        task.cancel()
    await asyncio.gather(*late, return_exceptions=True)
    return errors
