"""Write a file in a guest."""

from qlop.executor.guest_agent import SENT, CommandRunner, error_text
from qlop.model.action.action import WriteFile
from qlop.ports import ErrorKind, PortError
from qlop.pve import file_script

WRITE_S = 420.0
"""Enough for the check and two restarts of the unit: the second one undoes the change."""


async def write_file(runner: CommandRunner, action: WriteFile) -> None:
    """Write the file, and return when its unit was reloaded.

    Raises:
        PortError: if the file was not changed; ``AMBIGUOUS`` if this is unknown.
    """
    result = await runner.run(file_script.command_for(action), timeout_s=WRITE_S)
    if result.status:
        reason = result.output.strip() or f"the command ended with status {result.status}"
        message = ": ".join(filter(None, (action.file.path, reason, error_text(result))))
        raise PortError(ErrorKind.INVALID, message, status=SENT)
