"""``qlop dumps``: which dumps exist, and whether they were verified."""

from typing import Annotated

import typer

from qlop.cli.support import daemon_client, options
from qlop.cli.support.recovery import dump_tasks
from qlop.cli.support.terminal import CommandError

Name = Annotated[
    str | None, typer.Argument(help="Name of a DatabaseDump. [default: all]", show_default=False)
]


def dumps(
    name: Name = None,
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
