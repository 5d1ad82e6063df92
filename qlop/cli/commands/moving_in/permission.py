"""Check that a command may change the site now."""

from qlop.cli import options, order_options
from qlop.cli.client import daemon_client
from qlop.cli.commands.features.drain import progress
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import terminal
from qlop.moving_in.failure import CopyError


def check_daemon(given: OrderOptions) -> None:
    """Check that the daemon may act: it has the lease, a quorum and no freeze.

    Raises:
        CopyError: with the reason.
    """
    check_no_freeze(given)
    answer = daemon_client.ask(options.socket_of(given.config, given.overrides), "status")
    if answer is None:
        raise CopyError("No daemon is running. Start it: `systemctl start qlop`.")
    status = progress.status_in(answer)
    if status.stalled or not status.acting:
        raise CopyError(
            f"qlop may not change anything now: {status.stalled or 'the daemon runs with --dry-run'}."
        )


def check_no_freeze(given: OrderOptions) -> None:
    """Raise ``CopyError`` during a freeze."""
    for order in order_options.active_orders(given).freezes:
        raise CopyError(
            f"{order.by} has frozen all changes. To end the freeze: `qlop revoke freeze`."
        )


def confirm(word: str, purpose: str, *, yes: bool) -> None:
    """Raise ``CommandError`` unless the person types ``word``, or has agreed with ``--yes``."""
    if yes:
        return
    with terminal.immediate_interrupt():
        if not terminal.is_confirmed(word, f"To {purpose}, type {word}", flag="--yes"):
            raise terminal.CommandError("Nothing was changed.")
