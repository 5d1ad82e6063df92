"""Read and write the folder with all dumps of a server.

Each dump is a folder with encrypted files and their description, ``dump.json``. There is no other
list of dumps, so they don't depend on qlop's journal. A dump is written under a temporary name, and
renamed when it is complete.
"""

import contextlib
import hashlib
import re
import shlex
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Final

from pydantic import TypeAdapter, ValidationError

from qlop.adapters.system.age import AgeError, decrypt_small
from qlop.features.dumps.plan.small import by_database
from qlop.features.dumps.run import encrypted_stream, failure
from qlop.features.dumps.run.encrypted_stream import Write
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.mariadb import mariadb_scripts, plain
from qlop.features.dumps.run.mariadb.mariadb_swap import FOR_LOAD
from qlop.features.dumps.run.mariadb.mariadb_tables import quoted
from qlop.model.archives import retention
from qlop.model.archives.retention import Retention
from qlop.model.features.dumps import DatabaseEngine, RestoreTest, StoredDump, StoredFile
from qlop.model.times.local_time import is_usable
from qlop.model.value_class import value_class
from qlop.ports import ErrorKind, FileReader, FileStorage, PortError

DESCRIPTION: Final = "dump.json"
CHECKSUMS: Final = "SHA256SUMS"
DAMAGED: Final = "DAMAGED"
"""This file is in the folder of a dump that could not be read, until a test has read it."""
PARTIAL: Final = ".partial-"
_TIME: Final = "%Y-%m-%dT%H-%M-%SZ"
"""File servers of Windows allow no colon."""
_NAME: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ")
CLOCK_TOLERANCE: Final = timedelta(minutes=10)
MANUAL_KEPT: Final = timedelta(days=1)
_BETTER: Final[Sequence[Callable[[StoredDump], bool]]] = (
    lambda dump: dump.is_restorable,
    lambda dump: dump.is_verified,
    lambda dump: not dump.small,
    lambda dump: not dump.is_manual,
)
_DUMP: Final = TypeAdapter(StoredDump)


@value_class
class Archive:
    """All dumps of one server, oldest first.

    ``problems`` are about folders that can't be used. ``free_bytes`` is how much more can be
    written, None if the storage does not say.
    """

    dumps: tuple[StoredDump, ...]
    problems: tuple[str, ...] = ()
    free_bytes: int | None = None
    key_problem: str = ""
    """Why qlop's key file can't be used."""


