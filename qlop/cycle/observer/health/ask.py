"""Run one health check of one guest: over the network, through PVE, or inside it."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import assert_never

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_agent import parse_reported_addresses
from qlop.adapters.pve.reads.node_addresses import NodeAddresses
from qlop.adapters.secrets.store import SecretStore
from qlop.adapters.system import progress, silence
from qlop.cycle.observer.health.address_book import AddressBook
from qlop.cycle.observer.health.checked_guest import CheckedGuest
from qlop.cycle.observer.health.programs import Programs
from qlop.cycle.observer.health.starts import LONG_AGO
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
    check_text,
    needs_login,
)
from qlop.model.reading import Known
from qlop.model.secrets.masking import Masker
from qlop.model.secrets.secret import SecretRef
from qlop.ports import ErrorKind, Json, PortError, Prober, PveApi, PveCall

PVE_TIMEOUT_S = 15.0
"""PVE's own timeout for an agent is three seconds. A busy node needs more time."""

_RENEWAL_TIMEOUT_S = 5.0
"""A check waits only so long for the addresses of a guest, if it knows the earlier ones."""

_ABOUT_GUEST = frozenset({ErrorKind.CONFLICT, ErrorKind.INVALID})
"""Errors about the guest, such as ``QEMU guest agent is not running``. After other errors of PVE
the health of the guest is unknown."""

_NO_AGENT = "No QEMU guest agent configured"
"""With this error of ``assert_agent_available`` (PVE/QemuServer/Agent.pm), PVE has asked nobody."""

_IDLE_MIN_S = 20
"""A VM with a silent agent may hang only if it has written and sent nothing for so long."""


