"""Set up or change the service: ask its questions in their order, and start it."""

import os
from datetime import datetime

from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import (
    https,
    keeping,
    messages,
    new_settings,
    outside_monitor,
    repository,
    sections,
    unit,
)
from qlop.cli.setup.dialog import Dialog
from qlop.cli.setup.given_options import ConnectionOptions, StepOptions
from qlop.cli.setup.join_cluster import Cluster
from qlop.cli.setup.unit import Installation


def change(installation: Installation, dialog: Dialog, steps: StepOptions) -> None:
    """Change only what --git, --keep and --https ask for, in an existing installation."""
    config = installation.config
    if not config.exists():
        raise CommandError(f"{config} does not exist.", "First connect qlop: qlop setup NODE")
    if steps.git is not None:
        repository.move_into(steps.git.resolve(), installation)
    if steps.keep is not None:
        (keeping.allow if steps.keep else keeping.forbid)(installation)
    _set_https(installation, steps)
    if steps.keep is not None or steps.https is not None:
        sections.restart(installation)
    if steps.keep:
        keeping.offer_for_all(config, dialog)
    if steps.https:
        https.check_service(installation)


def _set_https(installation: Installation, steps: StepOptions) -> None:
    if steps.https:
        https.open_page(installation, steps.https_names or ())
    elif steps.https is not None:
        https.close_page(installation)


def set_up(
    installation: Installation,
    dialog: Dialog,
    cluster: Cluster,
    connection: ConnectionOptions,
    steps: StepOptions,
) -> None:
    """Apply --keep and --https, and offer to start the service."""
    if steps.keep:
        keeping.allow(installation)
        keeping.offer_for_all(installation.config, dialog)
    elif steps.keep is not None:
        keeping.forbid(installation)
    _set_https(installation, steps)
    if steps.starts and connection.read_only:
        _offer_watcher(installation, dialog)
    elif steps.starts:
        _offer_service(installation, dialog, default=not cluster.is_empty)
    if not connection.read_only and installation.watch_file.exists():
        terminal.show_note(
            "The service still only watches. To let it manage guests, run setup again, and let it"
            " start the service."
        )


def _offer_service(installation: Installation, dialog: Dialog, *, default: bool) -> None:
    """Install and start the systemd service, if it is possible and a person wants it."""
    config = installation.config
    if reason := unit.obstacle(installation):
        _offer_options(installation, dialog)
        terminal.show_note(f"The service is not installed. {reason}")
        return
    root = new_settings.git_url(config) or new_settings.desired_state(config)
    terminal.say(f"The service applies the manifests in {root}. It changes no imported")
    terminal.say(
        "guest before you adopt it (`qlop adopt`). Without the service, run `qlop apply`."
    )
    terminal.say("After a no, only its unit is written, for `systemctl enable --now qlop`.")
    starts = dialog.confirm("Install and start the service?", default=default)
    _offer_options(installation, dialog)
    if starts:
        _install(installation, watches=False)
    else:
        unit.prepare(installation)


def _offer_options(installation: Installation, dialog: Dialog) -> None:
    """Ask a person for what the service reads at its start."""
    if not dialog.can_ask:
        return
    messages.offer(installation.config, dialog)
    _offer_keeping(installation, dialog)
    outside_monitor.offer(installation.config, dialog)
    https.offer(installation, dialog)


def _offer_keeping(installation: Installation, dialog: Dialog) -> None:
    config = installation.config
    if {"keep", "git"} & new_settings.existing_settings(config).keys():
        return
    has_run = os.access(options.settings_of(config, None).journal, os.F_OK)
    if keeping.is_wanted(dialog):
        try:
            keeping.allow(installation)
            keeping.offer_for_all(config, dialog if has_run else Dialog(says_yes=True))
        except CommandError as error:
            terminal.show_error(str(error), error.remedy)


def _offer_watcher(installation: Installation, dialog: Dialog) -> None:
    """Start the service as a watcher, but only if a person answers yes."""
    if not dialog.can_ask:
        return
    messages.offer(installation.config, dialog)
    starts = _is_watcher_wanted(installation, dialog)
    outside_monitor.offer(installation.config, dialog)
    if starts:
        https.offer(installation, dialog)
        _install(installation, watches=True)


def _is_watcher_wanted(installation: Installation, dialog: Dialog) -> bool:
    if reason := unit.obstacle(installation, watches=True):
        terminal.show_note(f"The service is not installed. {reason}")
        return False
    if unit.manages_guests(installation):
        terminal.show_note("The service manages guests, and also watches. It stays as it is.")
        return False
    terminal.say("The service can watch all guests, and report problems. It changes nothing.")
    return dialog.confirm("Start the service as a watcher?")


def _install(installation: Installation, *, watches: bool) -> None:
    copy = unit.install(installation, datetime.now().astimezone(), watches=watches)
    if copy is not None:
        terminal.say(f"The old unit is in {copy}.")
