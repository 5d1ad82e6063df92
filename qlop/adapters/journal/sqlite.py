"""Store the journal in one SQLite file.

With WAL and ``synchronous=FULL``, a record is on the disk when ``append`` returns, and commands
can read while the daemon writes. A file that is damaged, or newer than this qlop, is refused and
not changed.
"""

import contextlib
import fcntl
import hashlib
import json
import os
import sqlite3
import threading
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from pathlib import Path

from qlop.adapters.journal import compact, fold_cache, index, record_json
from qlop.adapters.journal.fold_cache import CachedFold
from qlop.adapters.journal.replica import Replica
from qlop.adapters.journal.sqlite_file import (
    BUSY_TIMEOUT_S,
    DamagedFileError,
    SqliteFile,
    open_read_only,
)
from qlop.model.history.folds.fold import HistoryFold
from qlop.model.history.records import JournalRecord
from qlop.model.history.renamed_records import renamed_records
from qlop.model.history.selection import (
    EVERYTHING,
    Selection,
)
from qlop.model.orders.renames import Renamings
from qlop.ports import ErrorKind, PortError

_FILE = SqliteFile(
    name="a journal",
    application_id=0x716C6F70,  # "qlop"
    table="record",
    decode=record_json.decode,
    invalid="{path}: the journal can't be used: {reason}. It was not changed. Restore it"
    " from a copy. Or move it and its -wal file away to start with a new one:"
    " qlop then recognises its guests by their owner marks, but does not know"
    " which actions were running",
    denied="{path}: the journal can't be opened: {reason}",
    failed="{path}: the journal can't be written: {reason}. Nothing is changed until it can",
)

MODE = 0o600
"""Only the daemon may read the journal: it lists all guests and their problems. `qlop history`
asks the daemon."""

COMPACT_AT_LEAST = 200
"""Fewer old records than this are not deleted."""

VACUUM_SHARE = 0.25
"""The file is rewritten if more of it is free. Less is soon used again by new records."""

CACHE_AT_LEAST = 5000
"""Fewer new records than this are folded in a moment, so their fold is not cached."""

_BATCH = 500
"""A thread fetches so many rows, and then lets other threads use the connection."""
_NUMBERED = "number IN (SELECT value FROM json_each(?))"

_Stamp = tuple[int, int, int, int] | None
"""Device, inode, size and time of the last change of a file; None if it does not exist."""


