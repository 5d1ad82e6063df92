"""Restore databases from a dump: into a test guest to verify it, or for use.

Both take the same steps: the accounts, the tables of all databases, and then what needs other
databases or accounts.
"""

import asyncio
import contextlib
import itertools
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from qlop.features.dumps.run import comparison
from qlop.features.dumps.run.archive import DumpFolder
from qlop.features.dumps.run.database_server import (
    EXPAND,
    DatabaseServer,
    Load,
    Purpose,
    checked,
    exchange,
    version_numbers,
)
from qlop.features.dumps.run.encrypted_stream import Write
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.job import Report
from qlop.model.desired.features.dumps import DatabaseEngine
from qlop.model.stored_dump import RestoreTest, StoredDatabase, StoredDump, StoredFile
from qlop.ports import PortError

TEST_DATABASE: Final = "qlop_restore_test"
"""The beginning of the name of a tested database, if the test guest has one with its own name."""
TEST_COMMENT: Final = "qlop tests a dump with this database and deletes it."

_VERSION_PARTS: Final = {DatabaseEngine.POSTGRESQL: 1, DatabaseEngine.MARIADB: 2}
"""PostgreSQL 15.4 and 15.18 have the same major version, as have MariaDB 10.11.2 and 10.11.19."""

Wanted = Sequence[tuple[StoredDatabase, str]]
"""Databases of a dump, each with the name that it gets."""


