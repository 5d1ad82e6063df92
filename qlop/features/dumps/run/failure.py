"""Return errors of database programs without data from the database, and limit their output.

These programs print the statement or the row that failed. It can contain data of patients.
"""

import re
from collections.abc import AsyncIterator
from typing import Final

from qlop.ports import CommandResult

LOAD_FAILED: Final = "The restore failed, and no database was changed"
NEW_KEY: Final = (
    "If the key is lost, create a new one with `age-keygen`, and commit it as recipients.test."
    " Older dumps then need the offline key."
)
_PASSWORDS: Final = {
    r"(ERROR|error:) (1045|1698)\b": ".my.cnf",
    r"password authentication failed|no password supplied": ".pgpass",
}
"""The errors of a login, each with the file of the password."""
_NOT_FOUND: Final = 127
"""What a shell returns if a program does not exist."""
_MESSAGE: Final = re.compile(
    r"(?:(?:ERROR|FATAL):?|(?:psql|pg_dump|pg_dumpall|pg_restore|mariadb|mariadb-dump|mysqldump"
    r"|zstd|sed|awk|bash|stdbuf|timeout):) .*"
)
"""An error message. Other lines contain statements and rows."""
_VALUE: Final = re.compile(r"""(entry|value:?|(?:type|enum) [\w ."]{1,200}:) ['"].*""")
_STATEMENT: Final = re.compile(r"""(?: at or)? near ['"].*""")
_SHOWN: Final = 2


class DumpError(Exception):
    """A dump could not be taken, tested or restored. The message is for users."""


class ChangedError(DumpError):
    """Somebody has changed or locked a table at a bad moment. Another attempt can succeed."""


class LoadError(DumpError):
    """A restore has failed after it has kept clients out. No database was changed."""


class FailedLoad(str):
    """The text of a ``LoadError``, as the problem of a job."""

    __slots__ = ()


class UnsureError(DumpError):
    """A restore has failed, and an old database may not have its name."""


def failed_command(program: str, result: CommandResult) -> DumpError:
    """Return the error of a command in a guest that did not succeed."""
    said = [line.strip() for line in result.errors.splitlines()]
    messages = [_without_data(line) for line in said if _MESSAGE.fullmatch(line)][:_SHOWN]
    text = " ".join(messages) or f"exit status {result.status}"
    if result.status == _NOT_FOUND:
        return DumpError(f"A program is not installed in the guest: {text}")
    for error, file in _PASSWORDS.items():
        if re.search(error, text):
            text += (
                f". If the password has changed, write it into ~/{file} of qlop's SSH user in the"
                " guest, with mode 0600."
            )
    return DumpError(f"{program} failed: {text}")


def _without_data(message: str) -> str:
    return _VALUE.sub(r"\1 …", _STATEMENT.sub("", message))


# Limit the texts that a job for dumps reads as a whole. The data of tables is a stream.


TEXT_BYTES_MAX: Final = 64 * 1024**2
"""Enough for the description of 300,000 tables, or a script with 300,000 privileges."""


def check_size(size: int, what: str) -> None:
    """Raise ``DumpError`` if the text ``what`` is too long."""
    if size > TEXT_BYTES_MAX:
        raise DumpError(f"{what} is larger than {TEXT_BYTES_MAX >> 20} MiB, the limit of qlop.")


async def read_whole(parts: AsyncIterator[bytes], what: str) -> bytes:
    """Return all parts. Reading ends with ``DumpError`` as soon as they are too long."""
    text = bytearray()
    async for part in parts:
        text += part
        check_size(len(text), what)
    return bytes(text)
