"""Dump a database of PostgreSQL, and find out what the dump contains.

A snapshot is exported, so that the checksums are those of exactly what is dumped. A table
that is rewritten after the snapshot looks empty in it. So all tables are locked before the snapshot,
and stay locked until pg_dump has ended.
"""

import asyncio
from collections.abc import AsyncIterator, Collection, Sequence
from typing import Final

from qlop.features.dumps.run.database_server import (
    DumpedDatabase,
    Store,
    Survey,
    is_scratch,
    store_output,
    together,
)
from qlop.features.dumps.run.failure import ChangedError, DumpError
from qlop.features.dumps.run.postgresql import postgresql_tables
from qlop.features.dumps.run.postgresql.postgresql_tables import NAME, OF_USERS
from qlop.features.dumps.run.sql_session import Connect, Contents, SqlSession, unhex
from qlop.features.dumps.run.swap import is_side_name
from qlop.ports import GuestShell

MAINTENANCE: Final = "postgres"
"""A database that exists on each server."""
LOCK_WAIT: Final = "60s"
"""How long to wait for somebody who changes a table. A dump must not wait all night."""
_DUMP_LOCK_WAIT: Final = "2s"
"""qlop has the same locks as pg_dump. So pg_dump can only wait behind somebody who waits for qlop."""
_ATTEMPTS: Final = 5
_HEADER_BYTES: Final = 1024
"""pg_dump writes less than this before it has its locks."""
_LOCKABLE: Final = f"""
SELECT {NAME}, encode(convert_to(nspname, 'UTF8'), 'hex'), encode(convert_to(relname, 'UTF8'), 'hex')
FROM {OF_USERS} AND relkind IN ('r', 'p') ORDER BY relkind, c.oid
"""
_REPLACED: Final = f"""
SELECT {NAME} FROM {OF_USERS} AND relkind = 'r' AND (c.oid, relfilenode) IS DISTINCT FROM
(to_regclass(format('%I.%I', nspname, relname))::oid, pg_relation_filenode(c.oid))
"""
"""The catalog is read in the snapshot, but these functions return the present state."""
_UNREADABLE: Final = f"""
SELECT {NAME}, row_security_active(c.oid), quote_ident(current_user)
FROM {OF_USERS} AND relkind IN ('r', 'p', 'S') AND (row_security_active(c.oid)
OR NOT has_table_privilege(c.oid, 'SELECT') OR NOT has_schema_privilege(n.oid, 'USAGE')) LIMIT 1
"""
_HIDDEN: Final = """
SELECT encode(convert_to(what, 'UTF8'), 'hex'), quote_ident(current_user) FROM (
    SELECT 'subscription ' || subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
    WHERE datname = current_database()
    UNION SELECT 'options of a user mapping for server ' || srvname FROM pg_user_mappings
    WHERE umoptions IS NULL {}
) o (what) WHERE current_setting('is_superuser') = 'off' ORDER BY 1
"""
"""pg_dump leaves these out, and succeeds."""
_WITH_OPTIONS: Final = "AND umid IN (SELECT oid FROM pg_user_mapping WHERE umoptions IS NOT NULL)"
_DATABASES: Final = """
SELECT encode(convert_to(datname, 'UTF8'), 'hex') FROM pg_database
WHERE datallowconn AND NOT datistemplate ORDER BY datname
"""
_ACCOUNTS_SCRIPT: Final = (
    f"set -o pipefail; pg_dumpall --no-password --globals-only --database={MAINTENANCE}"
    ' | grep --invert-match --fixed-strings -e "ROLE $1 WITH"'
)
"""All roles, but the one that dumps without its login and attributes. Where dumps are restored, it
has more privileges, and would lose them."""


async def survey(session: SqlSession, version: str) -> Survey:
    """Return the databases of the server's users. ``session`` is connected to ``MAINTENANCE``."""
    found = [unhex(row[0]) for row in await session.rows(_DATABASES)]
    is_empty = not await postgresql_tables.tables(session)
    role = await session.value("SELECT quote_ident(current_user)")
    databases = tuple(one for one in found if one != MAINTENANCE or not is_empty)
    return Survey(version=version, databases=databases, own_account=role)


async def check_privileges(connect: Connect, databases: Sequence[str]) -> None:
    """Check that the account can read all rows of ``databases``; without names, of all."""
    if not databases:
        async with connect(MAINTENANCE) as session:
            found = [unhex(row[0]) for row in await session.rows(_DATABASES)]
        databases = [one for one in found if not is_side_name(one)]
    for database in databases:
        async with connect(database) as session:
            for table, has_policy, role in await session.rows(_UNREADABLE):
                raise DumpError(
                    f"Role {role} can't read all of table {unhex(table)} in database {database}. "
                    + (
                        f"It has a row-level security policy. Run: ALTER ROLE {role} BYPASSRLS;"
                        if has_policy == "t"
                        else f"Run: GRANT pg_read_all_data TO {role};"
                    )
                )


