"""Dump and restore databases of PostgreSQL."""

import json
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass, replace
from typing import Final, override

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
)
from qlop.features.dumps.run.encrypted_stream import Write
from qlop.features.dumps.run.failure import DumpError, UnsureError, failed_command
from qlop.features.dumps.run.postgresql import (
    postgresql_dump,
    postgresql_scripts,
    postgresql_swap,
    postgresql_tables,
)
from qlop.features.dumps.run.postgresql.postgresql_dump import connection
from qlop.features.dumps.run.postgresql.postgresql_scripts import literal, quoted
from qlop.features.dumps.run.sql_session import Contents, SqlSession, unhex
from qlop.model.features.dumps import DatabaseEngine
from qlop.ports import CommandResult, GuestShell, PortError

OLDEST: Final = 13
_WRITABLE: Final = "default_transaction_read_only=off"
_SETTINGS: Final = (
    "SET client_encoding = 'UTF8'",
    "SET standard_conforming_strings = on",
    "SET statement_timeout = 0",
    f"SET lock_timeout = '{postgresql_dump.LOCK_WAIT}'",
    "SET row_security = off",  # An error is better than a count of some rows.
    "SET idle_in_transaction_session_timeout = 0",
    f"SET {_WRITABLE}",
    *postgresql_tables.SETTINGS,
)
_TEST_ACCOUNTS: Final = f"""
SELECT encode(convert_to(quote_ident(r.rolname), 'UTF8'), 'hex')
FROM pg_auth_members JOIN pg_roles r ON r.oid = member JOIN pg_roles mark ON mark.oid = roleid
WHERE mark.rolname = '{TEST_ROLE}' AND NOT r.rolcanlogin
"""
_DEFINITIONS: Final = f'{{ {EXPAND} || true; }} | pg_restore --schema-only --file=- "$@"'
"""pg_restore reads only the beginning of the dump for this."""
_ROLE_NAMES: Final = (
    "/^(ALTER|GRANT|REVOKE|CREATE POLICY|CREATE USER MAPPING|SET SESSION) /"
    "s/ (TO|FROM|FOR|ROLE|AUTHORIZATION) /\\n/; s/.*\\n//p"
)
"""A program for sed: the ends of the statements that can name roles."""
_SUPERUSER: Final = """
SELECT encode(convert_to(rolname, 'UTF8'), 'hex') FROM pg_roles
WHERE oid = 10 AND rolsuper AND current_setting('is_superuser') = 'on'
"""
"""The first role of the server, usually postgres. A dump does not say who owns an extension."""
_LOAD_BY_NAME: Final = f"""
trap '' HUP PIPE; {EXPAND} | "${{@:3}}"; status=$?
for _ in {{1..300}}; do
    psql -Xqw --dbname="$1" -c 'SET {_WRITABLE}' -c "$2"; [ $? = 2 ] || break; sleep 1
done &>/dev/null; exit $status
"""
"""The guest runs the statement after the load, also if qlop is killed or the server restarts."""
_EMPTY_VIEWS: Final = f"""
SELECT {postgresql_tables.NAME} FROM {postgresql_tables.OF_USERS} AND NOT relispopulated ORDER BY c.oid
"""
_PROVIDERS: Final = {"i": "icu", "b": "builtin"}