@dataclass(frozen=True, slots=True)
class DumpFolder:
    """The folder ``path`` of a storage, with all dumps of one server."""

    storage: FileStorage
    path: str
    now: Callable[[], datetime]

    @property
    def title(self) -> str:
        """Return the name of the folder for messages."""
        return f"{self.storage.title}/{self.path}"

    def path_of(self, dump: StoredDump) -> str:
        """Return the folder of one dump."""
        return f"{self.path}/{dump.began_at.astimezone(UTC):{_TIME}}"

    async def moved_from(self, former: Sequence[str]) -> DumpFolder:
        """Return this folder. If it is empty, a folder with a former name becomes this one first.

        Raises:
            PortError: if the storage can't be read or changed.
        """
        for path in former:
            if not await self._names() and await self._names(path):
                await self.storage.make_folder(self.path.rpartition("/")[0])
                await self.storage.rename(path, self.path)
        return self

    async def read(self) -> Archive:
        """Return all dumps. Files and folders of other programs are ignored.

        A dump whose description is invalid or too large is only reported, and is never deleted.

        Raises:
            PortError: if the storage can't be read. Then it is unknown which dumps exist.
        """
        dumps: list[StoredDump] = []
        problems: list[str] = []
        for name in await self._names():
            if name.startswith("."):
                continue
            is_foreign = not _NAME.fullmatch(name)
            try:
                dump = await self._described(f"{self.path}/{name}")
            except PortError:
                if is_foreign:
                    continue
                raise
            except DumpError as error:
                if not is_foreign:
                    problems.append(str(error).removesuffix("."))
                continue
            if dump is None:
                if not is_foreign:
                    problems.append(f"{self.title}/{name} has no valid {DESCRIPTION}")
                continue
            if self.path_of(dump) != f"{self.path}/{name}":
                problems.append(f"{self.title}/{name} has the description of another dump")
            elif dump.began_at > self.now() + CLOCK_TOLERANCE:
                # Otherwise no dump would be due until then.
                problems.append(f"{self.title}/{name} is from the future: check the clock")
            else:
                dumps.append(replace(dump, damage=await self._damage(dump)))
        dumps.sort(key=lambda one: one.began_at)
        free = await self.storage.free_bytes()
        return Archive(dumps=by_database(dumps), problems=tuple(problems), free_bytes=free)

    @asynccontextmanager
    async def new_dump(self) -> AsyncIterator[str]:
        """Yield the path of a folder for the files of a new dump.

        It counts as a dump after ``finish``. If the context fails, the folder is removed.
        """
        path = f"{self.path}/{PARTIAL}new"
        await self.remove_partial()
        await self.storage.make_folder(path)
        try:
            yield path
        except Exception:
            with contextlib.suppress(PortError):  # The next dump removes it.
                await self.storage.remove(path)
            raise

    async def finish(self, path: str, dump: StoredDump) -> None:
        """Describe the new dump, and give it its name."""
        sums = "".join(f"{file.sha256}  {file.name}\n" for file in dump.files)
        await self._write(f"{path}/{CHECKSUMS}", sums.encode())
        await self._write(f"{path}/{RESTORE_SCRIPT}", restore_commands(dump).encode())
        await self._write(f"{path}/{DESCRIPTION}", _description(dump))
        await self.storage.rename(path, self.path_of(dump))

    async def describe(self, dump: StoredDump) -> None:
        """Replace the description of a stored dump."""
        partial = f"{self.path}/{PARTIAL}{DESCRIPTION}"
        await self._write(partial, _description(replace(dump, damage="", key_fits=None)))
        await self.storage.rename(partial, f"{self.path_of(dump)}/{DESCRIPTION}")

    async def is_opened_by(self, dump: StoredDump, key: str) -> bool | None:
        """Return whether ``key`` decrypts the accounts of a dump, None if that file is not intact."""
        try:
            async with self.storage.open(f"{self.path_of(dump)}/{dump.accounts.name}") as file:
                content = await failure.read_whole(parts_of(file), dump.accounts.name)
        except DumpError, PortError:
            return None
        if hashlib.sha256(content).hexdigest() != dump.accounts.sha256:
            return None
        try:
            decrypt_small(content, key)
        except AgeError:
            return False
        return True

    async def note_test(self, dump: StoredDump, test: RestoreTest) -> None:
        """Store the result of a test with ``dump``."""
        await self.describe(replace(dump, test=test))
        if dump.damage and replace(dump, test=test).was_restored:
            with contextlib.suppress(PortError):  # Then the dump still counts as damaged.
                await self.storage.remove(f"{self.path_of(dump)}/{DAMAGED}")

    async def decrypt(self, dump: StoredDump, file: StoredFile, write: Write, key: str) -> None:
        """Decrypt a file of ``dump`` into ``write``. If it is damaged, the dump is marked.

        Raises:
            DumpError: if the file has changed, or the key does not fit.
            PortError: if the file can't be read.
        """
        try:
            async with contextlib.aclosing(self._parts(dump, file)) as parts:
                digest = await encrypted_stream.decrypt(parts, write, key)
        except AgeError as error:
            found = hashlib.sha256()  # A wrong key says nothing about the file.
            async for part in self._parts(dump, file):
                found.update(part)
            if found.hexdigest() != file.sha256:
                await self._mark(dump, file)
            raise DumpError(f"{file.name} can't be decrypted: {error}.") from None
        if digest.sha256 != file.sha256:
            await self._mark(dump, file)
            raise DumpError(
                f"{file.name} has a wrong checksum: the file has changed since the dump."
            )

    async def _parts(self, dump: StoredDump, file: StoredFile) -> AsyncGenerator[bytes]:
        try:
            async with self.storage.open(f"{self.path_of(dump)}/{file.name}") as stored:
                while part := await stored.read():
                    yield part
        except PortError:
            await self._mark(dump, file)
            raise

    async def _mark(self, dump: StoredDump, file: StoredFile) -> None:
        """Mark a dump as damaged. A storage that has failed as a whole takes no mark."""
        with contextlib.suppress(PortError):
            text = f"qlop could not read {file.name} as it was written.\n"
            await self._write(f"{self.path_of(dump)}/{DAMAGED}", text.encode())

    async def _damage(self, dump: StoredDump) -> str:
        """Return what is wrong with the files of a dump, without reading them."""
        sizes = await self.storage.sizes(self.path_of(dump))
        for file in dump.files:
            if file.name not in sizes:
                return f"File {file.name} is missing."
            if sizes[file.name] != file.size:
                return f"File {file.name} has {sizes[file.name]:,} bytes instead of {file.size:,}."
        return "A file was damaged or unreadable at the last restore." if DAMAGED in sizes else ""

    async def remove_expired(self, keep: Retention, zone: str) -> bool:
        """Remove the dumps that ``keep`` does not name, and return whether there were any."""
        dumps = (await self.read()).dumps
        wanted = kept(dumps, keep, zone)
        for dump in dumps:
            if dump.began_at not in wanted:
                # First renamed, because a half-deleted folder must not look like a dump.
                await self.storage.rename(self.path_of(dump), f"{self.path}/{PARTIAL}removed")
                await self.remove_partial()
        return len(wanted) < len(dumps)

    async def remove_partial(self) -> None:
        """Remove the files of an interrupted dump."""
        for name in await self._names():
            if name.startswith(PARTIAL):
                await self.storage.remove(f"{self.path}/{name}")

    async def _names(self, path: str = "") -> tuple[str, ...]:
        try:
            return await self.storage.names(path or self.path)
        except PortError as error:
            if error.kind is ErrorKind.NOT_FOUND:
                return ()
            raise

    async def _described(self, path: str) -> StoredDump | None:
        try:
            async with self.storage.open(f"{path}/{DESCRIPTION}") as file:
                text = await failure.read_whole(
                    parts_of(file), f"{self.storage.title}/{path}/{DESCRIPTION}"
                )
        except PortError as error:
            if error.kind is not ErrorKind.NOT_FOUND:
                raise
            text = b""
        return parse_description(text)

    async def _write(self, path: str, content: bytes) -> None:
        async with self.storage.create(path) as file:
            await file.write(content)


