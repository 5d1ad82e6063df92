"""Dump and restore databases of MariaDB."""

import contextlib
import re
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass
from typing import ClassVar, Final, override

from qlop.features.dumps.run import sql_session
from qlop.features.dumps.run.database_server import (
    EXPAND,
    IDLE_TIMEOUT_S,
    LONGEST_S,
    TEST_ROLE,
    DatabaseServer,
    DumpedDatabase,
    Load,
    Privileges,
    Purpose,
    Replacement,
    Store,
    Survey,
    Swap,
    checked,
    exchange,
    feed_of,
    store_output,
    version_numbers,
)
from qlop.features.dumps.run.encrypted_stream import Write
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.mariadb import (
    mariadb_dump,
    mariadb_scripts,
    mariadb_swap,
    mariadb_tables,
)
from qlop.features.dumps.run.mariadb.mariadb_scripts import CLIENT, MISSING_OBJECT, check_output
from qlop.features.dumps.run.mariadb.mariadb_tables import quoted
from qlop.features.dumps.run.sql_session import Contents, SqlSession, unhex
from qlop.model.features.dumps import DatabaseEngine
from qlop.ports import CommandResult, GuestShell, PortError

OLDEST: Final = "10.5"
LOADER: Final = "qlop_restore_as@localhost"
"""The account that loads a dump under another name. It exists only meanwhile."""

_SETTINGS: Final = (
    "SET NAMES utf8mb4",
    "SET sql_mode = ''",
    "SET autocommit = 1",
    "SET time_zone = '+00:00'",
    f"SET wait_timeout = {LONGEST_S:.0f} /*M!100101 , max_statement_time = 0 */",
    "SET @none = 0 /*!50708 , max_execution_time = 0 */ /*!80003 , information_schema_stats_expiry = 0 */",
    "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
)
"""MariaDB passes over the comments for MySQL 5.7 and newer."""
ANY_CLIENT: Final = (
    "bash", "-c",
    '{ hash mysql && ! hash mariadb; } 2>/dev/null && exec mysql "$@"; exec mariadb "$@"', "bash",
)  # fmt: skip
"""MySQL and old versions of MariaDB have only the client ``mysql``."""
_ALL: Final = {"SUPER", "CREATE ROLE", "CREATE USER", "DROP", "INSERT", "ALTER ROUTINE"}
"""MySQL 8 lists each privilege instead of ALL PRIVILEGES."""
_ACCOUNTS: Final = """
mariadb-dump --system=users --insert-ignore --default-character-set=utf8mb4 || exit
mariadb -BNr --default-character-set=utf8mb4 -e 'SHOW GRANTS FOR PUBLIC' 2>/dev/null | sed 's/$/;/'
"""
"""mariadb-dump omits the privileges of PUBLIC. Servers before 10.11 have none, and refuse the query."""
_TEST_ACCOUNTS: Final = f"""
SELECT hex(User), hex(Host) FROM mysql.roles_mapping JOIN mysql.global_priv USING (User, Host)
WHERE Role = '{TEST_ROLE}' AND Admin_option = 'N'
AND (Host = '' OR json_extract(Priv, '$.account_locked') = 'true')
"""
_ADMINS: Final = """
SELECT hex(User), hex(Host) FROM mysql.user WHERE Select_priv = 'Y' AND Execute_priv = 'Y'
"""
_FUNCTIONS: Final = """
SELECT hex(name), hex(definer) FROM mysql.proc WHERE db = database() AND type = 'FUNCTION'
"""


