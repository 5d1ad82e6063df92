"""Run commands in a VM through its guest agent."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import chain, repeat
from math import ceil
from typing import Protocol

from qlop.adapters.pve.calls import action_calls, read_calls
from qlop.adapters.pve.parsers.parse_agent import parse_process_id, parse_program_result
from qlop.adapters.pve.reads import live_guest
from qlop.adapters.system import progress
from qlop.model.action.action import GuestAction
from qlop.model.guest.guest import GuestPlace
from qlop.model.ids import NodeName, VmId
from qlop.model.reading import Unknown
from qlop.ports import Clock, CommandResult, ErrorKind, PortError, PveApi, PveCall

SENT = 200
"""The status of errors after a command was sent. Without a status it would count as unsent."""

POLL_S = 0.5
FIRST_POLLS_S = (0.05, 0.15, 0.3)
"""Most commands end at once."""
ERROR_CHARS = 300


class CommandRunner(Protocol):
    """Runs commands in one guest, as ``ports.GuestShell`` does."""

    async def run(self, command: Sequence[str], *, timeout_s: float) -> CommandResult:
        """Run ``command``, and return its result.

        Raises:
            PortError: ``AMBIGUOUS`` if the command may have run, or still runs.
        """


def error_text(result: CommandResult) -> str:
    """Return the beginning of a command's error output, as one line."""
    return " ".join(result.errors.split())[:ERROR_CHARS]


@dataclass(frozen=True, slots=True)
class Program:
    """A program that a guest agent has started."""

    api: PveApi
    status_call: PveCall

    async def result(self) -> CommandResult | None:
        """Return the result, None while the program runs. The agent tells a result only once."""
        return live_guest.value_of(parse_program_result(await self.api.call(self.status_call)))

    async def wait(self, clock: Clock, pauses_s: Iterable[float]) -> CommandResult | None:
        """Ask for the result now and after each pause. Return None if the program still runs."""
        for pause_s in pauses_s:
            if (result := await self.result()) is not None:
                return result
            await clock.sleep(timedelta(seconds=pause_s))
        return await self.result()


async def start(
    api: PveApi,
    vm: tuple[NodeName, VmId],
    command: Sequence[str],
    stdin: str = "",
    *,
    only_reads: bool = False,
) -> Program:
    """Start ``command`` in a VM. After a lost answer it is sent again only if it ``only_reads``."""
    call = action_calls.agent_exec(*vm, tuple(command), stdin)
    pid = parse_process_id(await api.call(replace(call, only_reads=only_reads)))
    if isinstance(pid, Unknown):
        raise PortError(ErrorKind.AMBIGUOUS, pid.reason, status=SENT)
    return Program(api, read_calls.agent_exec_status(*vm, pid.value))


@dataclass(frozen=True, slots=True)
class GuestAgent:
    """Runs commands in a VM through its guest agent."""

    api: PveApi
    clock: Clock
    guest: GuestAction | GuestPlace

    async def run(
        self, command: Sequence[str], *, timeout_s: float, stdin: str = ""
    ) -> CommandResult:
        """Run ``command``, as described in ``CommandRunner``. ``stdin`` must be ASCII."""
        program = await start(self.api, (self.guest.node, self.guest.vmid), command, stdin)
        progress.made()
        pauses_s = chain(FIRST_POLLS_S, repeat(POLL_S, ceil(timeout_s / POLL_S) - 1))
        try:
            result = await program.wait(self.clock, pauses_s)
        except PortError as error:
            raise PortError(ErrorKind.AMBIGUOUS, str(error), status=SENT) from error
        if result is None:
            message = f"the command did not end within {timeout_s:.0f} s"
            raise PortError(ErrorKind.AMBIGUOUS, message, status=SENT)
        return result
