"""``qlop backups [NAME]``: the newest backup of every guest, or all backups of one."""

from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.printing import terminal
from qlop.features.backups.show.backups import DECLARED_BACKUPS, NOT_CHECKED
from qlop.model.bugs import CYCLE

Name = Annotated[
    str | None,
    typer.Argument(help="List all backups of this guest or service.", show_default=False),
]


def backups(
    name: Name = None,
    *,
    fresh: options.Fresh = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show the newest backup of every guest, its size, and disks that are in no backup.

    With a name, list all backups of this guest, also if it is missing or was replaced.
    """
    if name is not None:
        return _list(name, config, overrides, as_json=as_json)
    reply, code = None, 0
    if not fresh:
        socket = options.socket_of(config, overrides)
        reply = daemon_client.ask(socket, "backups")
        if as_json and isinstance(reply, DaemonReply) and not reply.document:
            _require_check(socket)
    if reply is None:
        reply, code = _backups_now(config, overrides)
        if not (fresh or as_json):
            terminal.show_note("no daemon answers, so the cluster was read now")
    daemon_client.show(reply, as_json=as_json)
    return code


def _require_check(socket: Path) -> None:
    """Raise ``CommandError`` if a bug is the reason for the daemon's empty list."""
    status = daemon_client.ask(socket, "status", may_lack_parts=True)
    if any(daemon_client.has_failed(part, status) for part in (CYCLE, DECLARED_BACKUPS)):
        raise terminal.CommandError(NOT_CHECKED, "`qlop status` says what to do.")


def _list(name: str, config: Path | None, overrides: list[str] | None, *, as_json: bool) -> int:
    """Read and show all backups of a guest or service. The exit code is 1 if some may be missing."""
    from qlop.cli.recovery import read_list
    from qlop.features.backups.show.backups import list_lines
    from qlop.model.status.cycle_result import problem_of
    from qlop.model.status.renamed_guests import labels_of
    from qlop.model.text.json_value import json_value

    seen, found = read_list.read(options.settings_of(config, overrides), name)
    if as_json:
        terminal.show_json(json_value(found))
    else:
        now = seen.status.at + seen.status.cluster_ahead
        labels = labels_of(seen.status)
        terminal.show(shown for one in found for shown in list_lines(one, now=now, labels=labels))
    if problem := problem_of(seen):
        terminal.show_note(f"The list may be incomplete: {problem}")
    return options.ERROR if problem or any(one.unread or one.unreadable for one in found) else 0


def _backups_now(config: Path | None, overrides: list[str] | None) -> tuple[DaemonReply, int]:
    """Read the cluster, and return the backups and the exit code."""
    from qlop.cli.own_reads import read_guests, without_daemon
    from qlop.cycle.controller.cycle import CycleResult
    from qlop.features.backups.show import in_daemon
    from qlop.model.plan.questions import Questions
    from qlop.model.subject import SubjectKind
    from qlop.prediction.preview import problem_of

    def ask(seen: CycleResult) -> Questions:
        is_read = seen.inputs is not None and bool(seen.inputs.observed.storages)
        jobs = frozenset({SubjectKind.BACKUP_JOB} if is_read else ())
        return Questions(archives=is_read, reused_vmids=is_read, objects=jobs)

    result = read_guests.read(
        options.settings_of(config, overrides),
        ask=ask,
        needs_risks=lambda seen: bool(seen.status.unmanaged or seen.status.unknown),
    )
    view = without_daemon.view_of_cluster(result, config, overrides)
    return without_daemon.ask(in_daemon.newest, view), options.ERROR if problem_of(result) else 0
