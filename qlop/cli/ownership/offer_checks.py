"""Offer ``qlop discover`` at the end of another command. That command keeps its exit code."""

from pathlib import Path

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.ownership.find_checks import DiscoverOptions, Run
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup.dialog import Dialog
from qlop.ports import PortError
from qlop.reporting import tty

QUESTION = "Look for applications to check? qlop first shows the addresses, and asks again."


def offer(*, may_ask: bool, config: Path | None) -> None:
    """Ask a person at a terminal, if a daemon would run the checks. Otherwise print one line."""
    dialog = Dialog(says_yes=False)
    if may_ask and tty.can_offer() and _has_daemon(config):
        if dialog.confirm(QUESTION, default=False):
            _discover(config)
            return
    advise(config)


def advise(config: Path | None) -> None:
    """Print the command that looks for applications."""
    command = options.command_text("discover", config)
    terminal.show_note(f"To check whether the applications in your guests answer: {command}")


def _has_daemon(config: Path | None) -> bool:
    return daemon_client.ask(options.socket_of(config, None), "time-zone") is not None


def _discover(config: Path | None) -> None:
    how = DiscoverOptions(config=config, overrides=None)
    try:
        Run(how).run(())
    except CommandError as error:
        terminal.show_error(str(error), error.remedy)
    except PortError as error:
        terminal.show_error(str(error))
