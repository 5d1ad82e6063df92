"""Run commands in a guest over SSH, and stream their input and output."""

import asyncio
import contextlib
import shlex
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import override

import asyncssh

from qlop.adapters.remote import login
from qlop.adapters.remote.login import Login
from qlop.adapters.system import progress
from qlop.ports import CommandResult, ErrorKind, GuestProcess, GuestShell, PortError

OUTPUT_BYTES_MAX = 1024 * 1024
"""The longest output that ``run`` returns. Streams have no limit."""
ERRORS_BYTES_MAX = 64 * 1024
"""Half of it is the beginning, because the first error is the cause of most others. The other half
is the end, because some programs repeat a long input before they say what is wrong with it."""
WINDOW_BYTES = 8 * 1024 * 1024
"""Data that may be in transit. With less, a fast guest would wait for each answer."""
PART_BYTES = 256 * 1024
KILL_AFTER_S = 10
"""A command that ignores SIGTERM is killed after this time."""
CLOSE_S = 2.0
"""How long to wait until a stream is closed. After that the whole connection is closed."""


class SshGuestShell(GuestShell):
    """Commands in one guest, over one connection that stays open. It must be closed."""

    def __init__(self, guest: Login) -> None:
        """Create the object. The first command connects."""
        self._guest = guest
        self._connection: asyncssh.SSHClientConnection | None = None
        self._lock = asyncio.Lock()

    async def close(self) -> None:
        """Close the connection. The next command opens a new one."""
        connection, self._connection = self._connection, None
        await login.disconnect(connection)

    @override
    async def run(self, command: Sequence[str], *, timeout_s: float) -> CommandResult:
        is_started = False
        try:
            async with (
                progress.within(timeout_s),
                self.start(command, timeout_s=timeout_s) as process,
            ):
                is_started = True
                output = await self._output_of(process, command)
                result = await process.wait()
        except TimeoutError:
            kind = ErrorKind.AMBIGUOUS if is_started else ErrorKind.TRANSIENT
            message = f"{self._guest.title}: {command[0]} did not end within {timeout_s:g} s"
            raise PortError(kind, message) from None
        text = output.decode(errors="replace")
        return CommandResult(status=result.status, output=text, errors=result.errors)

    @override
    @asynccontextmanager
    async def start(
        self, command: Sequence[str], *, timeout_s: float
    ) -> AsyncIterator[GuestProcess]:
        connection = await self._connected()
        limited = ["timeout", "-k", str(KILL_AFTER_S), f"{timeout_s:g}", *command]
        try:
            process = await connection.create_process(
                shlex.join(limited), encoding=None, window=WINDOW_BYTES, max_pktsize=PART_BYTES
            )
        except (asyncssh.Error, OSError) as error:
            message = f"{self._guest.title}: {login.brief(error)}"
            raise PortError(ErrorKind.TRANSIENT, message) from None
        errors = asyncio.create_task(_errors_of(process.stderr), name="errors")
        try:
            yield _SshProcess(self._guest, process, errors)
        finally:
            errors.cancel()
            await self._close(process)

    async def _connected(self) -> asyncssh.SSHClientConnection:
        async with self._lock:
            if self._connection is None or self._connection.is_closed():
                self._connection = await login.connect(self._guest)
            return self._connection

    async def _close(self, process: asyncssh.SSHClientProcess[bytes]) -> None:
        process.close()
        try:
            async with asyncio.timeout(CLOSE_S):
                await process.wait_closed()
        except TimeoutError:
            await self.close()

    async def _output_of(self, process: GuestProcess, command: Sequence[str]) -> bytes:
        output = bytearray()
        while part := await process.read():
            output += part
            if len(output) > OUTPUT_BYTES_MAX:
                message = f"{self._guest.title}: {command[0]} prints more than 1 MiB"
                raise PortError(ErrorKind.AMBIGUOUS, message)
        return bytes(output)


class _SshProcess(GuestProcess):
    def __init__(
        self,
        guest: Login,
        process: asyncssh.SSHClientProcess[bytes],
        errors: asyncio.Task[bytes],
    ) -> None:
        self._guest = guest
        self._process = process
        self._errors = errors

    @override
    async def read(self) -> bytes:
        try:
            return await self._process.stdout.read(PART_BYTES)
        except (asyncssh.Error, OSError) as error:
            raise self._lost(login.brief(error)) from None

    @override
    async def write(self, data: bytes) -> bool:
        try:
            self._process.stdin.write(data)
            await self._process.stdin.drain()
        except asyncssh.Error, OSError:
            return False
        return True

    @override
    def end_input(self) -> None:
        with contextlib.suppress(OSError):  # The command has closed its input.
            self._process.stdin.write_eof()

    @override
    async def wait(self) -> CommandResult:
        self.end_input()
        while await self.read():
            pass
        errors = (await self._errors).decode(errors="replace")
        await self._process.wait_closed()
        status, signal = self._process.exit_status, self._process.exit_signal
        if status is None and signal is None:
            raise self._lost("the connection was closed")
        return CommandResult(status=-1 if status is None else status, errors=errors)

    def _lost(self, reason: str) -> PortError:
        message = f"{self._guest.title}: {reason} before the command had ended"
        return PortError(ErrorKind.AMBIGUOUS, message)


async def _errors_of(stream: asyncssh.SSHReader[bytes]) -> bytes:
    """Read the whole stream, so that the command never waits. Return its beginning and its end."""
    first, last, half = b"", b"", ERRORS_BYTES_MAX // 2
    with contextlib.suppress(asyncssh.Error, OSError):  # The reader of the output gets this error.
        while part := await stream.read(PART_BYTES):
            room = half - len(first)
            first, last = first + part[:room], (last + part[room:])[-half:]
    return first + last
