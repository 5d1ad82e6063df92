"""Count the rows of tables of MariaDB, compute their checksums, and find what a dump would lose."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from qlop.features.dumps.run.sql_session import Content, SqlSession, unhex

_TABLES: Final = """
SELECT hex(TABLE_NAME), ENGINE, TABLE_TYPE = 'SYSTEM VERSIONED' FROM information_schema.TABLES
WHERE TABLE_SCHEMA = database() AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') ORDER BY 1
"""
_COLUMNS: Final = """
SELECT hex(TABLE_NAME), hex(COLUMN_NAME), DATA_TYPE, IS_GENERATED = 'ALWAYS'
FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = database() AND
(IS_GENERATED = 'NEVER' OR GENERATION_EXPRESSION IN ('ROW START', 'ROW END'))
ORDER BY ORDINAL_POSITION
"""
"""Other generated columns are not in a dump."""
_WRITTEN_AT: Final = """
SELECT hex(TABLE_NAME), ifnull(unix_timestamp(UPDATE_TIME), 0) FROM information_schema.TABLES
WHERE TABLE_SCHEMA = database() AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')
"""
_OBJECTS: Final = """
SELECT 'view', hex(TABLE_NAME) FROM information_schema.TABLES
WHERE TABLE_SCHEMA = database() AND TABLE_TYPE = 'VIEW'
UNION ALL SELECT 'trigger', hex(TRIGGER_NAME) FROM information_schema.TRIGGERS
WHERE EVENT_OBJECT_SCHEMA = database()
UNION ALL SELECT lower(ROUTINE_TYPE), hex(ROUTINE_NAME) FROM information_schema.ROUTINES
WHERE BINARY ROUTINE_SCHEMA = database()
UNION ALL SELECT 'event', hex(EVENT_NAME) FROM information_schema.EVENTS
WHERE BINARY EVENT_SCHEMA = database()
"""
_WITHOUT_ROWS: Final = frozenset(
    {"MRG_MYISAM", "MRG_ISAM", "CONNECT", "OQGRAPH", "SPIDER", "VP", "FEDERATED"}
)
"""These engines show rows that are stored elsewhere. mariadb-dump leaves them out."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Table:
    """A table. Names are quoted for SQL."""

    name: str
    engine: str
    columns: tuple[str, ...]
    floats: tuple[str, ...]
    period: tuple[str, ...]
    """The columns with the start and end of a row's version, if the table keeps its history."""
    has_transaction_ids: bool
    """Whether these columns contain no times."""

    @property
    def is_in_snapshots(self) -> bool:
        """Return whether a transaction sees the table as it was at its start."""
        return self.engine == "InnoDB"


@dataclass(frozen=True, slots=True, kw_only=True)
class Measured:
    """The content of a table, and its FLOAT columns with values that a dump rounds."""

    content: Content
    rounded: tuple[str, ...]


async def tables(session: SqlSession) -> list[Table]:
    """Return the tables of a database whose rows a dump contains."""
    columns = defaultdict(list)
    for table, column, kind, is_period in await session.rows(_COLUMNS):
        columns[table].append((quoted(unhex(column)), kind, is_period == "1"))
    found = []
    for table, engine, is_versioned in await session.rows(_TABLES):
        period = {name: kind for name, kind, is_period in columns[table] if is_period}
        if engine.upper() not in _WITHOUT_ROWS:
            found.append(
                Table(
                    name=quoted(unhex(table)),
                    engine=engine,
                    columns=tuple(name for name, _, _ in columns[table] if name not in period),
                    floats=tuple(name for name, kind, _ in columns[table] if kind == "float"),
                    period=(tuple(period) or ("row_start", "row_end")) * int(is_versioned),
                    has_transaction_ids="bigint" in period.values(),
                )
            )
    return found


async def objects(session: SqlSession) -> frozenset[str]:
    """Return the kind and name of each view, trigger, routine and event of a database."""
    found = await session.rows(_OBJECTS)
    return frozenset(f"{kind} {quoted(unhex(name))}" for kind, name in found)


async def written_at(session: SqlSession) -> Mapping[str, int]:
    """Return the second of the last write to each table, 0 if the server knows of none."""
    return {quoted(unhex(name)): int(at) for name, at in await session.rows(_WRITTEN_AT)}


async def measure(
    session: SqlSession, wanted: Iterable[Table], *, history: bool
) -> dict[str, Measured]:
    """Return the contents of tables, with or without their history.

    Each table is released at once, as mariadb-dump does it. A ``TRUNCATE`` would otherwise wait
    for the transaction, and all other queries of the table would wait behind it.
    """
    found = {}
    is_in_transaction = await session.value("SELECT @@in_transaction") == "1"
    begin, end = (["SAVEPOINT s"], ["ROLLBACK TO s"]) if is_in_transaction else ([], [])
    for table in wanted:
        period = table.period if history else ()
        # A checksum of each value first, because a text can't be longer than max_allowed_packet.
        values = "".join(f", ifnull(crc32({one}), '')" for one in (*table.columns, *period))
        floats = "".join(f", max({one} <> cast(concat({one}) AS FLOAT))" for one in table.floats)
        ((rows, checksum, *rounded),) = await session.rows(
            *begin,
            f"SELECT count(*), sum(crc32(concat_ws(',', ''{values}))){floats} FROM {table.name}"
            + (" FOR SYSTEM_TIME ALL" if period else ""),
            *end,
        )
        found[table.name] = Measured(
            content=Content(rows=int(rows), checksum=checksum),
            rounded=tuple(
                one for one, flag in zip(table.floats, rounded, strict=True) if flag == "1"
            ),
        )
    return found


def quoted(name: str) -> str:
    """Return a name for SQL."""
    return "`" + name.replace("`", "``") + "`"


def literal(text: str) -> str:
    """Return a text for SQL."""
    return "'" + text.replace("\\", "\\\\").replace("'", "''") + "'"
