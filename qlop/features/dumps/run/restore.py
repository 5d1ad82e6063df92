"""Restore databases from a dump: into a test guest to verify it, or for use.

In both cases, each database is loaded under a name that no client knows, and compared. Only then all of
them get their real names. A database that had such a name is kept, and qlop never deletes it.
"""

import asyncio
import contextlib
import itertools
import re
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import field
from dataclasses import replace as changed
from datetime import datetime
from functools import partial
from typing import Final

from qlop.features.dumps.plan.choose import instead_of_replacing
from qlop.features.dumps.run import swap
from qlop.features.dumps.run.archive import DumpFolder
from qlop.features.dumps.run.database_server import (
    EXPAND,
    LEFT_OUT,
    DatabaseServer,
    Load,
    Purpose,
    Swap,
    checked,
    exchange,
    version_numbers,
)
from qlop.features.dumps.run.encrypted_stream import Write
from qlop.features.dumps.run.failure import LOAD_FAILED, DumpError, LoadError, UnsureError
from qlop.features.dumps.run.job import Report
from qlop.model.features.dumps import (
    DatabaseEngine,
    DumpTask,
    RestoreTest,
    StoredDatabase,
    StoredDump,
    StoredFile,
)
from qlop.model.value_class import value_class
from qlop.ports import PortError

TEST_DATABASE: Final = "qlop_restore_test"
"""The beginning of the name of a tested database, if the test guest has one with its own name."""
TEST_COMMENT: Final = "qlop tests a dump with this database and deletes it."

_DENIED: Final = re.compile(r"denied|must be ")

Wanted = Sequence[tuple[StoredDatabase, str]]
"""Databases of a dump, each with the name that it gets."""


Record = Callable[[DumpTask | None], None]
"""Stores durably that the databases were swapped, or may be. None means that they were not."""


def _ignore(_: object) -> None:
    """Report nothing."""


