"""The commands that take and list dumps."""

import contextlib
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.client import daemon_client, fresh_manifests
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.dumps import dump_tasks
from qlop.model.features.dumps import AcceptRequest, TakeRequest
from qlop.model.text.json_value import documents_in, texts_in
from qlop.model.text.line import Span, Tone

# ``qlop dump NAME``: take a dump now, and test it.

Name = Annotated[str, typer.Argument(help="Name of a DatabaseDump.")]


def dump(name: Name, *, config: options.Config = None, overrides: options.Overrides = None) -> int:
    """Take a dump of databases now, and restore it in the test guest.

    Ctrl-C ends only this command. The dump continues.
    """
    fresh_manifests.refresh(options.socket_of(config, overrides))
    socket = options.socket_of(config, overrides)
    dump_tasks.do(TakeRequest(dump=name), socket)
    terminal.say(Span("verified", Tone.GOOD), f": all rows of the dump {name} were restored")
    with contextlib.suppress(CommandError):  # A commit may have named another folder meanwhile.
        for warning in texts_in(dump_tasks.dumps_of(name, socket)[0][-1].get("warnings")):
            terminal.say(Span(warning, Tone.WARN))
    return options.CONVERGED


# ``qlop dumps``: which dumps exist, and whether they were verified.

ListedName = Annotated[
    str | None, typer.Argument(help="Name of a DatabaseDump. [default: all]", show_default=False)
]
Accept = Annotated[
    list[str] | None,
    typer.Option(
        "--accept",
        metavar="DATABASE",
        help="Confirm that this database is small or missing in the newest dump on"
        " purpose. Restores then use that dump, and the rules in `keep` may delete the older,"
        " larger dumps. May be given several times.",
        show_default=False,
    ),
]
TryKey = Annotated[
    Path | None,
    typer.Option(
        "--try-key",
        metavar="FILE",
        help="Check that this file contains the offline key, and that the key can"
        " decrypt each dump.",
        show_default=False,
    ),
]


def dumps(
    name: ListedName = None,
    *,
    accept: Accept = None,
    try_key: TryKey = None,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """List the dumps of databases: time, size, rows, and whether they were restored in a test."""
    if (accept or try_key) and not name:
        raise typer.BadParameter("--accept and --try-key need the name of a DatabaseDump")
    if try_key and (accept or as_json):
        raise typer.BadParameter("--try-key can't be used with --accept or --json")
    if name and try_key:
        from qlop.cli.recovery.dumps import offline_key  # It is slow to import.

        return offline_key.try_key(options.settings_of(config, overrides), name, try_key)
    if name and accept:
        _accept(name, accept, options.socket_of(config, overrides))
    path = ("dumps", name) if name else ("dumps",)
    answer = daemon_client.ask(options.socket_of(config, overrides), *path)
    if answer is None:
        raise CommandError(dump_tasks.NO_DAEMON, dump_tasks.NO_DAEMON_REMEDY)
    return daemon_client.show(answer, as_json=as_json)


def _accept(name: str, databases: list[str], socket: Path) -> None:
    newest = dump_tasks.dumps_of(name, socket)[0][-1]
    small = {
        str(one["name"]): one["reason"] for one in documents_in(newest.get("small_databases"))
    }
    if usual := [one for one in databases if one not in small]:
        raise CommandError(
            f"Database {usual[0]} is not small in the newest dump of {name}. Nothing was changed.",
            f"The small databases: {', '.join(small) or 'none'}",
        )
    began_at = datetime.fromisoformat(str(newest["began_at"]))
    dump_tasks.do(AcceptRequest(dump=name, began_at=began_at, databases=tuple(databases)), socket)
    for one in databases:
        terminal.show_note(f"Accepted as the usual size: {small[one]}")
