"""The commands that take and list dumps."""

from typing import Annotated

import typer

from qlop.cli import daemon_client, options, terminal
from qlop.cli.recovery.dumps import dump_tasks
from qlop.cli.terminal import CommandError
from qlop.model.features.dumps import TakeRequest
from qlop.text.line import Span, Tone

# ``qlop dump NAME``: take a dump now, and test it.

Name = Annotated[str, typer.Argument(help="Name of a DatabaseDump.")]


def dump(name: Name, *, config: options.Config = None, overrides: options.Overrides = None) -> int:
    """Take a dump of databases now, and restore it in the test guest.

    Ctrl-C ends only this command. The dump continues.
    """
    socket = options.socket_of(config, overrides)
    dump_tasks.do(TakeRequest(dump=name), socket)
    warnings = dump_tasks.dumps_of(name, socket)[0][-1].get("warnings")
    terminal.say(Span("verified", Tone.GOOD), f": all rows of the dump {name} were restored")
    for warning in warnings if isinstance(warnings, list) else ():
        terminal.say(Span(str(warning), Tone.WARN))
    return options.CONVERGED


# ``qlop dumps``: which dumps exist, and whether they were verified.

ListedName = Annotated[
    str | None, typer.Argument(help="Name of a DatabaseDump. [default: all]", show_default=False)
]


def dumps(
    name: ListedName = None,
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """List the dumps of databases: time, size, rows, and whether they were restored in a test."""
    path = ("dumps", name) if name else ("dumps",)
    answer = daemon_client.ask(options.socket_of(config, overrides), *path)
    if answer is None:
        raise CommandError(dump_tasks.NO_DAEMON, dump_tasks.NO_DAEMON_REMEDY)
    return daemon_client.show(answer, as_json=as_json)
