"""Read qlop's SQLite files, and explain why one of them can't be used."""

import contextlib
import os
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from qlop.adapters.journal.json_values import NewerRecordError, RecordError
from qlop.adapters.system import atomic_file, disk
from qlop.model.value_class import value_class
from qlop.ports import ErrorKind, PortError

SCHEMA_VERSION = 1

BUSY_TIMEOUT_S = 5.0
"""How long to wait for another process. A writer needs milliseconds, a checkpoint more."""


@value_class
class SqliteFile[T]:
    """One kind of file: a table of JSON texts, and the messages for its errors.

    In the messages, ``{path}``, ``{folder}`` and ``{reason}`` are replaced.
    """

    name: str
    application_id: int
    """The number in the header of the file that identifies its kind."""
    table: str
    decode: Callable[[str], T]
    invalid: str
    denied: str
    failed: str

    @property
    def schema(self) -> tuple[str, ...]:
        """Return the statements that create the table."""
        return (
            f"CREATE TABLE {self.table} (number INTEGER PRIMARY KEY, body TEXT NOT NULL)",
            f"PRAGMA application_id = {self.application_id}",
            f"PRAGMA user_version = {SCHEMA_VERSION}",
        )

    def create(self, path: Path) -> None:
        """Create an empty file under another name and rename it, so that it is never incomplete."""
        new = path.with_name(path.name + ".new")
        new.unlink(missing_ok=True)
        with contextlib.closing(sqlite3.connect(new, isolation_level=None)) as connection:
            for statement in self.schema:
                connection.execute(statement)
        with new.open("rb") as written:
            os.fsync(written.fileno())
        atomic_file.rename(new, path)

    def check_header(self, connection: sqlite3.Connection, path: Path) -> None:
        """Check that the file is of this kind, and not written by a newer qlop.

        Raises:
            PortError: ``INVALID`` if it is not.
        """
        (application,) = connection.execute("PRAGMA application_id").fetchone()
        (version,) = connection.execute("PRAGMA user_version").fetchone()
        if application != self.application_id:
            raise self.invalid_file(path, f"an SQLite file, but not {self.name} of qlop")
        if version > SCHEMA_VERSION:
            raise _newer_file(
                path, f"schema version {version}; this qlop reads up to {SCHEMA_VERSION}"
            )

    def decoded(self, rows: Iterable[tuple[int, str]], path: Path) -> Iterator[tuple[int, T]]:
        """Yield the value of each row, with its number.

        Raises:
            PortError: ``INVALID`` if one of them can't be read.
        """
        for number, body in rows:
            try:
                yield number, self.decode(body)
            except NewerRecordError as error:
                raise _newer_file(path, f"record {number}: {error}") from error
            except RecordError as error:
                raise self.invalid_file(path, f"record {number}: {error}") from error

    def invalid_file(self, path: Path, reason: str) -> PortError:
        """Return the error for a file whose content can't be used."""
        return DamagedFileError(ErrorKind.INVALID, self.invalid.format(path=path, reason=reason))

    @contextlib.contextmanager
    def explained(self, path: Path) -> Iterator[None]:
        """Turn errors of SQLite and the file system into messages for people."""
        try:
            yield
        except sqlite3.Error as error:
            raise self._port_error(path, error) from error
        except PermissionError as error:
            raise self._denied_file(path, error.strerror) from error
        except OSError as error:
            raise PortError(ErrorKind.TRANSIENT, f"{path}: {error.strerror}") from error

    def _port_error(self, path: Path, error: sqlite3.Error) -> PortError:
        # The low byte is the error code. The other bytes have details.
        match getattr(error, "sqlite_errorcode", 0) & 0xFF:
            case sqlite3.SQLITE_CORRUPT | sqlite3.SQLITE_NOTADB:
                return self.invalid_file(path, str(error))
            case sqlite3.SQLITE_IOERR | sqlite3.SQLITE_CANTOPEN if disk.is_full(path.parent):
                reason = "the disk is full. Free some space"
                return PortError(ErrorKind.TRANSIENT, self.failed.format(path=path, reason=reason))
            case sqlite3.SQLITE_READONLY | sqlite3.SQLITE_PERM | sqlite3.SQLITE_CANTOPEN:
                return self._denied_file(path, error)
            case _:
                return PortError(ErrorKind.TRANSIENT, self.failed.format(path=path, reason=error))

    def _denied_file(self, path: Path, reason: object) -> PortError:
        text = self.denied.format(path=path, folder=path.parent, reason=reason)
        return PortError(ErrorKind.DENIED, text)


class DamagedFileError(PortError):
    """No version of qlop can use the content of a file."""


def _newer_file(path: Path, reason: str) -> PortError:
    return PortError(
        ErrorKind.INVALID,
        f"{path} was written by a newer version of qlop: {reason}. It was not changed. Do not"
        " delete it. Install the newer version again, or see docs/install.md, Downgrade",
    )


def open_read_only(path: Path) -> tuple[sqlite3.Connection, bool]:
    """Return a read-only connection, and whether it also shows later changes.

    To read a database in WAL mode, SQLite creates a ``-shm`` file. Without the right to do that,
    it can only read a file that nobody is writing to. If there is no ``-wal`` file, this is the
    case at the moment. Any thread may use the connection, but only one at a time.
    """
    uri = path.absolute().as_uri()
    connection = sqlite3.connect(
        f"{uri}?mode=ro", uri=True, timeout=BUSY_TIMEOUT_S, check_same_thread=False
    )
    try:
        connection.execute("SELECT count(*) FROM sqlite_schema").fetchone()
    except sqlite3.Error as error:
        connection.close()
        is_in_use = path.with_name(path.name + "-wal").exists()
        if is_in_use or not isinstance(error, sqlite3.OperationalError):
            raise
        return sqlite3.connect(
            f"{uri}?mode=ro&immutable=1", uri=True, check_same_thread=False
        ), False
    return connection, True
