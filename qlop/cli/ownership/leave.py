"""``qlop release --all``: give all guests back to PVE, and say what a team must still do."""

import sys
from collections.abc import Iterable, Iterator
from datetime import timedelta

from qlop.adapters.settings.settings import Settings
from qlop.cli import options, order_options
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.ownership import run_adoption
from qlop.cli.printing import output, terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup.dialog import Dialog
from qlop.cycle.command_rules import leaving
from qlop.model.history.records import UNMANAGED
from qlop.model.messages.remedy import Command, command
from qlop.model.messages.text import first_names
from qlop.model.orders.orders import Head
from qlop.model.text.line import Line, line
from qlop.model.units import counted


def release_all(given: OrderOptions, *, yes: bool, as_json: bool) -> int:
    """Release all guests, also retired and replaced ones. Return the exit code."""
    settings = options.settings_of(given.config, given.overrides)
    seen, cache = read_cluster.read(settings, leaving.QUESTIONS)
    inputs, _ = read_cluster.complete(seen, cache)
    leaving.check(inputs, seen.status)
    _show(leaving.consequences(inputs))
    if as_json and not yes:
        raise CommandError("--json allows no question", "add --yes")
    if not Dialog(says_yes=yes).confirm("Release all guests?", default=False):
        raise CommandError("nothing was released")

    def new_head(lasts: timedelta) -> Head:
        return order_options.head(given, default=lasts)

    releases = leaving.releases(inputs, new_head)
    order_options.deliver([*leaving.lasting_freeze(inputs, new_head), *releases], given)
    vmids = done = frozenset(one.vmid for one in releases)
    if releases:
        marks = run_adoption.MarkOrder(
            vmids=vmids,
            owner=UNMANAGED,
            at=releases[0].at,
            done=lambda result: vmids & leaving.unmarked(result.inputs),
            cache=cache,
        )
        done = run_adoption.run(settings, marks, "releasing guests").done
    if as_json:
        terminal.show_json(
            [
                {
                    "guest": one.name,
                    "service": one.service,
                    "index": one.index,
                    "vmid": one.vmid,
                    "released": one.vmid in done,
                }
                for one in releases
            ]
        )
    if waiting := [str(one.name) for one in releases if one.vmid not in done]:
        raise CommandError(
            f"not released yet: {first_names(waiting, 10)}",
            "`qlop status --all` says why. Run this command again before you uninstall qlop.",
        )
    last = f"Released {counted(len(done), 'guest')}. Uninstall qlop, then run as root on a node:"
    _show([line(last), *_access_commands(settings)])
    return options.CONVERGED


def _show(parts: Iterable[Line | Command]) -> None:
    """Write to standard error. A command stays on one line, so that it can be pasted."""
    for one in parts:
        if isinstance(one, Command):
            output.write(sys.stderr, f"  {one.text}\n")
        else:
            terminal.show_on_stderr([one])


def _access_commands(settings: Settings) -> Iterator[Command]:
    """Yield what removes the lease and the tokens. Their user may have other tokens."""
    yield command("pvesh", "delete", f"/cluster/mapping/dir/{settings.lease_mapping}")
    standby = settings.standby
    others = (standby.peer_token_id, standby.lease_token_id) if standby is not None else ()
    for token in (settings.api.token_id, *others):
        yield command("pveum", "user", "token", "remove", *token.split("!"))
