"""Dump and restore databases at the plain level, with SQL that MySQL and old MariaDB understand.

A restore loads only tables and rows under a name that no client knows, and moves them to a free name.
Triggers, routines, events and views can name their database, so only the original name gets them.
A test therefore loads only tables and rows if the test guest has a database of that name.

Another version of the server may refuse an account of the dump. For example, MySQL 8.4 refuses
``mysql_native_password``, unless that plugin is on.
"""

import contextlib
import re
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import ClassVar, Final, override

from qlop.features.dumps.run.database_server import (
    EXPAND,
    DumpedDatabase,
    Load,
    Purpose,
    Replacement,
    Store,
    Survey,
    Swap,
    checked,
    exchange,
    feed_of,
    version_numbers,
)
from qlop.features.dumps.run.failure import DumpError, UnsureError
from qlop.features.dumps.run.mariadb import mariadb_dump, mariadb_scripts, mariadb_swap
from qlop.features.dumps.run.mariadb.mariadb_scripts import MISSING_OBJECT, account, check_output
from qlop.features.dumps.run.mariadb.mariadb_tables import literal, quoted
from qlop.features.dumps.run.mariadb.plain_dump import PlainDumper
from qlop.features.dumps.run.mariadb.server import ANY_CLIENT, Mariadb
from qlop.features.dumps.run.sql_session import SqlSession, unhex
from qlop.features.dumps.run.swap import Gate
from qlop.model.features.dumps import DatabaseEngine
from qlop.ports import CommandResult, PortError

OPTIONS: Final = (*mariadb_scripts.CLIENT, "--binary-mode")
"""With the last one, the client runs none of its own commands that a dump contains."""
DEFAULT_TABLESPACE: Final = r"""
/^(CREATE TABLE `|\) |(\/\*![0-9]+ )? *\(?(SUB)?PARTITION )/s/ TABLESPACE (= )?`[^`]*`//g"""
"""A program for sed. A dump does not create tablespaces."""
_OLD_MODE: Final = r"""
/^\/\*![0-9]+ SET sql_mode /s/NO_AUTO_CREATE_USER,|,?NO_AUTO_CREATE_USER//"""
"""A program for sed. MySQL 8 refuses this mode, which is a default of older servers."""
REST: Final = mariadb_scripts.without_tables("", "-") + f"\n{mariadb_scripts.TABLES}{_OLD_MODE}"
"""A program for sed: triggers, routines, events, and the placeholders of views."""

_NO_EVENTS: Final = r"""
/^\/\*!50106 CREATE\*\//s/ PRESERVE ENABLE / PRESERVE DISABLE /"""
_NAME: Final = r"`(?:[^`]|``)*+`"
_DEFINER: Final = re.compile(rf"(?m)(?:^CREATE|/\*!\d+) DEFINER=({_NAME}(?:@{_NAME})?)")
_ACCOUNT: Final = "-- account "
_ACCOUNTS: Final = """
SELECT hex(User), hex(Host), 0 /*M!100005 OR is_role = 'Y' */ FROM mysql.user
WHERE User NOT IN ('mysql.sys', 'mysql.session', 'mysql.infoschema', 'mariadb.sys', 'PUBLIC')
"""
_COMMENT: Final = "qlop_comment"
"""These servers have no comments on databases. An empty table with this name has the comment."""
_COMMENTS: Final = f"""
SELECT hex(TABLE_SCHEMA), hex(TABLE_COMMENT) FROM information_schema.TABLES
WHERE TABLE_NAME = '{_COMMENT}'
"""
_TO_THE_END: Final = """
trap '' HUP PIPE; LC_ALL=C; IFS= read -rd '' script || exit
printf %s "$script" | "$@" 2>&1 | { grep -a ^ERROR || true; }
"""
"""The guest gets all statements first, and runs them also if qlop is killed."""
_ONLY_IN_MYSQL: Final = ("--set-gtid-purged=OFF", "--column-statistics=0")
"""Without the first, a dump changes the GTIDs of the server that loads it. Older servers lack the second."""


