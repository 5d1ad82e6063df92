"""Count the rows of tables of PostgreSQL, and compute their checksums."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Final

from qlop.features.dumps.run.sql_session import Content, Contents, SqlSession, unhex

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

OF_USERS: Final = """
pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE nspname !~ '^pg_' AND nspname <> 'information_schema' AND NOT EXISTS (
    SELECT FROM pg_depend d
    WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e'
)"""
"""The relations in a dump. Those that an extension creates are created by it again."""
NAME: Final = "encode(convert_to(format('%I.%I', nspname, relname), 'UTF8'), 'hex')"
_TABLES: Final = f"""
SELECT {NAME}, encode(convert_to((
    SELECT coalesce(json_agg(
        ARRAY[quote_ident(attname), format_type(atttypid, NULL)] ORDER BY attname
    )::text, '[]')
    FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
), 'UTF8'), 'hex')
FROM {OF_USERS} AND relkind = 'r' ORDER BY 1
"""
_HASHED: Final = f"""
SELECT {NAME}, encode(convert_to(pg_partition_root(c.oid)::text, 'UTF8'), 'hex')
FROM {OF_USERS} AND relkind = 'r' AND relispartition AND EXISTS (
    SELECT FROM pg_partition_ancestors(c.oid) JOIN pg_partitioned_table ON partrelid = relid
    WHERE partstrat = 'h'
)"""
_OBJECTS: Final = """
SELECT kind, encode(convert_to(format('%I.%I', nspname, name) || detail, 'UTF8'), 'hex') FROM (
    SELECT 'view', tableoid, oid, relnamespace, relname, '' FROM pg_class WHERE relkind IN ('v', 'm')
    UNION ALL SELECT 'routine', tableoid, oid, pronamespace, proname,
    '(' || oidvectortypes(proargtypes) || ')' FROM pg_proc
    UNION ALL SELECT 'trigger', c.tableoid, c.oid, relnamespace, relname, '.' || quote_ident(tgname)
    FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid WHERE NOT tgisinternal AND tgparentid = 0
    UNION ALL SELECT 'event trigger', e.tableoid, e.oid, pronamespace, evtname, ''
    FROM pg_event_trigger e JOIN pg_proc p ON p.oid = evtfoid
) o (kind, catalog, id, schema, name, detail) JOIN pg_namespace n ON n.oid = schema
WHERE nspname !~ '^pg_' AND nspname <> 'information_schema' AND NOT EXISTS (
    SELECT FROM pg_depend WHERE classid = catalog AND objid = id AND deptype IN ('e', 'i')
)
"""
"""Without those that an extension or a type creates by itself."""
_ANY_HASH: Final = "hash_array_extended(ARRAY[{}], {})"
_HASHES: Final = {
    "boolean": "hashint4extended({}::int4, {})",
    "smallint": "hashint2extended({}, {})",
    "integer": "hashint4extended({}, {})",
    "bigint": "hashint8extended({}, {})",
    "real": "hashfloat4extended({}, {})",
    "double precision": "hashfloat8extended({}, {})",
    "uuid": "uuid_hash_extended({}, {})",
    "time without time zone": "time_hash_extended({}, {})",
    "timestamp without time zone": "timestamp_hash_extended({}, {})",
    "timestamp with time zone": "timestamp_hash_extended({} AT TIME ZONE interval '0', {})",
    "date": _ANY_HASH,
    "bytea": _ANY_HASH,
    "any": _ANY_HASH,
}
"""The hash of a value with a seed, by its type. It is much faster than a hash of its text.

Other types become text: they have no hash, or one that differs between servers. That of ``numeric``
ignores the sign.
"""
_TEXT: Final = '{}::text COLLATE "C"'
_LARGE_OBJECTS: Final = {
    "pg_catalog.pg_largeobject_metadata": [("oid", "any"), ("lo_get(oid, 0, 100000000)", "any")]
}
_FIRST_WITH_ROW_HASH: Final = 140_000
_BY_COLUMN: Final = "2:"
"""The beginning of a checksum of ``_by_column``. A stored one without it is of ``_by_row``."""

Columns = Sequence[tuple[str, str]]
"""The SQL and the type of each column."""
Tables = Mapping[str, Columns]


async def tables(session: SqlSession) -> Tables:
    """Return the tables of a database that a dump contains."""
    found = await session.rows(_TABLES)
    return {unhex(name): json.loads(unhex(columns)) for name, columns in found}


async def hash_partitions(session: SqlSession) -> Mapping[str, str]:
    """Return the table of each partition by hash. The hash of an enum differs between databases."""
    return {unhex(name): unhex(root) for name, root in await session.rows(_HASHED)}


async def objects(session: SqlSession) -> frozenset[str]:
    """Return the kind and name of each view, routine and trigger of a database."""
    return frozenset(f"{kind} {unhex(name)}" for kind, name in await session.rows(_OBJECTS))


async def measure(
    session: SqlSession, wanted: Tables, *, like: Mapping[str, str], large_objects: bool = True
) -> Contents:
    """Return the contents of the tables, and of the large objects.

    Each checksum is of the same kind as the one in ``like``.
    """
    is_new = int(await session.value("SHOW server_version_num")) >= _FIRST_WITH_ROW_HASH
    found, roots = {}, await hash_partitions(session)
    for table, columns in {**wanted, **(_LARGE_OBJECTS if large_objects else {})}.items():
        if is_new and like.get(table, _BY_COLUMN).startswith(_BY_COLUMN):
            kind, hashed = _BY_COLUMN, _by_column(columns)
        else:
            kind, hashed = "", _by_row(columns, as_text=not is_new)
        ((rows, total),) = await session.rows(f"SELECT count(*), sum({hashed}) FROM ONLY {table}")
        found[table] = Content(rows=int(rows), checksum=kind + total, part_of=roots.get(table, ""))
    return found


def _by_column(columns: Columns) -> str:
    """Return SQL for the hash of a row, from a hash of each value with the seed of its column.

    The result is hashed again. Otherwise two rows could exchange a value and keep their sum.
    """
    hashes = []
    for place, (column, kind) in enumerate(columns):
        digest = hashlib.sha256(str(place).encode()).digest()
        seed, null = int.from_bytes(digest[:7]), int.from_bytes(digest[-7:])
        hashed = _HASHES.get(kind, f"hashtextextended({_TEXT}, {{}})").format(column, seed)
        hashes.append(f"coalesce({hashed}, {null})")
    return f"hashint4extended(0, {' # '.join(hashes) or 0})"


def _by_row(columns: Columns, *, as_text: bool) -> str:
    """Return SQL for the hash of a row as one record."""
    values = ", ".join(
        column if kind in _HASHES or kind == "numeric" else _TEXT.format(column)
        for column, kind in columns
    )
    row = f"ROW({values or 0})"
    return f"hashtextextended({row}::text, 0)" if as_text else f"hash_record_extended({row}, 0)"
