"""``qlop backups``: the newest backup of every guest."""

from pathlib import Path

from qlop.cli.commands.state.status import show_reply
from qlop.cli.support import daemon_client, options, terminal
from qlop.cli.support.daemon_client import DaemonReply


def backups(
    *,
    fresh: options.Fresh = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show the newest backup of every guest, its size, and disks that are in no backup."""
    reply, code = None, 0
    if not fresh:
        reply = daemon_client.ask(options.socket_of(config, overrides), "backups")
    if reply is None:
        reply, code = _backups_now(config, overrides)
        if not (fresh or as_json):
            terminal.show_note("no daemon answers, so the cluster was read now")
    show_reply(reply, as_json=as_json)
    return code


def _backups_now(config: Path | None, overrides: list[str] | None) -> tuple[DaemonReply, int]:
    """Read the cluster, and return the backups and the exit code."""
    from qlop.cli.support import read_cluster
    from qlop.controller.prediction.preview import problem_of
    from qlop.render.recovery.backups import backup_document, backup_lines

    result, _ = read_cluster.read(options.settings_of(config, overrides))
    lines = tuple(backup_lines(result.status, now=result.status.at))
    reply = DaemonReply(document=backup_document(result.status), lines=lines)
    return reply, options.ERROR if problem_of(result) else 0
