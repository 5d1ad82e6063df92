"""Dump and restore databases of MariaDB.

MariaDB can't share a snapshot between connections. So rows are counted in two snapshots, one from
just before that of the dump and one from just after it. If rows are inserted and deleted in between,
the number in the dump can be outside of both by as many.
"""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

from typing_extensions import override

from qlop.dumps import sql_session
from qlop.dumps.database_server import (
    IDLE_TIMEOUT_S,
    LONGEST_S,
    DatabaseServer,
    DumpedDatabase,
    Feed,
    Purpose,
    Store,
    check_end,
    compressed,
    feed_input,
    next_part,
    output_of,
    store_output,
    together,
)
from qlop.dumps.failure import DumpError
from qlop.dumps.sql_session import RowCounts, SqlSession, unhex
from qlop.ports import GuestShell

_SETTINGS: Final = (
    "SET NAMES utf8mb4",
    "SET sql_mode = ''",
    "SET max_statement_time = 0",
    "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
)
_SNAPSHOT: Final = "START TRANSACTION WITH CONSISTENT SNAPSHOT"
_DATABASES: Final = """
SELECT hex(SCHEMA_NAME) FROM information_schema.SCHEMATA WHERE SCHEMA_NAME NOT IN
('information_schema', 'mysql', 'performance_schema', 'sys') ORDER BY 1
"""
_TABLES: Final = """
SELECT hex(concat('`', replace(TABLE_NAME, '`', '``'), '`')), ENGINE = 'InnoDB'
FROM information_schema.TABLES
WHERE TABLE_SCHEMA = database() AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') ORDER BY 1
"""
_PROPERTIES: Final = """
SELECT concat(DEFAULT_CHARACTER_SET_NAME, ' ', DEFAULT_COLLATION_NAME)
FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = database()
"""
_CHANGES: Final = """
SELECT VARIABLE_NAME, VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS
WHERE VARIABLE_NAME IN ('HANDLER_WRITE', 'HANDLER_DELETE')
"""
_PACKET: Final = "--max-allowed-packet=1G"
"""The default refuses rows with large files in them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Changes:
    """How many rows the server has inserted and deleted, in all tables together."""

    inserted: int
    deleted: int

    def __sub__(self, other: "_Changes") -> "_Changes":
        return _Changes(
            inserted=self.inserted - other.inserted, deleted=self.deleted - other.deleted
        )

    def limits(self, before: RowCounts, after: RowCounts) -> dict[str, tuple[int, int]]:
        """Return the least and the greatest number of rows that each table had in between."""
        return {
            table: (
                max(0, min(count, after[table]) - self.deleted),
                max(count, after[table]) + self.inserted,
            )
            for table, count in before.items()
        }


@dataclass(frozen=True, slots=True)
class Mariadb(DatabaseServer):
    """MariaDB in a guest, by the programs and the account of the SSH user there."""

    shell: GuestShell
    idle_timeout_s: float = IDLE_TIMEOUT_S

    @override
    async def version(self) -> str:
        async with self._connected() as session:
            return (await session.value("SELECT version()")).partition("-")[0]

    @override
    async def databases(self) -> tuple[str, ...]:
        async with self._connected() as session:
            return tuple(unhex(row[0]) for row in await session.rows(_DATABASES))

    @override
    async def dump(self, database: str, store: Store) -> DumpedDatabase:
        command = (
            "mariadb-dump", "--single-transaction", "--quick", "--skip-lock-tables", "--routines",
            "--events", "--triggers", "--hex-blob", "--no-tablespaces", _PACKET,
            "--default-character-set=utf8mb4", "--", database,
        )  # fmt: skip
        async with self._connected(database) as before, self._connected(database) as after:
            properties = await before.value(_PROPERTIES)
            tables = await _tables(before)
            # A snapshot does not include tables of other storage engines.
            plain = [table for table, has_snapshots in tables.items() if not has_snapshots]
            exact = [table for table, has_snapshots in tables.items() if has_snapshots]
            at_first = await _changes(before)
            await before.rows(_SNAPSHOT)
            plain_before = await before.count(plain)
            async with self.shell.start(compressed(command), timeout_s=LONGEST_S) as process:
                # The first block is complete after 128 KiB or at the end of the dump. Its snapshot
                # exists by then.
                first = await next_part(process, self.idle_timeout_s)
                await after.rows(_SNAPSHOT)
                meanwhile = await _changes(after) - at_first
                counts, _ = await together(
                    _counts(before, after, exact),
                    store(output_of(process, self.idle_timeout_s, first)),
                )
                await check_end(process, command[0])
            plain_after = await after.count(plain)
            in_all = await _changes(after) - at_first
        rows = meanwhile.limits(*counts) | in_all.limits(plain_before, plain_after)
        return DumpedDatabase(rows=rows, properties=properties)

    async def properties(self, database: str) -> str:
        """Return what ``create`` needs for a database like this one."""
        async with self._connected(database) as session:
            return await session.value(_PROPERTIES)

    @override
    async def dump_accounts(self, store: Store) -> None:
        command = ("mariadb-dump", "--system=users", "--insert-ignore")
        await store_output(self.shell, command, store, self.idle_timeout_s)

    @override
    async def load_accounts(self, feed: Feed) -> None:
        await feed_input(self.shell, ("mariadb", "--batch", "--force"), feed)

    @override
    async def comment(self, database: str) -> str | None:
        async with self._connected() as session:
            found = await session.rows(
                "SELECT hex(SCHEMA_COMMENT) FROM information_schema.SCHEMATA"
                f" WHERE SCHEMA_NAME = {_text(database)}"
            )
        return unhex(found[0][0]) if found else None

    @override
    async def create(self, database: str, *, properties: str, comment: str) -> None:
        charset, collation = properties.split(" ")
        async with self._connected() as session:
            await session.rows(
                f"CREATE DATABASE {_name(database)} CHARACTER SET {charset} COLLATE {collation}"
                f" COMMENT {_text(comment)}"
            )

    @override
    async def drop(self, database: str) -> None:
        async with self._connected() as session:
            await session.rows(f"DROP DATABASE {_name(database)}")

    @override
    async def load(self, database: str, feed: Feed, purpose: Purpose) -> None:
        if purpose is Purpose.TEST:
            await self._check_events()
        command = ("mariadb", "--batch", _PACKET, f"--database={database}")
        await feed_input(self.shell, command, feed)

    async def _check_events(self) -> None:
        """Check that events of a dump will not run while it is tested."""
        async with self._connected() as session:
            if await session.value("SELECT @@event_scheduler") == "ON":
                raise DumpError(
                    "The event scheduler of the test guest is on, so it would run events of the"
                    " dump. Run `SET GLOBAL event_scheduler = OFF` there."
                )

    @override
    async def count(self, database: str) -> RowCounts:
        async with self._connected(database) as session:
            return await session.count(await _tables(session))

    @asynccontextmanager
    async def _connected(self, database: str = "") -> AsyncIterator[SqlSession]:
        command = (
            "mariadb", "--batch", "--raw", "--unbuffered", "--skip-column-names",
            "--default-character-set=utf8mb4", f"--database={database}",
        )  # fmt: skip
        async with sql_session.connected(
            self.shell, command, _SETTINGS, idle_timeout_s=self.idle_timeout_s, timeout_s=LONGEST_S
        ) as session:
            yield session


async def _counts(
    before: SqlSession, after: SqlSession, tables: Sequence[str]
) -> tuple[RowCounts, RowCounts]:
    """Return the number of rows in both snapshots."""
    return await together(before.count(tables), after.count(tables))


async def _changes(session: SqlSession) -> _Changes:
    """Return how many rows the server has changed since its start."""
    found = {name: int(value) for name, value in await session.rows(_CHANGES)}
    return _Changes(inserted=found["HANDLER_WRITE"], deleted=found["HANDLER_DELETE"])


async def _tables(session: SqlSession) -> dict[str, bool]:
    """Return the tables of a database, and whether snapshots include them."""
    return {unhex(table): engine == "1" for table, engine in await session.rows(_TABLES)}


def _name(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


def _text(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "''") + "'"
