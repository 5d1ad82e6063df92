"""Restore one table of PostgreSQL beside the existing one.

A database of its own gets all definitions of the dump, and the rows of this table. So types,
generated columns and partitions are as they were. One transaction then copies the values into a plain
table, which has no constraints, indexes, defaults or triggers.
qlop grants no privileges on the copy. Its owner, superusers and ``pg_read_all_data`` can read it.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from qlop.features.dumps.plan import table_names
from qlop.features.dumps.run import swap
from qlop.features.dumps.run.database_server import EXPAND, checked, exchange, feed_of
from qlop.features.dumps.run.failure import DumpError, failed_command
from qlop.features.dumps.run.one_table.table_copy import TableCopy, TableJob
from qlop.features.dumps.run.postgresql import postgresql_tables
from qlop.features.dumps.run.postgresql.postgresql_dump import connection
from qlop.features.dumps.run.postgresql.postgresql_scripts import literal, quoted, statements_of
from qlop.features.dumps.run.postgresql.postgresql_tables import NAME, OF_USERS
from qlop.features.dumps.run.sql_session import SqlSession, unhex
from qlop.ports import CommandResult


def _hex(*values: str) -> str:
    return ", ".join(f"encode(convert_to(({one})::text, 'UTF8'), 'hex')" for one in values)


_TABLES: Final = f"SELECT {NAME} FROM {OF_USERS} AND relkind IN ('r', 'p')"
_PARTS: Final = f"""
SELECT {NAME} FROM {OF_USERS} AND relkind = 'r'
AND (c.oid = {{0}}::regclass OR c.oid IN (SELECT relid FROM pg_partition_tree({{0}})))
"""
_CHILDREN: Final = f"""
SELECT {NAME} FROM {OF_USERS} AND NOT relispartition
AND c.oid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = {{}}::regclass)
"""
_OBSTACLES: Final = f"""
SELECT {_hex("format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname)")}
FROM pg_constraint WHERE contype = 'c' AND conrelid <> 0 AND coninhcount = 0
UNION ALL SELECT {_hex("format('DROP FOREIGN TABLE %s CASCADE', oid::regclass)")}
FROM pg_class WHERE relkind = 'f' AND relispartition
"""
"""A check may read other tables, which are empty. A foreign partition would read its server."""
_COLUMNS: Final = f"""
SELECT {_hex(
    "quote_ident(attname)", "format_type(atttypid, atttypmod)", "format_type(atttypid, NULL)",
    "typnamespace = 'pg_catalog'::regnamespace AND typname !~ '^_?reg'",
    "attgenerated <> ''", "attidentity = 'a'",
    "EXISTS (SELECT FROM pg_constraint WHERE conrelid = attrelid AND contype = 'p' AND attnum = ANY (conkey))",
    "coalesce(pg_get_serial_sequence(attrelid::regclass::text, attname), '')",
)}
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
WHERE attrelid = to_regclass({{}}) AND attnum > 0 AND NOT attisdropped ORDER BY attnum
"""  # fmt: skip
_TAKEN: Final = f"""
SELECT {_hex("relname")} FROM pg_class WHERE relnamespace = {{0}}::regnamespace
UNION SELECT {_hex("typname")} FROM pg_type WHERE typnamespace = {{0}}::regnamespace
"""
_QUIET: Final = """
SELECT set_config('session_replication_role', 'replica', false)
WHERE current_setting('is_superuser') = 'on'
"""
"""Event triggers of the database in use do not run then."""
_VIEW: Final = "qlop_restored.copied"


@dataclass(frozen=True, slots=True)
class _Column:
    name: str
    type: str
    base_type: str
    """The type without its length or precision."""
    is_built_in: bool
    is_generated: bool
    is_identity: bool
    """Whether only the server may choose its values."""
    is_key: bool
    sequence: str


async def restore(job: TableJob) -> TableCopy:
    """Load the table in a database of its own, and copy its rows into the database in use."""
    server, errors = job.server, await _define(job)
    async with server.connect(job.load.name) as session:
        tables = await _names(session, _TABLES)
        recorded = job.stored.rows.keys() - {"pg_catalog.pg_largeobject_metadata"}
        table = job.chosen({*tables, *recorded})
        if table not in tables:
            raise failed_command("pg_restore", errors)
        dumped = await _columns(session, table)
        parts = await _names(session, _PARTS.format(literal(table)))
        children = await _names(session, _CHILDREN.format(literal(table)))
    async with server.connect(job.stored.name) as session:
        exists = await session.value(f"SELECT to_regclass({literal(table)}) IS NOT NULL") == "t"
        live = await _columns(session, table) if exists else dumped
    before, after = ([], []) if exists else await _definition(job, table)
    await _load(job, parts)
    as_text: list[str] = []
    try:
        name, rows, notes = await _copy(job, table, parts, dumped, as_text)
    except DumpError:
        if not (as_text := [one.name for one in dumped.values() if not one.is_built_in]):
            raise
        name, rows, notes = await _copy(job, table, parts, dumped, as_text)
        notes.append(f"A type has changed, so the copy has text in: {', '.join(as_text)}.")
    if children:
        notes.append(f"The copy lacks the rows of tables that inherit: {', '.join(children)}.")
    shared = [one for one in live.values() if one.name in dumped]
    value = {}
    for column in shared:
        cast = f"::{column.base_type}" if column.name in as_text else ""
        value[column.name] = f"dumped.{column.name}{cast}"
    key = [one.name for one in live.values() if one.is_key]
    changes = ", ".join(
        f"{one.name} = {value[one.name]}"
        for one in shared
        if not (one.is_key or one.is_generated or one.is_identity)
    )
    # Each sequence continues after the highest value in the table, and never goes back.
    numbers = [
        f"SELECT setval({literal(one.sequence)}, max({one.name})) FROM {table}"
        f" HAVING max({one.name}) >= (SELECT last_value FROM {one.sequence});"
        for one in shared
        if one.sequence
    ]
    has_identity = any(column.is_identity for column in shared)
    return TableCopy(
        original=table,
        name=name,
        rows=rows,
        notes=notes,
        values={one.name: value[one.name] for one in shared if not one.is_generated},
        key={one: value[one] for one in key} if {*key} <= value.keys() else {},
        update=changes and f"UPDATE {table} AS live\nSET {changes}\nFROM {name} AS dumped",
        definition=before,
        afterwards=[*numbers, *after],
        overriding=" OVERRIDING SYSTEM VALUE" if has_identity else "",
    )


async def _pg_restore(job: TableJob, *options: str) -> CommandResult:
    target = f"{connection(job.load.name)} options='-c default_transaction_read_only=off'"
    command = ("pg_restore", "--no-password", "--no-tablespaces", f"--dbname={target}", *options)
    script = f'{{ {EXPAND} || true; }} | "$@"'  # pg_restore may not need the end of the dump.
    return await exchange(job.server.shell, script, *command, feed=job.load.feed)


async def _define(job: TableJob) -> CommandResult:
    """Create the tables of the dump without rows. An error need not concern the wanted one."""
    async with job.server.connect(job.load.name) as session:
        # The tables get their privileges, but not yet their policies for rows.
        await session.rows(f"REVOKE ALL ON DATABASE {job.load.name} FROM PUBLIC")
    return await _pg_restore(job, "--section=pre-data")


async def _definition(job: TableJob, table: str) -> tuple[list[str], list[str]]:
    """Return the statements that create a table as it was, and those that follow its rows."""
    rest = ("--section=post-data", "--schema-only", "--no-subscriptions", "--no-publications")
    await _pg_restore(job, *rest)
    async with job.server.connect(job.load.name) as session:
        tree = f"SELECT {_hex('relid')} FROM pg_partition_tree({literal(table)})"
        wanted = [f"--table={one}" for one in await _names(session, tree) or [table]]
    scripts = []
    for section in ("pre-data", "post-data"):
        options = (f"--section={section}", "--encoding=UTF8", f"--dbname={job.load.name}")
        command = ("pg_dump", "--no-password", *options, *wanted)
        result = await exchange(job.server.shell, '"$@"', *command, feed=feed_of(""))
        found = statements_of(checked("pg_dump", result))
        scripts.append([one for one in found if not one.startswith(("SET ", "SELECT "))])
    await job.server.drop(job.load.name)  # Its foreign keys and triggers would hinder the load.
    await job.server.create(job.load.name, properties=job.stored.properties, comment="")
    await _define(job)
    return ["BEGIN;", *scripts[0]], [*scripts[1], "COMMIT;"]


async def _load(job: TableJob, parts: Sequence[str]) -> None:
    """Load the rows of the tables ``parts``."""
    async with job.server.connect(job.load.name) as session:
        await session.rows(*await _names(session, _OBSTACLES))
    names = [table_names.parts(one) for one in parts]
    options = {*(f"--schema={one}" for one, _ in names), *(f"--table={one}" for _, one in names)}
    if options:
        result = await _pg_restore(job, "--data-only", "--exit-on-error", *sorted(options))
        checked("pg_restore", result)


async def _copy(
    job: TableJob,
    table: str,
    parts: Sequence[str],
    columns: Mapping[str, _Column],
    as_text: Sequence[str],
) -> tuple[str, int, list[str]]:
    """Create the copy, and compare it before the commit. Return its name, its rows and notes."""
    (schema, bare), work, notes = table_names.parts(table), job.load.name, []
    selected = [f"{column}::text" if column in as_text else column for column in columns]
    source = await _source(job, table, selected)
    types = ", ".join(
        f"{name} {'text' if name in as_text else one.type}" for name, one in columns.items()
    )
    space = literal(quoted(schema))
    async with job.server.connect(job.stored.name) as session:
        await session.rows(_QUIET, "BEGIN ISOLATION LEVEL READ COMMITTED")
        if await session.value(f"SELECT to_regnamespace({space}) IS NULL") == "t":
            await session.rows(f"CREATE SCHEMA {quoted(schema)}")
            notes.append(f"Schema {schema} was missing. qlop created it, and owns it.")
        # With this path, \copy needs no quoted name.
        path = f"SET search_path = {quoted(schema)}"
        await session.rows(path, f"CREATE TABLE {work} ({types})")
        if await session.rows(f"SELECT 1 FROM pg_publication_tables WHERE tablename = '{work}'"):
            await session.rows(f"ALTER TABLE {work} SET UNLOGGED")
            notes.append(
                "The copy is unlogged, because a publication would send it to subscribers that lack"
                " it. After a crash of the server, it is empty."
            )
        await session.rows(f"\\copy {work} FROM {source}\nSET search_path = ''")
        loaded = f"{quoted(schema)}.{work}"
        # The checksums in a dump have the columns in this order.
        ordered = sorted(columns.values(), key=lambda one: table_names.plain(one.name).encode())
        sums = [job.stored.checksums[one] for one in parts if one in job.stored.checksums]
        like = {loaded: sums[0]} if sums else {}
        wanted = {loaded: [(one.name, one.base_type) for one in ordered]}
        found = await postgresql_tables.measure(session, wanted, like=like, large_objects=False)
        proof = job.compare(table, parts, found[loaded])
        free = swap.copy_name(bare, job.dumped_at, await _names(session, _TAKEN.format(space)))
        shown = f"format('%I.%I', {literal(schema)}, {literal(free)})"
        [name] = await _names(session, f"SELECT {_hex(shown)}")
        await session.rows(f"ALTER TABLE {loaded} RENAME TO {quoted(free)}", "COMMIT")
    return name, found[loaded].rows, [proof, *notes]


async def _source(job: TableJob, table: str, values: Sequence[str]) -> str:
    r"""Return the source for ``\copy`` that has these values of the loaded rows."""
    async with job.server.connect(job.load.name) as session:
        # The hash of an enum differs between databases, so a row may be in another partition now.
        root = f"coalesce(pg_partition_root({literal(table)})::text, 'ONLY ' || {literal(table)})"
        [rows] = await _names(session, f"SELECT {_hex(root)}")
        await session.rows(
            "DROP SCHEMA IF EXISTS qlop_restored CASCADE",
            "CREATE SCHEMA qlop_restored",
            f"CREATE VIEW {_VIEW} AS SELECT {', '.join(values)} FROM {rows}",
        )
        encoding = literal(await session.value("SHOW server_encoding"))
    statements = (
        *postgresql_tables.SETTINGS,
        "SET statement_timeout = 0",
        f"COPY (TABLE {_VIEW}) TO STDOUT (ENCODING {encoding})",
    )
    command = ["psql", "-Xqw", "--set=ON_ERROR_STOP=1", f"--dbname={job.load.name}"]
    command += [f"--command={one}" for one in statements]
    return f"PROGRAM {literal(shlex.join(command) + ' </dev/null')} (ENCODING {encoding})"


async def _columns(session: SqlSession, table: str) -> dict[str, _Column]:
    found = {}
    for row in await session.rows(_COLUMNS.format(literal(table))):
        name, kind, base, *flags, sequence = map(unhex, row)
        built_in, generated, identity, key = (one == "true" for one in flags)
        found[name] = _Column(name, kind, base, built_in, generated, identity, key, sequence)
    return found


async def _names(session: SqlSession, query: str) -> list[str]:
    return [unhex(one) for (one,) in await session.rows(query)]
