"""Read which dumps of each database server can be restored, with or without a daemon."""

import asyncio
from datetime import datetime
from pathlib import Path

from qlop.cli.support import daemon_client, terminal
from qlop.cli.support.daemon_client import DaemonReply
from qlop.features.dumps.plan.former_folders import former_folders
from qlop.features.dumps.run import process
from qlop.features.dumps.run.job import Job
from qlop.features.dumps.run.runner import DumpAccess
from qlop.model.desired.features.dumps import DesiredDump
from qlop.model.ids import GuestName
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.site_restore import OfferedDump
from qlop.settings.settings import Settings
from qlop.text.json_value import documents_in, texts_in


def read(
    settings: Settings, socket: Path, source: PlanInput, *, are_needed: bool
) -> dict[GuestName, dict[str, list[OfferedDump]]]:
    """Return the restorable dumps of each DatabaseDump of each server.

    Raises:
        CommandError: if some can't be read, and ``are_needed``.
    """
    found: dict[GuestName, dict[str, list[OfferedDump]]] = {}
    for dump in source.desired.dumps:
        dumps = _restorable(settings, socket, source, dump)
        if isinstance(dumps, str):
            message = f"The dumps of {dump.name} can't be read: {dumps}"
            if are_needed:
                raise terminal.CommandError(message, "correct this, or go on without --dumps")
            terminal.show_note(message)
        else:
            found.setdefault(dump.guest, {})[dump.name] = dumps
    return found


def _restorable(
    settings: Settings, socket: Path, source: PlanInput, dump: DesiredDump
) -> list[OfferedDump] | str:
    if settings.guest_ssh is None or settings.dumps is None:
        return "The settings guest_ssh and dumps are missing."
    answer = daemon_client.ask(socket, "dumps", dump.name)
    if isinstance(answer, DaemonReply):
        server = next(iter(documents_in(answer.document)), {})
        listed = documents_in(server.get("dumps"))
        if not listed:
            return str(server.get("problem") or "The daemon has found none yet.")
        return [
            OfferedDump(
                name=dump.name,
                at=datetime.fromisoformat(str(one["began_at"])),
                doubt="".join(texts_in(one.get("flaws"))[:1]),
            )
            for one in listed
            if one["restorable"]
        ]
    if answer is not None:
        return answer.message
    locks = settings.journal.parent
    job = Job(
        cluster=source.desired.cluster.name,
        dump=dump,
        access=DumpAccess(guests=settings.guest_ssh, dumps=settings.dumps, locks=locks).of(
            dump.name
        ),
        steps=(),
        former_folders=former_folders(source, dump),
    )
    result = asyncio.run(process.run(job, lambda _: None))
    if result.archive is None:
        return result.problem
    return [
        OfferedDump(name=dump.name, at=one.began_at, doubt="".join(one.flaws[:1]))
        for one in result.archive.dumps
        if one.is_restorable
    ]
