"""The option ``--ansible``: print guests as an inventory."""

from collections.abc import Iterable
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import Daemon, DaemonReply
from qlop.cli.own_reads.read_table import table_in
from qlop.cli.printing import terminal
from qlop.reporting.render.status.guest_inventory import inventory
from qlop.reporting.render.status.guest_rows import GuestRow, GuestTable

ASKING_S = 600.0
"""How long the daemon may take to ask all guests. Each silent agent takes three seconds."""

Ansible = Annotated[
    bool,
    typer.Option(
        "--ansible", help="Print an inventory of Ansible, grouped by tag, node and service."
    ),
]


def read(
    daemon: Daemon, config: Path | None, overrides: list[str] | None, *, fresh: bool
) -> GuestTable:
    """Return the guests with the addresses that they have now.

    Raises:
        CommandError: if the daemon gives no table, or the cluster can't be read.
    """
    reply = None if fresh else daemon_client.ask(daemon, "inventory", timeout_s=ASKING_S)
    return table_in(reply or _read_cluster(config, overrides))


def _read_cluster(config: Path | None, overrides: list[str] | None) -> DaemonReply:
    from qlop.cli.own_reads import read_guests, without_daemon
    from qlop.daemon.web import guests_query

    settings = options.settings_of(config, overrides)
    seen = read_guests.read(settings, needs_risks=lambda _: False, asks_addresses=True)
    view = without_daemon.view_of_cluster(seen, config, overrides)
    return without_daemon.ask(guests_query.hosts, view)


def show(table: GuestTable, chosen: Iterable[GuestRow]) -> int:
    """Print the inventory of the ``chosen`` rows, and return the exit code."""
    made = inventory(table, chosen)
    terminal.show_text(made.text)
    for note in made.notes:
        terminal.show_note(note)
    return options.CONVERGED
