"""Count the rows of tables of MariaDB, compute their checksums, and find what a dump would lose."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Final

from qlop.features.dumps.run.sql_session import Content, SqlSession, unhex
from qlop.model.value_class import value_class

_TABLES: Final = """
SELECT hex(TABLE_NAME), ENGINE, TABLE_TYPE = 'SYSTEM VERSIONED',
if(ENGINE = 'InnoDB', ifnull(unix_timestamp(CREATE_TIME), 0), 0) FROM information_schema.TABLES
WHERE TABLE_SCHEMA = database() AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') ORDER BY 1
"""
_COLUMNS: Final = """
SELECT hex(TABLE_NAME), hex(COLUMN_NAME), DATA_TYPE, 0 /*M!100300 OR IS_GENERATED = 'ALWAYS' */,
ifnull(CHARACTER_SET_NAME, 'binary'), DATA_TYPE = 'enum' AND COLUMN_TYPE RLIKE '[(,]''''[,)]'
FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = database() AND
(EXTRA NOT RLIKE 'VIRTUAL|STORED|PERSISTENT'
/*M!100300 OR GENERATION_EXPRESSION IN ('ROW START', 'ROW END') */)
ORDER BY ORDINAL_POSITION
"""
"""Other generated columns are not in a dump. Only MariaDB since that version reads ``/*M!``."""
_WRITTEN_AT: Final = """
SELECT hex(TABLE_NAME), ifnull(unix_timestamp(UPDATE_TIME), 0) FROM information_schema.TABLES
WHERE TABLE_SCHEMA = database() AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')
"""
_VIEWS: Final = """
SELECT hex(TABLE_NAME) FROM information_schema.TABLES
WHERE TABLE_SCHEMA = database() AND TABLE_TYPE = 'VIEW'
"""
_WITH_COLUMNS: Final = """
SELECT DISTINCT hex(TABLE_NAME) FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = database()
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
_ANY_BYTES: Final = frozenset({"binary", "latin1", "utf8", "utf8mb3", "utf8mb4"})
"""Each value that a column with one of these character sets accepts can be written as UTF-8."""


class Loss(Enum):
    """How a dump changes values of a column."""

    FLOAT = "has FLOAT values that the dump rounds to 6 digits. Change its type to DOUBLE."
    BYTES = (
        "has bytes that are invalid in its character set, so the dump has ? for them."
        " Correct these values."
    )
    ENUM = "has the invalid ENUM value 0. A restore makes it the member '', with the same text."


@dataclass(frozen=True, slots=True)
class Probe:
    """SQL that is true for a value of ``column`` that a dump changes."""

    column: str
    loss: Loss
    sql: str


@value_class
class Table:
    """A table. Names are quoted for SQL."""

    name: str
    engine: str
    columns: tuple[str, ...]
    probes: tuple[Probe, ...]
    period: tuple[str, ...]
    """The columns with the start and end of a row's version, if the table keeps its history."""
    has_transaction_ids: bool
    """Whether these columns contain no times."""
    defined_at: int
    """The second in which a table of InnoDB was created, altered or renamed.

    In MySQL 8, two tables that were created in the same second can swap their names unnoticed.
    """

    @property
    def bare_name(self) -> str:
        """Return the name without quotes."""
        return self.name[1:-1].replace("``", "`")

    @property
    def is_in_snapshots(self) -> bool:
        """Return whether a transaction sees the table as it was at its start."""
        return self.engine == "InnoDB"


@value_class
class Measured:
    """The content of a table, and its columns with values that a dump changes."""

    content: Content
    lost: tuple[Probe, ...]


async def tables(session: SqlSession) -> list[Table]:
    """Return the tables of a database whose rows a dump contains."""
    columns, probes = defaultdict(list), defaultdict[str, list[Probe]](list)
    for table, column, kind, is_period, charset, has_empty in await session.rows(_COLUMNS):
        columns[table].append((quoted(unhex(column)), kind, is_period == "1"))
        probes[table] += _probes(quoted(unhex(column)), kind, charset, has_empty=has_empty == "1")
    found = []
    for table, engine, is_versioned, defined_at in await session.rows(_TABLES):
        period = {name: kind for name, kind, is_period in columns[table] if is_period}
        if engine.upper() not in _WITHOUT_ROWS:
            period_columns: tuple[str, ...] = ()
            if int(is_versioned):
                period_columns = tuple(period) or ("row_start", "row_end")
            found.append(
                Table(
                    name=quoted(unhex(table)),
                    engine=engine,
                    columns=tuple(name for name, _, _ in columns[table] if name not in period),
                    probes=tuple(probes[table]),
                    period=period_columns,
                    has_transaction_ids="bigint" in period.values(),
                    defined_at=int(defined_at),
                )
            )
    return found


def _probes(column: str, kind: str, charset: str, *, has_empty: bool) -> Iterator[Probe]:
    if kind == "float":
        exact = f"/*M!100500 {column} <> cast(concat({column}) AS FLOAT) OR */"
        # Older servers lack this cast. The text is nearer to another FLOAT if it is half a step away.
        half_step = f"pow(2, greatest(floor(log2(abs({column}))), -126) - 24)"
        yield Probe(column, Loss.FLOAT, f"{exact} abs({column} - concat({column})) > {half_step}")
    if has_empty:
        yield Probe(column, Loss.ENUM, f"{column} + 0 = 0")
    if charset not in _ANY_BYTES:
        again = f"convert(convert({column} USING utf8mb4) USING {charset})"
        yield Probe(column, Loss.BYTES, f"BINARY {column} <> BINARY {again}")


async def stale_views(session: SqlSession) -> list[str]:
    """Return the views that the server can't open, without quotes. It lists no columns of them."""
    views = await session.rows(_VIEWS)
    usable = {name for (name,) in await session.rows(_WITH_COLUMNS)} if views else set()
    return sorted(unhex(name) for (name,) in views if name not in usable)


async def objects(session: SqlSession) -> frozenset[str]:
    """Return the kind and name of each view, trigger, routine and event of a database."""
    found = await session.rows(_OBJECTS)
    return frozenset(f"{kind} {quoted(unhex(name))}" for kind, name in found)


async def written_at(session: SqlSession) -> Mapping[str, int]:
    """Return the second of the last write to each table, 0 if the server knows of none."""
    return {quoted(unhex(name)): int(at) for name, at in await session.rows(_WRITTEN_AT)}


async def measure(
    session: SqlSession, wanted: Iterable[Table], *, history: bool, in_snapshot: bool = False
) -> dict[str, Measured]:
    """Return the contents of tables, with or without their history.

    Each table is released at once, as mariadb-dump does it. A ``TRUNCATE`` would otherwise wait
    for the transaction, and all other queries of the table would wait behind it.
    """
    found = {}
    begin, end = (["SAVEPOINT s"], ["ROLLBACK TO s"]) if in_snapshot else ([], [])
    for table in wanted:
        period = table.period if history else ()
        # A checksum of each value first, because a text can't be longer than max_allowed_packet.
        values = "".join(f", ifnull(crc32({one}), '')" for one in (*table.columns, *period))
        probes = "".join(f", max({one.sql})" for one in table.probes)
        ((rows, checksum, *flags),) = await session.rows(
            *begin,
            f"SELECT count(*), sum(crc32(concat_ws(',', ''{values}))){probes} FROM {table.name}"
            + (" FOR SYSTEM_TIME ALL" if period else ""),
            *end,
        )
        found[table.name] = Measured(
            content=Content(rows=int(rows), checksum=checksum),
            lost=tuple(one for one, flag in zip(table.probes, flags, strict=True) if flag == "1"),
        )
    return found


def quoted(name: str) -> str:
    """Return a name for SQL."""
    return "`" + name.replace("`", "``") + "`"


def literal(text: str) -> str:
    """Return a text for SQL."""
    return "'" + text.replace("\\", "\\\\").replace("'", "''") + "'"
