"""``qlop waf``: show the findings of the web application firewalls."""

from qlop.cli.support import daemon_client, options
from qlop.cli.support.terminal import CommandError


def waf(
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show which requests the web application firewall blocks, or would block."""
    reply = daemon_client.ask(options.socket_of(config, overrides), "waf")
    if reply is None:
        raise CommandError(
            "The daemon is not running.", "in the balancer, run `journalctl -u qlop-waf`"
        )
    return daemon_client.show(reply, as_json=as_json)
