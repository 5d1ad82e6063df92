"""Get the table of guests from the daemon, or from the cluster if no daemon runs."""

from dataclasses import replace
from pathlib import Path

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import Daemon, DaemonReply, Refusal
from qlop.cli.printing.terminal import CommandError
from qlop.reporting.render.status.guest_json import parse_table
from qlop.reporting.render.status.guest_rows import GuestTable

_OTHER_VERSION = "The daemon has another version than this command, and can't list the guests."


def read_table(
    config: Path | None,
    overrides: list[str] | None,
    *,
    daemon: Daemon | None = None,
    fresh: bool = False,
    with_figures: bool = True,
    with_health: bool = False,
) -> GuestTable:
    """Return the rows of all guests. Beside a daemon, this makes no call to PVE.

    Without a daemon, only ``with_figures`` reads backups, file systems and reported addresses.
    Only ``with_health`` runs the health checks then.

    Raises:
        CommandError: if the daemon gives no table, or the cluster can't be read.
    """
    daemon = daemon or options.socket_of(config, overrides)
    reply = None if fresh else daemon_client.ask(daemon, "guests")
    if reply is None:
        reply = _read_now(config, overrides, with_figures=with_figures, with_health=with_health)
    return table_in(reply)


def table_in(reply: DaemonReply | Refusal) -> GuestTable:
    """Return the table in a reply, or raise ``CommandError``."""
    if isinstance(reply, Refusal):
        if reply.status == 404:
            raise CommandError(_OTHER_VERSION, "Run `systemctl restart qlop`.")
        raise CommandError(reply.message)
    try:
        return parse_table(reply.document)
    except KeyError, TypeError, ValueError:
        raise CommandError(_OTHER_VERSION, "Run `systemctl restart qlop`.") from None


def _read_now(
    config: Path | None, overrides: list[str] | None, *, with_figures: bool, with_health: bool
) -> DaemonReply:
    from qlop.cli.own_reads import read_guests, without_daemon
    from qlop.daemon.web import guests_query

    settings = options.settings_of(config, overrides)
    seen = read_guests.read(
        settings,
        needs_risks=lambda _: with_figures,
        health_of=lambda seen: set(seen.status.guests) if with_health else (),
        asks_all_guests=with_figures,
    )
    if with_health and seen.inputs is not None:
        results = seen.inputs.observed.reported_health
        subjects = tuple(
            replace(guest, health=results[guest.vmid])
            if guest.vmid and guest.vmid in results
            else guest
            for guest in seen.status.subjects
        )
        seen = replace(seen, status=replace(seen.status, subjects=subjects))
    view = without_daemon.view_of_cluster(seen, config, overrides)
    return without_daemon.ask(guests_query.guests, view)