@value_class
class Restorer:
    """Restores databases of ``dump``, decrypted with the private key in ``key_file``."""

    folder: DumpFolder
    dump: StoredDump
    server: DatabaseServer
    guest: str
    key_file: str
    earlier: Mapping[str, StoredDump] = field(default_factory=dict)
    """The dump of each database that does not come from ``dump``."""

    async def test(self) -> RestoreTest:
        """Restore all accounts and databases, compare their contents, and delete them again."""
        other = hint = ""
        try:
            other = await self.check_same_version()
            await check_test_privileges(self.server, self.guest)
            if other:
                hint = f" {self._versions(other)} If that is the cause, install the same server there."
            await self._try()
        except (DumpError, PortError) as error:
            return RestoreTest(at=self.folder.now(), guest=self.guest, problem=f"{error}{hint}")
        flaws = self.dump.flaws
        more = f" `qlop dumps` lists {len(flaws) - 1} more." if flaws[1:] else ""
        return RestoreTest(
            at=self.folder.now(),
            guest=self.guest,
            problem="".join(flaws[:1]) + more,
            only_flaws=bool(flaws),
            other_server=other,
        )

    async def check_same_version(self) -> str:
        """Check that the server can test the dump. Return its version, if it has another major one.

        Raises:
            DumpError: if it has another major version. Only the plain level allows this.
        """
        version = await self.server.version()
        if self._major(version) == self._major(self.dump.server_version):
            return ""
        if not self.dump.is_plain:
            raise DumpError(f"{self._versions(version)} Both need the same major version.")
        return version

    async def check(self) -> str:
        """Check that a restore can begin, and return the version of the server.

        Raises:
            DumpError: if the server is too old, or qlop's account may not restore.
        """
        version = await self.server.version()
        if not self.dump.is_plain and self._major(version) < self._major(self.dump.server_version):
            raise DumpError(f"{self._versions(version)} Use this version or a newer one.")
        found = await self.server.privileges()
        if not found.can_restore:
            raise DumpError(
                f"{found.lack(self.guest)} Nothing was changed. Run this there as the administrator,"
                f" and try again: `{found.grant}` After the restore, take it back: `{found.revoke}`"
            )
        return version

    async def revocation(self) -> str:
        """Return how a person takes back the privileges for a restore, empty if this is unknown."""
        with contextlib.suppress(DumpError, PortError):
            if (found := await self.server.privileges()).has_all:
                return (
                    f"If account {found.account} got its privileges only for this restore, take"
                    f" them back in guest {self.guest}: `{found.revoke}`"
                )
        return ""

    async def restore(
        self,
        wanted: Wanted,
        *,
        replace: bool = False,
        accounts: bool = False,
        ordered_at: datetime | None = None,
        report: Report = _ignore,
        record: Record = _ignore,
    ) -> str:
        """Restore databases, and return what the user has to know besides the success.

        With ``replace`` they replace existing databases. This needs a dump that was restored in a
        test. With ``accounts`` the accounts of the dump are created, and existing ones get its
        passwords. An order of the time ``ordered_at`` creates the missing accounts, and replaces
        a database only once.

        Raises:
            DumpError: if it failed. The message says which databases are in use now.
            PortError: if the guest or the storage does not respond, before anything was changed.
        """
        version = await self.check()
        existing = await self._remove_test(accounts=accounts or ordered_at is not None)
        for _, name in wanted:  # A standby that took over does not have the record.
            if ordered_at and (kept := swap.side_names(name, ordered_at, ())[1]) in existing:
                problem = f"The dump may be restored already, because database {kept} exists."
                record(DumpTask(doing="", has_ended=True, problem=problem))
                raise DumpError(problem)
        swaps = await self._swaps(wanted, existing, ordered_at, replace=replace)
        script, notes = await self._accounts(), []
        if accounts or ordered_at:
            report(f"restoring the accounts in {self.guest}")
            script = script if accounts else await self.server.missing_accounts(script)
            await self.server.create_accounts(script, Purpose.USE)
            if left := " ".join(re.findall(f"(?m)^{LEFT_OUT}(.*)", script)):
                notes.append(f"Existing accounts lack roles of the dump. To add them, run: {left}")
        else:
            script = ""
        needed = [
            await self.server.create_needed_accounts(await self._accounts(one.stored), one.load)
            for one in swaps
            if not (accounts or ordered_at) or one.stored.name in self.earlier
        ]
        if roles := ", ".join(itertools.chain(*needed)):
            notes.append(f"These roles were missing, and were created without login: {roles}.")
        dumps = (self.dump, *self.earlier.values())
        is_newer = any(self._major(version) != self._major(one.server_version) for one in dumps)
        end = await self._swap(swaps, script, report, record, checksums=not is_newer)
        note = " ".join(filter(None, [end.note, *notes]))
        record(DumpTask(doing="", has_ended=True, problem=end.problem, note=note))
        await self._remove_loaded()
        if end.problem:
            raise DumpError(f"{end.problem} {note}".strip())
        return note

    @contextlib.asynccontextmanager
    async def beside(self, database: StoredDatabase) -> AsyncIterator[Load]:
        """Yield an empty database for a part of ``database``, and delete it afterwards.

        Raises:
            DumpError: if the guest lacks ``database``, or the context has failed.
        """
        existing = await self._remove_test(accounts=False)
        if database.name not in existing:
            raise DumpError(
                f"Database {database.name} does not exist in guest {self.guest}. Create it there,"
                " or restore all of it: use --into and --database instead of --table."
            )
        name, _ = swap.side_names(database.name, self.folder.now(), existing)
        feed = partial(self._read, self.dump, database.file)
        try:
            await self.server.create(name, properties=database.properties, comment="")
            yield Load(
                original=database.name, name=name, feed=feed, purpose=Purpose.USE, is_beside=True
            )
        except DumpError as error:
            raise LoadError(f"{LOAD_FAILED}: {error}{await self._grant(error)}") from None
        except PortError as error:
            raise DumpError(
                "The restore was interrupted, and no existing table was changed. If the copy"
                f" exists, it is complete. The cause: {error}"
            ) from None
        finally:
            await self._remove_loaded()

    async def _swaps(
        self, wanted: Wanted, existing: Collection[str], at: datetime | None, *, replace: bool
    ) -> list[Swap]:
        swaps, taken = [], {*existing}
        for database, name in wanted:
            if name in existing:
                await self._check_replacement(database, name, replace=replace)
            loaded, kept = swap.side_names(name, at or self.folder.now(), taken)
            taken.add(loaded)
            feed = partial(self._read, self._dump_of(database), database.file)
            load = Load(
                original=database.name, name=loaded, feed=feed, purpose=Purpose.USE, is_beside=True
            )
            kept = kept if name in existing else ""
            swaps.append(Swap(load=load, name=name, kept=kept, stored=database))
        return swaps

    async def _swap(
        self,
        swaps: Sequence[Swap],
        accounts: str,
        report: Report,
        record: Record,
        *,
        checksums: bool,
    ) -> DumpTask:
        """Load and swap the databases. It is an error only if nothing was swapped."""
        kept = [f"The old database {one.name} is kept as {one.kept}." for one in swaps if one.kept]
        places = ", ".join(one.kept for one in swaps if one.kept)
        unknown = (
            "The restore was interrupted while the loaded databases got their names. Check which"
            " data they have."
        )
        if kept:
            unknown += f" If they are new, the old data is in {places}."
        begun: list[bool] = []

        def begin() -> None:
            record(DumpTask(doing="", has_ended=True, problem=unknown))
            begun.append(True)

        try:
            problems, notes = await self._load(swaps, accounts, report, begin, checksums=checksums)
        except UnsureError as error:
            record(DumpTask(doing="", has_ended=True, problem=str(error)))
            raise
        except (DumpError, PortError) as error:
            if begun and isinstance(error, PortError):
                raise DumpError(f"{unknown} The cause: {error}") from None
            record(None)
            await self._remove_loaded()
            raise LoadError(f"{LOAD_FAILED}: {error}{await self._grant(error)}") from None
        if kept:
            kept.append(
                "Delete old databases with DROP DATABASE when you no longer need their rows."
            )
        return DumpTask(doing="", problem=" ".join(problems[:3]), note=" ".join(kept + notes))

    async def _load(
        self,
        swaps: Sequence[Swap],
        accounts: str,
        report: Report = _ignore,
        begin: Callable[[], None] = lambda: None,
        *,
        checksums: bool = True,
    ) -> tuple[list[str], list[str]]:
        """Take the steps that a test and a restore share. Return faults and notes."""

        def loading(one: Swap) -> None:
            report(f"restoring {one.stored.name} as {one.name} in {self.guest}")

        problems: list[str] = []
        early = []
        for one in swaps:
            mark = TEST_COMMENT if one.load.purpose is Purpose.TEST else ""
            await self.server.create(one.load.name, properties=one.stored.properties, comment=mark)
            early.append(await self.server.load_by_name(one, partial(loading, one)))
        async with self.server.replacing(swaps, accounts) as replacement:
            for one, clients in zip(swaps, early, strict=True):
                if clients is None:
                    loading(one)
                    await replacement.server.load(one.load)
                problems += await _proven(replacement.server, one, checksums=checksums)
            report(f"putting the databases in their places in {self.guest}")
            if missing := await replacement.commit(begin):
                problems.append(f"The tables were restored, but the rest is incomplete: {missing}")
        for one in swaps:
            problems += [f"Database {one.name} has its tables. {text}" for text in one.load.faults]
            if missing or (one.load.purpose is Purpose.TEST and not problems):
                with _noting(problems, f"Database {one.name} has its tables, but is incomplete:"):
                    placed = changed(one.load, name=one.name)
                    await compare_objects(self.server, one.stored, placed)
        notes = [*replacement.notes]
        if clients := replacement.gate.clients.union(*filter(None, early)):
            notes.append(f"These clients were disconnected: {', '.join(sorted(clients))}.")
        return problems, notes

    async def _grant(self, error: Exception) -> str:
        """Return the remedy for an error of an account with only some of the privileges."""
        with contextlib.suppress(DumpError, PortError):
            if (
                _DENIED.search(str(error))
                and not (found := await self.server.privileges()).has_all
            ):
                return f" {found.lack(self.guest)} Run this there as the administrator: `{found.grant}`"
        return ""

    async def _remove_loaded(self) -> None:
        with contextlib.suppress(DumpError, PortError):  # The next restore or test removes them.
            await self._remove_test(accounts=False)

    async def _check_replacement(
        self, database: StoredDatabase, name: str, *, replace: bool
    ) -> None:
        if self._dump_of(database).is_plain:
            remedy = instead_of_replacing(database.name)
            raise DumpError(f"Database {name} already exists in guest {self.guest}. {remedy}")
        if not replace:
            raise DumpError(f"Database {name} already exists in guest {self.guest}.")
        if not self._dump_of(database).was_restored:
            raise DumpError(
                f"Database {name} exists, and the dump is not verified, so it may not replace"
                " it. Restore it under another name."
            )
        # It may be damaged since its test.
        await self._read(self._dump_of(database), database.file, _discard)

    async def _try(self) -> None:
        """Restore the databases and delete them again. Each has its own name, if that is free."""
        existing = await self._remove_test()  # An earlier test may have been interrupted.
        taken = {*existing, *(one.name for one in self.dump.databases)}
        numbered = (f"{TEST_DATABASE}_{number}" for number in itertools.count(1))
        free = (name for name in numbered if name not in taken)
        wanted = [
            (changed(one, comment=TEST_COMMENT), next(free) if one.name in existing else one.name)
            for one in self.dump.databases
        ]
        try:
            await self._load_for_test(wanted)
        except DumpError, PortError:
            with contextlib.suppress(DumpError, PortError):  # The first error is the cause.
                await self._remove_test()
            raise
        await self._remove_test()

    async def _remove_test(self, *, accounts: bool = True) -> Collection[str]:
        """Delete what a test or an unfinished load has left. Return the other databases."""
        comments = await self.server.comments()
        tested = [name for name, comment in comments.items() if comment == TEST_COMMENT]
        left = {*tested}
        for name in tested:
            await self.server.drop(name)
        for name in filter(swap.LOADED.fullmatch, comments.keys() - left):
            with contextlib.suppress(DumpError):  # It takes room, but hinders no restore.
                await self.server.drop(name)
                left.add(name)
        if tested or accounts:
            await self.server.drop_test_accounts()
        return comments.keys() - left

    async def _load_for_test(self, wanted: Wanted) -> None:
        """Restore the accounts and databases like ``restore``."""
        script = await self._accounts()
        await self.server.create_accounts(script, Purpose.TEST)
        swaps = [
            changed(one, load=changed(one.load, purpose=Purpose.TEST))
            for one in await self._swaps(wanted, (), None, replace=False)
        ]
        problems, _ = await self._load(swaps, script)
        if problems:
            raise DumpError(" ".join(problems[:3]))

    def _dump_of(self, database: StoredDatabase) -> StoredDump:
        return self.earlier.get(database.name, self.dump)

    async def _accounts(self, database: StoredDatabase | None = None) -> str:
        dump = self.dump if database is None else self._dump_of(database)
        feed = partial(self._read, dump, dump.accounts)
        return checked("zstd", await exchange(self.server.shell, EXPAND, feed=feed))

    async def _read(self, dump: StoredDump, file: StoredFile, write: Write) -> None:
        """Decrypt ``file`` into ``write``, and compare its checksum."""
        await self.folder.decrypt(dump, file, write, self.key_file)

    def _major(self, version: str) -> tuple[int, ...]:
        return major_version(self.dump.engine, version)

    def _versions(self, version: str) -> str:
        if self.dump.is_plain:
            return f"Guest {self.guest} has {version}, but the dump is from {self.dump.server_version}."
        return (
            f"Guest {self.guest} has {self.dump.engine.value} {version}, but the dump is from"
            f" version {self.dump.server_version}."
        )