async def dump(
    shell: GuestShell,
    connect: Connect,
    database: str,
    store: Store,
    *,
    scratch: Sequence[str],
    idle_timeout_s: float,
) -> DumpedDatabase:
    """Store the compressed dump, and return what it should contain."""
    cause = ""
    for _ in range(_ATTEMPTS):
        try:
            async with connect(database) as session:
                return await _attempt(shell, session, database, store, scratch, idle_timeout_s)
        except ChangedError as error:
            cause = str(error)
    raise DumpError(
        f"Tables of database {database} were locked or replaced in {_ATTEMPTS} attempts to dump it."
        f" Dump at another time, or name such tables in `scratchTables`. {cause}"
    )


async def _attempt(  # noqa: PLR0917
    shell: GuestShell,
    session: SqlSession,
    database: str,
    store: Store,
    scratch: Sequence[str],
    idle_timeout_s: float,
) -> DumpedDatabase:
    # Each query takes the snapshot, also the one that ends an answer. So these are sent together.
    await _lock(session, scratch, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    snapshot = await session.value("SELECT pg_export_snapshot()")
    unchecked = await _lock(session, scratch)  # Tables can be newer than the first list.
    await _check_same_tables(session, unchecked)
    tables = await postgresql_tables.tables(session)
    objects = await postgresql_tables.objects(session)
    properties = await session.value(
        "SELECT to_json(d) FROM pg_database d WHERE datname = current_database()"
    )
    command = (
        "pg_dump", "--no-password", "--format=custom", "--compress=0", f"--snapshot={snapshot}",
        f"--lock-wait-timeout={_DUMP_LOCK_WAIT}", f"--dbname={connection(database)}",
        *(["--load-via-partition-root"] if await postgresql_tables.hash_partitions(session) else []),
    )  # fmt: skip
    has_locks = asyncio.Event()

    async def watched(parts: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
        size = 0
        async for part in parts:
            size += len(part)
            if size > _HEADER_BYTES:
                has_locks.set()
            yield part

    async def dumping() -> None:
        try:
            await store_output(shell, command, lambda parts: store(watched(parts)), idle_timeout_s)
        except DumpError as error:
            raise (ChangedError(error) if "LOCK TABLE" in str(error) else error) from None
        has_locks.set()

    async def measuring() -> Contents:
        await has_locks.wait()  # A running query would keep the locks of a failed attempt.
        wanted = {name: columns for name, columns in tables.items() if name not in unchecked}
        return await postgresql_tables.measure(session, wanted, like={})

    found, _ = await together(measuring(), dumping())
    await _check_same_tables(session, unchecked)  # No lock keeps a schema from being renamed.
    is_exact = (
        await session.value("SELECT has_table_privilege('pg_user_mapping', 'SELECT')") == "t"
    )
    condition = _WITH_OPTIONS if is_exact else ""
    hidden = await session.rows(_HIDDEN.format(condition))
    return DumpedDatabase(
        flaws=tuple(
            f"The dump of database {database} lacks the {unhex(what)}. Run: ALTER ROLE {role} SUPERUSER;"
            for what, role in hidden
        ),
        rows={table: (one.rows, one.rows) for table, one in found.items()},
        checksums={table: one.checksum for table, one in found.items()},
        properties=properties,
        objects=objects,
        unchecked=unchecked,
    )


async def _lock(session: SqlSession, scratch: Sequence[str], *first: str) -> frozenset[str]:
    """Run ``first``, and take the locks that pg_dump takes. Return the scratch tables, which get none."""
    found = [[*map(unhex, row)] for row in await session.rows(_LOCKABLE)]
    free = frozenset(name for name, schema, table in found if is_scratch(scratch, schema, table))
    locks = (f"LOCK ONLY {name} IN ACCESS SHARE MODE" for name, _, _ in found if name not in free)
    try:
        await session.rows(*first, *locks)
    except DumpError as error:
        raise ChangedError(error) from None
    return free


async def _check_same_tables(session: SqlSession, unchecked: Collection[str]) -> None:
    """Check that each name still means the table and the rows that the snapshot has."""
    for name in {unhex(row[0]) for row in await session.rows(_REPLACED)}.difference(unchecked):
        raise ChangedError(f"Table {name} was replaced.")


def accounts_command(found: Survey) -> Sequence[str]:
    """Return the command that prints the roles of a server."""
    return ("bash", "-c", _ACCOUNTS_SCRIPT, "pg_dumpall", found.own_account)


def connection(database: str) -> str:
    """Return a connection string: a bare name with ``=`` in it would be read as one."""
    escaped = database.replace("\\", "\\\\").replace("'", "\\'")
    return f"dbname='{escaped}'"
