"""``qlop take-over``: make a standby active although its copy is not complete."""

from qlop.cli import options
from qlop.cli.client import daemon_client


def take_over(*, config: options.Config = None, overrides: options.Overrides = None) -> int:
    """Make this standby active, although it lacks records or orders of the other daemon.

    Use this command only if the machine of the other daemon is lost. qlop then freezes all
    changes, so that you have time to give the lost orders again. A standby with a complete copy
    does not need this command, because it takes over by itself.
    """
    reply = daemon_client.send(options.socket_of(config, overrides), "", "take-over")
    return daemon_client.show(reply or daemon_client.NO_DAEMON, as_json=False)