@dataclass(frozen=True, slots=True)
class Postgresql(DatabaseServer):
    """PostgreSQL in a guest, by the programs and the account of the SSH user there."""

    shell: GuestShell
    idle_timeout_s: float = IDLE_TIMEOUT_S
    maintenance: str = postgresql_dump.MAINTENANCE
    """The database for statements about the whole server."""

    @property
    @override
    def engine(self) -> DatabaseEngine:
        return DatabaseEngine.POSTGRESQL

    @override
    async def version(self) -> str:
        async with self._connected(self.maintenance) as session:
            return await _version(session)

    @override
    async def survey(self) -> Survey:
        async with self._connected(self.maintenance) as session:
            return await postgresql_dump.survey(session, await _version(session))

    @override
    async def check_privileges(self, databases: Sequence[str]) -> None:
        await postgresql_dump.check_privileges(self._connected, databases)

    @override
    async def privileges(self) -> Privileges:
        async with self._connected(self.maintenance) as session:
            ((role, is_superuser, may_create),) = await session.rows(
                "SELECT quote_ident(rolname), rolsuper, rolcreatedb FROM pg_roles"
                " WHERE rolname = current_user"
            )
        return Privileges(
            account=role,
            can_restore="t" in {is_superuser, may_create},
            has_all=is_superuser == "t",
            grant=f"ALTER ROLE {role} SUPERUSER;",
            revoke=f"ALTER ROLE {role} NOSUPERUSER;",
        )

    @override
    async def dump(
        self, database: str, store: Store, scratch: Sequence[str] = ()
    ) -> DumpedDatabase:
        return await postgresql_dump.dump(
            self.shell,
            self._connected,
            database,
            store,
            scratch=scratch,
            idle_timeout_s=self.idle_timeout_s,
        )

    @override
    async def objects(self, database: str) -> frozenset[str]:
        async with self._connected(database) as session:
            return await postgresql_tables.objects(session)

    @override
    async def expiring(self, load: Load) -> frozenset[str]:
        return frozenset()

    @override
    async def dump_accounts(self, survey: Survey, store: Store) -> None:
        command = postgresql_dump.accounts_command(survey)
        await store_output(self.shell, command, store, self.idle_timeout_s)

    @override
    async def create_accounts(self, script: str, purpose: Purpose) -> None:
        async with self._connected(self.maintenance) as session:
            server = postgresql_scripts.Server(
                roles=await _names(session, "rolname", "pg_roles"),
                tablespaces=await _names(session, "spcname", "pg_tablespace"),
                own_role=await session.value("SELECT quote_ident(current_user)"),
                version=int(await session.value("SHOW server_version_num")) // 10_000,
            )
        await self._run(self.maintenance, postgresql_scripts.accounts(script, server, purpose))

    @override
    async def missing_accounts(self, script: str) -> str:
        async with self._connected(self.maintenance) as session:
            roles = await _names(session, "rolname", "pg_roles")
        return postgresql_scripts.missing_accounts(script, roles)

    @override
    async def create_needed_accounts(self, script: str, load: Load) -> Sequence[str]:
        command = f"{_DEFINITIONS} | sed -nE '{_ROLE_NAMES}'"
        named = checked(
            "pg_restore", await exchange(self.shell, command, "--create", feed=load.feed)
        )
        async with self._connected(self.maintenance) as session:
            existing = await _names(session, "rolname", "pg_roles")
            roles = postgresql_scripts.needed_roles(script, named, existing)
            await session.rows(*(f"CREATE ROLE {one}" for one in roles))
        return roles

    @override
    async def drop_test_accounts(self) -> None:
        async with self._connected(self.maintenance) as session:
            if TEST_ROLE in await _names(session, "rolname", "pg_roles"):
                roles = {unhex(row[0]) for row in await session.rows(_TEST_ACCOUNTS)}
                await session.rows(f"DROP ROLE {', '.join([*roles, TEST_ROLE])}")

    @override
    def connect(self, database: str) -> AbstractAsyncContextManager[SqlSession]:
        return self._connected(database)

    @override
    async def comments(self) -> Mapping[str, str]:
        async with self._connected(self.maintenance) as session:
            found = await session.rows(
                "SELECT encode(convert_to(datname, 'UTF8'), 'hex'), encode(convert_to(coalesce("
                "shobj_description(oid, 'pg_database'), ''), 'UTF8'), 'hex') FROM pg_database"
            )
        return {unhex(name): unhex(comment) for name, comment in found}

    @override
    async def create(self, database: str, *, properties: str, comment: str) -> None:
        options = " ".join(database_options(properties))
        async with self._connected(self.maintenance) as session:
            await session.rows(f"CREATE DATABASE {quoted(database)} TEMPLATE template0 {options}")
            await session.rows(f"COMMENT ON DATABASE {quoted(database)} IS {literal(comment)}")

    @override
    async def drop(self, database: str) -> None:
        async with self._connected(self.maintenance) as session:
            for one in await postgresql_swap.subscriptions(session, database):
                # Its slot at the publisher is that of the database in use.
                detach = f"ALTER SUBSCRIPTION {one} SET (slot_name = NONE)"
                async with self._connected(database) as inside:
                    await inside.rows(detach, f"DROP SUBSCRIPTION {one}")
            await session.rows(f"DROP DATABASE {quoted(database)} WITH (FORCE)")

    @override
    async def load(self, load: Load) -> None:
        command = await self._prepare(load, load.name)
        result = await exchange(self.shell, f'{EXPAND} | "$@"', *command, feed=load.feed)
        await self._check_load(load, result)

    async def _check_load(self, load: Load, result: CommandResult) -> None:
        if result.status == 0:
            return
        error = failed_command("pg_restore", result)
        if "cross-database references" in result.errors:
            raise DumpError(
                f"{error}. The load needs the name of its database. Remove that name from the"
                f" function, or use a guest without database {load.original}."
            )
        # This is the last step of pg_restore. A view may read a server that is lost.
        if "Command was: REFRESH MATERIALIZED VIEW " not in result.errors:
            raise error
        async with self._connected(load.name) as session:
            views = await session.rows(_EMPTY_VIEWS)
        refresh = " ".join(f"REFRESH MATERIALIZED VIEW {unhex(one)};" for (one,) in views)
        load.faults.append(f"A view failed: {error}. When its source works, run in it: {refresh}")

    @override
    async def load_by_name(self, swap: Swap, begin: Callable[[], None]) -> set[str] | None:
        load, clients = swap.load, set[str]()
        search = f'pattern=$1; shift; {_DEFINITIONS} | {{ grep -aciE -- "$pattern" || true; }}'
        pattern = postgresql_scripts.own_name(load.original)
        uses = checked("pg_restore", await exchange(self.shell, search, pattern, feed=load.feed))
        if uses.strip() == "0" or (swap.is_copy and load.original in await self.comments()):
            return None
        begin()
        lent = replace(swap, name=load.original, kept="" if swap.is_copy else swap.kept)
        command = await self._prepare(load, lent.name)
        outside = self._outside([lent])
        async with self._connected(outside) as session:
            query = f"SELECT oid FROM pg_database WHERE datname = '{load.name}'"
            oid = await session.value(postgresql_swap.closing(lent), query)
        back = postgresql_swap.giving_back(lent, oid)

        async def feed(write: Write) -> None:  # pg_restore connects only after its first input.
            async with self.replacing([lent], "") as replacement:
                await replacement.commit(lambda: None)
            clients.update(replacement.gate.clients)
            await load.feed(write)

        try:
            result = await exchange(self.shell, _LOAD_BY_NAME, outside, back, *command, feed=feed)
        finally:
            try:
                async with self._connected(outside) as session:
                    await session.rows(back)
            except (DumpError, PortError) as error:
                old = ""
                if lent.kept:
                    old = f" If database {lent.kept} exists, it has the old data."
                raise UnsureError(
                    f"The restore was interrupted. Database {lent.name} may be incomplete and"
                    f" refuse clients.{old} Restore again with --replace. The cause: {error}"
                ) from None
        await self._check_load(load, result)
        return clients

    def _outside(self, swaps: Sequence[Swap]) -> str:
        """Return a database that keeps its name during ``swaps``."""
        is_replaced = any(one.name == self.maintenance for one in swaps)
        return "template1" if is_replaced else self.maintenance

    async def _prepare(self, load: Load, name: str) -> list[str]:
        """Give the database its settings, and return the command that loads it as ``name``."""
        # A materialized view may read a setting of its database.
        about = await self._about(load)
        await self._run(load.name, postgresql_scripts.settings(about))
        async with self._connected(self.maintenance) as session:
            owner = [f"--role={unhex(role)}" for (role,) in await session.rows(_SUPERUSER)]
            space = postgresql_scripts.tablespace_of(about) if load.purpose is Purpose.USE else ""
            if space in await _names(session, "spcname", "pg_tablespace"):
                await session.rows(f"ALTER DATABASE {quoted(load.name)} SET TABLESPACE {space}")
        # Otherwise the refresh of a materialized view would fire event triggers.
        quiet = " -c session_replication_role=replica" if owner else ""
        target = (
            f"{connection(name)} options='-c {_WRITABLE} -c {postgresql_swap.CLOSING}={quiet}'"
        )
        return [
            "pg_restore", "--no-password", "--exit-on-error", f"--dbname={target}", *owner,
            *(["--no-subscriptions"] if load.purpose is Purpose.TEST else []),
            *([] if await self._uses_tablespaces(load) else ["--no-tablespaces"]),
        ]  # fmt: skip

    async def _uses_tablespaces(self, load: Load) -> bool:
        """Return whether tables go to their tablespaces. This needs all of them on the server."""
        if load.purpose is Purpose.TEST:
            return False
        script = f"{_DEFINITIONS} | sed -n 's/^SET default_tablespace = \\(.*\\);$/\\1/p'"
        wanted = checked("pg_restore", await exchange(self.shell, script, feed=load.feed))
        async with self._connected(self.maintenance) as session:
            existing = await _names(session, "spcname", "pg_tablespace")
        return {*wanted.splitlines()} <= {"''", *existing}

    @override
    async def finish(self, load: Load) -> None:
        script = await self._about(load)
        await self._run(load.name, postgresql_scripts.database(script, load.purpose))

    async def _about(self, load: Load) -> str:
        """Return the statements of a dump about the database itself."""
        only_database = ("--create", "--schema=pg_none")  # No schema can have this name.
        result = await exchange(self.shell, _DEFINITIONS, *only_database, feed=load.feed)
        return checked("pg_restore", result)

    @override
    @asynccontextmanager
    async def replacing(self, swaps: Sequence[Swap], accounts: str) -> AsyncIterator[Replacement]:
        server = replace(self, maintenance=self._outside(swaps))
        async with (
            self._connected(server.maintenance) as holder,
            self._connected(server.maintenance) as keeper,
            postgresql_swap.replacing(server, holder, keeper, swaps) as replacement,
        ):
            yield replacement

    @override
    async def contents(self, database: str, *, like: Mapping[str, str]) -> Contents:
        async with self._connected(database) as session:
            return await postgresql_tables.measure(
                session, await postgresql_tables.tables(session), like=like
            )

    async def _run(self, database: str, statements: Sequence[str]) -> None:
        """Run ``statements``. The first error ends this."""
        command = ("psql", "-Xqw", "--set=ON_ERROR_STOP=1", f"--dbname={connection(database)}")
        feed = feed_of("\n".join([f"SET {_WRITABLE};", *statements]))
        checked("psql", await exchange(self.shell, '"$@"', *command, feed=feed))

    @asynccontextmanager
    async def _connected(self, database: str) -> AsyncIterator[SqlSession]:
        command = (
            "psql", "--no-psqlrc", "--no-password", "--no-align", "--tuples-only", "--quiet",
            "--field-separator=\t", "--set=ON_ERROR_STOP=1", f"--dbname={connection(database)}",
        )  # fmt: skip
        async with sql_session.connected(
            self.shell,
            command,
            _SETTINGS,
            program="psql",
            idle_timeout_s=self.idle_timeout_s,
            timeout_s=LONGEST_S,
        ) as session:
            yield session