class SqliteJournal:
    """The daemon's journal: one writer, any number of readers.

    The file is open and locked until ``close``. Other threads may call only ``records``,
    ``folded`` and ``outdated``.
    """

    def __init__(self, path: Path) -> None:
        """Open the journal at ``path``, or create it.

        Raises:
            PortError: ``CONFLICT`` if another qlop has it open for writing, ``INVALID`` if the
                file is damaged, newer than this qlop or not a journal, ``DENIED`` if it can't be
                written to, ``TRANSIENT`` if the disk is full.
        """
        self._path = path
        with contextlib.ExitStack() as undo, _FILE.explained(path):
            path.parent.mkdir(parents=True, exist_ok=True)
            undo.enter_context(_locked(path))
            if not path.exists():
                _FILE.create(path)
            _make_private(path)
            fold_cache.program()
            # A refused file must not change. Even closing a connection that may write would copy
            # the write-ahead log into it.
            with contextlib.closing(open_read_only(path)[0]) as reader:
                _check(reader, path)
            connection = undo.enter_context(
                contextlib.closing(
                    sqlite3.connect(path, timeout=BUSY_TIMEOUT_S, isolation_level=None)
                )
            )
            connection.execute("PRAGMA journal_mode = WAL")
            connection.execute("PRAGMA synchronous = FULL")
            self._connection = connection
            status = path.stat()
            self._file = status.st_dev, status.st_ino
            self._content = _content(connection)
            self._reader = undo.enter_context(contextlib.closing(_Reader(path)))
            self._stamps = _stamps(path)
            self._is_overwritten = False
            self._undo = undo.pop_all()

    def problem(self) -> str:
        """Return why the open journal is not the one at its path any more, empty if it is.

        SQLite continues to write to a deleted file, and these records would be lost. It does not
        notice if another file is copied over the journal either.
        """
        file = _stamp(self._path)
        if file is None or file[:2] != self._file:
            what = "deleted" if file is None else "replaced"
            return (
                f"the journal {self._path} was {what} while qlop was running. Restore it from a"
                " copy, then restart qlop. Without a copy, restart qlop and run"
                " `qlop confirm-missing`"
            )
        if not self._is_overwritten:
            self._detect_overwriting()
        if not self._is_overwritten:
            return ""
        return (
            f"the journal {self._path} was overwritten while qlop was running, for example by a"
            " restore. Restart qlop: it continues with the file as it is now. If that is an older"
            " copy, run `qlop confirm-missing` then"
        )

    def _detect_overwriting(self) -> None:
        """Compare the content if size or time of the files have changed since the last record."""
        stamps = _stamps(self._path)
        if stamps == self._stamps:
            return
        try:
            # With a new connection, because this one still has the old content in memory.
            with contextlib.closing(open_read_only(self._path)[0]) as reader:
                _check(reader, self._path)
                is_intact = _content(reader) == self._content
        except sqlite3.Error, PortError:
            is_intact = False
        if is_intact:
            self._stamps = stamps
        else:
            self._is_overwritten = True
            self._protect_new_file(is_old_log=stamps[1] == self._stamps[1])

    def _protect_new_file(self, *, is_old_log: bool) -> None:
        """Keep SQLite from copying the old write-ahead log into the new file.

        SQLite does this when the last connection is closed, or when the file is opened again. So
        the log is deleted, unless it was replaced too, and a read-only connection is closed last.
        """
        if is_old_log:
            self._path.with_name(self._path.name + "-wal").unlink(missing_ok=True)
        last = sqlite3.connect(f"{self._path.absolute().as_uri()}?mode=ro", uri=True)
        with contextlib.suppress(sqlite3.Error):
            last.execute("SELECT count(*) FROM sqlite_schema").fetchone()
        closing, self._undo = self._undo, contextlib.ExitStack()
        self._undo.callback(last.close)
        self._undo.push(closing)

    def append(self, entry: JournalRecord) -> None:
        """Write ``entry`` to the disk.

        Raises:
            PortError: ``TRANSIENT`` if it could not be written.
        """
        if problem := self.problem():
            raise PortError(ErrorKind.TRANSIENT, problem)
        body = record_json.encode(entry)
        with _FILE.explained(self._path):
            added = self._connection.execute("INSERT INTO record (body) VALUES (?)", (body,))
        self._content += _checksum([(added.lastrowid, body)])
        # The stamp of the main file stays: another program may have changed it in the meantime.
        self._stamps = self._stamps[0], _stamps(self._path)[1]

    def records(self, wanted: Selection = EVERYTHING) -> Sequence[JournalRecord]:
        """Return the wanted records, oldest first.

        Raises:
            PortError: ``INVALID`` if one can't be read.
        """
        return [entry for _, entry in self._reader.rows(wanted)]

    def folded(self, renames: Renamings, now: datetime | None) -> HistoryFold:
        """Return the fold of all records for a ``Ledger``, and cache it for the next start.

        Raises:
            PortError: ``INVALID`` if a record can't be read.
        """
        found, added = self._reader.fold(renames, now)
        if added >= CACHE_AT_LEAST and found.is_past(now):
            fold_cache.save(self._path, renames, found)
        return found.folding

    def add_index(self) -> None:
        """Make selections fast. Read all records first, because a refused file must not change.

        Raises:
            PortError: ``TRANSIENT`` if the disk is too full for that.
        """
        if not self.problem():
            with _FILE.explained(self._path):
                self._connection.executescript(index.CREATE)
            self._stamps = _stamps(self._path)

    def forget(self, keep_after: datetime) -> int:
        """Delete unneeded records from before ``keep_after``, and return their number.

        Raises:
            PortError: ``TRANSIENT`` if the disk is too full for that.
        """
        return 0 if self.problem() else self.delete(self.outdated(keep_after))

    def outdated(self, keep_after: datetime) -> Sequence[int]:
        """Return the numbers of the records that ``forget`` deletes. This is its slow part."""
        numbered = [*self._reader.rows(EVERYTHING)]
        gone = compact.forgettable([entry for _, entry in numbered], keep_after)
        return [numbered[place][0] for place in gone]

    def delete(self, outdated: Sequence[int]) -> int:
        """Do the rest of ``forget``. Records may have been added since ``outdated``."""
        if len(outdated) < COMPACT_AT_LEAST or self.problem():
            return 0
        execute = self._connection.execute
        with _FILE.explained(self._path):
            with self._connection:
                execute("BEGIN IMMEDIATE")
                gone = _checksum(_bodies(self._connection, outdated))
                execute(f"DELETE FROM record WHERE {_NUMBERED}", (json.dumps(outdated),))  # noqa: S608 - a constant
            self._content -= gone
            (free,), (pages,) = *execute("PRAGMA freelist_count"), *execute("PRAGMA page_count")
            if free > pages * VACUUM_SHARE:
                execute("VACUUM")
        self._stamps = _stamps(self._path)
        return len(outdated)

    def close(self) -> None:
        """Close the file and release the lock. All records are on the disk before that."""
        self._undo.close()


