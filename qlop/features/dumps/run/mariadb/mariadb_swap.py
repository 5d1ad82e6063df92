"""Put loaded databases of MariaDB in their places.

MariaDB can't rename a database. One RENAME TABLE moves all old tables away and all new ones in.
Triggers, routines, events and views can't be moved, so they are created again from the dump.
Old views and old tables with triggers only get other names in it, so a failure leaves them whole.
The guest gets all these statements first, and runs them to the end, also if qlop is killed.
"""

import itertools
import re
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from typing import Final

from qlop.features.dumps.run.database_server import (
    EXPAND,
    DatabaseServer,
    Replacement,
    Swap,
    checked,
    exchange,
    feed_of,
)
from qlop.features.dumps.run.failure import DumpError, failed_command
from qlop.features.dumps.run.mariadb import mariadb_scripts
from qlop.features.dumps.run.mariadb.mariadb_scripts import CLIENT, MISSING_OBJECT, check_output
from qlop.features.dumps.run.mariadb.mariadb_tables import literal, quoted
from qlop.features.dumps.run.sql_session import SqlSession, unhex
from qlop.features.dumps.run.swap import SILENCE_S, Gate
from qlop.ports import CommandResult, ErrorKind, PortError

DEFINITIONS: Final = "qlop_definitions"
"""A table in the kept database, with the script of its former triggers, routines, events and views."""
FOR_LOAD: Final = {
    "max_allowed_packet": 1024**3,  # A BLOB has twice its size in a dump.
    "log_bin_trust_function_creators": 1,
    "innodb_force_primary_key": 0,
}
"""Without these settings, a server can refuse to create what it already has. No session can set them."""
_FOR_CODE: Final = {"log_bin_trust_function_creators": 1, "automatic_sp_privileges": 0}
"""Without the second, the routines would lose their privileges when they are created again."""
_PART: Final = 1024**2
_NEXT: Final = "\n-- qlop: next part\n"
_SCRIPT: Final = f"""
trap '' HUP PIPE; LC_ALL=C
for part in swap undo code grants views unblock; do IFS= read -rd '' $part || exit; done
run() {{ printf %s "${{!1}}" | mariadb "${{@:2}}" 2>&1 | grep -a ^ERROR; return ${{PIPESTATUS[1]}}; }}
if said=$(run swap "$@"); then
    while sleep 1 && kill -0 $$; do run unblock "$@"; done &>/dev/null &
    said=$(for part in code grants views; do printf %s '{_NEXT}'; run $part --force "$@"; done)
    kill $!
else
    run undo --force "$@" >/dev/null
fi
printf '%s\\n' "$said"
"""
_SETTINGS: Final = (
    "SET sql_mode = '', foreign_key_checks = 0, lock_wait_timeout = 60, max_statement_time = 0,"
    " system_versioning_alter_history = KEEP"
)
_DUMP: Final = (
    "mariadb-dump --no-data --skip-lock-tables --force --comments --triggers --routines --events"
    ' --default-character-set=utf8mb4 -- "$1"'
)
_TABLES: Final = (
    "SELECT hex(TABLE_NAME) FROM information_schema.TABLES WHERE TABLE_SCHEMA = {}"
    " AND TABLE_TYPE NOT IN ('VIEW', 'TEMPORARY')"
)
_TRIGGERS: Final = """
SELECT hex(TRIGGER_NAME), hex(EVENT_OBJECT_TABLE) FROM information_schema.TRIGGERS
WHERE EVENT_OBJECT_SCHEMA = {}
"""
_VIEWS: Final = """
SELECT hex(TABLE_NAME) FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND TABLE_TYPE = 'VIEW'
"""
_CODE: Final = """
SELECT hex(concat(type)), hex(name) FROM mysql.proc WHERE db = {0}
UNION ALL SELECT hex('EVENT'), hex(name) FROM mysql.event WHERE db = {0}
"""
_KEYS: Final = """
SELECT hex(k.TABLE_SCHEMA), hex(k.TABLE_NAME), hex(k.CONSTRAINT_NAME), hex(REFERENCED_TABLE_SCHEMA),
hex(k.REFERENCED_TABLE_NAME), hex(concat('ON DELETE ', DELETE_RULE, ' ON UPDATE ', UPDATE_RULE)),
hex(COLUMN_NAME), hex(REFERENCED_COLUMN_NAME)
FROM information_schema.KEY_COLUMN_USAGE k JOIN information_schema.REFERENTIAL_CONSTRAINTS r
ON BINARY r.CONSTRAINT_SCHEMA = k.TABLE_SCHEMA AND BINARY r.TABLE_NAME = k.TABLE_NAME
AND r.CONSTRAINT_NAME = k.CONSTRAINT_NAME
WHERE k.REFERENCED_TABLE_NAME IS NOT NULL ORDER BY 1, 2, 3, ORDINAL_POSITION
"""
"""The columns of all foreign keys."""
_IN_TRANSACTION: Final = """
SELECT hex(concat(USER, '@', HOST, ' (KILL ', ID, ')')) FROM information_schema.PROCESSLIST
JOIN information_schema.INNODB_TRX ON trx_mysql_thread_id = ID
"""
_IS_BLOCKING: Final = """USER <> substring_index(user(), '@', 1) AND substring_index(user(), '@', 1)
IN (SELECT USER FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for % metadata lock')"""
"""True for the clients of other accounts, while qlop waits for a lock."""
_NO_CODE: Final = (
    r"""(?:'(?:[^'\\]++|\\.)*+'|"(?:[^"\\]++|\\.)*+"(?!\s*\.)"""
    r"|/\*(?!M?!).*?\*/|(?:#|--\s)[^\n]*+)(*SKIP)(*FAIL)"
)
"""A pattern that passes over the texts and comments in a statement."""
_REFUSE: Final = (
    "FOR EACH ROW SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT ="
    " 'qlop restores this database. If this lasts, run qlop restore-dump --replace again.'"
)


