"""Dump a database of PostgreSQL, and find out what the dump contains.

A snapshot is exported, so that the checksums are those of exactly what is dumped.
"""

from collections.abc import Sequence
from typing import Final

from qlop.features.dumps.run import postgresql_tables
from qlop.features.dumps.run.database_server import Store, store_output, together
from qlop.features.dumps.run.dumped import DumpedDatabase, Survey
from qlop.features.dumps.run.sql_session import Connect, SqlSession, unhex
from qlop.ports import GuestShell

MAINTENANCE: Final = "postgres"
"""A database that exists on each server."""
LOCK_WAIT: Final = "60s"
"""How long to wait for somebody who changes a table. A dump must not wait all night."""
_DATABASES: Final = """
SELECT encode(convert_to(datname, 'UTF8'), 'hex') FROM pg_database
WHERE datallowconn AND NOT datistemplate ORDER BY datname
"""
_ACCOUNTS_SCRIPT: Final = (
    f"set -o pipefail; pg_dumpall --no-password --globals-only --database={MAINTENANCE}"
    ' | grep --invert-match --fixed-strings -e "ROLE $1;" -e "ROLE $1 WITH"'
)
"""All roles but the one that dumps. Where dumps are restored, it has more privileges, and would
lose them."""


async def survey(session: SqlSession, version: str) -> Survey:
    """Return the databases of the server's users. ``session`` is connected to ``MAINTENANCE``."""
    found = [unhex(row[0]) for row in await session.rows(_DATABASES)]
    is_empty = not await postgresql_tables.tables(session)
    role = await session.value("SELECT quote_ident(current_user)")
    databases = tuple(one for one in found if one != MAINTENANCE or not is_empty)
    return Survey(version=version, databases=databases, own_account=role)


async def check_privileges(connect: Connect, databases: Sequence[str]) -> None:
    """Check that the account can connect to ``databases``."""
    for database in databases:
        async with connect(database) as session:
            await session.rows()


async def dump(
    shell: GuestShell,
    connect: Connect,
    database: str,
    store: Store,
    *,
    scratch: Sequence[str],  # noqa: ARG001
    idle_timeout_s: float,
) -> DumpedDatabase:
    """Store the compressed dump, and return what it should contain."""
    async with connect(database) as session:
        await session.rows("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        snapshot = await session.value("SELECT pg_export_snapshot()")
        properties = await session.value(
            "SELECT to_json(d) FROM pg_database d WHERE datname = current_database()"
        )
        command = (
            "pg_dump", "--no-password", "--format=custom", "--compress=0", f"--snapshot={snapshot}",
            f"--lock-wait-timeout={LOCK_WAIT}", f"--dbname={connection(database)}",
        )  # fmt: skip
        tables = await postgresql_tables.lock(session)
        found, _ = await together(
            postgresql_tables.measure_and_unlock(session, tables),
            store_output(shell, command, store, idle_timeout_s),
        )
    return DumpedDatabase(
        rows={table: (one.rows, one.rows) for table, one in found.items()},
        checksums={table: one.checksum for table, one in found.items()},
        properties=properties,
    )


def accounts_command(found: Survey) -> Sequence[str]:
    """Return the command that prints the roles of a server."""
    return ("bash", "-c", _ACCOUNTS_SCRIPT, "pg_dumpall", found.own_account)


def connection(database: str) -> str:
    """Return a connection string: a bare name with ``=`` in it would be read as one."""
    escaped = database.replace("\\", "\\\\").replace("'", "\\'")
    return f"dbname='{escaped}'"