class _Reader:
    """A connection for queries, so that the writer never waits for one. Threads take turns."""

    def __init__(self, path: Path) -> None:
        self._path, self._turn = path, threading.Lock()
        self.connection, _ = open_read_only(path)

    def rows(self, wanted: Selection) -> Iterator[tuple[int, JournalRecord]]:
        for batch in self._batches(self._numbers(wanted)):
            yield from _FILE.decoded(batch, self._path)

    def fold(self, renames: Renamings, now: datetime | None) -> tuple[CachedFold, int]:
        """Return the fold of all records, and how many of them the cache did not have."""
        numbers, digest = self._numbers(EVERYTHING), hashlib.sha256()
        found = fold_cache.load(self._path, renames) or CachedFold()
        for batch in self._batches(numbers[: found.count]):
            digest.update(_as_lines(batch))
        if digest.digest() != found.digest or not found.is_past(now):
            found, digest = CachedFold(), hashlib.sha256()
        new = numbers[found.count :]
        found.folding.distrust_clock(now)
        for batch in self._batches(new):
            digest.update(_as_lines(batch))
            records = [entry for _, entry in _FILE.decoded(batch, self._path)]
            found.newest = max([found.newest, *(one.at for one in records)])
            for record in renamed_records(records, renames):
                found.folding.add(record)
        found.folding.trust_clock()
        found.count, found.digest = len(numbers), digest.digest()
        return found, len(new)

    def _numbers(self, wanted: Selection) -> list[int]:
        with self._turn, _FILE.explained(self._path):
            try:
                return index.numbers(self.connection, wanted)
            except sqlite3.OperationalError:  # A row is not JSON. Decoding says which one.
                return index.numbers(self.connection, EVERYTHING)

    def _batches(self, numbers: Sequence[int]) -> Iterator[list[tuple[int, str]]]:
        for first in range(0, len(numbers), _BATCH):
            with self._turn, _FILE.explained(self._path):
                batch = [*_bodies(self.connection, numbers[first : first + _BATCH])]
            yield batch

    def close(self) -> None:
        with self._turn:
            self.connection.close()


def _as_lines(rows: Iterable[tuple[int, str]]) -> bytes:
    return "".join(f"{body}\n" for _, body in rows).encode()


def _bodies(connection: sqlite3.Connection, numbers: Sequence[int]) -> Iterable[tuple[int, str]]:
    query = f"SELECT number, body FROM record WHERE {_NUMBERED} ORDER BY number"  # noqa: S608 - a constant
    return connection.execute(query, (json.dumps(numbers),))


def read(path: Path, wanted: Selection = EVERYTHING) -> Sequence[JournalRecord]:
    """Return the wanted records of the journal at ``path``. This changes nothing.

    It also works while a daemon writes, and if the caller may only read the file.

    Raises:
        PortError: ``NOT_FOUND`` if there is no journal, ``INVALID`` if it is damaged, newer than
            this qlop or not a journal, ``DENIED`` if it can't be read.
    """
    with _reading(path) as reader:
        return [entry for _, entry in reader.rows(wanted)]


