"""Define the command line, and report each error in one line."""

import gc
import importlib
import sys
from collections.abc import Collection, Sequence
from itertools import takewhile
from types import TracebackType
from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.client.chosen_commit import CHOSEN_COMMIT
from qlop.cli.client.find_zone import with_site_zone
from qlop.cli.help import overview, usual_words
from qlop.cli.help.command_table import COMMANDS, GROUPS, RECOVERY
from qlop.cli.help.command_text import PlainCommand, PlainGroup
from qlop.cli.own_reads.guest_bugs import GuestBugs
from qlop.cli.printing import terminal
from qlop.cli.printing.site_zone import SITE_ZONE
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.unread import with_failed_reads
from qlop.model import bugs
from qlop.model.messages.text import first_names, misspelled
from qlop.version import full_version

DEBUG = "--debug"


def application(names: Collection[str] = COMMANDS) -> typer.Typer:
    """Return the command line with the commands called ``names``."""
    app = typer.Typer(
        name="qlop",
        help=overview.PURPOSE,
        cls=PlainGroup,
        pretty_exceptions_enable=False,
        suggest_commands=False,
        context_settings={"help_option_names": ["--help", "-h"]},
    )
    for name in names:
        path, _ = COMMANDS[name]
        module, _, function = path.rpartition(".")
        command = getattr(importlib.import_module(f"qlop.cli.commands.{module}"), function)
        if function == "application":  # It has subcommands.
            group = command()
            for inner in group.registered_commands:
                inner.callback, inner.cls = with_site_zone(inner.callback), PlainCommand
            app.add_typer(group, name=name, cls=PlainGroup)
        else:
            if name in RECOVERY:
                command = with_failed_reads(command)
            app.command(name, cls=PlainCommand)(
                with_site_zone(options.with_grouped_options(command))
            )
    app.callback()(_common_options)
    return app


def _show_version(is_given: bool) -> None:  # noqa: FBT001 - typer passes it by position
    if is_given:
        terminal.say(f"qlop {full_version()}")
        raise typer.Exit


def _common_options(
    *,
    _: Annotated[
        bool,
        typer.Option("--version", help="Show the version.", callback=_show_version, is_eager=True),
    ] = False,
) -> None:
    """Manage the VMs and containers of Proxmox VE with YAML files (manifests)."""


def main() -> None:
    """Run the command line and exit."""
    arguments = [argument for argument in sys.argv[1:] if argument != DEBUG]
    if DEBUG in sys.argv[1:]:
        from qlop.reporting.telemetry import log

        log.show_api_calls()
    else:
        sys.excepthook = report_bug
    code = outcome(arguments)
    # When Python ends, it searches all objects for garbage several times. For the daemon that took
    # seconds on a busy machine.
    gc.freeze()
    sys.exit(code)


def outcome(arguments: Sequence[str]) -> int:
    """Run a command, print its errors, and return its exit code."""
    if arguments and arguments[0] in {"help", "-h"}:  # After an option, --help could be its value.
        arguments = [*takewhile(lambda word: not word.startswith("-"), arguments[1:]), "--help"]
    if (code := overview.answer([*arguments])) is not None:
        return code
    try:
        return _outcome(arguments[1:] if arguments and arguments[0] in GROUPS else arguments)
    finally:
        SITE_ZONE.use(None)
        CHOSEN_COMMIT.forget()


def _outcome(arguments: Sequence[str]) -> int:
    command = [word for word in arguments if word in COMMANDS][:1]
    if arguments and not arguments[0].startswith("-") and command != [arguments[0]]:
        terminal.show_error(f"No such command {arguments[0]!r}.", usual_words.advice(arguments[0]))
        return options.USAGE
    try:
        code = _run(command, arguments)
    except typer.TyperException as error:
        if (message := _usage_text(error)).startswith("Usage: "):  # No subcommand was given.
            terminal.show_text(f"{message}\n")
        else:
            terminal.show_error(message, " ".join(["see: qlop", *command, "--help"]))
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


def _run(command: Collection[str], arguments: Sequence[str]) -> object:
    """Run a command. After a bug in the plan of one guest, it goes on and then fails."""
    guest_bugs = GuestBugs()
    try:
        with bugs.handled_by(guest_bugs):
            # A call of the application itself would replace ``sys.excepthook``.
            run = typer.main.get_command(application(command))
            code = run(args=[*arguments], prog_name="qlop", standalone_mode=False)
    finally:
        if guest_bugs.errors:
            terminal.show_error(f"Not planned: {first_names([*guest_bugs.errors], 3)}.")
            error = next(iter(guest_bugs.errors.values()))
            sys.excepthook(type(error), error, error.__traceback__)
    return options.ERROR if guest_bugs.errors else code


def _usage_text(error: typer.TyperException) -> str:
    """Return the message. For ``--force``, typer would suggest ``--for``."""
    facts = vars(error)
    if facts.get("possibilities"):
        facts["possibilities"] = misspelled(facts["option_name"], facts["possibilities"])
    return error.format_message()


def _user_errors() -> tuple[type[Exception], ...]:
    """Return the errors whose messages are written for users. All others are bugs."""
    from qlop.cli import simulator
    from qlop.cli.settings.settings_file import SettingsError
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
    from qlop.reporting.render.finding import findings_lines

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
    kind: type[BaseException], error: BaseException, trace: TracebackType | None
) -> None:
    """Print the traceback of an unexpected error, and below it what a person can do."""
    if trace is not None:
        sys.__excepthook__(kind, error, trace)
    terminal.show_error(
        f"this is a bug in qlop: {kind.__name__}: {error}",
        f"run it again with {DEBUG} and report what it prints\n`qlop doctor` prints a bug report."
        " If the bug began after an order, `qlop revoke` lists the orders.",
    )
