"""Put loaded databases of PostgreSQL in their places, in one transaction.

The transaction begins before the load, and renames the old databases. Its locks keep all clients
out. If it does not end with COMMIT, the server has the old databases under their old names.

A load that needs the name of its database has that name before this transaction, and gives it back.
"""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Final

from qlop.features.dumps.run.database_server import DatabaseServer, Replacement, Swap
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.postgresql.postgresql_scripts import literal, quoted
from qlop.features.dumps.run.sql_session import SqlSession, unhex
from qlop.features.dumps.run.swap import SILENCE_S, Gate
from qlop.ports import ErrorKind, PortError

CLOSING: Final = "local_preload_libraries"
"""If this setting names no library, each login fails with its text, also that of a superuser."""


@asynccontextmanager
async def replacing(
    server: DatabaseServer, holder: SqlSession, keeper: SqlSession, swaps: Sequence[Swap]
) -> AsyncIterator[Replacement]:
    """Keep clients out of the old databases. The sessions are connected to none of them."""
    old = [one for one in swaps if one.kept]
    notes: list[str] = []
    for one in old:
        for name in await subscriptions(keeper, one.name, "subenabled"):
            raise DumpError(
                f"Subscription {name} would go on writing to the old database. Run this in"
                f" database {one.name}, and restore again: ALTER SUBSCRIPTION {name} DISABLE;"
            )
        slots = f"SELECT slot_name FROM pg_replication_slots WHERE database = {literal(one.name)}"
        for (name,) in await keeper.rows(slots):
            raise DumpError(
                f"Replication slot {name} would stay with the old database. Stop its subscriber,"
                " which needs a new subscription after the restore. Then run this, and restore"
                f" again: SELECT pg_drop_replication_slot('{name}');"
            )
    gate = Gate(holder, keeper, [_evicting([one.name for one in old])])

    async def commit(begin: Callable[[], None]) -> str:
        await gate.stop()
        for one in swaps:
            notes.extend(
                f"Subscription {name} of database {one.name} is disabled, and lacks the changes"
                " since the dump. Create it again."
                for name in await subscriptions(keeper, one.load.name)
            )
        loaded = Gate(holder, keeper, [_evicting([one.load.name for one in swaps])])
        async with loaded.closed([_rename(one.load.name, one.name) for one in swaps]):
            await loaded.stop()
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
        yield Replacement(server=server, gate=gate, commit=commit, notes=notes)


async def subscriptions(session: SqlSession, database: str, condition: str = "true") -> list[str]:
    """Return the subscriptions of a database, quoted."""
    found = await session.rows(
        "SELECT encode(convert_to(quote_ident(subname), 'UTF8'), 'hex') FROM pg_subscription JOIN"
        f" pg_database d ON d.oid = subdbid WHERE datname = {literal(database)} AND {condition}"
    )
    return [unhex(name) for (name,) in found]


def closing(swap: Swap) -> str:
    """Return the statement that keeps all clients out of the loaded database, under any name."""
    text = "qlop restores this database"
    if swap.kept:
        text += f". The old one is {swap.kept}"
    return f"ALTER DATABASE {swap.load.name} SET {CLOSING} = {literal(text)}"


def giving_back(swap: Swap, oid: str) -> str:
    """Return a statement that undoes ``closing`` and the swap of database ``oid``. It can be repeated."""
    old = f"{_rename(swap.kept, swap.name)};" if swap.kept else ""
    return "DO " + literal(f"""BEGIN
    PERFORM pg_advisory_xact_lock({oid});
    IF EXISTS (SELECT FROM pg_database WHERE oid = {oid} AND datname = {literal(swap.name)}) THEN
        PERFORM pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datid = {oid} OR datname = {literal(swap.kept)};
        {_rename(swap.name, swap.load.name)}; {old}
        ALTER DATABASE {swap.load.name} RESET {CLOSING};
        PERFORM FROM pg_database WHERE oid = {oid} AND datname = '{swap.load.name}';
        IF NOT FOUND THEN RAISE 'Another restore has replaced the database.'; END IF;
    END IF; END""")


def _evicting(databases: Sequence[str]) -> str:
    names = ", ".join(map(literal, databases)) or "NULL"
    ids = f"(SELECT oid FROM pg_database WHERE datname IN ({names}))"
    return f"""
    SELECT encode(convert_to(coalesce(usename || '@' || coalesce(host(client_addr), 'localhost'), ''),
    'UTF8'), 'hex'), pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid IN {ids}
    UNION ALL SELECT '', pg_terminate_backend(pid) FROM pg_locks WHERE NOT granted
    AND classid = 'pg_database'::regclass AND objid IN {ids} AND mode = 'RowExclusiveLock'
    """


def _rename(old: str, new: str) -> str:
    return f"ALTER DATABASE {quoted(old)} RENAME TO {quoted(new)}"
