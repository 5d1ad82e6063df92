"""Read which dumps of each database server can be restored, with or without a daemon."""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.printing import terminal
from qlop.cli.recovery.dumps import dump_tasks
from qlop.features.dumps.plan.choose import former_folders, offered_dumps
from qlop.features.dumps.run import process
from qlop.features.dumps.run.archive import Archive
from qlop.features.dumps.run.job import DumpAccess, Job
from qlop.features.dumps.show.dumps import dump_document
from qlop.model.features.dumps import DesiredDump
from qlop.model.ids import GuestName
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.site_restore import OfferedDump
from qlop.model.text.json_value import Plain, documents_in

PATIENCE_S = 20.0
"""A dead network mount never answers. A restore without dumps does not wait for it."""
_NO_SETTINGS = "The settings guest_ssh and dumps are missing."


def read(
    settings: Settings,
    socket: Path,
    inputs: PlanInput,
    *,
    are_needed: bool,
    guest: GuestName | None = None,
) -> dict[GuestName, dict[str, list[OfferedDump]]]:
    """Return the dumps of each DatabaseDump of each server, or only of ``guest``.

    Raises:
        CommandError: if some can't be read, and ``are_needed``.
    """
    found: dict[GuestName, dict[str, list[OfferedDump]]] = {}
    for dump in (one for one in inputs.desired.dumps if guest in {None, one.guest}):
        dumps = _listed(settings, socket, inputs, dump, None if are_needed else PATIENCE_S)
        if isinstance(dumps, str):
            message = f"The dumps of {dump.name} can't be read: {dumps}"
            if are_needed:
                raise terminal.CommandError(message, "correct this, or go on without --dumps")
            terminal.show_note(message)
        else:
            found.setdefault(dump.guest, {})[dump.name], warnings = offered_dumps(dump, dumps)
            if are_needed or guest is None:
                for warning in warnings:
                    dump_tasks.warn(warning)
    return found


def _listed(
    settings: Settings, socket: Path, inputs: PlanInput, dump: DesiredDump, within_s: float | None
) -> list[Mapping[str, Plain]] | str:
    if settings.guest_ssh is None or settings.dumps is None:
        return _NO_SETTINGS
    answer = daemon_client.ask(socket, "dumps", dump.name)
    if isinstance(answer, DaemonReply):
        server = next(iter(documents_in(answer.document)), {})
        return dump_tasks.listed(server) or str(
            server.get("problem") or "The daemon has found none yet."
        )
    if answer is not None:
        return answer.message
    archive = archive_of(settings, inputs, dump, within_s=within_s)
    if isinstance(archive, str):
        return archive
    dumps: list[Plain] = [dump_document(dump.name, one) for one in archive.dumps]
    return dump_tasks.listed({"dumps": dumps, "remarks": [*archive.problems]})


def archive_of(
    settings: Settings,
    inputs: PlanInput,
    dump: DesiredDump,
    key_file: Path | None = None,
    *,
    within_s: float | None = None,
) -> Archive | str:
    """Return the dumps in the folder, read without the daemon, or why they can't be read."""
    if settings.guest_ssh is None or settings.dumps is None:
        return _NO_SETTINGS
    locks = settings.journal.parent
    access = DumpAccess(guests=settings.guest_ssh, dumps=settings.dumps, locks=locks).of(dump.name)
    job = Job(
        cluster=inputs.desired.cluster.name,
        dump=dump,
        access=replace(access, key_file=key_file or access.key_file),
        former_folders=former_folders(inputs, dump),
    )
    try:
        result = asyncio.run(asyncio.wait_for(process.run(job, lambda _: None), within_s))
    except TimeoutError:
        return f"Their storage has not answered in {within_s:.0f} s."
    return result.archive or result.problem