def parse_description(text: bytes) -> StoredDump | None:
    """Return the description of a dump, None if it is invalid."""
    try:
        dump = _DUMP.validate_json(text)
    except ValidationError:
        return None
    times = [dump.began_at, dump.ended_at, *([dump.test.at] if dump.test else [])]
    numbers = [one.size for one in dump.files]
    numbers += [rows for one in dump.databases for pair in one.rows.values() for rows in pair]
    return dump if all(map(is_usable, times)) and max(map(abs, numbers)) < 2**64 else None


def _description(dump: StoredDump) -> bytes:
    """Return the text of a description. One that could not be read again is an error."""
    text = _DUMP.dump_json(dump, indent=1)
    failure.check_size(len(text), "The list of the tables in the dump")
    return text


async def parts_of(file: FileReader) -> AsyncIterator[bytes]:
    """Yield the parts of a file."""
    while part := await file.read():
        yield part


def kept(dumps: Sequence[StoredDump], keep: Retention, zone: str) -> frozenset[datetime]:
    """Return the start times of the dumps to keep.

    The rules apply to all dumps, and again to those that are better in any way. So a dump never
    replaces a better one, or one that a schedule took. A manual dump stays for at least a day.
    """
    names = {name for one in dumps for name in one.shrunk}
    groups = [dumps, *([one for one in dumps if name not in one.shrunk] for name in names)]
    for is_better in _BETTER:
        groups += [[one for one in group if is_better(one)] for group in groups]
    times = {frozenset(one.began_at for one in group) for group in groups}
    recent = max((one.began_at - MANUAL_KEPT for one in dumps), default=None)
    manual = frozenset(
        one.began_at for one in dumps if one.is_manual and recent and one.began_at > recent
    )
    return manual.union(*(retention.kept(group, keep, zone) for group in times))


