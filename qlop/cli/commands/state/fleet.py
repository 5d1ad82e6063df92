"""``qlop fleet``: show all clusters, or let a commit skip the previous rings."""

from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.client import daemon_client


def application() -> typer.Typer:
    """Return ``qlop fleet`` with its subcommands."""
    app = typer.Typer(
        help="Work with many clusters that share a repository.", no_args_is_help=True
    )
    app.command("status")(status)
    app.command("promote")(promote)
    return app


def status(
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show the ring, state and commit of each cluster."""
    reply = daemon_client.ask(options.socket_of(config, overrides), "fleet")
    return daemon_client.show(reply or daemon_client.NO_DAEMON, as_json=as_json)


def promote(
    commit: Annotated[str, typer.Argument(help="The waiting commit, as `qlop status` shows it.")],
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
) -> int:
    """Use the waiting commit in this cluster now, although it has not passed the previous ring.

    The cluster also gets all earlier commits. Signatures, approvals, windows and fuses still
    apply.
    """
    reply = daemon_client.send(options.socket_of(config, overrides), commit, "promote")
    return daemon_client.show(reply or daemon_client.NO_DAEMON, as_json=False)