@dataclass(slots=True)
class _Steps:
    """The statements of a swap, in the order of their use. ``undo`` follows a failed ``renames``."""

    prepare: list[str] = field(default_factory=list)
    renames: list[str] = field(default_factory=list)
    undo: list[str] = field(default_factory=list)
    keep: list[str] = field(default_factory=list)
    code: list[str] = field(default_factory=list)
    views: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    old_tables: set[tuple[str, str]] = field(default_factory=set)
    staying: dict[tuple[str, str], str] = field(default_factory=dict)
    """The new name of each old table that can't leave its database."""


@dataclass(frozen=True, slots=True)
class _Key:
    """A foreign key of a table in ``schema`` to one in ``target``. The columns are quoted."""

    schema: str
    table: str
    name: str
    target: str
    parent: str
    rules: str
    own: str
    other: str

    def added(self) -> str:
        # This is the default. ALTER TABLE would store it as NO ACTION.
        rules = re.sub(r"ON \w+ RESTRICT", "", self.rules)
        return (
            f"ADD CONSTRAINT {quoted(self.name)} FOREIGN KEY ({self.own}) REFERENCES"
            f" {quoted(self.target)}.{quoted(self.parent)} ({self.other}) {rules}"
        )

    def renamed(self, name: str) -> str:
        return (
            f"ALTER TABLE {quoted(self.schema)}.{quoted(self.table)}"
            f" DROP FOREIGN KEY {quoted(self.name)}, {replace(self, name=name).added()}"
        )


