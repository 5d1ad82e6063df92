"""``qlop access``: who may reach a service, and who would be cut off."""

from typing import TYPE_CHECKING, Annotated

import typer

from qlop.cli import arguments, options
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError

if TYPE_CHECKING:
    from qlop.model.verdict import Held


def access(
    name: Annotated[str, typer.Argument(help="A service with allowFrom.")],
    *,
    days: Annotated[
        int, typer.Option(min=1, max=366, help="How many days of the firewall logs to read.")
    ] = 7,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show who may reach a service, and who would be cut off by its firewall rules.

    The command also shows the results of the probes, which are the test connections that qlop
    makes.
    """
    import asyncio
    import contextlib

    from qlop.adapters.pve.http.client import ProxmoxerApi
    from qlop.cli.commands.features.firewall import clients
    from qlop.cli.own_reads import read_cluster
    from qlop.features.firewall.show.firewall import access_document, access_lines
    from qlop.model.ids import ServiceName
    from qlop.model.subject import access_of
    from qlop.model.verdict import held_in
    from qlop.prediction.preview import problem_of

    settings = options.settings_of(config, overrides)
    result, _ = read_cluster.read(settings, names=[name])
    if (problem := problem_of(result)) or result.inputs is None:
        raise CommandError(problem)
    name = arguments.found_in(result, name).name
    status = next((one for one in result.status.access if one.service == name), None)
    if status is None:
        for one in result.status.objects:
            if one.name == access_of(ServiceName(name)).object_id:
                raise not_shown(name, held_in(one.verdict))
        known = ", ".join(
            one.name for one in result.inputs.desired.services.values() if one.access
        )
        raise CommandError(
            f"{name} is not a service with allowFrom. Services with allowFrom: {known or 'none'}."
        )
    with contextlib.closing(ProxmoxerApi(settings.api)) as api:
        undeclared = asyncio.run(
            clients.read(api, result.inputs, status, result.status.subjects, days)
        )
    if as_json:
        terminal.show_json(access_document(status, undeclared))
    else:
        terminal.show(access_lines(status, undeclared))
    return options.ERROR if undeclared.unread else 0


def not_shown(name: str, held: Held | None) -> CommandError:
    """Return why the rules of a service can't be shown."""
    from qlop.model.verdict import Hold

    if held is not None and held.reason is not Hold.IN_FLIGHT:
        return CommandError(held.message, held.remedy)
    return CommandError(
        f"The rules of {name} are being changed, so they can't be shown now."
        f" {held.message if held else 'See `qlop plan`.'}",
        "a change and its probes take about half a minute; then run this command again",
    )