async def check_test_privileges(server: DatabaseServer, guest: str) -> None:
    """Raise ``DumpError`` if qlop's account can't restore in a test guest."""
    if not (found := await server.privileges()).can_restore:
        raise DumpError(
            f"{found.lack(guest)} Run this there as the administrator: `{found.grant}`"
        )


def major_version(engine: DatabaseEngine, version: str) -> tuple[int, ...]:
    """Return the part of a version that a test guest must share with the dumped server.

    PostgreSQL 15.4 and 15.18 have the same major version, as have MariaDB 10.11.2 and 10.11.19.
    """
    return version_numbers(version)[: 1 if engine is DatabaseEngine.POSTGRESQL else 2]


async def _proven(server: DatabaseServer, one: Swap, *, checksums: bool) -> list[str]:
    """Finish a loaded database, and return its faults. One with a fault replaces no other."""
    problems: list[str] = []
    with _noting(problems, f"Database {one.name} was restored, but differs from the dump:"):
        await compare_rows(server, one.stored, one.load.name, checksums=checksums)
    with _noting(problems, f"Database {one.name} has its tables, but is incomplete:"):
        await server.finish(one.load)
        await compare_objects(server, one.stored, one.load)
    if problems and one.kept:
        fault = problems[0].partition(": ")[2]
        raise DumpError(
            f"The loaded database differs from the dump: {fault} To look at it, restore it with"
            f" `--database {one.stored.name} --as NAME`."
        )
    return problems