@asynccontextmanager
async def replacing(
    server: DatabaseServer,
    holder: SqlSession,
    keeper: SqlSession,
    swaps: Sequence[Swap],
    grants: Sequence[str],
) -> AsyncIterator[Replacement]:
    """Keep clients out of the old databases. ``grants`` are run when the new tables are in place."""
    old = [one.name for one in swaps if one.kept]
    for swap in swaps:
        if swap.kept:
            await _check_same_disk(keeper, swap)
    definitions = {name: await _definitions(server, name) for name in old}
    holder_id = await holder.value("SELECT connection_id()")
    loaded = ", ".join(literal(one.load.name) for one in swaps) or "NULL"
    clients = (
        f"FROM information_schema.PROCESSLIST WHERE ({' OR '.join(['0', *map(_uses, old)])})"
        f" AND USER <> 'system user' AND ID NOT IN (connection_id(), {holder_id})"
        f" AND coalesce(DB, '') NOT IN ({loaded})"
    )
    evict = _kill(f"SELECT ID {clients}")
    who = f"SELECT hex(concat(USER, '@', regexp_replace(HOST, ':[0-9]+$', ''))) {clients}"
    gate, steps = Gate(holder, keeper, [who, evict]), _Steps()

    async def commit(begin: Callable[[], None]) -> str:
        code = [await _code(server, one) for one in swaps]
        await gate.stop()
        triggers = await _triggers(keeper, swaps)
        for swap in swaps:
            await _add_old(steps, keeper, swap, definitions.get(swap.name))
        _add_keys(steps, await _keys(keeper) if old else (), swaps)
        for swap, script in zip(swaps, code, strict=True):
            await _add_new(steps, keeper, swap, script)
        relax, reset = await relaxing(keeper, _FOR_CODE)
        rename = [f"RENAME TABLE {', '.join(steps.renames)}"] if steps.renames else []
        unlock = [evict, _kill(f"SELECT {holder_id} ID")]
        parts = (
            [f"{one};" for one in (*steps.prepare, *unlock, *rename)],
            steps.undo,
            [*steps.keep, *relax, *steps.code, *reset],
            grants,
            steps.views,
            [_kill(f"SELECT ID {clients} AND {_IS_BLOCKING}")],
        )
        text = "".join("\n".join([f"{_SETTINGS};", *part, "\0"]) for part in parts)
        begin()
        result = await exchange(server.shell, _SCRIPT, *CLIENT, feed=feed_of(text))
        return await _outcome(server, keeper, swaps, result, triggers)

    # A damaged table has no engine, and can't be locked.
    tables = [
        f"{quoted(name)}.{quoted(table)}"
        for name in old
        for (table,) in await _texts(keeper, f"{_TABLES} AND ENGINE IS NOT NULL", name)
    ]
    read, write = (f"LOCK TABLES {f' {how}, '.join(tables)} {how}" for how in ("READ", "WRITE"))
    # A reader from another database would stop the swap. Only a lock for writing finds it.
    locks = [read, f"{write} WAIT 3", read] if tables else []
    async with AsyncExitStack() as stack:
        try:
            silence = f"SET wait_timeout = {SILENCE_S}"
            await stack.enter_async_context(gate.closed([_SETTINGS, silence, *locks]))
        except DumpError as error:
            raise await _with_remedy(server, error) from None
        yield Replacement(server=server, gate=gate, commit=commit, notes=steps.notes)


def _uses(database: str) -> str:
    """Return the condition for a client that is in a database, or waits for one of its tables.

    Only the text of a statement shows what it waits for. There, the name of the database alone
    can also be that of a table or an alias.
    """
    name = re.escape(database.replace("`", "``"))
    before = rf"""(?s){_NO_CODE}|(?<![\w$.`"])[`"]?{name}[`"]?\s*\.\s*[`"]?\Q"""
    pattern = (
        f"concat(if(@@lower_case_table_names, '(?i)', '(?-i)'), {literal(before)},"
        r" replace(TABLE_NAME, '`', '``'), '\\E(?![\\w$])')"
    )
    return (
        f"BINARY DB = {literal(database)} OR STATE LIKE 'Waiting for table%' AND EXISTS (SELECT 1"
        f" FROM information_schema.TABLES WHERE TABLE_SCHEMA = {literal(database)}"
        f" AND INFO REGEXP {pattern})"
    )


