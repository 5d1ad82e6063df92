"""Change the servers of a load balancer."""

from qlop.model.action.action import SetServers
from qlop.model.reading import Known
from qlop.ports import ErrorKind, PortError
from qlop.pve.calls import balancer
from qlop.pve.reads.guest_agent import SENT, CommandRunner, error_text

SET_S = 20.0
"""The command takes milliseconds, or twice three seconds if HAProxy hangs."""


async def set_servers(runner: CommandRunner, action: SetServers) -> None:
    """Change the servers, and check that HAProxy has them.

    Raises:
        PortError: if HAProxy has other servers afterwards; ``AMBIGUOUS`` if this is unknown.
    """
    result = await runner.run(balancer.write_command(action), timeout_s=SET_S)
    found = balancer.parse_balancer(result)
    if not (isinstance(found, Known) and found.value.servers == action.servers):
        message = error_text(result) or "HAProxy did not accept the servers"
        raise PortError(ErrorKind.INVALID, message, status=SENT)
