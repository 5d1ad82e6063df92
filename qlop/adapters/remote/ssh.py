"""Run the read-only command of qlop's SSH key on a node.

It keeps one connection open, and uses the next host if one does not answer.
"""

import asyncio
from collections.abc import Sequence
from typing import override

import asyncssh

from qlop.adapters.remote import login
from qlop.adapters.settings.connections import SshSettings
from qlop.adapters.system import progress
from qlop.ports import ErrorKind, PortError, RemoteShell

OUTPUT_CHARS_MAX = 16 * 1024 * 1024
"""Both files of a cluster of 10,000 guests have about 0.7 million characters."""


class SshShell(RemoteShell):
    """A connection to the first of several hosts that answers. It must be closed."""

    def __init__(self, settings: SshSettings, hosts: Sequence[str]) -> None:
        self._settings = settings
        self._hosts = list(hosts)
        self._connection: asyncssh.SSHClientConnection | None = None
        self._lock = progress.Turns()

    async def close(self) -> None:
        """Close the connection. ``run`` opens a new one."""
        connection, self._connection = self._connection, None
        await login.disconnect(connection)

    @override
    async def run(self, command: str, *, timeout_s: float) -> str:
        async with self._lock:
            try:
                async with progress.within(timeout_s):
                    return await self._run_on_any(command)
            except TimeoutError:
                await self.close()
                message = f"no answer over SSH within {timeout_s:.0f} s"
                raise PortError(ErrorKind.TRANSIENT, message) from None

    async def _run_on_any(self, command: str) -> str:
        """Use the open connection. If this fails, connect to one host after the other."""
        if self._connection is not None:
            try:
                return await self._run_on(self._connection, self._hosts[0], command)
            except PortError:
                await self.close()
        errors: list[PortError] = []
        for host in tuple(self._hosts):
            try:
                connection = await self._connect(host)
                output = await self._run_on(connection, host, command)
            except PortError as error:
                await self.close()
                errors.append(error)
            else:
                self._hosts.remove(host)
                self._hosts.insert(0, host)
                return output
        denied = all(error.kind is ErrorKind.DENIED for error in errors)
        message = "; ".join(error.message for error in errors)
        raise PortError(ErrorKind.DENIED if denied else ErrorKind.TRANSIENT, message)

    async def _connect(self, host: str) -> asyncssh.SSHClientConnection:
        self._connection = await login.connect_to_node(host, self._settings)
        return self._connection

    async def _run_on(
        self, connection: asyncssh.SSHClientConnection, host: str, command: str
    ) -> str:
        try:
            async with connection.create_process(command, errors="replace") as process:
                output = await _read_all(process.stdout, host)
                errors = await _read_all(process.stderr, host)
                done = await process.wait()
        except (asyncssh.Error, OSError) as error:
            raise PortError(ErrorKind.TRANSIENT, f"{host}: {login.brief(error)}") from None
        if done.exit_status != 0:
            message = errors.strip() or f"exit status {done.exit_status}"
            raise PortError(ErrorKind.TRANSIENT, f"{host}: {message}")
        return output


async def _read_all(stream: asyncssh.SSHReader[str], host: str) -> str:
    """Return the whole output.

    Raises:
        PortError: if it is longer than the two files can be.
    """
    try:
        await stream.readexactly(OUTPUT_CHARS_MAX + 1)
    except asyncio.IncompleteReadError as error:
        return str(error.partial)
    raise PortError(
        ErrorKind.TRANSIENT,
        f"{host} prints more than {OUTPUT_CHARS_MAX} characters; check the command= of the key",
    )