async def relaxing(session: SqlSession, wanted: Mapping[str, int]) -> tuple[list[str], list[str]]:
    """Return the statements that give the server these settings, and those that undo them."""
    names = ", ".join(map(literal, wanted))  # Not each server has all of them.
    found = await session.rows(f"SHOW GLOBAL VARIABLES WHERE Variable_name IN ({names})")
    values = {name: int({"OFF": "0", "ON": "1"}.get(old, old)) for name, old in found}
    other = {name: old for name, old in values.items() if old != wanted[name]}
    return (
        [f"SET GLOBAL {name} = {wanted[name]};" for name in other],
        [f"SET GLOBAL {name} = {old};" for name, old in other.items()],
    )


async def _check_same_disk(session: SqlSession, swap: Swap) -> None:
    """Move an empty table into the old database and back."""
    here, there = (f"{quoted(one)}.{swap.load.name}" for one in (swap.load.name, swap.name))
    await session.rows(f"CREATE TABLE {here} (a int PRIMARY KEY)")
    try:
        await session.rows(f"RENAME TABLE {here} TO {there}, {there} TO {here}; DROP TABLE {here}")
    except DumpError as error:
        raise DumpError(
            f"{error}. MariaDB can't move tables into database {swap.name}. If it has its own disk,"
            f" restore into another guest, or with `--database {swap.stored.name} --as NAME`."
        ) from None


async def _add_old(
    steps: _Steps, session: SqlSession, swap: Swap, definitions: str | None
) -> None:
    """Add what moves the old database away, or creates the database if it is new."""
    name, kept = quoted(swap.name), swap.kept
    comment = literal("" if kept else swap.stored.comment)  # It marks the database of a test.
    steps.prepare.append(f"CREATE DATABASE {kept or name} COMMENT {comment}")
    if definitions is None:
        return
    data, table = definitions.encode(errors="surrogateescape"), f"{kept}.{DEFINITIONS}"
    steps.prepare.append(f"CREATE TABLE {table} (part serial, script longblob)")
    steps.prepare += [
        f"INSERT INTO {table} (script) VALUES (x'{data[at : at + _PART].hex()}')"
        for at in range(0, len(data), _PART)
    ]
    triggers = await _texts(session, _TRIGGERS, swap.name)
    steps.keep += [f"DROP TRIGGER {name}.{quoted(one)};" for one, _ in triggers]
    aside = (f"{name}.{kept[:24]}_{number}" for number in itertools.count())
    staying = mariadb_scripts.with_directory(definitions)
    for (one,) in await _texts(session, _TABLES, swap.name):
        steps.old_tables.add((swap.name, one))
        place = end = f"{kept}.{quoted(one)}"
        if quoted(one) in staying:
            place = steps.staying[swap.name, one] = next(aside)
            steps.notes.append(
                f"The old table {quoted(one)} is kept as {place}, because it has its own directory."
            )
        elif any(one == table for _, table in triggers):
            place = next(aside)
            steps.keep.append(f"RENAME TABLE {place} TO {end};")
        steps.renames.append(f"{name}.{quoted(one)} TO {place}")
    for (one,), place in zip(await _texts(session, _VIEWS, swap.name), aside, strict=False):
        steps.renames.append(f"{name}.{quoted(one)} TO {place}")
        steps.keep.append(f"DROP VIEW {place};")
    steps.code.append("SET sql_mode = ORACLE;")  # Only this mode knows packages.
    for kind, one in await _texts(session, _CODE, swap.name):
        steps.code.append(f"DROP {kind} IF EXISTS {name}.{quoted(one)};")
    steps.code.append("SET sql_mode = '';")


