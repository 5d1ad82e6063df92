"""The operations on a database server that dumps need, for each kind of server."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any, Final, Protocol, TypeVar

from qlop.dumps.encrypted_stream import Write
from qlop.dumps.failure import DumpError, failed_command
from qlop.dumps.sql_session import RowCounts
from qlop.ports import GuestProcess, GuestShell

First = TypeVar("First")
Second = TypeVar("Second")

Store = Callable[[AsyncIterator[bytes]], Coroutine[Any, Any, None]]
"""Stores a stream to its end."""
Feed = Callable[[Write], Awaitable[None]]
"""Writes a stream to its end."""

IDLE_TIMEOUT_S: Final = 600.0
"""A server that sends nothing for this time counts as hanging."""
LONGEST_S: Final = 24 * 3600.0
"""The longest time for a dump or a restore."""

_COMPRESSED: Final = ("bash", "-c", 'set -o pipefail; "$@" | nice zstd --quiet --stdout', "bash")
_EXPANDED: Final = ("bash", "-c", 'set -o pipefail; zstd -d --quiet --stdout | "$@"', "bash")
"""Without ``pipefail``, the exit status would only show whether the last program succeeded."""


class Purpose(Enum):
    """The purpose of a restored database."""

    TEST = "test"
    """It is only read. Owners and privileges are omitted, because the guest may lack these accounts."""
    USE = "use"


@dataclass(frozen=True, slots=True, kw_only=True)
class DumpedDatabase:
    """Facts about a dumped database.

    The number of rows in the dump of each table is between two counts, which are the same where
    the server can count exactly what it dumps. ``properties`` are needed to create it again.
    """

    rows: Mapping[str, tuple[int, int]]
    properties: str


class DatabaseServer(Protocol):
    """A database server in a guest. Each method raises ``DumpError`` or ``PortError``."""

    async def version(self) -> str:
        """Return its version, ``15.18``."""
        ...

    async def databases(self) -> tuple[str, ...]:
        """Return the databases of its users."""
        ...

    async def dump(self, database: str, store: Store) -> DumpedDatabase:
        """Store a compressed dump of ``database``, and return what it should contain."""
        ...

    async def dump_accounts(self, store: Store) -> None:
        """Store a compressed script that creates the accounts and their privileges."""
        ...

    async def load_accounts(self, feed: Feed) -> None:
        """Run the script of ``dump_accounts``. Accounts that already exist are not an error."""
        ...

    async def comment(self, database: str) -> str | None:
        """Return the comment on ``database``, None if this database does not exist."""
        ...

    async def create(self, database: str, *, properties: str, comment: str) -> None:
        """Create an empty database."""
        ...

    async def drop(self, database: str) -> None:
        """Delete ``database`` with its data."""
        ...

    async def load(self, database: str, feed: Feed, purpose: Purpose) -> None:
        """Restore a compressed dump into the empty ``database``."""
        ...

    async def count(self, database: str) -> RowCounts:
        """Return the number of rows of each table of ``database``."""
        ...


async def store_output(
    shell: GuestShell, command: Sequence[str], store: Store, idle_timeout_s: float
) -> None:
    """Store the compressed output of ``command``, which has to succeed."""
    async with shell.start([*_COMPRESSED, *command], timeout_s=LONGEST_S) as process:
        await store(output_of(process, idle_timeout_s))
        await check_end(process, command[0])


def compressed(command: Sequence[str]) -> list[str]:
    """Return a command that compresses the output of ``command``."""
    return [*_COMPRESSED, *command]


async def feed_input(shell: GuestShell, command: Sequence[str], feed: Feed) -> None:
    """Send a compressed stream to ``command``, which has to succeed."""
    async with shell.start([*_EXPANDED, *command], timeout_s=LONGEST_S) as process:

        async def write(data: bytes) -> None:
            if not await process.write(data):
                raise _StoppedReadingError

        with contextlib.suppress(_StoppedReadingError):
            await feed(write)
        await check_end(process, command[0])


async def output_of(
    process: GuestProcess, idle_timeout_s: float, first: bytes = b""
) -> AsyncIterator[bytes]:
    """Yield ``first`` and then the output of ``process``."""
    part = first or await next_part(process, idle_timeout_s)
    while part:
        yield part
        part = await next_part(process, idle_timeout_s)


async def next_part(process: GuestProcess, idle_timeout_s: float) -> bytes:
    """Return the next part of the output of ``process``.

    Raises:
        DumpError: if none comes in time.
    """
    try:
        async with asyncio.timeout(idle_timeout_s):
            return await process.read()
    except TimeoutError:
        message = f"The database server hangs: it has sent nothing for {idle_timeout_s:.0f} s."
        raise DumpError(message) from None


async def check_end(process: GuestProcess, program: str) -> None:
    """Wait for the end of ``process``.

    Raises:
        DumpError: if it did not succeed.
    """
    result = await process.wait()
    if result.status != 0:
        raise failed_command(program, result)


async def together(
    first: Coroutine[Any, Any, First], second: Coroutine[Any, Any, Second]
) -> tuple[First, Second]:
    """Return both results. The first error cancels the other coroutine, and is raised."""
    try:
        async with asyncio.TaskGroup() as group:
            one, other = group.create_task(first), group.create_task(second)
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    return one.result(), other.result()


class _StoppedReadingError(Exception):
    """The command has ended. Its exit status and its errors say why."""
