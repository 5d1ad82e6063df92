"""``qlop explain NAME``: the state of a guest, the reasons, and what happens next."""

from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import arguments, daemon_client, options, terminal
from qlop.text.line import line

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
    if not fresh:
        reply = daemon_client.ask(options.socket_of(config, overrides), "explain", name)
        if reply is not None:
            return daemon_client.show(reply, as_json=as_json)
    return _explain_now(name, config, overrides, as_json=as_json)


def _explain_now(
    name: str, config: Path | None, overrides: list[str] | None, *, as_json: bool
) -> int:
    """Read the cluster, show the explanation, and return the exit code."""
    from qlop.cli import read_cluster
    from qlop.cli.terminal import CommandError
    from qlop.render import explain as rendering
    from qlop.render.explanation import explanations_of
    from qlop.text import subject_names

    result, records = read_cluster.read_with_journal(options.settings_of(config, overrides))
    if result.plan is None or result.source is None:
        raise CommandError(result.status.stalled or "no plan could be made")
    name = arguments.found_in(result, name).name
    found = explanations_of(
        name, given=result.source, plan=result.plan, records=records, status=result.status
    )
    if not found:
        known = subject_names.known_names(result.source, result.plan)
        raise CommandError(f"no guest, service or VMID {name}", subject_names.hint(name, known))
    if as_json:
        terminal.show_json([rendering.explanation_document(explanation) for explanation in found])
        return 0
    for number, explanation in enumerate(found):
        terminal.show([line()] if number else [])
        lines = rendering.explanation_lines(explanation, now=result.status.at)
        terminal.show(lines)
    return 0