async def _add_new(steps: _Steps, session: SqlSession, swap: Swap, script: str) -> None:
    """Add what moves the loaded tables in, and creates the rest of the database from ``script``."""
    name, loaded = quoted(swap.name), swap.load.name
    triggers = await _texts(session, _TRIGGERS, loaded)
    steps.prepare += [f"DROP TRIGGER {loaded}.{quoted(one)}" for one, _ in triggers]
    guards = []
    for number, (table,) in enumerate(await _texts(session, _TABLES, loaded)):
        place = f"{loaded}.{quoted(table)}"
        if count := sum(table == one for _, one in triggers):
            # Until the table has its own triggers again, other triggers refuse each change.
            beside = f"{name}.{loaded[:24]}_{number}"
            steps.prepare.append(f"RENAME TABLE {place} TO {beside}")
            steps.undo.append(f"DROP TABLE IF EXISTS {beside};")
            place = beside
            guards.append(
                f"SELECT count(*) >= {count} + 3 INTO @whole FROM information_schema.TRIGGERS"
                f" WHERE EVENT_OBJECT_SCHEMA = database() AND EVENT_OBJECT_TABLE = {literal(table)};"
            )
            for event in ("INSERT", "UPDATE", "DELETE"):
                guard = f"{beside}_{event}"
                steps.prepare.append(f"CREATE TRIGGER {guard} BEFORE {event} ON {place} {_REFUSE}")
                drop = literal(f"DROP TRIGGER {guard}")
                guards.append(f"EXECUTE IMMEDIATE if(@whole, {drop}, 'DO 0');")
        steps.renames.append(f"{place} TO {name}.{quoted(table)}")
    if mariadb_scripts.HAD_DIRECTORY in script:
        steps.notes.append(
            f"The tables of {swap.name} with DATA DIRECTORY are now in the server's data directory."
        )
    code, views = mariadb_scripts.code_and_views(script)
    options = mariadb_scripts.database_options(swap.stored.properties, swap.stored.comment)
    steps.code += [f"ALTER DATABASE {name} {options};", f"USE {name}", code, *guards]
    if not swap.is_copy:
        steps.views += [f"USE {name}", views]


async def _keys(session: SqlSession) -> list[_Key]:
    keys = []
    for key, found in itertools.groupby(await _texts(session, _KEYS), lambda row: row[:6]):
        columns = zip(*(map(quoted, row[6:]) for row in found), strict=True)
        keys.append(_Key(*key, *map(", ".join, columns)))
    return keys


def _add_keys(steps: _Steps, keys: Sequence[_Key], swaps: Sequence[Swap]) -> None:
    """Add what frees the kept tables of foreign keys to and from other databases.

    A foreign key follows a renamed table, so those of other databases would use the old tables.
    Old and new tables meet in one database, so a new key with a taken name has another one meanwhile.
    """
    kept = {one.name: one.kept for one in swaps if one.kept}
    final = {one.load.name: one.name for one in swaps}
    taken = {(one.schema, one.name.lower()) for one in keys}
    for number, key in enumerate(keys):
        # A key to a dropped table would use the new table of that name.
        is_outer = key.schema != key.target or (key.target, key.parent) not in steps.old_tables
        if place := steps.staying.get((key.schema, key.table)):
            own = re.sub(f"^{re.escape(key.table)}(?=_ibfk_)", place.rpartition(".")[2], key.name)
            steps.keep.append(f"ALTER TABLE {place} DROP FOREIGN KEY {quoted(own)};")
        elif is_outer and {key.schema, key.target} & kept.keys():
            alter = f"ALTER TABLE {quoted(kept.get(key.schema, key.schema))}.{quoted(key.table)}"
            steps.code.append(f"{alter} DROP FOREIGN KEY {quoted(key.name)};")
            if key.schema not in kept:
                steps.code.append(f"{alter} {key.added()};")
        elif (name := final.get(key.schema)) and (name, key.name.lower()) in taken:
            if key.name.startswith(f"{key.table}_ibfk_"):
                continue  # Such a name follows that of its table.
            moved = replace(key, schema=name, target=name, name=f"{key.schema[:24]}_key_{number}")
            steps.prepare.append(key.renamed(moved.name))
            steps.code.append(f"{moved.renamed(key.name)};")


