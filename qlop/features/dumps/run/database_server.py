"""The operations on a database server that dumps need, for each kind of server."""

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import field, replace
from enum import Enum
from typing import Any, Final, Protocol

from qlop.features.dumps.run import failure
from qlop.features.dumps.run.encrypted_stream import Write
from qlop.features.dumps.run.failure import DumpError, failed_command
from qlop.features.dumps.run.sql_session import Contents, SqlSession
from qlop.features.dumps.run.swap import Gate
from qlop.model.features.dumps import DatabaseEngine, StoredDatabase
from qlop.model.value_class import value_class
from qlop.ports import CommandResult, GuestProcess, GuestShell

# What a server says about itself and about a database that it has dumped.


@value_class
class Survey:
    """The version of a server, and the databases of its users."""

    version: str
    databases: tuple[str, ...]
    own_account: str = ""
    """The account that dumps, if ``dump_accounts`` needs to know it."""


@value_class
class Privileges:
    """What qlop's account may do. ``grant`` gives it all privileges, ``revoke`` only those to dump."""

    account: str
    can_restore: bool
    """False if each restore would fail. Without ``has_all``, some dumps may still need more."""
    has_all: bool
    grant: str
    revoke: str

    def lack(self, guest: str) -> str:
        """Return the sentence that says that privileges are missing."""
        return f"Account {self.account} lacks the privileges to restore in guest {guest}."


@value_class
class DumpedDatabase:
    """Facts about a dumped database.

    The number of rows in the dump of each table is between two counts, which are the same where
    the server can count exactly what it dumps. ``properties`` are needed to create it again.
    """

    rows: Mapping[str, tuple[int, int]]
    properties: str
    checksums: Mapping[str, str]
    comment: str = ""
    flaws: tuple[str, ...] = ()
    objects: frozenset[str] = frozenset()
    unchecked: frozenset[str] = frozenset()
    notes: tuple[str, ...] = ()


def is_scratch(patterns: Sequence[str], owner: str, table: str) -> bool:
    """Return whether a pattern names a table, with or without its database or schema ``owner``."""
    return any(
        re.fullmatch(
            re.escape(one).replace(r"\*", ".*"), f"{owner}.{table}" if "." in one else table
        )
        for one in patterns
    )


# The operations on a database server that dumps need, for each kind of server.


Store = Callable[[AsyncIterator[bytes]], Coroutine[Any, Any, None]]
"""Stores a stream to its end."""
Feed = Callable[[Write], Awaitable[None]]
"""Writes a stream to its end."""

IDLE_TIMEOUT_S: Final = 600.0
"""A server that sends nothing for this time counts as hanging."""
LONGEST_S: Final = 24 * 3600.0
"""The longest time for a dump or a restore."""

_COMPRESSED: Final = (
    'set -o pipefail; if stdbuf -o64K true 2>/dev/null; then set -- stdbuf -o64K "$@"; fi;'
    ' "$@" | nice zstd --quiet --stdout'
)
"""Without ``pipefail``, the exit status would only show whether the last program succeeded.

Without ``stdbuf``, which not every guest has, pg_dump wakes zstd for each 4 KiB.
"""
EXPAND: Final = "zstd -d --quiet --stdout"
LEFT_OUT: Final = "-- left out: "
"""In a script of accounts, this is before a statement that only a person can run."""
TEST_ROLE: Final = "qlop_restore_test"
"""Accounts that a test has created are members of this role, which has no privileges."""


class Purpose(Enum):
    """The purpose of a restored database."""

    TEST = "test"
    """It is only read, and then deleted."""
    USE = "use"


@value_class
class Load:
    """The compressed dump of database ``original``, to be restored as ``name``."""

    original: str
    name: str
    feed: Feed
    purpose: Purpose
    is_beside: bool = False
    """Whether a ``Swap`` gives the database its real name afterwards."""
    faults: list[str] = field(default_factory=list)
    """The load adds what a person has to complete after the swap."""


@value_class
class Swap:
    """The renaming that puts a loaded database in its place.

    The database of ``load`` gets ``name``. An existing one is kept under the name ``kept``.
    """

    load: Load
    name: str
    kept: str
    stored: StoredDatabase

    @property
    def is_copy(self) -> bool:
        """Return whether the database had another name in the dump."""
        return self.name != self.load.original


@value_class
class Replacement:
    """A restore in progress. Until its end, only ``server`` may be used."""

    server: DatabaseServer
    gate: Gate
    commit: Callable[[Callable[[], None]], Awaitable[str]]
    """Swaps all databases, and returns what is missing in them. Its argument is called just before.

    After a ``DumpError`` nothing was swapped. After a ``PortError`` this is unknown.
    """
    notes: Sequence[str] = ()
    """What the user has to know after ``commit``."""