@dataclass(frozen=True, slots=True)
class _Found:
    """An address that a guest has reported. ``is_old``: the guest has just failed to confirm it."""

    address: str
    is_old: bool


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
        book: AddressBook | None = None,
    ) -> None:
        """Allow ``probes`` checks over the network and ``agents`` calls of PVE in parallel.

        ``copy_prober`` returns how a copy on the test network is reached. A command that runs
        each check only once needs no ``book``.
        """
        self._api = api
        self._nodes = nodes
        self._book = book or AddressBook(lambda: LONG_AGO)
        self._secrets = secrets
        self._prober = prober
        self._copy_prober = copy_prober
        self._probes = progress.Turns(probes)
        self._agents = progress.Turns(agents)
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
                return await self._ask_network(checked, check, check)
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
        address = checked.address
        if not address:
            found = await self._found_address(checked, check)
            if isinstance(found, Answer):
                return found
            address = found.address  # The login checks the MAC, so it reaches no other guest.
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
        answer = await self._ask_network(checked, check, replace(check, headers=headers))
        if not answer.text:
            return answer
        # An invalid answer may repeat a header, or only the token in ``Bearer TOKEN``.
        tokens = (value.rpartition(" ")[2] for value in values.values())
        return replace(answer, text=Masker([*values.values(), *tokens]).masked(answer.text))

    async def _ask_network(
        self, checked: CheckedGuest, check: NetworkCheck, request: NetworkCheck
    ) -> Answer:
        """Run a check over the network. ``request`` is the check with the values of its secrets."""
        if check.card:
            return await self._ask_on_card(checked, request)
        answer = await self._ask_present_address(checked, check, request)
        if not checked.declared:
            return answer
        if answer.reply is Reply.GOOD:
            checked.answers_at = checked.address or checked.found
            return answer
        second = await self._probe(checked, checked.declared, request)
        if second.reply is not Reply.GOOD:
            return answer
        checked.answers_at = checked.declared
        return second

    async def _ask_on_card(self, checked: CheckedGuest, check: NetworkCheck) -> Answer:
        """Probe the address of one card. A reported one is read again after each silence."""
        card = next((card for card in checked.cards if card.slot == check.card), None)
        if card is None:
            return Answer(reply=Reply.NOT_SENT, text=f"the guest has no card {check.card}")
        if card.fixed:
            return await self._probe(checked, card.fixed, check)
        first = await self._found_address(checked, check, card)
        if isinstance(first, Answer):
            return first
        answer = await self._probe(checked, first.address, check)
        if answer.reply is not Reply.SILENT or first.is_old:
            return answer
        checked.report.is_doubted = True
        second = await self._found_address(checked, check, card)
        if isinstance(second, Answer):
            return second
        is_new = second.address != first.address
        return await self._probe(checked, second.address, check) if is_new else answer

    async def _ask_present_address(
        self, checked: CheckedGuest, check: NetworkCheck, request: NetworkCheck
    ) -> Answer:
        """Probe the address of a guest. If that can't be read now, probe the last known one."""
        if checked.address:
            answer = await self._probe(checked, checked.address, request)
            if checked.is_stated and _is_unexplained(answer, checked, check):
                return await self._doubt_stated_address(checked, check, answer)
            return answer
        found = await self._found_address(checked, check)
        if isinstance(found, Answer):
            return found
        answer = await self._probe(checked, found.address, request)
        if answer.reply is Reply.GOOD:
            checked.report.note_pass(check_text(check), found.address, checked.cards)
        if found.is_old and _is_unexplained(answer, checked, check):
            text = f"{answer.text} (its last known address)"
            return replace(answer, text=text, is_at_last_address=True)
        return answer

    async def _doubt_stated_address(
        self, checked: CheckedGuest, check: NetworkCheck, failure: Answer
    ) -> Answer:
        """Return what silence at a stated address means. People change addresses inside VMs."""
        reported = await self._read_addresses(checked) or await self._eligible(checked, check)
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

    async def _found_address(
        self, checked: CheckedGuest, check: Check, card: Card | None = None
    ) -> _Found | Answer:
        """Return the best reported address, or the answer to a check that has none to go to."""
        vmid = checked.vmid
        own = checked.report
        failure = None
        if self._book.needs_question(vmid, checked.cards, own):
            failure = await self._read_addresses(checked)
        eligible = await self._eligible(checked, check, card)
        if isinstance(eligible, Answer):
            return failure or eligible
        passed = own.passed.get(check_text(check), ())
        proven_first = sorted(eligible, key=lambda address: address not in passed)
        usable = self._book.usable(vmid, checked.cards, own, proven_first)
        own.is_doubted = not usable
        if not usable and eligible:
            text = f"its last known address, {eligible[0]}, now belongs to another guest"
            return Answer(reply=Reply.NOT_SENT, text=text)
        if not usable:  # If the guest itself says so, no user can reach it either.
            text = f"{card.slot} has no address" if card else "the guest has no address yet"
            return failure or Answer(reply=Reply.SILENT, text=text)
        if card is None and (checked.decides(check) or not checked.deciding):
            has_it = (
                own_card
                for own_card in checked.cards
                if usable[0] in on_cards([own_card], own.addresses)
            )
            checked.found = usable[0]
            checked.found_card = next(has_it, None)
        return _Found(usable[0], is_old=failure is not None)

    async def _read_addresses(self, checked: CheckedGuest) -> Answer | None:
        """Ask a guest for its addresses. Return why they are unknown, or None after an answer."""
        own = checked.report
        own.asked_at = self._book.now()
        call = read_calls.guest_interfaces(checked.kind, checked.node, checked.vmid)
        try:
            is_renewal = bool(own.addresses) and not own.is_doubted
            async with asyncio.timeout(_RENEWAL_TIMEOUT_S if is_renewal else None):
                reply = await self._call(call)
        except TimeoutError:
            return _without_address(checked, "PVE does not answer")
        if isinstance(reply, Answer):
            return _without_address(checked, reply.text)
        parsed = parse_reported_addresses(checked.kind, reply.value)
        if not isinstance(parsed, Known):
            return _without_address(checked, parsed.reason)
        self._book.note_answer(checked.vmid, checked.cards, own, parsed.value)
        return None

    async def _eligible(
        self, checked: CheckedGuest, check: Check, card: Card | None = None
    ) -> tuple[str, ...] | Answer:
        """Return the reported addresses to which a check may go, on one card or on all."""
        own = checked.report
        cards = (card,) if card else checked.cards
        if checked.decides(check) and card is None:
            # A person has written this check, and may want an address that is on no card.
            return (*on_cards(cards, own.addresses), *(entry.address for entry in own.addresses))
        if own.of_nodes is None:
            of_nodes = await self._nodes.read()
            if not isinstance(of_nodes, Known):
                return Answer(reply=Reply.NOT_SENT, text=of_nodes.reason)
            own.of_nodes = of_nodes.value
        return on_cards(cards, own.addresses, own.of_nodes)


def _is_unexplained(answer: Answer, checked: CheckedGuest, check: NetworkCheck) -> bool:
    """Return whether a probe has met silence, and no other check confirms the address."""
    return answer.reply is Reply.SILENT and not checked.passes_other_probe(check)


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
