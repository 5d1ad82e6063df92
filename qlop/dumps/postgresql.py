"""Dump and restore databases of PostgreSQL.

A snapshot is exported, so that rows are counted in exactly what is dumped.
"""

import json
from collections.abc import AsyncIterator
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
    feed_input,
    store_output,
    together,
)
from qlop.dumps.sql_session import RowCounts, SqlSession, unhex
from qlop.ports import GuestShell

_MAINTENANCE: Final = "postgres"
"""A database that exists on each server."""
_LOCK_WAIT: Final = "60s"
"""How long to wait for somebody who changes a table. A dump must not wait all night."""
_SETTINGS: Final = (
    "SET client_encoding = 'UTF8'",
    "SET standard_conforming_strings = on",
    "SET statement_timeout = 0",
    f"SET lock_timeout = '{_LOCK_WAIT}'",
    "SET row_security = off",  # An error is better than a count of some rows.
)
_DATABASES: Final = """
SELECT encode(convert_to(datname, 'UTF8'), 'hex') FROM pg_database
WHERE datallowconn AND NOT datistemplate ORDER BY datname
"""
_TABLES: Final = """
SELECT encode(convert_to(format('%I.%I', nspname, relname), 'UTF8'), 'hex')
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE relkind = 'r' AND nspname !~ '^pg_' AND nspname <> 'information_schema' AND NOT EXISTS (
    SELECT FROM pg_depend d
    WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e'
) ORDER BY 1
"""
"""Tables that an extension creates are created by it again."""
_ACCOUNTS_SCRIPT: Final = (
    f"set -o pipefail; pg_dumpall --no-password --globals-only --database={_MAINTENANCE}"
    ' | grep --invert-match --fixed-strings -e "ROLE $1;" -e "ROLE $1 WITH"'
)
"""All roles but the one that dumps. Where dumps are restored, it has more privileges, and would
lose them."""
_LARGE_OBJECTS: Final = "pg_catalog.pg_largeobject_metadata"
_PROVIDERS: Final = {"i": "icu", "b": "builtin"}


@dataclass(frozen=True, slots=True)
class Postgresql(DatabaseServer):
    """PostgreSQL in a guest, by the programs and the account of the SSH user there."""

    shell: GuestShell
    idle_timeout_s: float = IDLE_TIMEOUT_S

    @override
    async def version(self) -> str:
        async with self._connected(_MAINTENANCE) as session:
            number = int(await session.value("SHOW server_version_num"))
        return f"{number // 10_000}.{number % 10_000}"

    @override
    async def databases(self) -> tuple[str, ...]:
        async with self._connected(_MAINTENANCE) as session:
            found = [unhex(row[0]) for row in await session.rows(_DATABASES)]
            is_empty = not await session.rows(_TABLES)
        return tuple(one for one in found if one != _MAINTENANCE or not is_empty)

    @override
    async def dump(self, database: str, store: Store) -> DumpedDatabase:
        async with self._connected(database) as session:
            await session.rows("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
            snapshot = await session.value("SELECT pg_export_snapshot()")
            properties = await session.value(
                "SELECT to_json(d) FROM pg_database d WHERE datname = current_database()"
            )
            command = (
                "pg_dump", "--no-password", "--format=custom", "--compress=0", f"--snapshot={snapshot}",
                f"--lock-wait-timeout={_LOCK_WAIT}", f"--dbname={_connection(database)}",
            )  # fmt: skip
            dumping = store_output(self.shell, command, store, self.idle_timeout_s)
            rows, _ = await together(self._count(session), dumping)
        return DumpedDatabase(
            rows={table: (count, count) for table, count in rows.items()}, properties=properties
        )

    @override
    async def dump_accounts(self, store: Store) -> None:
        async with self._connected(_MAINTENANCE) as session:
            role = await session.value("SELECT quote_ident(current_user)")
        await store_output(
            self.shell,
            ("bash", "-c", _ACCOUNTS_SCRIPT, "pg_dumpall", role),
            store,
            self.idle_timeout_s,
        )

    @override
    async def load_accounts(self, feed: Feed) -> None:
        command = (
            "psql",
            "--no-psqlrc",
            "--no-password",
            "--quiet",
            f"--dbname={_connection(_MAINTENANCE)}",
        )
        await feed_input(self.shell, command, feed)

    @override
    async def comment(self, database: str) -> str | None:
        async with self._connected(_MAINTENANCE) as session:
            found = await session.rows(
                "SELECT encode(convert_to(coalesce(shobj_description(oid, 'pg_database'), ''),"
                f" 'UTF8'), 'hex') FROM pg_database WHERE datname = {_text(database)}"
            )
        return unhex(found[0][0]) if found else None

    @override
    async def create(self, database: str, *, properties: str, comment: str) -> None:
        options = " ".join(_options(properties))
        async with self._connected(_MAINTENANCE) as session:
            await session.rows(f"CREATE DATABASE {_name(database)} TEMPLATE template0 {options}")
            await session.rows(f"COMMENT ON DATABASE {_name(database)} IS {_text(comment)}")

    @override
    async def drop(self, database: str) -> None:
        async with self._connected(_MAINTENANCE) as session:
            await session.rows(f"DROP DATABASE {_name(database)} WITH (FORCE)")

    @override
    async def load(self, database: str, feed: Feed, purpose: Purpose) -> None:
        without = ("--no-owner", "--no-privileges", "--no-subscriptions")
        command = (
            "pg_restore", "--no-password", "--exit-on-error", f"--dbname={_connection(database)}",
            *(without if purpose is Purpose.TEST else ()),
        )  # fmt: skip
        await feed_input(self.shell, command, feed)

    @override
    async def count(self, database: str) -> RowCounts:
        async with self._connected(database) as session:
            return await self._count(session)

    async def _count(self, session: SqlSession) -> RowCounts:
        tables = [unhex(row[0]) for row in await session.rows(_TABLES)]
        return await session.count([*tables, _LARGE_OBJECTS], "ONLY {}")

    @asynccontextmanager
    async def _connected(self, database: str) -> AsyncIterator[SqlSession]:
        command = (
            "psql", "--no-psqlrc", "--no-password", "--no-align", "--tuples-only", "--quiet",
            "--field-separator=\t", "--set=ON_ERROR_STOP=1", f"--dbname={_connection(database)}",
        )  # fmt: skip
        async with sql_session.connected(
            self.shell, command, _SETTINGS, idle_timeout_s=self.idle_timeout_s, timeout_s=LONGEST_S
        ) as session:
            yield session


def _options(properties: str) -> list[str]:
    """Return the options that create a database like the one with these ``properties``.

    They are a row of ``pg_database``, whose columns differ between versions.
    """
    row = json.loads(properties)
    options = [f"ENCODING {row['encoding']}"]
    options += [f"LC_COLLATE {_text(row['datcollate'])} LC_CTYPE {_text(row['datctype'])}"]
    provider = _PROVIDERS.get(row.get("datlocprovider", "c"))
    if provider is not None:
        locale = row.get("datlocale") or row.get("daticulocale")
        options.append(f"LOCALE_PROVIDER {provider} {provider}_LOCALE {_text(locale)}")
    return options


def _connection(database: str) -> str:
    """Return a connection string: a bare name with ``=`` in it would be read as one."""
    escaped = database.replace("\\", "\\\\").replace("'", "\\'")
    return f"dbname='{escaped}'"


def _name(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _text(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