class Mysql(Mariadb):
    """Any server of the MySQL family in a guest."""

    __slots__ = ()
    _PROGRAM: ClassVar[str] = "mysql"
    _CLIENT: ClassVar[Sequence[str]] = ANY_CLIENT

    @property
    @override
    def engine(self) -> DatabaseEngine:
        return DatabaseEngine.MYSQL

    @override
    async def version(self) -> str:
        return await self.title()

    @override
    async def dump(
        self, database: str, store: Store, scratch: Sequence[str] = ()
    ) -> DumpedDatabase:
        program = await self._dump_program()
        counts = checked("mktemp", await self._script("mktemp")).strip()
        try:
            return await mariadb_dump.dump(
                self.shell,
                self._connected,
                database,
                store,
                scratch=scratch,
                idle_timeout_s=self.idle_timeout_s,
                dumper=partial(PlainDumper, program=program, counts=counts),
            )
        finally:
            with contextlib.suppress(PortError):
                await self.shell.run(("rm", "-f", "--", counts), timeout_s=10)

    async def _dump_program(self) -> Sequence[str]:
        """Return the program for dumps, with the options that not each version has."""
        script = "p=mysqldump; hash mysqldump 2>/dev/null || p=mariadb-dump; echo $p; $p --help"
        name, _, known = checked("mysqldump", await self._script(script)).partition("\n")
        return (name, *(one for one in _ONLY_IN_MYSQL if one.partition("=")[0] in known))

    @override
    async def dump_accounts(self, survey: Survey, store: Store) -> None:
        version = version_numbers(survey.version)
        # Before these versions, the first GRANT creates the account.
        shows_users = version >= ((10, 2) if survey.version.startswith("MariaDB") else (5, 7))
        lines = []
        async with self._connected() as session:
            await session.rows("SET @none = 0 /*!80017 , print_identified_with_as_hex = ON */")
            for user, host, is_role in await session.rows(_ACCOUNTS):
                name = account(unhex(user), unhex(host))
                queries = []
                if shows_users and is_role == "0":
                    queries.append(f"SHOW CREATE USER {name}")
                queries.append(f"SHOW GRANTS FOR {name}")
                rows = await session.rows(*queries)
                lines.append(f"{_ACCOUNT}{name}")
                if int(is_role):
                    lines.append(f"CREATE ROLE {name};")
                lines += ["\t".join(row) + ";" for row in rows]
        script = "\n".join(one for one in lines if not one.startswith(mariadb_scripts.UNWANTED))
        script = re.sub(r"(?m)^CREATE (USER|ROLE) ", r"\g<0>IF NOT EXISTS ", script)
        packed = checked("zstd", await self._script("zstd -qc", text=f"{script}\n"))

        async def parts() -> AsyncIterator[bytes]:
            yield packed.encode(errors="surrogateescape")

        await store(parts())

    @override
    async def missing_accounts(self, script: str) -> str:
        present = await self._accounts()
        blocks = re.split(f"(?m)^{_ACCOUNT}", script)[1:]
        return "".join(_ACCOUNT + one for one in blocks if one.partition("\n")[0] not in present)

    @override
    async def create_accounts(self, script: str, purpose: Purpose) -> None:
        """Create the missing accounts, and change no other. A test creates none."""
        if purpose is Purpose.USE:
            missing = (await self.missing_accounts(script)).split("\n")
            await self._run([one for one in missing if one.startswith("CREATE ")], quiet=True)
            await self._run(missing)  # An account can need a role that comes after it.

    @override
    async def drop_test_accounts(self) -> None:
        return

    async def _accounts(self) -> set[str]:
        async with self._connected() as session:
            found = await session.rows(_ACCOUNTS)
        return {account(unhex(user), unhex(host)) for user, host, _ in found}

    @override
    async def _run(self, lines: Sequence[str], *, quiet: bool = False) -> None:
        if lines:
            result = await self._sql("\n".join(lines))
            check_output(result, ("ERROR",) if quiet else MISSING_OBJECT, self._PROGRAM)

    @override
    async def comments(self) -> Mapping[str, str]:
        async with self._connected() as session:
            names = await session.rows("SELECT hex(SCHEMA_NAME) FROM information_schema.SCHEMATA")
            found = {row[0]: row[1] for row in await session.rows(_COMMENTS)}
        return {unhex(name): unhex(found.get(name, "")) for (name,) in names}

    @override
    async def create(self, database: str, *, properties: str, comment: str) -> None:
        name, options = quoted(database), mariadb_scripts.database_options(properties)
        statements = [f"CREATE DATABASE {name} {options}"]
        if comment:
            statements.append(
                f"CREATE TABLE {name}.{_COMMENT} (a int PRIMARY KEY) COMMENT {literal(comment)}"
            )
        async with self._connected() as session:
            await session.rows(*statements)

    @override
    async def load(self, load: Load) -> None:
        program = mariadb_scripts.ONLY_TABLES + mariadb_scripts.renaming(load.original, load.name)
        script = f'{EXPAND} | LC_ALL=C sed -E "$1" | {{ shift; "$@"; }}'
        client = (*self._CLIENT, *OPTIONS, f"--database={load.name}")
        async with self._relaxed():
            result = await exchange(
                self.shell, script, program + DEFAULT_TABLESPACE, *client, feed=load.feed
            )
        checked(self._PROGRAM, result)

    @override
    async def finish(self, load: Load) -> None:
        return  # Only the final name gets more than tables.

    @override
    @asynccontextmanager
    async def replacing(self, swaps: Sequence[Swap], accounts: str) -> AsyncIterator[Replacement]:
        assert not any(one.kept for one in swaps), "the plain level replaces no database"
        notes = [
            f"Database {one.name} has only tables and rows. Triggers, routines, events and views"
            f" are left out, because they could write to {one.load.original}."
            for one in swaps
            if one.is_copy
        ]
        code, views = await self._rest([one for one in swaps if not one.is_copy])
        is_test = any(one.load.purpose is Purpose.TEST for one in swaps)
        if absent := ", ".join(sorted({*_DEFINER.findall(code + views)} - await self._accounts())):
            need = f"Triggers, routines, events or views need definers that are missing: {absent}."
            if not accounts:
                raise DumpError(
                    f"{need} Create these accounts with their privileges, or add --accounts."
                )
            notes.append(f"{need} The dumped server lacked them too.")

        async def commit(begin: Callable[[], None]) -> str:
            async with self._relaxed():
                begin()
                await self._move(session, swaps)
                # The definer of a view needs its privileges first.
                grants = "" if is_test else "\n".join(_grants(accounts, swaps))
                results = [await self._sql(part) for part in (code, grants, views)]
            try:
                for result, ignored in zip(results, ((), MISSING_OBJECT, ()), strict=True):
                    check_output(result, ignored, self._PROGRAM)
            except DumpError as error:
                remedy = " Remove the cause, drop the new database, and restore again."
                return f"{error}.{'' if is_test else remedy}"
            return ""

        async with self._connected() as session:
            gate = Gate(session, session, ())  # A free name has no clients.
            yield Replacement(server=self, gate=gate, commit=commit, notes=notes)

    async def _move(self, session: SqlSession, swaps: Sequence[Swap]) -> None:
        """Create the databases, which fails if a name was taken meanwhile, and move the tables."""
        created, moves = [], []
        try:
            for swap in swaps:
                stored, loaded = swap.stored, quoted(swap.load.name)
                await self.create(swap.name, properties=stored.properties, comment=stored.comment)
                created.append(swap.name)
                moves += [
                    f"{loaded}.{quoted(table)} TO {quoted(swap.name)}.{quoted(table)}"
                    for table in await _tables(session, swap.load.name)
                ]
            statements = [f"RENAME TABLE {', '.join(moves)}"] if moves else []
            await session.rows(*statements)
        except DumpError as error:
            async with self._connected() as other:
                for name in created:
                    if await _tables(other, name):  # The answer was lost, or a client has come.
                        raise UnsureError(
                            f"The restore has failed, and database {name} may be incomplete: {error}"
                        ) from None
                    await other.rows(f"DROP DATABASE {quoted(name)}")
            raise

    async def _rest(self, swaps: Sequence[Swap]) -> tuple[str, str]:
        """Return the script of triggers, routines and events, and that of views."""
        code, views = [], []
        for swap in swaps:
            is_test = swap.load.purpose is Purpose.TEST
            program = mariadb_scripts.without_tables(swap.name, swap.name) + _OLD_MODE
            if is_test:
                program += _NO_EVENTS
            script = f'{EXPAND} | LC_ALL=C sed -E "$1"'
            text = checked("sed", await exchange(self.shell, script, program, feed=swap.load.feed))
            if is_test:  # The test guest lacks the accounts.
                text = _DEFINER.sub(lambda found: found[0].replace(found[1], "CURRENT_USER"), text)
            first, second = mariadb_scripts.code_and_views(text)
            code += [f"USE {quoted(swap.name)};", first]
            views += [f"USE {quoted(swap.name)};", second]
        return "\n".join(code), "\n".join(views)

    @asynccontextmanager
    async def _relaxed(self) -> AsyncIterator[None]:
        async with self._connected() as session:
            relax, reset = await mariadb_swap.relaxing(session, mariadb_swap.FOR_LOAD)
        await self._set(relax)
        try:
            yield
        finally:
            await self._set(reset)

    async def _sql(self, text: str) -> CommandResult:
        """Run all statements. The output has their errors."""
        return await self._script(
            _TO_THE_END, *self._CLIENT, *OPTIONS, "--force", text=f"{text}\0"
        )

    async def _script(self, script: str, *arguments: str, text: str = "") -> CommandResult:
        return await exchange(self.shell, script, *arguments, feed=feed_of(text))


async def _tables(session: SqlSession, database: str) -> list[str]:
    found = await session.rows(
        "SELECT hex(TABLE_NAME) FROM information_schema.TABLES"
        f" WHERE TABLE_SCHEMA = {literal(database)} AND TABLE_NAME <> '{_COMMENT}'"
    )
    return [unhex(name) for (name,) in found]


def _grants(accounts: str, swaps: Sequence[Swap]) -> list[str]:
    """Return the privileges on the restored databases. Those on a table can't be granted before."""
    names = [f" {quoted(one.name)}." for one in swaps if not one.is_copy]
    lines = [line for line in accounts.split("\n") if line.startswith("GRANT ")]
    return [line for line in lines if any(one in line.replace("\\", "") for one in names)]