# Write the commands that restore a dump without qlop. They are stored in the folder of the dump.

RESTORE_SCRIPT: Final = "restore.sh"
_START: Final = f"""\
#!/bin/bash
# Restores this dump without qlop. Run it as root on the database server:
#     bash {RESTORE_SCRIPT} /path/to/offline.key
# It needs age and zstd. It stops if a database already exists.
# To restore only some databases, delete the lines of the others in a copy of this folder.
set -euo pipefail
key=$(realpath -e -- "${{1:?name the key file}}")
cd -- "$(dirname -- "$0")"
sha256sum --check SHA256SUMS
decrypt() {{ age --decrypt --identity "$key" < "$1" | zstd -d; }}
"""
_POSTGRESQL: Final = """\
export PGOPTIONS="${PGOPTIONS-} -c default_transaction_read_only=off"
admin() { runuser -u postgres -- "$@"; }
if [ "$(psql -XAtw -c 'SHOW is_superuser' postgres 2>/dev/null)" = on ]; then admin() { "$@"; }; fi
# If the folder of a tablespace is missing, create it, or add --no-tablespaces here.
load() { admin pg_restore --exit-on-error --dbname=postgres "$@"; }
existing=$(admin psql -XAt -c 'SELECT datname FROM pg_database' postgres)
absent() { if grep -qxF -- "$1" <<< "$existing"; then echo "Database $1 already exists." >&2; exit 1; fi; }
"""
_MARIADB: Final = f"""\
sql() {{ mariadb {shlex.join(mariadb_scripts.CLIENT)} "$@"; }}
sequences() {{ decrypt "$1" | LC_ALL=C sed -n '/^-- Sequence structure /,/^CREATE /p' | sql "$2"; }}
tables() {{ decrypt "$1" | LC_ALL=C sed -E {shlex.quote(mariadb_scripts.TABLES)} | sql "$2"; }}
views() {{ decrypt "$1" | LC_ALL=C sed -E {shlex.quote(mariadb_scripts.VIEWS)} | sql --force "$2"; }}
# This ignores privileges on tables that do not exist.
grant() {{ sed '/^GRANT PROXY ON ..@/d' | {{ sql --force 2>&1 || true; }} | sed -nE '/^ERROR (1054|1146|1305) /d; /^ERROR/p'; }}
own=$(sql -Ne 'SELECT current_user()' | sed 's/@/`@`/; s/.*/`&`.* IDENTIFIED /')
"""
_MYSQL: Final = f"""\
client=$(type -P mariadb || echo mysql)
sql() {{ "$client" {shlex.join(plain.OPTIONS)} "$@"; }}
part() {{ decrypt "$2" | LC_ALL=C sed -E "$1" | sql "$3"; }}
tables() {{ part {shlex.quote(mariadb_scripts.ONLY_TABLES + plain.DEFAULT_TABLESPACE)} "$@"; }}
rest() {{ part {shlex.quote(plain.REST)} "$@"; }}
views() {{ part {shlex.quote(mariadb_scripts.VIEWS)} "$@"; }}
# This ignores privileges on tables that do not exist.
grant() {{ {{ sql --force 2>&1 || true; }} | sed -nE '/^ERROR (1054|1146|1305) /d; /^ERROR/p'; }}
# Existing accounts keep their passwords, and get only privileges on databases.
present=$(sql -Ne "SELECT concat('-- account ', User, '@', Host) FROM mysql.user")
missing() {{ accounts | present=$present LC_ALL=C awk '
    /^-- account / {{ name = $0 (/`@`/ ? "" : "@"); gsub(/`/, "", name)
        is_new = !index(ENVIRON["present"] "\\n", name "\\n") }}
    is_new || /^GRANT .* ON [A-Z ]*`[^`]*`\\./'; }}
old=$(sql -Ne "SELECT concat(@@global.max_allowed_packet, ', GLOBAL log_bin_trust_function_creators = ', @@log_bin_trust_function_creators)")
trap 'sql -e "SET GLOBAL max_allowed_packet = $old"' EXIT
sql -e 'SET GLOBAL max_allowed_packet = {FOR_LOAD["max_allowed_packet"]}, GLOBAL log_bin_trust_function_creators = 1'
"""


