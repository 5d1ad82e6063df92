"""Dump a database of MariaDB, and find out what the dump contains. No table is locked.

MariaDB can't share a snapshot between connections. So tables are read in two snapshots, one from
just before that of the dump and one from just after it. A table that nobody wrote in between has a
known checksum. Of the others, only limits for the number of rows are known.

Tables of other engines than InnoDB are in no snapshot. They are read before and after the whole
dump. If one has changed, the dump is not consistent.

A snapshot does not cover definitions: a table that is renamed or altered can show other rows. Then
the dump is taken again.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from qlop.features.dumps.run.database_server import (
    LONGEST_S,
    DumpedDatabase,
    Store,
    Survey,
    checked,
    is_scratch,
    next_part,
    output_of,
    together,
    version_numbers,
)
from qlop.features.dumps.run.failure import ChangedError, DumpError
from qlop.features.dumps.run.mariadb import mariadb_tables
from qlop.features.dumps.run.mariadb.mariadb_tables import Loss, Measured, Table, quoted
from qlop.features.dumps.run.sql_session import Connect, SqlSession, unhex
from qlop.ports import GuestShell

PACKET: Final = "--max-allowed-packet=1G"
"""The default refuses rows with large files in them."""
OPTIONS: Final = (
    "--single-transaction", "--quick", "--skip-lock-tables", "--skip-add-locks", "--routines",
    "--events", "--triggers", "--comments", "--hex-blob", "--no-tablespaces", PACKET,
    "--default-character-set=utf8mb4",
)  # fmt: skip
COMPRESS: Final = "{ dd bs=4096 count=1 iflag=fullblock status=none | zstd -qc && nice zstd -qc; }"
"""The first 4 KiB are sent at once. They are more than the header, so the snapshot exists by then."""
_SNAPSHOT: Final = "START TRANSACTION WITH CONSISTENT SNAPSHOT"
_DATABASES: Final = """
SELECT hex(SCHEMA_NAME) FROM information_schema.SCHEMATA WHERE SCHEMA_NAME NOT IN
('information_schema', 'mysql', 'performance_schema', 'sys', '#mysql50#lost+found') ORDER BY 1
"""
_PROPERTIES: Final = """
SELECT concat(DEFAULT_CHARACTER_SET_NAME, ' ', DEFAULT_COLLATION_NAME),
hex(concat('' /*M!100500 , SCHEMA_COMMENT */)) FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = database()
"""
_CHANGES: Final = """
SHOW GLOBAL STATUS WHERE Variable_name IN ('Handler_write', 'Handler_update', 'Handler_delete')
"""
_ATTEMPTS: Final = 3
_UNSETTLED: Final = -1
_TABLE_CHANGED: Final = re.compile(r"(?i)(error:? |\()(1054|1146|1213|1412)\b")
"""The errors for a column or table that is gone, a deadlock, or a table newer than the snapshot."""
_FIRST_WITH_HISTORY: Final = (10, 11)
_NEXT_SECOND: Final = "DO sleep(1.1 - microsecond(now(6)) / 1e6)"
_LONG_AGO_S: Final = 10
"""The time of a write can be the start of its transaction, which may end much later."""


async def survey(session: SqlSession, version: str) -> Survey:
    """Return the databases of the server's users."""
    databases = tuple(unhex(row[0]) for row in await session.rows(_DATABASES))
    return Survey(version=version, databases=databases)


async def check_privileges(connect: Connect, databases: Sequence[str]) -> None:
    """Check that the account can read all of ``databases``; without names, of all."""
    async with connect("") as session:
        account = await session.value("SELECT current_user()")
        grants = [row[0] for row in await session.rows("SHOW GRANTS")]
        wanted = databases or (await survey(session, "")).databases
    check_grants(grants, account, wanted, are_all=not databases)