def folded(path: Path, renames: Renamings, now: datetime | None) -> HistoryFold:
    """Return the fold of all records that ``read`` returns. This changes nothing."""
    with _reading(path) as reader:
        return reader.fold(renames, now)[0].folding


class DamageCheck:
    """Reads a whole journal, and again after each change of its files."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._stamps: object = None
        self._damage = ""

    def damage(self) -> str:
        """Return the error of a damaged journal, with its remedy. Empty for any other journal."""
        if not self._damage or self._stamps != _stamps(self._path):
            self._stamps = _stamps(self._path)
            self._damage = self._read()
        return self._damage

    def _read(self) -> str:
        try:
            folded(self._path, (), None)
            with (
                _FILE.explained(self._path),
                contextlib.closing(open_read_only(self._path)[0]) as reader,
            ):
                _check(reader, self._path)
        except DamagedFileError as error:
            return str(error)
        except PortError:
            pass  # The start of the daemon reports it.
        return ""


@contextlib.contextmanager
def _reading(path: Path) -> Iterator[_Reader]:
    if not path.exists():
        raise PortError(
            ErrorKind.NOT_FOUND,
            f"{path}: no journal exists. qlop has never changed anything with these settings",
        )
    with _FILE.explained(path), contextlib.closing(_Reader(path)) as reader:
        reader.connection.execute("BEGIN")  # All batches are from one moment.
        _check(reader.connection, path)
        yield reader


def replica(path: Path) -> Replica:
    """Return the journal as a file that is copied to or from another machine."""
    return Replica(path, _FILE, MODE)


@contextlib.contextmanager
def unused(path: Path) -> Iterator[None]:
    """Keep the journal from being opened for writing.

    Raises:
        PortError: if it is open.
    """
    with _FILE.explained(path), _locked(path):
        yield


@contextlib.contextmanager
def _locked(path: Path) -> Iterator[None]:
    """Hold a lock file beside ``path``. SQLite releases its own locks after each write."""
    with path.with_name(path.name + ".lock").open("a+", encoding="utf-8") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            lock.seek(0)
            owner = lock.read(20).strip() or "another process"
            raise PortError(
                ErrorKind.CONFLICT,
                f"{path}: the journal is in use by process {owner}. Only one qlop"
                " may change a cluster",
            ) from error
        lock.truncate(0)
        lock.write(f"{os.getpid()}\n")
        lock.flush()
        yield


def _stamps(path: Path) -> tuple[_Stamp, _Stamp]:
    """Return the stamps of the journal and of its write-ahead log."""
    return _stamp(path), _stamp(path.with_name(path.name + "-wal"))


def _stamp(path: Path) -> _Stamp:
    """Return the stamp of a file.

    The file is not opened, because closing it would release all locks that SQLite has on it.
    """
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns


def _content(connection: sqlite3.Connection) -> int:
    return _checksum(connection.execute("SELECT number, body FROM record"))


def _checksum(rows: Iterable[tuple[int | None, str]]) -> int:
    """Return a sum, so that rows can be added and removed. It is valid only in this process."""
    return sum(hash(f"{number} {body}") for number, body in rows)


def _make_private(path: Path) -> None:
    """Remove the rights of other users. The files may have them from an older qlop."""
    for suffix in ("", "-wal", "-shm"):
        with contextlib.suppress(FileNotFoundError):
            path.with_name(path.name + suffix).chmod(MODE)


def _check(connection: sqlite3.Connection, path: Path) -> None:
    """Check that the file is an undamaged journal of a known version.

    Raises:
        PortError: ``INVALID`` if it is not.
    """
    if path.stat().st_size == 0:
        raise _FILE.invalid_file(path, "the file is empty")
    _FILE.check_header(connection, path)
    # integrity_check would only add a comparison with the index, which no plan depends on.
    (verdict,) = connection.execute("PRAGMA quick_check(1)").fetchone()
    if verdict != "ok":
        raise _FILE.invalid_file(path, f"damaged: {verdict}")
