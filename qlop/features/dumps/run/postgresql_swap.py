"""Put loaded databases of PostgreSQL in their places, in one transaction.

The transaction begins before the load, and renames the old databases. Its locks keep all clients
out. If it does not end with COMMIT, the server has the old databases under their old names.
"""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

from qlop.features.dumps.run.database_server import DatabaseServer, Replacement, Swap
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.postgresql_scripts import literal, quoted
from qlop.features.dumps.run.sql_session import SqlSession
from qlop.features.dumps.run.swap import SILENCE_S, Gate
from qlop.ports import ErrorKind, PortError


@asynccontextmanager
async def replacing(
    server: DatabaseServer, holder: SqlSession, keeper: SqlSession, swaps: Sequence[Swap]
) -> AsyncIterator[Replacement]:
    """Keep clients out of the old databases. The sessions are connected to none of them."""
    old = [one for one in swaps if one.kept]
    names = ", ".join(literal(one.name) for one in old) or "NULL"
    ids = f"(SELECT oid FROM pg_database WHERE datname IN ({names}))"
    evict = f"""
    SELECT encode(convert_to(coalesce(usename || '@' || coalesce(host(client_addr), 'localhost'), ''),
    'UTF8'), 'hex'), pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid IN {ids}
    UNION ALL SELECT '', pg_terminate_backend(pid) FROM pg_locks WHERE NOT granted
    AND classid = 'pg_database'::regclass AND objid IN {ids} AND mode = 'RowExclusiveLock'
    """
    gate = Gate(holder, keeper, [evict])

    async def commit(begin: Callable[[], None]) -> str:
        await gate.stop()
        await holder.rows(*(_rename(one.load.name, one.name) for one in swaps))
        begin()
        try:
            await holder.rows("COMMIT")
        except DumpError as error:
            raise PortError(ErrorKind.AMBIGUOUS, str(error)) from None
        return ""

    locks = [
        "SET client_min_messages = error",
        f"SET idle_in_transaction_session_timeout = '{SILENCE_S}s'",
        "BEGIN ISOLATION LEVEL READ COMMITTED",
        *(_rename(one.name, one.kept) for one in old),
    ]
    async with gate.closed(locks):
        yield Replacement(server=server, gate=gate, commit=commit)


def _rename(old: str, new: str) -> str:
    return f"ALTER DATABASE {quoted(old)} RENAME TO {quoted(new)}"