class DatabaseServer(Protocol):
    """A database server in a guest. Each method raises ``DumpError`` or ``PortError``."""

    @property
    def shell(self) -> GuestShell:
        """Return the shell of its guest."""

    @property
    def engine(self) -> DatabaseEngine:
        """Return the kind of its dumps."""

    async def version(self) -> str:
        """Return its version, ``15.18``. A server that qlop does not support is an error."""

    async def survey(self) -> Survey:
        """Return what a dump needs to know first. The errors are those of ``version``."""

    async def check_privileges(self, databases: Sequence[str]) -> None:
        """Check that the account can read all that belongs into a dump of ``databases``."""

    async def privileges(self) -> Privileges:
        """Return whether the account can restore."""

    async def dump(
        self, database: str, store: Store, scratch: Sequence[str] = ()
    ) -> DumpedDatabase:
        """Store a compressed dump of ``database``, and return what it should contain.

        ``scratch`` are the patterns of tables whose rows do not count.
        """

    async def objects(self, database: str) -> frozenset[str]:
        """Return the kind and name of each trigger, routine, view and event of a database."""

    async def expiring(self, load: Load) -> frozenset[str]:
        """Return the ``objects`` in a dump that the server deletes by itself after their time."""

    async def dump_accounts(self, survey: Survey, store: Store) -> None:
        """Store a compressed script that creates the accounts and their privileges."""

    async def create_accounts(self, script: str, purpose: Purpose) -> None:
        """Create the accounts in a script of ``dump_accounts``, before the databases are loaded.

        A test changes no existing account, and nobody can log in with the accounts that it creates.
        """

    async def missing_accounts(self, script: str) -> str:
        """Return the part of a script of ``dump_accounts`` that changes no existing login."""

    async def create_needed_accounts(self, script: str, load: Load) -> Sequence[str]:
        """Create the accounts without which ``load`` fails, with no login, and return their names."""

    async def drop_test_accounts(self) -> None:
        """Delete the accounts that a test has created."""

    def connect(self, database: str) -> contextlib.AbstractAsyncContextManager[SqlSession]:
        """Open a connection to ``database``."""

    async def comments(self) -> Mapping[str, str]:
        """Return all databases, with their comments."""

    async def create(self, database: str, *, properties: str, comment: str) -> None:
        """Create an empty database."""

    async def drop(self, database: str) -> None:
        """Delete ``database`` with its data."""

    async def load(self, load: Load) -> None:
        """Restore the tables of a dump into an empty database. No other database is changed."""

    async def load_by_name(self, swap: Swap, begin: Callable[[], None]) -> set[str] | None:
        """Load a dump that needs its original name, and return the disconnected clients.

        Afterwards, each database has the same name as before. None means that ``load`` is to be used.
        """

    async def finish(self, load: Load) -> None:
        """Restore the rest of a database, after all databases are loaded."""

    def replacing(
        self, swaps: Sequence[Swap], accounts: str
    ) -> contextlib.AbstractAsyncContextManager[Replacement]:
        """Keep clients out of the databases to replace. ``accounts`` get their privileges."""

    async def contents(self, database: str, *, like: Mapping[str, str]) -> Contents:
        """Return the content of each table, with checksums of the same kind as ``like``."""


async def store_output(
    shell: GuestShell, command: Sequence[str], store: Store, idle_timeout_s: float
) -> None:
    """Store the compressed output of ``command``, which has to succeed."""
    piped = ["bash", "-c", _COMPRESSED, "bash", *command]
    async with shell.start(piped, timeout_s=LONGEST_S) as process:
        await store(output_of(process, idle_timeout_s))
        checked(command[0], await process.wait())


async def exchange(shell: GuestShell, script: str, *arguments: str, feed: Feed) -> CommandResult:
    """Send a stream to a script of bash, and return its result with its output.

    Raises:
        DumpError: if the output is too long.
    """
    command = ["bash", "-c", f"set -o pipefail; {script}", "bash", *arguments]
    async with shell.start(command, timeout_s=LONGEST_S) as process:

        async def write(data: bytes) -> None:
            if not await process.write(data):
                raise _StoppedReadingError

        async def send() -> None:
            with contextlib.suppress(_StoppedReadingError):
                await feed(write)
            process.end_input()

        async def receive() -> bytes:
            return await failure.read_whole(
                output_of(process, LONGEST_S), "An SQL script or its output"
            )

        _, output = await together(send(), receive())
        return replace(await process.wait(), output=output.decode(errors="surrogateescape"))


def feed_of(text: str) -> Feed:
    """Return the feed of a text, which may come from ``exchange`` and have any encoding."""

    async def feed(write: Write) -> None:
        await write(text.encode(errors="surrogateescape"))

    return feed


def checked(program: str, result: CommandResult) -> str:
    """Return the output of ``program``.

    Raises:
        DumpError: if it did not succeed.
    """
    if result.status != 0:
        raise failed_command(program, result)
    return result.output


def version_numbers(version: str) -> tuple[int, ...]:
    """Return the numbers of a version such as ``10.11.19``, to compare it."""
    return tuple(int(part) for part in re.findall(r"\d+", version))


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


async def together[First, Second](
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