async def dump(
    shell: GuestShell,
    connect: Connect,
    database: str,
    store: Store,
    *,
    scratch: Sequence[str],
    idle_timeout_s: float,
    dumper: Callable[..., Dumper],
) -> DumpedDatabase:
    """Store the compressed dump, and return what it should contain."""
    cause = ""
    for attempt in range(1, _ATTEMPTS + 1):
        try:
            async with connect(database) as before, connect(database) as after:
                return await dumper(
                    shell=shell,
                    database=database,
                    before=before,
                    after=after,
                    idle_timeout_s=idle_timeout_s,
                    scratch=scratch,
                    attempt=attempt,
                ).dump(store)
        except DumpError as error:
            if not (isinstance(error, ChangedError) or _TABLE_CHANGED.search(str(error))):
                raise
            cause = str(error)
    raise DumpError(
        f"Tables of database {database} were emptied or altered in {_ATTEMPTS} attempts to dump it."
        f" Dump at another time, or name such tables in `scratchTables`. {cause}"
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class _Changes:
    """How many rows the server has changed, in all tables together."""

    inserted: int = 0
    updated: int = 0
    deleted: int = 0

    def __sub__(self, other: _Changes) -> _Changes:
        return _Changes(
            inserted=self.inserted - other.inserted,
            updated=self.updated - other.updated,
            deleted=self.deleted - other.deleted,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Seen:
    """A table before and after the dump has read it, and the most that happened to it in between."""

    table: Table
    before: Measured
    after: Measured
    changes: _Changes

    @property
    def is_unchanged(self) -> bool:
        """Return whether the dump has exactly this content. A row may also come and go again."""
        return self.before == self.after and self.changes == _Changes()

    @property
    def limits(self) -> tuple[int, int]:
        """Return the least and the greatest number of rows that the table had in between."""
        low, high = sorted((self.before.content.rows, self.after.content.rows))
        new_versions = self.changes.updated if self.table.period else 0
        return max(0, low - self.changes.deleted), high + self.changes.inserted + new_versions


@dataclass(frozen=True, slots=True, kw_only=True)
class Dumper:
    """Dumps ``database``. ``before`` and ``after`` are two new connections to it."""

    shell: GuestShell
    database: str
    before: SqlSession
    after: SqlSession
    idle_timeout_s: float
    scratch: Sequence[str]
    attempt: int

    async def dump(self, store: Store) -> DumpedDatabase:
        """Store the compressed dump, and return what it should contain."""
        ((properties, comment),) = await self.before.rows(_PROPERTIES)
        listed = await self._settled_tables()
        scratch = [one for one in listed if self._is_scratch(one)]
        tables = [one for one in listed if not self._is_scratch(one)]
        stale = await mariadb_tables.stale_views(self.before)
        objects = await mariadb_tables.objects(self.before)
        lost_history = await self._lost_history(tables)
        history = not lost_history and any(one.period for one in tables)
        plain = [one for one in tables if not one.is_in_snapshots]
        options = ["--dump-history"] if history else []
        options += [f"--ignore-table={self.database}.{one}" for one in stale]
        # A TRUNCATE of one of these may have ended the first attempt.
        emptied = [one.bare_name for one in scratch if one.is_in_snapshots and self.attempt > 1]
        command = self._command(options, emptied)

        at_first = await _changes(self.before)
        written = await mariadb_tables.written_at(self.before)
        before = await mariadb_tables.measure(self.before, plain, history=history)
        seen, at_start = await self._dump(
            store, [one for one in tables if one.is_in_snapshots], command, history=history
        )
        after = await mariadb_tables.measure(self.before, plain, history=history)
        written_now = await mariadb_tables.written_at(self.before)
        in_all = await _changes(self.before) - at_first
        for table in plain:
            name = table.name
            # Aria writes its files later, so only the time of MyISAM is that of a change.
            was_written = table.engine == "MyISAM" and written.get(name) != written_now.get(name)
            changes = in_all if was_written or before[name] != after[name] else _Changes()
            seen.append(Seen(table=table, before=before[name], after=after[name], changes=changes))
        at_end = await mariadb_tables.tables(self.before)
        moved = ({*at_start} - {*listed}) | ({*listed} - {*at_end})
        altered = sorted({one.name for one in moved if not self._is_scratch(one)})
        if altered and self.attempt < _ATTEMPTS:
            raise ChangedError(f"Table {altered[0]} was altered.")
        seen = [one for one in seen if one.table.name not in altered]
        objects &= await mariadb_tables.objects(self.before)
        losses = self._losses(seen)
        return DumpedDatabase(
            rows={one.table.name: one.limits for one in seen},
            checksums={
                one.table.name: one.before.content.checksum
                for one in seen
                if one.is_unchanged and (history or not one.table.period)
            },
            properties=properties,
            comment=unhex(comment),
            flaws=(
                *self._flaws(seen, altered, stale),
                *(text for text, loss in losses.items() if loss is not Loss.ENUM),
                *lost_history,
            ),
            notes=tuple(text for text, loss in losses.items() if loss is Loss.ENUM),
            objects=objects - {f"view {quoted(one)}" for one in stale},
            unchecked=frozenset(one.name for one in (*scratch, *moved)),
        )

    def _command(self, options: Sequence[str], without_rows: Sequence[str]) -> Sequence[str]:
        """Return a script of bash that prints the compressed dump, with its name and arguments."""
        ignored = (f"--ignore-table-data={self.database}.{one}" for one in without_rows)
        script = f'set -o pipefail; mariadb-dump "$@" | {COMPRESS}'
        return (script, "mariadb-dump", *OPTIONS, *options, *ignored, "--", self.database)

    def _is_scratch(self, table: Table) -> bool:
        return is_scratch(self.scratch, self.database, table.bare_name)

    async def _settled_tables(self) -> list[Table]:
        """Return the tables, so that each later change of a definition is a difference.

        Two changes in one second look like one. So after a change, this waits for the next second.
        """

        async def listed(*first: str) -> list[Table]:
            now = int(await self.before.value(*first, "SELECT unix_timestamp()"))
            return [
                replace(one, defined_at=_UNSETTLED) if 0 <= one.defined_at - now <= 1 else one
                for one in await mariadb_tables.tables(self.before)
            ]

        tables = await listed()
        is_settled = all(one.defined_at != _UNSETTLED for one in tables)
        return tables if is_settled else await listed(_NEXT_SECOND)

    async def _dump(
        self, store: Store, tables: Sequence[Table], command: Sequence[str], *, history: bool
    ) -> tuple[list[Seen], list[Table]]:
        """Store the dump. Return ``tables`` in the snapshots around its own, and all that it lists."""
        now, written = await self._last_writes()
        at_first = await _changes(self.before)
        await self.before.rows(_SNAPSHOT)
        async with self.shell.start(("bash", "-c", *command), timeout_s=LONGEST_S) as process:
            first = await next_part(process, self.idle_timeout_s)
            await self.after.rows(_SNAPSHOT)
            meanwhile = await _changes(self.after) - at_first

            async def dumping() -> None:
                await store(output_of(process, self.idle_timeout_s, first))
                checked(command[1], await process.wait())

            async def comparing() -> tuple[list[Seen], list[Table]]:
                listed = await mariadb_tables.tables(self.after)
                seen = await self._compare(tables, written, now, meanwhile, history=history)
                return seen, listed

            found, _ = await together(comparing(), dumping())
        await self.before.rows("COMMIT")
        return found

    async def _last_writes(self) -> tuple[int, Mapping[str, int]]:
        """Return the present second, and that of the last write to each table.

        Two writes in one second look like one. So after a write, this waits for the next second.
        """
        now = int(await self.before.value("SELECT unix_timestamp()"))
        written = await mariadb_tables.written_at(self.before)
        if any(at >= now for at in written.values()):
            now = int(await self.before.value(_NEXT_SECOND, "SELECT unix_timestamp()"))
            written = await mariadb_tables.written_at(self.before)
        return now, written

    async def _compare(
        self,
        tables: Sequence[Table],
        written: Mapping[str, int],
        now: int,
        meanwhile: _Changes,
        *,
        history: bool,
    ) -> list[Seen]:
        """Read all tables in the first snapshot, and those in use also in the second one."""
        later = await mariadb_tables.written_at(self.after)
        busy = {name for name, at in later.items() if at >= now or at != written.get(name)}
        in_use = busy | {name for name, at in later.items() if at > now - _LONG_AGO_S}
        measure = partial(mariadb_tables.measure, history=history, in_snapshot=True)
        before, after = await together(
            measure(self.before, tables),
            measure(self.after, [one for one in tables if one.name in in_use]),
        )
        busy |= {name for name, found in after.items() if found != before[name]}
        return [
            Seen(
                table=one,
                before=before[one.name],
                after=after.get(one.name, before[one.name]),
                changes=meanwhile if one.name in busy else _Changes(),
            )
            for one in tables
        ]

    async def _lost_history(self, tables: Sequence[Table]) -> list[str]:
        """Return a flaw for each table whose history mariadb-dump can't write."""
        version = version_numbers(await self.before.value("SELECT version()"))
        if version < _FIRST_WITH_HISTORY:
            return [
                f"The history of table {self._title(one)} is not in the dump."
                " Upgrade to MariaDB 10.11 or newer."
                for one in tables
                if one.period
            ]
        return [
            f"The history of database {self.database} is not in the dump, because table {one.name}"
            " is versioned by transaction ids. Version it by timestamps."
            for one in tables
            if one.has_transaction_ids
        ]

    def _flaws(
        self, seen: Sequence[Seen], altered: Sequence[str], stale: Sequence[str]
    ) -> list[str]:
        changed = [
            f"Table {self._title(one.table)} ({one.table.engine}) changed during the dump, so the"
            " dump is not consistent. If nobody needs its rows, add it to `scratchTables`."
            f" Otherwise convert it. Run: ALTER TABLE {self._title(one.table)} ENGINE=InnoDB;"
            for one in seen
            if not one.table.is_in_snapshots and not one.is_unchanged
        ]
        changed += [
            f"Table {quoted(self.database)}.{name} was created, altered or renamed during the dump,"
            " so its rows may be missing. Dump at another time, or add it to `scratchTables`."
            for name in altered
        ]
        return changed + [
            f"View {quoted(self.database)}.{quoted(name)} is not in the dump, because it can't be"
            " read. Correct or drop the view. If it calls a function, grant EXECUTE to qlop."
            for name in stale
        ]

    def _losses(self, seen: Sequence[Seen]) -> dict[str, Loss]:
        return {
            f"Column {probe.column} of table {self._title(one.table)} {probe.loss.value}": probe.loss
            for one in seen
            for probe in (*one.before.lost, *one.after.lost)
        }

    def _title(self, table: Table) -> str:
        return f"{quoted(self.database)}.{table.name}"


async def _changes(session: SqlSession) -> _Changes:
    """Return how many rows the server has changed since its start."""
    found = {name.upper(): int(value) for name, value in await session.rows(_CHANGES)}
    return _Changes(
        inserted=found["HANDLER_WRITE"],
        updated=found["HANDLER_UPDATE"],
        deleted=found["HANDLER_DELETE"],
    )


# Check the privileges of the account that dumps MariaDB.
#
# The server hides databases, tables and triggers from an account without privileges on them.
# mariadb-dump then leaves them out, and succeeds.

NEEDED: Final = ("SELECT", "SHOW VIEW", "TRIGGER", "EVENT")
_GRANT: Final = re.compile(r"GRANT ([A-Z_, ]+) ON (?:\*|`((?:[^`]|``)+)`)\.\* TO (\S+)")
_WILDCARDS: Final = {"%": ".*", "_": "."}


def check_grants(
    grants: Sequence[str], account: str, databases: Sequence[str], *, are_all: bool
) -> None:
    """Check that the lines of ``SHOW GRANTS`` allow a complete dump of ``databases``.

    Raises:
        DumpError: with the statement that grants what is missing.
    """
    if revoked := [
        line for line in grants if re.match(r"REVOKE .*(SELECT|VIEW|TRIGGER|EVENT)", line)
    ]:
        undo = re.sub(r"^REVOKE (.*) FROM ", r"GRANT \1 TO ", revoked[0])
        raise DumpError(
            f"Account {account} has a partial revoke, so a dump could be incomplete. Run: {undo};"
        )
    found = [match for line in grants if (match := _GRANT.match(line))]
    # Routines and accounts are in the database mysql. No database has the empty name.
    wanted = [*((one, NEEDED) for one in databases), ("mysql", NEEDED[:1])]
    if are_all:
        wanted.insert(0, ("", NEEDED[:1]))
    for database, needed in wanted:
        missing = ", ".join(one for one in needed if not _is_granted(found, one, database))
        if missing:
            user, _, host = account.rpartition("@")
            where = f"database {database}" if database else "all databases"
            raise DumpError(
                f"Account {account} lacks {missing} on {where}, so a dump would be incomplete."
                f" Run: GRANT {missing} ON *.* TO {quoted(user)}@{quoted(host)};"
            )


def _is_granted(lines: Sequence[re.Match[str]], privilege: str, database: str) -> bool:
    """Return whether it is certain. Of a grantee's lines for a database, the server uses only one."""
    has: dict[str, bool] = {}
    for line in lines:
        is_named = bool({privilege, "ALL PRIVILEGES"} & {*line[1].split(", ")})
        if line[2] is None and is_named:
            return True
        if line[2] is not None and _matches(line[2].replace("``", "`"), database):
            grantee = line[3] if "`@`" in line[3] or line[3] == "PUBLIC" else "its merged roles"
            has[grantee] = is_named and has.get(grantee, True)
    return any(has.values())


def _matches(pattern: str, database: str) -> bool:
    parts = re.findall(r"\\?.", pattern)
    regex = "".join(_WILDCARDS.get(one, re.escape(one[-1])) for one in parts)
    return re.fullmatch(regex, database) is not None