async def _outcome(
    server: DatabaseServer,
    session: SqlSession,
    swaps: Sequence[Swap],
    result: CommandResult,
    triggers: set[tuple[str, ...]],
) -> str:
    """Return what is missing in the new databases. The errors are those of ``Replacement.commit``."""
    first, *parts = result.output.split(_NEXT.rstrip())
    try:
        if parts:
            for part, ignored in zip(parts, ((), MISSING_OBJECT, ()), strict=True):
                check_output(replace(result, output=part), ignored)
            for swap in swaps:
                if swap.is_copy:
                    await server.finish(replace(swap.load, name=swap.name, is_beside=False))
            return ""
        error = failed_command("mariadb", replace(result, errors=f"{first}\n{result.errors}"))
        created = [one.kept or one.name for one in swaps]
        tables = {row[0] for one in created for row in await _texts(session, _TABLES, one)}
        if tables - {DEFINITIONS} or await _triggers(session, swaps) != triggers:
            raise PortError(ErrorKind.AMBIGUOUS, str(error))
        await session.rows(*(f"DROP DATABASE IF EXISTS {quoted(one)}" for one in created))
    except DumpError as failure:
        if parts:
            return f"{failure}. Remove the cause, and restore again with --replace."
        raise PortError(ErrorKind.AMBIGUOUS, str(failure)) from None
    raise await _with_remedy(server, error)


async def _with_remedy(server: DatabaseServer, error: DumpError) -> DumpError:
    """Return an error of a lock or a rename, with what a person can do."""
    if "ERROR 1205 " not in str(error):
        return DumpError(
            f"{error}. Only if CHECK TABLE calls an old table corrupt, drop that table first."
        )
    found = await exchange(server.shell, "mariadb -BN", feed=feed_of(_IN_TRANSACTION))
    clients = ", ".join(map(unhex, found.output.split())) or "see SHOW PROCESSLIST"
    return DumpError(
        "A client of another database uses the old tables. Stop it, and restore again."
        f" Clients with an open transaction: {clients}."
    )


async def _triggers(session: SqlSession, swaps: Sequence[Swap]) -> set[tuple[str, ...]]:
    return {
        (one.name, *row) for one in swaps for row in await _texts(session, _TRIGGERS, one.name)
    }


async def _definitions(server: DatabaseServer, name: str) -> str:
    """Return the script of a database without its rows."""
    result = await exchange(server.shell, _DUMP, name, feed=feed_of(""))
    # A view without its table is an error, but no reason to refuse the restore.
    is_whole = "\n-- Dump completed" in result.output
    return result.output if is_whole else checked("mariadb-dump", result)


async def _code(server: DatabaseServer, swap: Swap) -> str:
    """Return the dump of a database without its tables."""
    program = mariadb_scripts.without_tables(swap.load.original, swap.name)
    if swap.is_copy:
        program += mariadb_scripts.renaming(swap.load.original, swap.name)
    script = f'{EXPAND} | LC_ALL=C sed -E "$1"'
    return checked("sed", await exchange(server.shell, script, program, feed=swap.load.feed))


async def _texts(session: SqlSession, query: str, database: str = "") -> list[list[str]]:
    rows = await session.rows(query.format(literal(database)))
    return [[unhex(one) for one in row] for row in rows]


def _kill(query: str) -> str:
    """Return a statement that ends connections. It is no error if one has just ended by itself."""
    return "EXECUTE IMMEDIATE " + literal(
        "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 BEGIN END;"
        f" FOR one IN ({query}) DO KILL one.ID; END FOR; END"
    )
