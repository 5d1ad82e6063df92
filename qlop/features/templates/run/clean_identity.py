"""Remove the identity of the machine from a VM that becomes a template."""

from qlop.ports import ErrorKind, PortError
from qlop.pve.calls import templates
from qlop.pve.reads.guest_agent import SENT, CommandRunner, error_text

TIMEOUT_S = 120.0


async def clean_identity(runner: CommandRunner) -> None:
    """Run the script. Repeating it does no harm.

    Raises:
        PortError: if it has failed; ``AMBIGUOUS`` if this is unknown.
    """
    result = await runner.run(("sh", "-c", templates.CLEAN), timeout_s=TIMEOUT_S)
    if result.status:
        message = error_text(result) or f"the script ended with status {result.status}"
        raise PortError(ErrorKind.INVALID, message, status=SENT)
