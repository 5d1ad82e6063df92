"""Run one health check of one guest: over the network, through PVE, or inside it."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import assert_never

from qlop.model.addresses.cards import Card, on_cards
from qlop.model.guest import agent_limits
from qlop.model.guest.checks_file import CHECKS_FILE
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import (
    GOOD,
    AgentCheck,
    Answer,
    Check,
    CommandCheck,
    HttpCheck,
    NetworkCheck,
    ProgramCheck,
    ProtocolCheck,
    QueryCheck,
    Reply,
    RunningCheck,
    TcpCheck,
)
from qlop.model.reading import Known
from qlop.model.secrets.masking import Masker
from qlop.model.secrets.secret import SecretRef
from qlop.observer.health.checked_guest import CheckedGuest, needs_login
from qlop.observer.health.programs import Programs
from qlop.ports import ErrorKind, Json, PortError, Prober, PveApi, PveCall
from qlop.pve.calls import read_calls
from qlop.pve.parsers.parse_agent import parse_reported_addresses
from qlop.pve.reads.node_addresses import NodeAddresses
from qlop.secrets.store import SecretStore
from qlop.system import silence

PVE_TIMEOUT_S = 15.0
"""PVE's own timeout for an agent is three seconds. A busy node needs more time."""

_ABOUT_GUEST = frozenset({ErrorKind.CONFLICT, ErrorKind.INVALID})
"""Errors about the guest, such as ``QEMU guest agent is not running``. After other errors of PVE
the health of the guest is unknown."""

_NO_AGENT = "No QEMU guest agent configured"
"""With this error of ``assert_agent_available`` (PVE/QemuServer/Agent.pm), PVE has asked nobody."""

_IDLE_MIN_S = 20
"""A VM with a silent agent may hang only if it has written and sent nothing for so long."""