async def _version(session: SqlSession) -> str:
    number = int(await session.value("SHOW server_version_num"))
    if number // 10_000 < OLDEST:
        raise DumpError(
            f"PostgreSQL {number // 10_000} is not supported. Dumps need PostgreSQL {OLDEST}"
            " or newer. Upgrade the server, or use only backups of the guest."
        )
    return f"{number // 10_000}.{number % 10_000}"


async def _names(session: SqlSession, column: str, table: str) -> frozenset[str]:
    """Return the names in a column of a catalog, quoted like in a dump."""
    query = f"SELECT encode(convert_to(quote_ident({column}), 'UTF8'), 'hex') FROM {table}"
    return frozenset(unhex(row[0]) for row in await session.rows(query))


def database_options(properties: str) -> list[str]:
    """Return the options that create a database like the one with these ``properties``.

    They are a row of ``pg_database``, whose columns differ between versions.

    Raises:
        DumpError: if they are invalid.
    """
    try:
        row = json.loads(properties)
        options = [f"ENCODING {row['encoding']}"]
        options += [f"LC_COLLATE {literal(row['datcollate'])} LC_CTYPE {literal(row['datctype'])}"]
        provider = _PROVIDERS.get(row.get("datlocprovider", "c"))
        if provider is not None:
            locale = row.get("datlocale") or row.get("daticulocale")
            options.append(f"LOCALE_PROVIDER {provider} {provider}_LOCALE {literal(locale)}")
        if rules := row.get("daticurules"):
            options.append(f"ICU_RULES {literal(rules)}")
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        raise DumpError("The properties of the database in dump.json are invalid.") from None
    return options