def _ignore(_: str) -> None:
    """Report nothing."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Restorer:
    """Restores databases of ``dump``, decrypted with the private key in ``key_file``."""

    folder: DumpFolder
    dump: StoredDump
    server: DatabaseServer
    guest: str
    key_file: str

    async def test(self) -> RestoreTest:
        """Restore all accounts and databases, compare their contents, and delete them again."""
        try:
            await self.check_same_version()
            await self._try(self.dump.databases)
        except (DumpError, PortError) as error:
            return RestoreTest(at=self.folder.now(), guest=self.guest, problem=str(error))
        flaws = self.dump.flaws
        more = f" `qlop dumps` lists {len(flaws) - 1} more." if flaws[1:] else ""
        return RestoreTest(
            at=self.folder.now(),
            guest=self.guest,
            problem="".join(flaws[:1]) + more,
            only_flaws=bool(flaws),
        )

    async def check_same_version(self) -> None:
        """Check that the server can test the dump.

        Raises:
            DumpError: if it has another major version.
        """
        version = await self.server.version()
        if self._major(version) != self._major(self.dump.server_version):
            raise DumpError(f"{self._versions(version)} Both need the same major version.")

    async def restore(
        self,
        wanted: Wanted,
        *,
        replace: bool = False,
        accounts: bool = False,
        report: Report = _ignore,
    ) -> None:
        """Restore databases, and compare their contents.

        With ``replace`` existing databases of these names are deleted. This needs a dump that was
        restored in a test, and is still readable. With ``accounts`` the accounts of the dump are
        created, and existing ones get its passwords.

        Raises:
            DumpError: if it failed. A database whose tables could not be loaded is deleted.
            PortError: if the guest or the storage does not respond.
        """
        version = await self.server.version()
        if self._major(version) < self._major(self.dump.server_version):
            raise DumpError(f"{self._versions(version)} Use this version or a newer one.")
        existing = await self._remove_test(accounts=accounts)
        replaced = [(database, name) for database, name in wanted if name in existing]
        for database, name in replaced:
            await self._check_replacement(database, name, replace=replace)
        is_newer = self._major(version) != self._major(self.dump.server_version)
        if replaced and is_newer:
            report(f"testing the dump with version {version}, before anything is deleted")
            await self._try([database for database, _ in wanted], is_newer=True)
        names = {name for _, name in replaced}
        await self._restore(
            wanted,
            Purpose.USE,
            accounts=accounts,
            is_newer=is_newer,
            replaced=names,
            report=report,
        )

    async def _check_replacement(
        self, database: StoredDatabase, name: str, *, replace: bool
    ) -> None:
        if not replace:
            raise DumpError(f"Database {name} already exists in guest {self.guest}.")
        if not self.dump.is_restorable:
            raise DumpError(
                f"Database {name} exists, and the dump is not verified, so it may not replace"
                " it. Restore it under another name."
            )
        await self._read(database.file, _discard)  # It may be damaged since its test.

    async def _try(self, databases: Sequence[StoredDatabase], *, is_newer: bool = False) -> None:
        """Restore ``databases`` and delete them again. Each has its own name, if that is free."""
        existing = await self._remove_test()  # An earlier test may have been interrupted.
        taken = {*existing, *(one.name for one in databases)}
        numbered = (f"{TEST_DATABASE}_{number}" for number in itertools.count(1))
        free = (name for name in numbered if name not in taken)
        wanted = [(one, next(free) if one.name in existing else one.name) for one in databases]
        try:
            await self._restore(wanted, Purpose.TEST, accounts=True, is_newer=is_newer)
        except (DumpError, PortError):
            with contextlib.suppress(DumpError, PortError):  # The first error is the cause.
                await self._remove_test()
            raise
        await self._remove_test()

    async def _remove_test(self, *, accounts: bool = True) -> Collection[str]:
        """Delete the databases of a test, and its accounts. Return the other databases."""
        comments = await self.server.comments()
        left = [name for name, comment in comments.items() if comment == TEST_COMMENT]
        for name in left:
            await self.server.drop(name)
        if left or accounts:
            await self.server.drop_test_accounts()
        return comments.keys() - left

    async def _restore(
        self,
        wanted: Wanted,
        purpose: Purpose,
        *,
        accounts: bool,
        is_newer: bool,
        replaced: Collection[str] = (),
        report: Report = _ignore,
    ) -> None:
        """Take all steps. Loaded databases are finished and kept, also after an error."""
        script = ""
        if accounts:
            report(f"restoring the accounts in {self.guest}")
            feed = partial(self._read, self.dump.accounts)
            script = checked("zstd", await exchange(self.server.shell, EXPAND, feed=feed))
            await self.server.create_accounts(script, purpose)
        loaded: list[tuple[StoredDatabase, Load]] = []
        problems: list[str] = []
        for database, name in wanted:
            report(f"restoring {database.name} as {name} in {self.guest}")
            feed = partial(self._read, database.file)
            load = Load(original=database.name, name=name, feed=feed, purpose=purpose)
            try:
                await self._load(database, load, replaces=name in replaced)
            except (DumpError, PortError) as error:
                problems.insert(0, str(error))
                break
            loaded.append((database, load))
            with _noting(problems, f"Database {name} was restored, but differs from the dump:"):
                await comparison.compare_rows(self.server, database, name, checksums=not is_newer)
        if accounts:
            with _noting(problems, "The tables were restored, but privileges are missing:"):
                await self.server.grant(script, purpose)
        for database, load in loaded:
            with _noting(problems, f"Database {load.name} has its tables, but is incomplete:"):
                await self.server.finish(load)
                await comparison.compare_objects(self.server, database, load.name)
        if problems:
            raise DumpError(" ".join(problems[:3]))

    async def _load(self, database: StoredDatabase, load: Load, *, replaces: bool) -> None:
        """Create a database with its tables. If this fails, the new database is deleted."""
        is_test = load.purpose is Purpose.TEST
        if replaces:
            await self.server.drop(load.name)
        try:
            comment = TEST_COMMENT if is_test else database.comment
            await self.server.create(load.name, properties=database.properties, comment=comment)
            try:
                await self.server.load(load)
            except (DumpError, PortError):
                with contextlib.suppress(DumpError, PortError):  # The first error is the cause.
                    await self.server.drop(load.name)
                raise
        except (DumpError, PortError) as error:
            if not replaces:
                raise
            raise DumpError(
                f"The old database {load.name} was deleted, but the restore failed. Correct the"
                f" cause, then restore the dump again. The cause: {error}"
            ) from None

    async def _read(self, file: StoredFile, write: Write) -> None:
        """Decrypt ``file`` into ``write``, and compare its checksum."""
        await self.folder.decrypt(self.dump, file, write, self.key_file)

    def _major(self, version: str) -> tuple[int, ...]:
        return major_version(self.dump.engine, version)

    def _versions(self, version: str) -> str:
        return (
            f"Guest {self.guest} has {self.dump.engine.value} {version}, but the dump is from"
            f" version {self.dump.server_version}."
        )


def major_version(engine: DatabaseEngine, version: str) -> tuple[int, ...]:
    """Return the part of a version that a test guest must share with the dumped server."""
    return version_numbers(version)[: _VERSION_PARTS[engine]]


@contextlib.contextmanager
def _noting(problems: list[str], meaning: str) -> Iterator[None]:
    try:
        yield
    except DumpError as error:
        problems.append(f"{meaning} {error}")


async def _discard(_: bytes) -> None:
    await asyncio.sleep(0)
