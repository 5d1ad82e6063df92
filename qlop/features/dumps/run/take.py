"""Take a dump of a database server."""

from collections.abc import AsyncIterator, Sequence
from typing import Final
from urllib.parse import quote

from qlop.features.dumps.plan.small import judged
from qlop.features.dumps.run import encrypted_stream
from qlop.features.dumps.run.archive import Archive, DumpFolder
from qlop.features.dumps.run.database_server import DatabaseServer, Store, Survey
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.swap import is_side_name
from qlop.model.features.dumps import (
    DatabaseEngine,
    DesiredDump,
    StoredDatabase,
    StoredDump,
    StoredFile,
)
from qlop.model.units import rounded_size
from qlop.model.value_class import value_class

ACCOUNTS: Final = "accounts.zst.age"


@value_class
class Request:
    """What to dump. Without names in ``databases``, all databases."""

    guest: str
    engine: DatabaseEngine
    databases: tuple[str, ...]
    recipients: tuple[str, ...]
    scratch: tuple[str, ...] = ()
    is_manual: bool = False

    @classmethod
    def of(cls, dump: DesiredDump, *, is_manual: bool) -> Request:
        """Return the request for the dump of a manifest."""
        return cls(
            guest=dump.guest,
            engine=dump.engine,
            databases=dump.databases,
            recipients=(dump.test_recipient, dump.offline_recipient),
            scratch=dump.scratch_tables,
            is_manual=is_manual,
        )


async def take(request: Request, server: DatabaseServer, folder: DumpFolder) -> None:
    """Add a dump to ``folder``.

    Raises:
        DumpError: if it failed. Its files are removed then.
        PortError: if the guest or the storage does not respond.
    """
    archive = await folder.read()
    _check_free_space(archive, folder)
    survey, databases = await readable_databases(request, server)
    began_at = folder.now()
    async with folder.new_dump() as path:
        files: dict[str, StoredFile] = {}

        def store_as(name: str) -> Store:
            async def store(parts: AsyncIterator[bytes]) -> None:
                async with folder.storage.create(f"{path}/{name}") as file:
                    digest = await encrypted_stream.encrypt(parts, file.write, request.recipients)
                files[name] = StoredFile(name=name, size=digest.size, sha256=digest.sha256)

            return store

        stored = []
        suffix = "pgdump" if request.engine is DatabaseEngine.POSTGRESQL else "sql"
        for database in databases:
            name = f"{quote(database, safe=' ')}.{suffix}.zst.age"
            dumped = await server.dump(database, store_as(name), request.scratch)
            stored.append(
                StoredDatabase(
                    name=database,
                    file=files[name],
                    rows=dumped.rows,
                    properties=dumped.properties,
                    checksums=dumped.checksums,
                    comment=dumped.comment,
                    flaws=dumped.flaws,
                    objects=tuple(sorted(dumped.objects)),
                    unchecked=tuple(sorted(dumped.unchecked)),
                    notes=dumped.notes,
                )
            )
        await server.dump_accounts(survey, store_as(ACCOUNTS))
        dump = StoredDump(
            guest=request.guest,
            engine=server.engine,
            server_version=survey.version,
            began_at=began_at.replace(microsecond=0),
            ended_at=folder.now(),
            databases=tuple(stored),
            accounts=files[ACCOUNTS],
            is_manual=request.is_manual,
            recipients=request.recipients,
        )
        await folder.finish(path, judged(dump, archive.dumps, has_all=not request.databases))


def missing_bytes(archive: Archive) -> int:
    """Return how much space is missing for a dump as large as the last one, 0 if it fits."""
    if archive.free_bytes is None or not archive.dumps:
        return 0
    return max(0, archive.dumps[-1].size - archive.free_bytes)


def _check_free_space(archive: Archive, folder: DumpFolder) -> None:
    if missing := missing_bytes(archive):
        raise DumpError(
            f"{folder.storage.title} is too full: {rounded_size(missing)} are missing for a dump as"
            f" large as the last one ({rounded_size(archive.dumps[-1].size)}). Free some space, or keep fewer dumps with"
            " `keep` in the manifest, and approve that. The next dump first deletes what `keep` does not name."
        )


async def readable_databases(
    request: Request, server: DatabaseServer
) -> tuple[Survey, Sequence[str]]:
    """Return the survey of a server, and the databases to dump.

    Raises:
        DumpError: if one does not exist, or the account can't read all of it.
    """
    survey = await server.survey()
    for name in request.databases:
        if name not in survey.databases:
            raise DumpError(
                f"Database {name} does not exist in guest {request.guest}. Its databases:"
                f" {', '.join(survey.databases) or 'none'}."
            )
    await server.check_privileges(request.databases)
    return survey, request.databases or [one for one in survey.databases if not is_side_name(one)]