@contextlib.contextmanager
def _noting(problems: list[str], meaning: str) -> Iterator[None]:
    try:
        yield
    except DumpError as error:
        problems.append(f"{meaning} {error}")


async def _discard(_: bytes) -> None:
    await asyncio.sleep(0)


# Compare a restored database with what the dumped server had.


async def compare_objects(server: DatabaseServer, database: StoredDatabase, load: Load) -> None:
    """Raise an error if the finished database lacks a trigger, routine, view or event."""
    absent = {*database.objects} - await server.objects(load.name) if database.objects else set()
    if absent and (missing := sorted(absent - await server.expiring(load))):
        more = f", and {len(missing) - 1} more" if missing[1:] else ""
        raise DumpError(f"{missing[0]} is missing{more}.")


async def compare_rows(
    server: DatabaseServer, database: StoredDatabase, name: str, *, checksums: bool
) -> None:
    """Raise the first difference. Another major version may write values as another text."""
    found = await server.contents(name, like=database.checksums)
    rows, expected = Counter[str](), dict[str, tuple[int, int]]()
    whole = {table: one.part_of or table for table, one in found.items()}
    for table in found.keys() - database.unchecked:
        rows[whole[table]] += found[table].rows
    for table, (low, high) in database.rows.items():
        least, most = expected.get(whole.get(table, table), (0, 0))
        expected[whole.get(table, table)] = least + low, most + high
    if problem := difference(expected, rows):
        raise DumpError(problem)
    if not checksums:
        return
    gaps = Counter[str]()
    for table, checksum in database.checksums.items():
        content = found[table]
        if content.part_of:
            gap = checksum_sum(content.checksum) - checksum_sum(checksum)
        else:
            gap = 0 if content.checksum == checksum else 1
        gaps[whole[table]] += gap
    for table, gap in gaps.items():
        if gap:
            raise DumpError(f"table {table} has other values than the dumped server had.")


def checksum_sum(checksum: str) -> int:
    """Return the sum of the hashes of the rows in a partition."""
    return int(checksum.rpartition(":")[2] or 0)


def difference(expected: Mapping[str, tuple[int, int]], found: Mapping[str, int]) -> str:
    """Return the first difference in the rows of restored and dumped tables, empty if there is none."""
    if missing := sorted(expected.keys() - found.keys()):
        return f"table {missing[0]} is missing."
    for table, count in sorted(found.items()):
        low, high = expected.get(table, (0, 0))
        if not low <= count <= high:
            wanted = f"{low:,}" if low == high else f"{low:,} to {high:,}"
            return f"table {table} has {count:,} rows instead of {wanted}."
    return ""
