"""Run commands in a VM through its guest agent."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Protocol

from qlop.model.action.action import GuestAction
from qlop.model.observed.firewall import GuestPlace
from qlop.ports import Clock, CommandResult, ErrorKind, PortError, PveApi
from qlop.pve.calls import action_calls, read_calls
from qlop.pve.parsers.parse_agent import parse_process_id, parse_program_result
from qlop.pve.reads import live_guest

SENT = 200
"""The status of errors after a command was sent. Without a status it would count as unsent."""

POLL_S = 0.5
ERROR_CHARS = 300


class CommandRunner(Protocol):
    """Runs commands in one guest, as ``ports.GuestShell`` does."""

    async def run(self, command: Sequence[str], *, timeout_s: float) -> CommandResult:
        """Run ``command``, and return its result.

        Raises:
            PortError: ``AMBIGUOUS`` if the command may have run, or still runs.
        """
        ...


def error_text(result: CommandResult) -> str:
    """Return the beginning of a command's error output, as one line."""
    return " ".join(result.errors.split())[:ERROR_CHARS]


class GuestAgent:
    """Runs commands in a VM through its guest agent."""

    def __init__(self, api: PveApi, clock: Clock, guest: GuestAction | GuestPlace) -> None:
        self._api = api
        self._clock = clock
        self._node, self._vmid = guest.node, guest.vmid

    async def run(
        self, command: Sequence[str], *, timeout_s: float, stdin: str = ""
    ) -> CommandResult:
        """Run ``command``, as described in ``CommandRunner``. ``stdin`` must be ASCII."""
        answer = await self._api.call(
            action_calls.agent_exec(self._node, self._vmid, tuple(command), stdin)
        )
        try:
            pid = live_guest.value_of(parse_process_id(answer))
            return await self._result_of(pid, timeout_s)
        except PortError as error:
            raise PortError(ErrorKind.AMBIGUOUS, str(error), status=SENT) from error

    async def _result_of(self, pid: int, timeout_s: float) -> CommandResult:
        call = read_calls.agent_exec_status(self._node, self._vmid, pid)
        waited_s = 0.0
        while waited_s < timeout_s:
            result = live_guest.value_of(parse_program_result(await self._api.call(call)))
            if result is not None:
                return result
            await self._clock.sleep(timedelta(seconds=POLL_S))
            waited_s += POLL_S
        raise PortError(
            ErrorKind.AMBIGUOUS, f"the command did not end within {timeout_s:.0f} s", status=SENT
        )
