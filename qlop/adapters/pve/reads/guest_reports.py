"""Ask all running guests now for their file systems and addresses, because a person waits."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_usage import parse_file_systems
from qlop.adapters.pve.reads import api_reads
from qlop.adapters.pve.reads.node_addresses import NodeAddresses
from qlop.adapters.pve.reads.reported_addresses import TIMEOUT_S, read_report
from qlop.model.addresses.reports import can_report
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import NodeName
from qlop.model.messages.command_error import CommandError
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.observed.usage import Usage
from qlop.model.reading import Known
from qlop.ports import Clock, PveApi

TIME_MAX = timedelta(seconds=30)
"""Each silent agent takes three seconds. The figures of guests that are left stay unknown."""


async def read_into(api: PveApi, clock: Clock, observed: Observed, usage: Usage) -> Usage:
    """Return ``usage`` with the file systems and addresses that arrive in time."""
    deadline = clock.now() + TIME_MAX
    details = {**usage.details}
    addresses = {**usage.addresses}

    async def ask(guest: ObservedGuest) -> None:
        # A backup or snapshot needs the agent to freeze the file systems.
        if guest.lock or clock.now() >= deadline:
            return
        if _has_agent(guest) and observed.may_ask_agent(guest.vmid):
            call = read_calls.agent_file_systems(guest.node, guest.vmid)
            found = await api_reads.ask(api, call, parse_file_systems, TIMEOUT_S)
            if not isinstance(found, Known):
                return
            details[guest.vmid] = found.value
        if can_report(guest, observed) and (report := await read_report(api, clock, guest)):
            addresses[guest.vmid] = report

    await _ask_running(observed, ask)
    return replace(usage, details=details, addresses=addresses)


async def read_addresses(api: PveApi, clock: Clock, observed: Observed) -> Usage:
    """Return the usage with the addresses that the guests and the nodes have now.

    Each guest is asked, also a locked one, so a guest without a report has not answered.

    Raises:
        CommandError: if the addresses of the nodes can't be read.
    """
    of_nodes = await NodeAddresses(api, clock).read()
    if not isinstance(of_nodes, Known):
        raise CommandError(of_nodes.reason, "Run `qlop doctor`.")
    addresses = {}

    async def ask(guest: ObservedGuest) -> None:
        # PVE logs no edit of a container, so its fixed address may have changed unnoticed.
        is_asked = guest.kind is GuestKind.CONTAINER or can_report(guest, observed)
        if is_asked and (report := await read_report(api, clock, guest)):
            addresses[guest.vmid] = report

    await _ask_running(observed, ask)
    return replace(observed.usage, addresses=addresses, node_addresses=of_nodes.value)


async def _ask_running(
    observed: Observed, ask: Callable[[ObservedGuest], Awaitable[None]]
) -> None:
    """Ask one guest of each node at a time.

    A question blocks one of the three workers of a node, which also serve its GUI.
    """

    async def ask_in_turn(guests: list[ObservedGuest]) -> None:
        for guest in guests:
            await ask(guest)

    by_node: dict[NodeName, list[ObservedGuest]] = {}
    for guest in observed.guests.values():
        if guest.power is Power.RUNNING:
            by_node.setdefault(guest.node, []).append(guest)
    await asyncio.gather(*map(ask_in_turn, by_node.values()))


def _has_agent(guest: ObservedGuest) -> bool:
    is_vm = guest.kind is GuestKind.VM
    return is_vm and isinstance(guest.config, Known) and guest.config.value.runs_with_agent
