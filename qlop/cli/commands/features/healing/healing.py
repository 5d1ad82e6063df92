"""``qlop healing``: show how reliable the healing rules are."""

from qlop.cli import options
from qlop.cli.client import daemon_client


def report(
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show for each healing rule whether its steps were needed.

    With `heal: {mode: report}`, qlop does not heal a guest, and only records what it would have
    done. This command shows whether the guest then recovered by itself. In that case, the restart
    or reset would have been a mistake.
    """
    reply = daemon_client.ask(options.socket_of(config, overrides), "healing")
    if reply is None:
        from qlop.cli.own_reads import without_daemon
        from qlop.features.healing.show import in_daemon

        view = without_daemon.view_of_files(config, overrides)
        reply = without_daemon.ask(in_daemon.report, view)
    return daemon_client.show(reply, as_json=as_json)