def restore_commands(dump: StoredDump) -> str:
    """Return a script of bash that restores all accounts and databases of ``dump``."""
    accounts = f"accounts() {{ decrypt {shlex.quote(dump.accounts.name)}; }}"
    steps = {
        DatabaseEngine.POSTGRESQL: _postgresql,
        DatabaseEngine.MARIADB: _mariadb,
        DatabaseEngine.MYSQL: _mysql,
    }[dump.engine]
    return "\n".join([_START + accounts, *steps(dump), "echo 'The restore has ended.'", ""])


def _postgresql(dump: StoredDump) -> Iterator[str]:
    yield _POSTGRESQL
    yield from (
        f"absent {shlex.quote(one.name)}" for one in dump.databases if one.name != "postgres"
    )
    yield "accounts | admin psql -Xq --dbname=postgres 2>&1 | sed '/already exists/d'"
    for one in dump.databases:
        create = "" if one.name == "postgres" else " --create"  # Each server has this database.
        name = shlex.quote(one.name)
        yield f"decrypt {shlex.quote(one.file.name)} | load{create} || failed+=({name})"
    yield '[ -z "${failed-}" ] || { echo "Incomplete databases: ${failed[*]}" >&2; exit 1; }'


def _mysql(dump: StoredDump) -> Iterator[str]:
    yield _MYSQL
    for one in dump.databases:
        options = mariadb_scripts.database_options(one.properties)
        yield f"sql -e {shlex.quote(f'CREATE DATABASE {quoted(one.name)} {options}')}"
    parts = [shlex.join([one.file.name, f"--database={one.name}"]) for one in dump.databases]
    yield "missing | sql --force &>/dev/null || true"
    yield from (f"tables {one}" for one in parts)
    yield from (f"rest {one}" for one in parts)
    yield "missing | grant"
    yield from (f"views {one}" for one in parts)


def _mariadb(dump: StoredDump) -> Iterator[str]:
    yield _MARIADB
    for one in dump.databases:
        options = mariadb_scripts.database_options(one.properties, one.comment)
        yield f"sql -e {shlex.quote(f'CREATE DATABASE {quoted(one.name)} {options}')}"
    parts = [shlex.join([one.file.name, f"--database={one.name}"]) for one in dump.databases]
    yield 'accounts | grep -av -- "$own" | grant'
    for name, value in FOR_LOAD.items():
        yield f"{name}=$(sql -Ne 'SELECT @@global.{name}'); sql -e 'SET GLOBAL {name} = {value}'"
    yield from (f"sequences {one}" for one in parts[1:])  # An earlier database may use them.
    yield from (f"tables {one}" for one in parts)
    yield """accounts | grep -a '^GRANT .* ON ' | grep -av -- "$own" | grant"""
    yield from (f"views {one}" for one in parts)
    yield from (f'sql -e "SET GLOBAL {name} = ${name}"' for name in FOR_LOAD)
    yield "# Your own account is the last, because it gets the password of the dumped server."
    yield 'accounts | { grep -a -- "$own" || true; } | grant'
