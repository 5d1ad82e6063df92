"""``qlop run``: the daemon."""

import asyncio
import os
import sys
from collections.abc import Awaitable
from typing import Annotated, NoReturn

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import options
from qlop.daemon.main import Daemon
from qlop.daemon.wiring.restarts import Restarts

DryRun = Annotated[
    bool, typer.Option("--dry-run", help="Observe and plan continuously, but change nothing.")
]
Watch = Annotated[
    bool,
    typer.Option(
        "--watch",
        help="Only watch all guests, and send notifications. This needs no manifests, and changes"
        " nothing.",
    ),
]


def run(
    *,
    dry_run: DryRun = False,
    watch: Watch = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
) -> NoReturn:
    """Run the daemon: apply the manifests continuously."""
    if dry_run and watch:
        raise typer.BadParameter("--watch can't be used with --dry-run")
    settings = options.settings_of(config, overrides)
    program = Daemon(settings, act=False).run() if dry_run else _serve(settings, watch=watch)
    asyncio.run(run_and_exit(program))


async def _serve(settings: Settings, *, watch: bool) -> None:
    async with Restarts(settings, watch=watch).noted():
        await Daemon(settings, act=not watch, watch=watch).run()


async def run_and_exit(program: Awaitable[None]) -> NoReturn:
    """Wait for ``program``, then end the process without waiting for its threads.

    A thread may wait for a name server that does not answer, or make a plan for a command. Its
    result is no longer needed. All files and connections are closed by then.
    """
    await program
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(options.CONVERGED)