class CheckRunner:
    """Runs health checks, with a limit on parallel requests."""

    def __init__(
        self,
        api: PveApi,
        prober: Prober,
        nodes: NodeAddresses,
        *,
        probes: int,
        agents: int,
        secrets: SecretStore,
        copy_prober: Callable[[CheckedGuest], Prober],
    ) -> None:
        """Allow ``probes`` checks over the network and ``agents`` calls of PVE in parallel.

        ``copy_prober`` returns how a copy on the test network is reached.
        """
        self._api = api
        self._nodes = nodes
        self._secrets = secrets
        self._prober = prober
        self._copy_prober = copy_prober
        self._probes = asyncio.Semaphore(probes)
        self._agents = asyncio.Semaphore(agents)
        self.programs: Programs | None = None
        """None in a process that only reads: nobody may have reviewed its manifests."""

    async def ask(self, checked: CheckedGuest, check: Check) -> Answer:
        """Run a check once, and return the answer. Errors are answers, too."""
        match check:
            case RunningCheck():
                return GOOD  # The list of guests shows this.
            case AgentCheck():
                return await self._ask_agent(checked)
            case HttpCheck() if check.headers:
                return await self._ask_with_headers(checked, check)
            case TcpCheck() | HttpCheck() | ProtocolCheck():
                return await self._ask_network(checked, check)
            case CommandCheck() | QueryCheck():
                return await self._ask_inside(checked, check)
            case _ as never:
                assert_never(never)

    async def call(self, call: PveCall) -> Json:
        """Call PVE within the limits for agents."""
        try:
            async with self._agents, asyncio.timeout(PVE_TIMEOUT_S):
                return await self._api.call(call)
        except TimeoutError:
            raise PortError(ErrorKind.TRANSIENT, "PVE does not answer") from None

    async def _ask_inside(self, checked: CheckedGuest, check: ProgramCheck) -> Answer:
        """Run a command or query. Silence is a failure only in a VM that seems to hang.

        A login may fail because of the network, so then PVE is asked for the agent.
        """
        turn, uses_agent = checked.turn, not needs_login(check, checked.kind)
        answer = await self._run_program(checked, check)
        if answer.reply is Reply.SILENT:
            if await self._seems_to_hang(checked, check):
                return replace(answer, text="the guest agent has stopped answering")
            return replace(answer, reply=Reply.NOT_SENT)
        is_from_vm = answer.reply is not Reply.NOT_SENT and checked.kind is GuestKind.VM
        if is_from_vm and (uses_agent or checked.had_agent is None):
            has_agent = uses_agent or await self._ask_agent(checked) == GOOD
            if checked.turn == turn:
                checked.had_agent = has_agent or bool(checked.had_agent)
        return answer

    async def _seems_to_hang(self, checked: CheckedGuest, check: ProgramCheck) -> bool:
        """Return whether the agent of a VM has fallen silent, and the VM does nothing."""
        if not checked.may_hang(check):
            return False
        if needs_login(check, checked.kind):
            agent = await self._ask_agent(checked)
            if agent_limits.SILENT not in agent.text:
                return False
        # PVE reports the same error for a working VM whose agent is stopped.
        status = await self._call(
            read_calls.guest_status(checked.kind, checked.node, checked.vmid)
        )
        if isinstance(status, Answer) or not isinstance(status.value, dict):
            return False
        row = {**status.value, "type": checked.kind.value, "vmid": checked.vmid}
        idle_s = checked.silence.take([row], {checked.vmid})
        return idle_s.get(checked.vmid, 0) >= _IDLE_MIN_S

    async def _run_program(self, checked: CheckedGuest, check: ProgramCheck) -> Answer:
        if self.programs is None:
            text = "this qlop only reads, so it runs no program in a guest"
            return Answer(reply=Reply.NOT_SENT, text=text)
        if not needs_login(check, checked.kind):
            return await self.programs.through_agent(self, checked, check)
        if checked.runner is not None:
            text = "qlop can't log in to a copy; add a tcp or http check to the service"
            return Answer(reply=Reply.NOT_SENT, text=text)
        address = await self._address(checked)
        if isinstance(address, Answer):
            if address.reply is not Reply.NOT_SENT or not checked.last_found:
                return address
            address = checked.last_found  # The login checks the MAC, so it reaches no other guest.
        async with self._probes:
            return await self.programs.over_ssh(address, checked, check)

    async def _ask_with_headers(self, checked: CheckedGuest, check: HttpCheck) -> Answer:
        """Run a check with the values of its secrets. Without one, the health is unknown."""
        used = (value for _, value in check.headers if isinstance(value, SecretRef))
        try:
            values = {secret: self._secrets.reveal(secret) for secret in used}
        except PortError as error:
            return Answer(reply=Reply.NOT_SENT, text=str(error))
        headers = tuple(
            (name, value if isinstance(value, str) else values[value])
            for name, value in check.headers
        )
        answer = await self._ask_network(checked, replace(check, headers=headers))
        if not answer.text:
            return answer
        # An invalid answer may repeat a header, or only the token in ``Bearer TOKEN``.
        tokens = (value.rpartition(" ")[2] for value in values.values())
        return replace(answer, text=Masker([*values.values(), *tokens]).masked(answer.text))

    async def _ask_network(self, checked: CheckedGuest, check: NetworkCheck) -> Answer:
        if check.card:
            return await self._ask_on_card(checked, check)
        answer = await self._ask_present_address(checked, check)
        if not checked.declared:
            return answer
        if answer.reply is Reply.GOOD:
            checked.answers_at = checked.address or checked.found
            return answer
        second = await self._probe(checked, checked.declared, check)
        if second.reply is not Reply.GOOD:
            return answer
        checked.answers_at = checked.declared
        return second

    async def _ask_on_card(self, checked: CheckedGuest, check: NetworkCheck) -> Answer:
        """Probe the address of one card. A reported one is read again after each silence."""
        card = next((card for card in checked.cards if card.slot == check.card), None)
        if card is None:
            return Answer(reply=Reply.NOT_SENT, text=f"the guest has no card {check.card}")
        known = card.fixed or checked.found_on.get(card.slot)
        answer = await self._probe(checked, known, check) if known else None
        if answer is not None and (card.fixed or answer.reply is not Reply.SILENT):
            return answer
        reported = await self._reported_addresses(checked, card)
        if isinstance(reported, Answer):
            return answer or reported
        if not reported:
            checked.found_on.pop(card.slot, None)
            return Answer(reply=Reply.SILENT, text=f"{card.slot} has no address")
        checked.found_on[card.slot] = reported[0]
        if answer is not None and reported[0] == known:
            return answer
        return await self._probe(checked, reported[0], check)

    async def _ask_present_address(self, checked: CheckedGuest, check: NetworkCheck) -> Answer:
        """Probe the address of a guest. If that can't be read now, probe the last known one."""
        address = await self._address(checked)
        if not isinstance(address, Answer):
            answer = await self._probe(checked, address, check)
            is_stated = checked.is_stated and address == checked.address
            if (
                is_stated
                and answer.reply is Reply.SILENT
                and not checked.passes_other_probe(check)
            ):
                return await self._doubt_stated_address(checked, check, answer)
            return answer
        last = checked.last_found
        if address.reply is not Reply.NOT_SENT or not last:
            return address
        answer = await self._probe(checked, last, check)
        if answer.reply is Reply.GOOD:
            checked.found = last  # Each question to a silent agent blocks a worker of PVE.
        if answer.reply is Reply.SILENT and not checked.passes_other_probe(check):
            text = f"{answer.text} (its last known address)"
            return replace(answer, text=text, is_at_last_address=True)
        return answer

    async def _doubt_stated_address(
        self, checked: CheckedGuest, check: NetworkCheck, failure: Answer
    ) -> Answer:
        """Return what silence at a stated address means. People change addresses inside VMs."""
        reported = await self._reported_addresses(checked)
        if isinstance(reported, Answer):
            is_there = await self._has_listener(checked, check, failure)
            return failure if is_there else replace(failure, is_at_last_address=True)
        if not reported or checked.address in reported:
            return failure
        # Users of the stated address are cut off, so the check fails. But a reboot would not help.
        text = (
            f"the manifest states the address {checked.address}, but the VM has {reported[0]}."
            " Correct it inside the VM, or in `networks`"
        )
        if not checked.is_managed:
            text = (
                f"qlop checks the address {checked.address}, but the VM has {reported[0]}."
                f" Correct it inside the VM, or write the new `address` in {CHECKS_FILE}"
            )
        return replace(failure, text=text, is_at_last_address=True)

    async def _has_listener(
        self, checked: CheckedGuest, check: NetworkCheck, failure: Answer
    ) -> bool:
        """Return whether a machine has the address. It refuses or accepts a connection."""
        if failure.has_arrived:
            return True
        if not isinstance(check, HttpCheck):
            return False
        connection = TcpCheck(port=check.port, timeout=check.timeout)
        return (await self._probe(checked, checked.address, connection)).has_arrived

    async def _probe(self, checked: CheckedGuest, address: str, check: NetworkCheck) -> Answer:
        if checked.runner is not None:
            async with self._agents:
                return await self._copy_prober(checked).probe(address, check)
        async with self._probes:
            try:
                async with silence.timeout(check.timeout.total_seconds()):
                    return await self._prober.probe(address, check)
            except TimeoutError:
                text = f"{address} does not answer in {check.timeout.total_seconds():g} s"
                return Answer(reply=Reply.SILENT, text=text)

    async def _ask_agent(self, checked: CheckedGuest) -> Answer:
        if checked.kind is GuestKind.CONTAINER:
            return GOOD  # Containers have no agent. The manifest check refuses this.
        reply = await self._call(read_calls.agent_info(checked.node, checked.vmid))
        return reply if isinstance(reply, Answer) else GOOD

    async def _call(self, call: PveCall) -> Known[Json] | Answer:
        """Return the data of a call, or the answer to the check if the call fails."""
        try:
            return Known(await self.call(call))
        except PortError as error:
            return _answer_of(error)

    async def _address(self, checked: CheckedGuest) -> str | Answer:
        """Return the address of a guest, or the answer to a check that has none to go to."""
        if known := checked.address or checked.found:
            return known
        reported = await self._reported_addresses(checked)
        if isinstance(reported, Answer):
            return reported
        if not reported:  # The guest itself says so, and no user can reach it either.
            return Answer(reply=Reply.SILENT, text="the guest has no address yet")
        checked.found = checked.last_found = reported[0]
        return checked.found

    async def _reported_addresses(
        self, checked: CheckedGuest, card: Card | None = None
    ) -> Sequence[str] | Answer:
        """Return the addresses that a guest reports, on one card or on all, or why they are unknown."""
        call = read_calls.guest_interfaces(checked.kind, checked.node, checked.vmid)
        reply = await self._call(call)
        if isinstance(reply, Answer):
            return _without_address(checked, reply.text)
        parsed = parse_reported_addresses(checked.kind, reply.value)
        if not isinstance(parsed, Known):
            return _without_address(checked, parsed.reason)
        reported, cards = parsed.value, (card,) if card else checked.cards
        if checked.deciding and card is None:
            # A person has written these checks. A bridge inside a VM may have a MAC of its own.
            addresses = (*on_cards(cards, reported), *(one.address for one in reported))
        else:
            of_nodes = await self._nodes.read()
            if not isinstance(of_nodes, Known):
                return Answer(reply=Reply.NOT_SENT, text=of_nodes.reason)
            addresses = on_cards(cards, reported, of_nodes.value)
        if addresses and card is None:
            macs = {one.mac for one in reported if one.address == addresses[0]}
            checked.found_card = next((own for own in cards if own.mac in macs), None)
        return addresses


def _without_address(checked: CheckedGuest, why: str) -> Answer:
    """Return the answer if the look-up has failed. That says nothing about the application."""
    text = f"the address of the guest is unknown: {why}"
    if agent_limits.SILENT in why or _NO_AGENT in why:
        place = "`networks`" if checked.is_managed else CHECKS_FILE
        text += f". Write it as `address` in {place}"
    return Answer(reply=Reply.NOT_SENT, text=text)


def _answer_of(error: PortError) -> Answer:
    was_asked = error.kind in _ABOUT_GUEST and _NO_AGENT not in str(error)
    reply = Reply.SILENT if was_asked else Reply.NOT_SENT
    denied = "the API token lacks a privilege: " if error.kind is ErrorKind.DENIED else ""
    return Answer(reply=reply, text=f"{denied}{error}")
