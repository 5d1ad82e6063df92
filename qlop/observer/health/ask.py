"""Run one health check of one guest: over the network, through PVE, or inside it."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import assert_never

from qlop.model.guest import agent_limits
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
    QueryCheck,
    Reply,
    RunningCheck,
    TcpCheck,
)
from qlop.model.reading import Known, Unknown
from qlop.model.secrets.masking import Masker
from qlop.model.secrets.secret import SecretRef
from qlop.observer.health.checked_guest import CheckedGuest, needs_login
from qlop.observer.health.programs import Programs
from qlop.ports import ErrorKind, Json, PortError, Prober, PveApi, PveCall
from qlop.pve.calls import read_calls
from qlop.pve.parsers.parse_agent import parse_addresses
from qlop.secrets.store import SecretStore
from qlop.system import silence

PVE_TIMEOUT_S = 15.0
"""PVE's own timeout for an agent is three seconds. A busy node needs more time."""

_ABOUT_GUEST = frozenset({ErrorKind.CONFLICT, ErrorKind.INVALID})
"""Errors about the guest: ``QEMU guest agent is not running``, ``No QEMU guest agent configured``.
After other errors of PVE the health of the guest is unknown."""


class CheckRunner:
    """Runs health checks, with a limit on parallel requests."""

    def __init__(
        self,
        api: PveApi,
        prober: Prober,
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
            case TcpCheck() | HttpCheck():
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
        """Run a command or query. Silence is a failure only if the agent of a VM has fallen silent.

        A login may fail because of the network, so then PVE is asked for the agent.
        """
        turn, uses_agent = checked.turn, not needs_login(check, checked.kind)
        answer = await self._run_program(checked, check)
        if answer.reply is Reply.SILENT:
            if checked.may_hang(check) and (
                uses_agent or agent_limits.SILENT in (await self._ask_agent(checked)).text
            ):
                return replace(answer, text="the guest agent has stopped answering")
            return replace(answer, reply=Reply.NOT_SENT)
        is_from_vm = answer.reply is not Reply.NOT_SENT and checked.kind is GuestKind.VM
        if is_from_vm and (uses_agent or checked.had_agent is None):
            has_agent = uses_agent or await self._ask_agent(checked) == GOOD
            if checked.turn == turn:
                checked.had_agent = has_agent or bool(checked.had_agent)
        return answer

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
            return address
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
        address = await self._address(checked)
        answer = (
            address if isinstance(address, Answer) else await self._probe(checked, address, check)
        )
        if answer.reply is Reply.GOOD or not checked.declared:
            return answer
        second = await self._probe(checked, checked.declared, check)
        return second if second.reply is Reply.GOOD else answer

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
        if known := checked.address or checked.found:
            return known
        call = read_calls.guest_interfaces(checked.kind, checked.node, checked.vmid)
        reply = await self._call(call)
        if isinstance(reply, Answer):
            return replace(reply, text=f"the address of the guest is unknown: {reply.text}")
        match parse_addresses(checked.kind, reply.value):
            case Unknown(reason=reason):
                return Answer(
                    reply=Reply.NOT_SENT, text=f"the address of the guest is unknown: {reason}"
                )
            case Known(value=()):
                return Answer(reply=Reply.SILENT, text="the guest has no address yet")
            case Known(value=addresses):
                checked.found = addresses[0]
                return checked.found
            case _ as never:
                assert_never(never)


def _answer_of(error: PortError) -> Answer:
    reply = Reply.SILENT if error.kind in _ABOUT_GUEST else Reply.NOT_SENT
    denied = "the API token lacks a privilege: " if error.kind is ErrorKind.DENIED else ""
    return Answer(reply=reply, text=f"{denied}{error}")
