"""Restore one table of MariaDB or MySQL beside the existing one.

The copy has the columns, indexes and partitions, but no triggers, foreign keys or table checks.
"""

import re
from dataclasses import replace
from typing import Final

from qlop.features.dumps.plan import table_names
from qlop.features.dumps.run import swap
from qlop.features.dumps.run.database_server import (
    EXPAND,
    LONGEST_S,
    checked,
    exchange,
    next_part,
    output_of,
    together,
)
from qlop.features.dumps.run.encrypted_stream import Write
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.mariadb.mariadb_tables import quoted
from qlop.features.dumps.run.one_table.table_copy import TableCopy, TableJob
from qlop.features.dumps.run.sql_session import SqlSession, unhex

_CUT: Final = f'{{ {EXPAND} || true; }} | LC_ALL=C sed -E "$1"'
"""sed ends after the table."""
_TRIGGER: Final = "/^DELIMITER ;;$/,/^DELIMITER ;$/"
_SECTION: Final = (
    "/^-- ((Table|Sequence|Temporary table|Temporary view|Final view) structure"
    "|Dumping (events|routines)) for /"
)
_ROWS: Final = rf"""
{_TRIGGER}d
/^CREATE TABLE `/{{
    :table
    /;$/!{{N; b table
    }}
    s/,\n  CONSTRAINT [^\n]*[^,\n]//g
}}"""
"""A program for sed: no triggers and constraints. They would have effects on other tables, and
their names are unique in a database."""
_DEFINITION: Final = rf"""
{_TRIGGER}b
/^CREATE TABLE `/,/;$/b
/^\/\*!50003 SET (sql_mode|collation_connection) += '?[A-Za-z_0-9,]*'? \*\/ ;$/!d"""
"""A program for sed: the table, and its triggers with their settings."""
_COLUMNS: Final = """
SELECT hex(COLUMN_NAME), EXTRA RLIKE 'VIRTUAL|STORED|PERSISTENT|ROW (START|END)'
FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = database() AND hex(TABLE_NAME) = '{}'
ORDER BY ORDINAL_POSITION
"""
_KEY: Final = """
SELECT hex(COLUMN_NAME) FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = database()
AND hex(TABLE_NAME) = '{}' AND INDEX_NAME = 'PRIMARY' ORDER BY SEQ_IN_INDEX
"""
_AS_IN_A_DUMP: Final = (
    "SET NAMES utf8mb4, time_zone = '+00:00', foreign_key_checks = 0,"
    " sql_mode = 'NO_AUTO_VALUE_ON_ZERO';"
)
_FOR_OLD_ROWS: Final = (
    "SET sql_mode = 'STRICT_ALL_TABLES,ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO';",
    "SET sql_mode = DEFAULT;",
)
"""Dates like 0000-00-00 and the id 0 stay as they are. A value that no longer fits is an error."""


async def restore(job: TableJob) -> TableCopy:
    """Load the table under its own name, and move it into the database in use."""
    server, database = job.server, quoted(job.stored.name)
    table = job.chosen({*job.stored.rows, *job.stored.unchecked})
    [bare] = table_names.parts(table)
    await _load(job, table)
    found = (await server.contents(job.load.name, like=job.stored.checksums)).get(table)
    if found is None:
        raise DumpError(f"The definition of table {table} was not found in the dump.")
    proof = job.compare(table, [table], found)
    async with server.connect(job.load.name) as session:
        dumped = await _columns(session, bare)
    async with server.connect(job.stored.name) as session:
        live = await _columns(session, bare)
        key = [quoted(unhex(one)) for (one,) in await session.rows(_KEY.format(_hex(bare)))]
    definition, triggers = ([], []) if live else await _definition(job, table)
    async with server.connect(job.stored.name) as session:
        taken = await session.rows(
            "SELECT hex(TABLE_NAME) FROM information_schema.TABLES WHERE TABLE_SCHEMA = database()"
        )
        name = quoted(swap.copy_name(bare, job.dumped_at, [unhex(one) for (one,) in taken]))
        await session.rows(f"RENAME TABLE {job.load.name}.{table} TO {name}")
    original, copy = f"{database}.{table}", f"{database}.{name}"
    values = {
        one: f"dumped.{one}"
        for one, is_generated in (live or dumped).items()
        if one in dumped and not is_generated
    }
    changes = ", ".join(f"live.{one} = {value}" for one, value in values.items() if one not in key)
    return TableCopy(
        original=original,
        name=copy,
        rows=found.rows,
        notes=[proof],
        values=values,
        key={one: f"dumped.{one}" for one in key} if {*key} <= dumped.keys() else {},
        update=changes and f"UPDATE {original} AS live, {copy} AS dumped\nSET {changes}",
        definition=definition,
        afterwards=triggers,
        settings=_FOR_OLD_ROWS,
    )


def _only(table: str) -> str:
    """Return a program for sed that keeps the first settings of a dump, and one table's section."""
    name = re.sub(r"[][\\/.^$*+?(){}|]", r"\\\g<0>", table)
    own = f"/^-- Table structure for table {name}$/"
    return f"""
{_TRIGGER}!{{
    /^ALTER DATABASE /d
    {_SECTION}{{x; {own}Q; g}}
}}
x; /^$/!{{{own}!{{x; d}}}}; x"""


async def _load(job: TableJob, table: str) -> None:
    """Load one table. The client connects only when its rows come: a server closes idle sessions."""
    script = f"set -o pipefail; {_CUT} | zstd --quiet --stdout"
    command = ("bash", "-c", script, "bash", _only(table) + _ROWS)
    async with job.server.shell.start(command, timeout_s=LONGEST_S) as process:

        async def write(data: bytes) -> None:
            await process.write(data)

        async def send() -> None:
            await job.load.feed(write)
            process.end_input()

        async def load() -> None:
            first = await next_part(process, LONGEST_S)

            async def feed(write: Write) -> None:
                async for part in output_of(process, LONGEST_S, first):
                    await write(part)

            await job.server.load(replace(job.load, feed=feed))

        await together(send(), load())
        checked("sed", await process.wait())


async def _definition(job: TableJob, table: str) -> tuple[list[str], list[str]]:
    """Return the statements that create a table as it was, and those that follow its rows."""
    program = _only(table) + _DEFINITION
    result = await exchange(job.server.shell, _CUT, program, feed=job.load.feed)
    create, _, triggers = checked("sed", result).partition(";\n")
    before = [f"USE {quoted(job.stored.name)};", _AS_IN_A_DUMP, f"{create};"]
    reset = "SET NAMES utf8mb4, time_zone = DEFAULT, foreign_key_checks = 1, sql_mode = DEFAULT;"
    return before, [*filter(None, [triggers.strip()]), reset]


async def _columns(session: SqlSession, table: str) -> dict[str, bool]:
    """Return the columns of a table, each with whether it is generated. None if it is missing."""
    found = await session.rows(_COLUMNS.format(_hex(table)))
    return {quoted(unhex(name)): is_generated == "1" for name, is_generated in found}


def _hex(name: str) -> str:
    return name.encode().hex().upper()