@dataclass(frozen=True, slots=True)
class Mariadb(DatabaseServer):
    """MariaDB in a guest, by the programs and the account of the SSH user there."""

    shell: GuestShell
    idle_timeout_s: float = IDLE_TIMEOUT_S
    _PROGRAM: ClassVar[str] = "mariadb"
    _CLIENT: ClassVar[Sequence[str]] = ("mariadb",)

    @property
    @override
    def engine(self) -> DatabaseEngine:
        return DatabaseEngine.MARIADB

    async def title(self) -> str:
        """Return the product and the version of any server of this family: ``MySQL 8.4.2``."""
        async with self._connected(client=ANY_CLIENT, settings=()) as session:
            version, _, rest = (await session.value("SELECT version()")).partition("-")
        return f"{'MariaDB' if 'MariaDB' in rest else 'MySQL'} {version}"

    @override
    async def version(self) -> str:
        if not has_full_level(title := await self.title()):
            raise DumpError(
                f"The server is {title}, but this dump needs MariaDB {OLDEST} or newer."
            )
        return title.partition(" ")[2]

    @override
    async def survey(self) -> Survey:
        version = await self.version()
        async with self._connected() as session:
            return await mariadb_dump.survey(session, version)

    @override
    async def check_privileges(self, databases: Sequence[str]) -> None:
        await mariadb_dump.check_privileges(self._connected, databases)

    @override
    async def privileges(self) -> Privileges:
        async with self._connected() as session:
            name = await session.value("SELECT current_user()")
            grants = "\n".join(row[0] for row in await session.rows("SHOW GRANTS"))
        lines = re.findall(r"(?m)^GRANT ([A-Z_, ]+) ON \*\.\* TO (.*)", grants)
        has = {one for privileges, _ in lines for one in privileges.split(", ")}
        may_grant = any("WITH GRANT OPTION" in rest for _, rest in lines)
        # A shell would run a name between backticks.
        account = "@".join(map(mariadb_tables.literal, name.rpartition("@")[::2]))
        reading = ", ".join([*mariadb_dump.NEEDED, "EXECUTE"])
        return Privileges(
            account=name,
            can_restore=may_grant and bool(has & {"ALL PRIVILEGES", "SUPER"}),
            has_all=may_grant and ("ALL PRIVILEGES" in has or has >= _ALL),
            grant=f"GRANT ALL ON *.* TO {account} WITH GRANT OPTION;",
            revoke=f"REVOKE ALL ON *.* FROM {account}; REVOKE GRANT OPTION ON *.* FROM {account};"
            f" GRANT {reading} ON *.* TO {account};",
        )

    @override
    async def dump(
        self, database: str, store: Store, scratch: Sequence[str] = ()
    ) -> DumpedDatabase:
        return await mariadb_dump.dump(
            self.shell,
            self._connected,
            database,
            store,
            scratch=scratch,
            idle_timeout_s=self.idle_timeout_s,
            dumper=mariadb_dump.Dumper,
        )

    @override
    async def objects(self, database: str) -> frozenset[str]:
        async with self._connected(database) as session:
            return await mariadb_tables.objects(session)

    @override
    async def expiring(self, load: Load) -> frozenset[str]:
        script = f'{EXPAND} | LC_ALL=C sed -nE "$1"'
        result = await exchange(self.shell, script, mariadb_scripts.EXPIRING, feed=load.feed)
        return frozenset(checked("sed", result).splitlines())

    @override
    async def dump_accounts(self, survey: Survey, store: Store) -> None:
        command = ("bash", "-c", _ACCOUNTS)
        await store_output(self.shell, command, store, self.idle_timeout_s)

    @override
    async def create_accounts(self, script: str, purpose: Purpose) -> None:
        if purpose is Purpose.TEST:
            await self._run(mariadb_scripts.test_accounts(script, await self._present()))
        else:
            await self._run(await self._missing(script))

    @override
    async def missing_accounts(self, script: str) -> str:
        return mariadb_scripts.missing_accounts(script, await self._present())

    @override
    async def create_needed_accounts(self, script: str, load: Load) -> Sequence[str]:
        """Create none: MariaDB accepts a definer that does not exist."""
        return ()

    @override
    async def drop_test_accounts(self) -> None:
        async with self._connected() as session:
            accounts = await _test_accounts(session)
            await session.rows(
                *(f"DROP {'USER' if '`@`' in one else 'ROLE'} {one}" for one in accounts),
                f"DROP ROLE IF EXISTS {TEST_ROLE}",
            )

    async def _present(self) -> str:
        """Return the script of the accounts that this server has."""
        result = await exchange(self.shell, 'bash -c "$1"', _ACCOUNTS, feed=feed_of(""))
        return checked("mariadb-dump", result)

    async def _missing(self, script: str) -> list[str]:
        async with self._connected() as session:
            user, _, host = (await session.value("SELECT current_user()")).rpartition("@")
        own = mariadb_scripts.account(user, host)
        return mariadb_scripts.accounts(script, await self._present(), own)

    async def _run(self, lines: Sequence[str]) -> None:
        """Run all statements about accounts, and then raise the first errors."""
        if not lines:
            return
        feed = feed_of("\n".join(lines))
        result = await exchange(self.shell, 'mariadb --force "$@" 2>&1', *CLIENT, feed=feed)
        if "--strict-password-validation" in result.output:
            raise DumpError(
                "The server's password check refuses the password hashes of the dump. Run this"
                " there, try again, and then set it to ON: SET GLOBAL strict_password_validation = OFF;"
            )
        check_output(result, ignored=MISSING_OBJECT)

    @override
    def connect(self, database: str) -> AbstractAsyncContextManager[SqlSession]:
        return self._connected(database)

    @override
    async def comments(self) -> Mapping[str, str]:
        async with self._connected() as session:
            found = await session.rows(
                "SELECT hex(SCHEMA_NAME), hex(SCHEMA_COMMENT) FROM information_schema.SCHEMATA"
            )
        return {unhex(name): unhex(comment) for name, comment in found}

    @override
    async def create(self, database: str, *, properties: str, comment: str) -> None:
        options = mariadb_scripts.database_options(properties, comment)
        async with self._connected() as session:
            await session.rows(f"CREATE DATABASE {quoted(database)} {options}")

    @override
    async def drop(self, database: str) -> None:
        async with self._connected() as session:
            # Another database may have a foreign key to this one.
            await session.rows("SET foreign_key_checks = 0", f"DROP DATABASE {quoted(database)}")

    @override
    async def load(self, load: Load) -> None:
        async with self._connected() as session:
            events = await session.value("SELECT @@event_scheduler")
            relax, reset = await mariadb_swap.relaxing(session, mariadb_swap.FOR_LOAD)
        if load.purpose is Purpose.TEST and events == "ON":
            raise DumpError(
                "The event scheduler of the test guest is on, so it would run events of the"
                " dump. Run `SET GLOBAL event_scheduler = OFF` there."
            )
        await self._set(relax)
        try:
            checked("mariadb", await self._load(load, mariadb_scripts.TABLES, '"$@"'))
        finally:
            await self._set(reset)

    @override
    async def load_by_name(self, swap: Swap, begin: Callable[[], None]) -> set[str] | None:
        return None  # The swap creates all that can use the name.

    @override
    async def finish(self, load: Load) -> None:
        if load.is_beside:
            return  # Views can't be moved, so the swap creates them.
        part = mariadb_scripts.VIEWS
        async with self._connected(load.name) as session:
            if not await session.rows("SHOW FULL TABLES WHERE Table_type = 'VIEW'"):
                return
            part += await _without_definers(session)
        check_output(await self._load(load, part, '"$@" --force 2>&1'))

    @override
    @asynccontextmanager
    async def replacing(self, swaps: Sequence[Swap], accounts: str) -> AsyncIterator[Replacement]:
        if all(one.load.purpose is Purpose.TEST for one in swaps):
            async with self._connected() as session:
                grants = mariadb_scripts.privileges_of(accounts, await _test_accounts(session))
        else:
            grants = mariadb_scripts.privileges(await self._missing(accounts)) if accounts else []
        async with (
            self._connected() as holder,
            self._connected() as keeper,
            mariadb_swap.replacing(self, holder, keeper, swaps, grants) as replacement,
        ):
            yield replacement

    async def _load(self, load: Load, part: str, client: str) -> CommandResult:
        """Send the ``part`` of a dump to ``client``, which is the end of a pipe of bash."""
        options = (*CLIENT, f"--database={load.name}")
        script = f'{EXPAND} | LC_ALL=C sed -E "$1" | {{ shift; {client}; }}'
        async with self._loader(load.name) as (login, password):

            async def feed(write: Write) -> None:
                await write(f"{password}\n".encode())
                await load.feed(write)

            return await exchange(
                self.shell,
                f"read -r MYSQL_PWD; export MYSQL_PWD; {script}",
                part + mariadb_scripts.renaming(load.original, load.name),
                *("mariadb", *login, *options),
                feed=feed,
            )

    @asynccontextmanager
    async def _loader(self, database: str) -> AsyncIterator[tuple[Sequence[str], str]]:
        """Yield the options and the password of an account that can write only to ``database``.

        A dump has the original name of its database in some statements.
        """
        password = mariadb_scripts.password()
        only = quoted(re.sub(r"[\\_%]", r"\\\g<0>", database))
        async with self._connected() as session:
            socket = await session.value("SELECT @@socket")
            await session.rows(
                f"CREATE OR REPLACE USER {LOADER} IDENTIFIED BY '{password}'",
                # Views read other databases. Objects of other definers need the last two.
                f"GRANT SELECT, SHOW VIEW, EXECUTE, SUPER, SET USER ON *.* TO {LOADER}",
                f"GRANT READ_ONLY ADMIN ON *.* TO {LOADER}",
                f"GRANT ALL ON {only}.* TO {LOADER}",
            )
            try:
                user = LOADER.partition("@")[0]
                yield ("--no-defaults", f"--socket={socket}", f"--user={user}"), password
            finally:
                await session.rows(f"DROP USER {LOADER}")

    async def _set(self, statements: Sequence[str]) -> None:
        """Change settings of the server, as far as the account may do this."""
        with contextlib.suppress(DumpError, PortError):
            await self._run(statements)

    @override
    async def contents(self, database: str, *, like: Mapping[str, str]) -> Contents:
        async with self._connected(database) as session:
            tables = await mariadb_tables.tables(session)
            found = await mariadb_tables.measure(session, tables, history=True)
        return {table: one.content for table, one in found.items()}

    @asynccontextmanager
    async def _connected(
        self,
        database: str = "",
        *,
        client: Sequence[str] = (),
        settings: Sequence[str] = _SETTINGS,
    ) -> AsyncIterator[SqlSession]:
        command = (
            *(client or self._CLIENT), "--batch", "--raw", "--unbuffered", "--skip-column-names",
            "--default-character-set=utf8mb4", f"--database={database}",
        )  # fmt: skip
        async with sql_session.connected(
            self.shell,
            command,
            settings,
            program=self._PROGRAM,
            idle_timeout_s=self.idle_timeout_s,
            timeout_s=LONGEST_S,
        ) as session:
            yield session


def has_full_level(title: str) -> bool:
    """Return whether the server with this ``title`` has all SQL that ``Mariadb`` uses."""
    return title.startswith("MariaDB") and version_numbers(title) >= version_numbers(OLDEST)


async def _test_accounts(session: SqlSession) -> list[str]:
    found = await session.rows(_TEST_ACCOUNTS)
    return [mariadb_scripts.account(unhex(user), unhex(host)) for user, host in found]


async def _without_definers(session: SqlSession) -> str:
    """Let the functions of a copy run as their caller, and return the same for its views, for sed.

    Nobody could read them otherwise: their definers have no privileges on the new name. Only
    definers with privileges on all databases stay.
    """
    admins = [(unhex(user), unhex(host)) for user, host in await session.rows(_ADMINS)]
    for name, definer in await session.rows(_FUNCTIONS):
        if unhex(definer) not in map("@".join, admins):
            await session.rows(f"ALTER FUNCTION {quoted(unhex(name))} SQL SECURITY INVOKER")
    return mariadb_scripts.as_invoker([mariadb_scripts.account(*one) for one in admins])
