"""Define the command line, and report each error in one line."""

import gc
import importlib
import sys
from collections.abc import Collection, Mapping, Sequence
from types import TracebackType
from typing import Annotated, Final

import typer

from qlop import __version__
from qlop.cli.support import options, terminal
from qlop.cli.support.find_zone import with_site_zone
from qlop.cli.support.site_zone import SITE_ZONE
from qlop.cli.support.terminal import CommandError

DEBUG = "--debug"
COMMANDS: Final[Mapping[str, str]] = {
    "setup": "installation.setup.setup",
    "doctor": "installation.doctor.doctor",
    "run": "installation.run.run",
    "token": "installation.token.token",
    "notify": "installation.notify.application",
    "secret": "installation.secret.application",
    "new": "manifests.new.new",
    "validate": "manifests.validate.validate",
    "plan": "manifests.plan.plan",
    "apply": "manifests.apply.apply",
    "load-test": "manifests.load_test.load_test",
    "report": "manifests.report.report",
    "schema": "manifests.schema.schema",
    "status": "state.status.status",
    "explain": "state.explain.explain",
    "history": "state.history.history",
    "output": "state.software_output.output",
    "heal": "state.healing.application",
    "fleet": "state.fleet.application",
    "docs": "state.docs.docs",
    "mcp": "state.mcp.mcp",
    "import": "ownership.import_.import_guests",
    "adopt": "ownership.adopt.adopt",
    "release": "ownership.adopt.release",
    "claim": "ownership.claim.claim",
    "not-ours": "ownership.claim.not_ours",
    "rename": "ownership.rename.rename",
    "rename-cluster": "ownership.rename.rename_cluster",
    "copy-server": "moving_in.copy_server.copy_server",
    "copy-vms": "moving_in.copy_vms.copy_vms",
    "approve": "orders.approve.approve",
    "acknowledge": "orders.approve.acknowledge",
    "suspend": "orders.suspend.suspend",
    "resume": "orders.suspend.resume",
    "freeze": "orders.suspend.freeze",
    "thaw": "orders.suspend.thaw",
    "break-glass": "orders.suspend.break_glass",
    "revoke": "orders.suspend.revoke",
    "undelete": "orders.undelete.undelete",
    "restart": "orders.restart.restart",
    "drain": "nodes.drain.drain",
    "undrain": "nodes.drain.undrain",
    "maintain": "nodes.drain_maintain.maintain",
    "rebalance": "nodes.drain_rebalance.rebalance",
    "vpn": "traffic.gateway_vpn.application",
    "access": "traffic.firewall.access",
    "waf": "traffic.gateway_waf.waf",
    "backup": "recovery.backup.backup",
    "backups": "recovery.backups.backups",
    "restore": "recovery.restore.restore",
    "restore-test": "recovery.restore_test.restore_test",
    "test-copy": "recovery.restore_test_copy.copy_guest",
    "recreate": "recovery.recreate.recreate",
    "confirm-missing": "recovery.confirm_missing.confirm_missing",
    "take-over": "recovery.take_over.take_over",
    "dump": "recovery.dump.dump",
    "dumps": "recovery.dumps.dumps",
    "restore-dump": "recovery.restore_dump.restore_dump",
    "demo": "simulation.demo.demo",
    "sim": "simulation.sim.application",
}
"""Each command and its function in ``qlop.cli.commands``, in the order of the help text.

The folder of a command is its heading in the help text.
Only the module of the command that runs is imported. To import all takes over a second."""
_GROUPS: Final = frozenset({"fleet", "heal", "notify", "secret", "sim", "vpn"})
"""Commands with subcommands. Their functions return a ``typer.Typer``."""


