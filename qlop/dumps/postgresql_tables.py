"""Count the rows of tables of PostgreSQL, and compute their checksums."""

from collections.abc import Mapping
from typing import Final

from qlop.dumps.sql_session import Content, Contents, SqlSession, unhex

SETTINGS: Final = (
    "SET search_path = ''",
    "SET TimeZone = 'UTC'",
    "SET DateStyle = 'ISO, YMD'",
    "SET IntervalStyle = postgres",
    "SET extra_float_digits = 3",
    "SET bytea_output = hex",
    "SET lc_monetary = 'C'",
    "SET jit = off",
    "SET max_parallel_workers_per_gather = 0",
)
"""With these, all servers write a value as the same text, and a checksum takes only one core."""

_TABLES: Final = """
SELECT encode(convert_to(format('%I.%I', nspname, relname), 'UTF8'), 'hex'), encode(convert_to((
    SELECT coalesce(string_agg(quote_ident(attname) || CASE
        WHEN atttypid = ANY ('{bool,int2,int4,int8,float4,float8,numeric,bytea,uuid,date,time,
            timestamp,timestamptz}'::regtype[]) THEN ''
        ELSE '::text COLLATE "C"' END, ', ' ORDER BY attname), '0')
    FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
), 'UTF8'), 'hex')
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE relkind = 'r' AND nspname !~ '^pg_' AND nspname <> 'information_schema' AND NOT EXISTS (
    SELECT FROM pg_depend d
    WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e'
) ORDER BY 1
"""
"""Tables that an extension creates are created by it again.

A hash of the text of a row takes four times as long as a hash of its values. So only those types
become text that have no hash, or one that differs between servers.
"""
_LARGE_OBJECTS: Final = {"pg_catalog.pg_largeobject_metadata": "oid, lo_get(oid, 0, 100000000)"}
_FIRST_WITH_ROW_HASH: Final = 140_000

Tables = Mapping[str, str]
"""The columns of each table, as a list for SQL."""


async def tables(session: SqlSession) -> Tables:
    """Return the tables of a database that a dump contains."""
    return {unhex(name): unhex(columns) for name, columns in await session.rows(_TABLES)}


async def lock(session: SqlSession) -> Tables:
    """Take the locks that pg_dump takes, and return the tables.

    Without them, a ``TRUNCATE`` that waits for pg_dump would be ahead of the checksum.
    """
    found = await tables(session)
    locks = [f"LOCK TABLE ONLY {one} IN ACCESS SHARE MODE" for one in found]
    await session.rows("SAVEPOINT unlocked", *locks)
    return found


async def measure_and_unlock(session: SqlSession, locked: Tables) -> Contents:
    """Return the contents of the tables, and release their locks. The snapshot stays."""
    found = await measure(session, locked)
    await session.rows("ROLLBACK TO unlocked")
    return found


async def measure(session: SqlSession, wanted: Tables) -> Contents:
    """Return the contents of the tables, and of the large objects."""
    is_new = int(await session.value("SHOW server_version_num")) >= _FIRST_WITH_ROW_HASH
    hashed = "hash_record_extended(ROW({}), 0)" if is_new else "hashtextextended(ROW({})::text, 0)"
    found = {}
    for table, columns in {**wanted, **_LARGE_OBJECTS}.items():
        ((rows, checksum),) = await session.rows(
            f"SELECT count(*), sum({hashed.format(columns)}) FROM ONLY {table}"
        )
        found[table] = Content(rows=int(rows), checksum=checksum)
    return found
