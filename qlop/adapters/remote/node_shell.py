"""Run a command of qlop's maintenance script on a node. A command is never sent twice."""

from collections.abc import Sequence
from typing import override

import asyncssh

from qlop.adapters.remote import login
from qlop.adapters.settings.connections import NodeSshSettings
from qlop.adapters.system import progress
from qlop.ports import ErrorKind, PortError, RemoteShell

ERROR_CHARS_MAX = 600
"""The end of the output has the reason of a failure."""


class NodeShell(RemoteShell):
    """Runs each command on the first host that accepts the login.

    If the connection ends before the command, the error is ``AMBIGUOUS``.
    """

    def __init__(self, settings: NodeSshSettings, hosts: Sequence[str]) -> None:
        self._settings = settings
        self._hosts = hosts

    async def by_node(self) -> dict[str, NodeShell]:
        """Return a shell for each host, by the name of its node.

        Raises:
            PortError: if a host does not answer.
        """
        shells = [NodeShell(self._settings, [host]) for host in self._hosts]
        return {
            (await one.run("name", timeout_s=login.CONNECT_TIMEOUT_S)).strip(): one
            for one in shells
        }

    @override
    async def run(self, command: str, *, timeout_s: float) -> str:
        with progress.waiting():
            host, connection = await self._connect()
        lost = f"{host} did not report the result of '{command}'"
        try:
            async with progress.within(timeout_s):
                done = await connection.run(command, stdin=asyncssh.DEVNULL, errors="replace")
        except asyncssh.Error, OSError:
            raise PortError(ErrorKind.AMBIGUOUS, lost) from None
        finally:
            await login.disconnect(connection)
        if done.exit_status is None or done.exit_signal is not None:
            raise PortError(ErrorKind.AMBIGUOUS, lost)
        if done.exit_status:
            output = " ".join(str(done.stderr or done.stdout).split())[-ERROR_CHARS_MAX:]
            raise PortError(
                ErrorKind.INVALID, f"{host}: {output or f'exit status {done.exit_status}'}"
            )
        return str(done.stdout)

    async def _connect(self) -> tuple[str, asyncssh.SSHClientConnection]:
        errors = []
        for host in self._hosts:
            try:
                return host, await login.connect_to_node(host, self._settings)
            except PortError as error:
                errors.append(error.message)
        raise PortError(ErrorKind.TRANSIENT, "; ".join(errors))
