"""Copy the databases of a server by dump, and compare their rows. No dump is written to a disk."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from functools import partial

from typing_extensions import override

from qlop.controller.moving_in import rsync
from qlop.controller.moving_in.failure import CopyError
from qlop.controller.moving_in.machine import Machine
from qlop.controller.moving_in.server_record import Database
from qlop.dumps import restore
from qlop.dumps.database_server import (
    IDLE_TIMEOUT_S,
    DatabaseServer,
    Feed,
    Purpose,
    Store,
    feed_input,
    store_output,
)
from qlop.dumps.encrypted_stream import Write
from qlop.dumps.failure import DumpError
from qlop.dumps.mariadb import Mariadb
from qlop.dumps.postgresql import Postgresql
from qlop.model.desired.database_dump import DatabaseEngine
from qlop.model.units import counted
from qlop.ports import CommandResult, GuestProcess, GuestShell

START_ATTEMPTS = 240
START_PAUSE_S = 0.5
"""Some units are active before their server accepts connections."""

_AS_POSTGRES = ("sh", "-c", 'cd / && exec runuser -u postgres -- "$@"', "sh")
_LOCALE = (
    "SELECT json_build_array(pg_encoding_to_char(encoding), datcollate) FROM pg_database"
    " WHERE datname = 'template1'"
)


def server_of(machine: Machine, engine: DatabaseEngine) -> DatabaseServer:
    """Return the database server of a machine, with the privileges of its administrator."""
    if engine is DatabaseEngine.POSTGRESQL:
        return Postgresql(_PostgresShell(machine.shell))
    return Mariadb(machine.shell)


async def start_empty(database: Database, source: Machine, guest: Machine) -> None:
    """Start the copied server in the guest, with a new data folder."""
    await guest.do("hold", database.unit)
    where = (database.engine.value, database.program, database.folder)
    if database.engine is DatabaseEngine.POSTGRESQL:
        locale = json.loads("".join(await source.do("as_postgres", "psql", "-XAtc", _LOCALE)))
        await guest.do("new_database_folder", *where, *locale)
        kept = [f"--include=*.{suffix}" for suffix in ("conf", "crt", "key")]
        settings = [*kept, f"--exclude={database.folder}/*", database.folder]
        await rsync.run(source, guest, settings, lambda _: None)
    else:
        await guest.do("new_database_folder", *where)
    await guest.do("release", database.unit)
    for _ in range(START_ATTEMPTS):
        try:
            await server_of(guest, database.engine).version()
        except DumpError:
            await asyncio.sleep(START_PAUSE_S)
        else:
            return


async def copy(
    engine: DatabaseEngine, source: Machine, guest: Machine, say: Callable[[str], None]
) -> None:
    """Copy all databases and accounts. Databases of the same name are from an earlier attempt.

    Raises:
        CopyError: if rows are missing.
        DumpError: if a program of the server fails.
    """
    old, new = server_of(source, engine), server_of(guest, engine)
    if isinstance(old, Postgresql):
        # Unlike ``dump_accounts``, this includes the password of the administrator.
        dumping = ("pg_dumpall", "--no-password", "--globals-only")
        await store_output(old.shell, dumping, _into(new.load_accounts), IDLE_TIMEOUT_S)
    for name in await old.databases():
        dumped = await old.dump(name, _into(await _loader(old, new, name)))
        found = await new.count(name)
        if problem := restore.difference(dumped.rows, found):
            raise CopyError(f"Database {name} is incomplete in {guest.name}: {problem}")
        say(f"Database {name}: {counted(sum(found.values()), 'row')}, as on the source.")
    if isinstance(old, Mariadb):  # A privilege on a table requires the table.
        await old.dump_accounts(_into(new.load_accounts))


async def _loader(
    old: DatabaseServer, new: DatabaseServer, name: str
) -> Callable[[Feed], Awaitable[None]]:
    """Return the function that restores the database ``name``."""
    if isinstance(new, Postgresql):
        # ``--create`` also restores the owner, privileges and settings of the database itself.
        options = ("--create", "--clean", "--if-exists", "--exit-on-error", "--dbname=template1")
        return partial(feed_input, new.shell, ("pg_restore", "--no-password", *options))
    assert isinstance(old, Mariadb), "both servers have the same engine"
    if await new.comment(name) is not None:
        await new.drop(name)
    await new.create(name, properties=await old.properties(name), comment="")
    return partial(new.load, name, purpose=Purpose.USE)


def _into(load: Callable[[Feed], Awaitable[None]]) -> Store:
    async def store(parts: AsyncIterator[bytes]) -> None:
        async def feed(write: Write) -> None:
            async for part in parts:
                await write(part)

        await load(feed)

    return store


@dataclass(frozen=True, slots=True)
class _PostgresShell(GuestShell):
    """Runs commands as the user ``postgres``."""

    root: GuestShell

    @override
    async def run(self, command: Sequence[str], *, timeout_s: float) -> CommandResult:
        return await self.root.run([*_AS_POSTGRES, *command], timeout_s=timeout_s)

    @override
    def start(
        self, command: Sequence[str], *, timeout_s: float
    ) -> AbstractAsyncContextManager[GuestProcess]:
        return self.root.start([*_AS_POSTGRES, *command], timeout_s=timeout_s)
