"""Check that the guest agents answer, and allow the commands that the manifests need."""

import asyncio
from dataclasses import replace

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_agent import parse_blocked_commands
from qlop.cycle.observer.health.guests_to_check import checked_guests
from qlop.model.desired.state import Desired, DesiredService
from qlop.model.features.healing import StepKind
from qlop.model.guest import agent_limits
from qlop.model.guest.agent_limits import READ_COMMANDS, RUN_COMMANDS
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import AgentCheck, CommandCheck
from qlop.model.history.records import History
from qlop.model.ids import VmId
from qlop.model.messages.check_result import CheckResult, failure, passed, skipped, warning
from qlop.model.observed import file_systems
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known, Reading, Unknown
from qlop.model.units import counted
from qlop.ports import PortError, PveApi
from qlop.rules.ownership import ownership

AT_ONCE = 6
"""Two for each worker of pvedaemon."""
TIMEOUT_S = 7.0
"""A silent agent takes three seconds. Agents that were not asked in this time are left out."""

_WHILE_FROZEN = frozenset({"guest-fsfreeze-freeze", "guest-get-time"})
"""Distributions allow these commands. An agent disables them too while a backup freezes it."""


async def check(api: PveApi, desired: Desired, observed: Observed) -> list[CheckResult]:
    """Return a result for each agent that is silent or blocks a command, and one for all others."""
    needs = _needs(desired, observed)
    if not needs:
        return [skipped("No running guest needs its guest agent.")]
    wanted = [observed.guests[vmid] for vmid in sorted(needs)]
    answers = await _ask_all(api, wanted)
    results = [
        replace(result, subject=guest.name)
        for guest in wanted
        if guest.vmid in answers
        and (result := _problem(guest, answers[guest.vmid], needs[guest.vmid]))
    ]
    if answered := len(answers) - len(results):
        results.append(passed(f"{counted(answered, 'guest agent')} answered."))
    if len(answers) < len(wanted):
        left = counted(len(wanted) - len(answers), "guest agent")
        results.append(skipped(f"{left} could not be asked in time."))
    return results


def _problem(
    guest: ObservedGuest, answer: Reading[frozenset[str]], needed: frozenset[str]
) -> CheckResult | None:
    agent = f"The guest agent of {guest.name} ({guest.vmid})"
    if isinstance(answer, Unknown) and answer.is_refused:
        return warning(f"{agent} may not be asked with this API token: {answer.reason}")
    if isinstance(answer, Unknown):
        remedy = "In the guest: systemctl status qemu-guest-agent"
        return warning(f"{agent} does not answer: {answer.reason}", remedy)
    if not isinstance(answer, Known) or not (blocked := ", ".join(sorted(answer.value & needed))):
        return None
    if answer.value >= _WHILE_FROZEN:
        remedy = "A backup freezes it for a moment. Run qlop doctor again."
        return warning(f"{agent} is frozen, or blocks almost all commands.", remedy)
    return failure(
        f"{agent} blocks commands that qlop needs: {blocked}.", agent_limits.unblock(guest.name)
    )


def _needs(desired: Desired, observed: Observed) -> dict[VmId, frozenset[str]]:
    """Return the running VMs whose agents must answer, with the commands that they must allow."""
    needs = {
        vmid: frozenset[str]()
        for vmid, checked in checked_guests(desired, observed).items()
        if any(isinstance(check, AgentCheck) for check in checked.checks)
    }
    runners = {one.load_test.runner for one in desired.services.values() if one.load_test}
    owned = ownership.identify(desired.cluster.name, observed, History()).owned
    mounting = desired.mounting_services
    for (name, _), guest in owned.items():
        service = desired.services.get(name)
        if service and (commands := _commands(service, guest, mounts=name in mounting)):
            needs[guest.vmid] = commands
    senders = {guest.vmid for guest in owned.values() if guest.name in runners}
    if desired.cluster.test_network is not None:
        senders.add(desired.cluster.test_network.runner)
    for vmid in senders & observed.guests.keys():
        needs[vmid] = needs.get(vmid, frozenset()) | RUN_COMMANDS
    return {
        vmid: commands
        for vmid, commands in needs.items()
        if (observed.guests[vmid].kind, observed.guests[vmid].power)
        == (GuestKind.VM, Power.RUNNING)
    }


def _commands(service: DesiredService, guest: ObservedGuest, *, mounts: bool) -> frozenset[str]:
    """Return the commands for files, runs and health. A run over SSH reads the host key."""
    # A round leaves out the guests without an agent, and its table names them.
    has_updates = service.os_updates is not None and not service.os_updates.is_in_round
    has_disk_runs = (mounts or service.grows_file_systems) and _has_no_obstacle(guest)
    has_runs = bool(service.provision) or has_updates or has_disk_runs
    over_ssh = service.provision is not None and service.provision.over_ssh
    has_agent = isinstance(guest.config, Known) and guest.config.value.has_agent
    steps = {step.kind for rule in service.healing for step in rule.steps}
    commands = READ_COMMANDS if service.files or has_runs else frozenset()
    has_command = any(isinstance(check, CommandCheck) for check in service.checks)
    if service.files or has_command or (has_runs and not over_ssh):
        return commands | RUN_COMMANDS
    return commands | RUN_COMMANDS if has_agent and StepKind.RESTART_UNIT in steps else commands


def _has_no_obstacle(guest: ObservedGuest) -> bool:
    config = guest.config
    return isinstance(config, Known) and file_systems.obstacle(config.value) is None


async def _ask_all(
    api: PveApi, guests: list[ObservedGuest]
) -> dict[VmId, Reading[frozenset[str]]]:
    """Return the blocked commands of each agent that was asked in time."""
    limit = asyncio.Semaphore(AT_ONCE)
    answers: dict[VmId, Reading[frozenset[str]]] = {}

    async def ask(guest: ObservedGuest) -> None:
        async with limit:
            try:
                info = await api.call(read_calls.agent_info(guest.node, guest.vmid))
            except PortError as error:
                answers[guest.vmid] = Unknown(str(error), is_refused=error.is_refusal)
            else:
                answers[guest.vmid] = parse_blocked_commands(info)

    tasks = [asyncio.create_task(ask(guest)) for guest in guests]
    _, late = await asyncio.wait(tasks, timeout=TIMEOUT_S)
    for task in late:
        task.cancel()
    await asyncio.gather(*late, return_exceptions=True)
    return answers
