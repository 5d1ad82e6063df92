"""``qlop setup``: connect qlop to a cluster, import its guests, and start the service."""

import asyncio
import os
from pathlib import Path

import typer

from qlop.adapters.system import paths
from qlop.cli import options
from qlop.cli.commands.installation import doctor
from qlop.cli.commands.ownership import import_
from qlop.cli.doctor import images
from qlop.cli.ownership import existing, offer_checks
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import connect, high_availability, new_settings, service
from qlop.cli.setup.connection_request import request_of
from qlop.cli.setup.dialog import Dialog
from qlop.cli.setup.given_options import ConnectionOptions, Hosts, StepOptions, check_usage
from qlop.cli.setup.join_cluster import Cluster
from qlop.cli.setup.unit import Installation
from qlop.cycle.controller.manifests import reader_process
from qlop.model.desired.state import Desired
from qlop.model.messages.check_result import CheckedArea
from qlop.model.messages.text import names_text


def setup(
    hosts: Hosts = None,
    *,
    connection: ConnectionOptions,
    steps: StepOptions,
    config: options.Config = None,
) -> int:
    """Connect qlop to a cluster, and check everything.

    The command shows the certificate of the node, and the commands that create the API token in
    PVE. Then it writes the settings, offers to import all guests, asks where messages go, offers to
    start the service and to open its page, and runs `qlop doctor`.

    You can interrupt the command and run it again. It asks before it changes existing settings,
    and keeps a copy of them.
    """
    if steps.ha or steps.standby or steps.by_hand:
        return _print_steps(steps, connection.token_id)
    check_usage(hosts, connection, steps)
    config = (config or paths.SETTINGS).absolute()
    dialog = Dialog(says_yes=steps.yes)
    new_settings.check_writable(config)
    os.umask(0o022)  # The user of the daemon must be able to read the manifests.
    installation = Installation(config=config, secret=config.with_name(new_settings.SECRET_NAME))
    if not hosts:
        service.change(installation, dialog, steps)
        return 0
    if config.exists() and config.stat().st_size:
        question = f"{config} exists. Change its connection to the cluster? A copy is kept."
        if not dialog.confirm(question):
            raise CommandError("Nothing was changed.", "To check the settings: qlop doctor")
    desired = _manifests(config)
    request = request_of(hosts, connection, config, desired)
    cluster = connect.connect(request, dialog, os.environ)
    new_settings.write(config, cluster, connection.token_id)
    if steps.imports and not (cluster.is_empty and dialog.can_ask):
        _offer_import(config, cluster, dialog)
    service.set_up(installation, dialog, cluster, connection, steps)
    areas = doctor.results_of(config, None)
    if connection.images:
        results = asyncio.run(images.problems(options.settings_of(config, None), desired))
        if results:
            areas += (CheckedArea(name="images", results=results),)
    terminal.say("")
    doctor.show(areas)
    if not cluster.is_empty and (connection.read_only or new_settings.has_manifests(config)):
        offer_checks.offer(may_ask=steps.starts and not steps.yes, config=config)
    _show_next_step(cluster, connection, config)
    return doctor.exit_code(areas)


def _show_next_step(cluster: Cluster, connection: ConnectionOptions, config: Path) -> None:
    if connection.read_only:
        if cluster.changing_privileges:
            terminal.show_note(
                f"The token {connection.token_id} can also change the cluster: it has"
                f" {names_text(cluster.changing_privileges)}. For a token that only reads, run setup"
                " with a new --token-id, and with --config in a new directory."
            )
        terminal.say("")
        terminal.say(
            f"Next, see whether your guests are safe: {options.command_text('status', config)}"
        )
    elif cluster.is_empty:
        terminal.say("")
        terminal.say(f"Next, describe the first VM: {options.command_text('new web', config)}")


def _print_steps(steps: StepOptions, token_id: str) -> int:
    if steps.by_hand and not steps.ha:
        raise typer.BadParameter("--by-hand requires --ha")
    in_ha = high_availability.steps_by_hand if steps.by_hand else high_availability.steps
    listed = in_ha if steps.ha else high_availability.standby_steps
    typer.echo("\n".join(high_availability.steps_text(listed(token_id))))
    return 0


def _manifests(config: Path) -> Desired | None:
    root = new_settings.desired_state(config)
    return asyncio.run(reader_process.read_once(root)).desired if root.is_dir() else None


def _offer_import(config: Path, cluster: Cluster, dialog: Dialog) -> None:
    """Write manifests for all guests, if there are none and a person wants it."""
    root = new_settings.desired_state(config)
    if new_settings.has_manifests(config):
        return
    question = f"Write manifests for all guests to {root}? The guests stay unchanged."
    if not dialog.confirm(question):
        return
    name = cluster.name.lower() or existing.DEFAULT_CLUSTER
    try:
        import_.import_for_setup(config, root, name)
    except CommandError as error:
        terminal.show_error(str(error), error.remedy)
