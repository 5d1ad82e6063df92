"""``qlop backups [NAME]``: the newest backup of every guest, or all backups of one."""

import functools
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import daemon_client, options, terminal
from qlop.cli.daemon_client import DaemonReply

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
        reply = daemon_client.ask(options.socket_of(config, overrides), "backups")
    if reply is None:
        reply, code = _backups_now(config, overrides)
        if not (fresh or as_json):
            terminal.show_note("no daemon answers, so the cluster was read now")
    daemon_client.show(reply, as_json=as_json)
    return code


def _list(name: str, config: Path | None, overrides: list[str] | None, *, as_json: bool) -> int:
    """Read and show all backups of a guest or service. The exit code is 1 if some may be missing."""
    from qlop.cli import read_cluster
    from qlop.cli.recovery import chosen_backup
    from qlop.controller.cycle import CycleResult
    from qlop.controller.prediction.preview import problem_of
    from qlop.features.backups.plan import backup_list
    from qlop.features.backups.show.backups import list_lines
    from qlop.model.desired.state import DesiredGuest
    from qlop.model.plan.plan import Plan, PlanInput
    from qlop.model.plan.questions import Questions
    from qlop.text.json_value import json_value

    guests: list[DesiredGuest] = []

    def planned(seen: CycleResult) -> tuple[PlanInput, Plan]:
        if seen.source is None or seen.plan is None or not seen.source.observed.nodes:
            raise terminal.CommandError(problem_of(seen))
        guests[:] = guests or chosen_backup.guests_in(seen, name)
        return seen.source, seen.plan

    def check(seen: CycleResult) -> None:
        planned(seen)

    def ask(seen: CycleResult) -> Questions:
        asked = (backup_list.questions(*planned(seen), want) for want in guests)
        return functools.reduce(Questions.joined, asked)

    seen = read_cluster.read_more(options.settings_of(config, overrides), check, ask)
    found = [backup_list.backups_of(*planned(seen), want) for want in guests]
    if as_json:
        terminal.show_json(json_value(found))
    else:
        now = seen.status.at + seen.status.cluster_ahead
        terminal.show(shown for one in found for shown in list_lines(one, now=now))
    if problem := problem_of(seen):
        terminal.show_note(f"The list may be incomplete: {problem}")
    return options.ERROR if problem or any(one.unread or one.unreadable for one in found) else 0


def _backups_now(config: Path | None, overrides: list[str] | None) -> tuple[DaemonReply, int]:
    """Read the cluster, and return the backups and the exit code."""
    from qlop.cli import read_cluster, without_daemon
    from qlop.controller.cycle import CycleResult
    from qlop.controller.prediction.preview import problem_of
    from qlop.features.backups.show import in_daemon
    from qlop.model.plan.questions import Questions
    from qlop.model.subject import SubjectKind

    def ask(seen: CycleResult) -> Questions:
        is_read = seen.source is not None and bool(seen.source.observed.storages)
        jobs = frozenset({SubjectKind.BACKUP_JOB} if is_read else ())
        return Questions(archives=is_read, reused_vmids=is_read, objects=jobs)

    result = read_cluster.read_more(options.settings_of(config, overrides), lambda _: None, ask)
    view = without_daemon.view_of_cluster(result, config, overrides)
    return without_daemon.ask(in_daemon.newest, view), options.ERROR if problem_of(result) else 0