def application(names: Collection[str] = COMMANDS.keys()) -> typer.Typer:
    """Return the command line with the commands called ``names``."""
    app = typer.Typer(
        name="qlop",
        help="Keep the guests of a Proxmox VE cluster as manifests in git describe them.",
        no_args_is_help=True,
        pretty_exceptions_enable=False,
        rich_markup_mode="rich",
        epilog=(
            "Exit codes: plan 0 nothing to do, 2 changes; apply 0 converged, 3 held; "
            "1 error; 64 wrong usage. With --debug an error comes with its traceback."
        ),
    )
    for name in names:
        module, _, function = COMMANDS[name].rpartition(".")
        heading = module.partition(".")[0].capitalize().replace("_", " ")
        command = getattr(importlib.import_module(f"qlop.cli.commands.{module}"), function)
        if name in _GROUPS:
            group = command()
            for inner in group.registered_commands:
                inner.callback = with_site_zone(inner.callback)
            app.add_typer(group, name=name, rich_help_panel=heading)
        else:
            app.command(name, rich_help_panel=heading)(
                with_site_zone(options.with_grouped_options(command))
            )
    app.callback()(_common_options)
    return app


def _show_version(is_given: bool) -> None:  # noqa: FBT001 - typer passes it by position
    if is_given:
        terminal.say(f"qlop {__version__}")
        raise typer.Exit


def _common_options(
    *,
    _: Annotated[
        bool,
        typer.Option("--version", help="Show the version.", callback=_show_version, is_eager=True),
    ] = False,
) -> None:
    """Keep the guests of a Proxmox VE cluster as manifests in git describe them."""


def main() -> None:
    """Run the command line and exit."""
    gc.set_threshold(10_000)  # Imports and plans create many objects, and little garbage.
    arguments = [argument for argument in sys.argv[1:] if argument != DEBUG]
    if len(arguments) == len(sys.argv) - 1:
        sys.excepthook = report_bug
    code = outcome(arguments)
    # When Python ends, it searches all objects for garbage several times. For the daemon that took
    # seconds on a busy machine.
    gc.freeze()
    sys.exit(code)


def outcome(arguments: Sequence[str]) -> int:
    """Run a command, print its errors, and return its exit code."""
    try:
        return _outcome(arguments)
    finally:
        SITE_ZONE.use(None)


def _outcome(arguments: Sequence[str]) -> int:
    command = {*arguments[:1]} & COMMANDS.keys()
    try:
        code = application(command or COMMANDS.keys())(
            args=[*arguments], prog_name="qlop", standalone_mode=False
        )
    except typer.TyperException as error:
        if message := error.format_message():  # It is empty if only the help was shown.
            terminal.show_error(message, "see: qlop --help")
        return options.USAGE
    except typer.Abort:
        return 130
    except _user_errors() as error:
        show_error(error)
    except ExceptionGroup as group:
        errors, bugs = group.split(_user_errors())
        if bugs is not None:
            raise
        for leaf in leaves(errors):
            show_error(leaf)
    else:
        return code if isinstance(code, int) else 0
    return options.ERROR


def _user_errors() -> tuple[type[Exception], ...]:
    """Return the errors whose messages are written for users. All others are bugs."""
    from qlop.cli.settings.settings_file import SettingsError
    from qlop.cli.support import simulator
    from qlop.ports import PortError

    return (
        CommandError,
        PortError,
        SettingsError,
        *simulator.errors(),
        OSError,
    )


def show_error(error: Exception) -> None:
    """Print an error, and what a person can do."""
    from qlop.cli.settings.settings_file import SettingsError
    from qlop.render.finding import findings_lines

    match error:
        case SettingsError(findings=findings):
            terminal.show_on_stderr(findings_lines(findings))
        case CommandError():
            terminal.show_error(str(error), error.remedy)
        case OSError(strerror=str() as reason, filename=str() as file):
            terminal.show_error(f"{file}: {reason}")
        case _:
            terminal.show_error(str(error))


def leaves(error: BaseException | None) -> list[Exception]:
    """Return the errors in a group, also in groups inside it."""
    if isinstance(error, ExceptionGroup):
        return [leaf for inner in error.exceptions for leaf in leaves(inner)]
    return [error] if isinstance(error, Exception) else []


def report_bug(
    kind: type[BaseException], error: BaseException, _trace: TracebackType | None
) -> None:
    """Report an unexpected error without its traceback."""
    terminal.show_error(
        f"this is a bug in qlop: {kind.__name__}: {error}",
        f"run it again with {DEBUG} and report what it prints",
    )
