"""``qlop explain NAME``: the state of a guest, the reasons, and what happens next."""

from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import arguments, options
from qlop.cli.client import daemon_client
from qlop.cli.printing import terminal

Name = Annotated[str, typer.Argument(help="A guest, a service, or a VMID.")]


def explain(
    name: Name,
    *,
    fresh: options.Fresh = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show the state of a guest, why a change of it is not made, and what to do.

    The command also shows which manifest or profile each setting of the guest comes from.
    """
    reply = None
    if not fresh:
        reply = daemon_client.ask(options.socket_of(config, overrides), "explain", name)
    return daemon_client.show(reply or _explain_now(name, config, overrides), as_json=as_json)


def _explain_now(
    name: str, config: Path | None, overrides: list[str] | None
) -> daemon_client.DaemonReply:
    """Read the cluster, and return the explanation."""
    from qlop.cli.own_reads import read_guests, without_daemon
    from qlop.daemon.web import explain_query

    result = read_guests.read_named(options.settings_of(config, overrides), name)
    if result.plan is None or result.inputs is None:
        raise terminal.CommandError(result.status.stalled or "no plan could be made")
    view = without_daemon.view_of_cluster(result, config, overrides)
    if not options.journal_of(config, overrides).exists():
        view = replace(view, records=lambda *_: ())
    arguments.found_in(result, name)  # This prints the note about the name.
    return without_daemon.ask(explain_query.explanations, view, name, with_note=False)
