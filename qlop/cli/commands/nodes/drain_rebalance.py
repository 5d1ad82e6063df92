"""``qlop rebalance``: move VMs from full nodes to emptier ones."""

import asyncio
from datetime import timedelta

from qlop.cli.commands.nodes.drain import DryRun, read_with
from qlop.cli.support import options, order_options, terminal
from qlop.cli.support.order_options import EndOptions, OrderOptions
from qlop.model.orders import Rebalance

ORDERED_FOR = timedelta(hours=1)


def rebalance(
    *, dry_run: DryRun = False, end: EndOptions, given: OrderOptions, as_json: options.Json = False
) -> int:
    """Move VMs live from full nodes to emptier ones, one at a time.

    The order lasts an hour by default. `qlop status` shows what it does.
    """
    order = Rebalance(**order_options.head(given, end, default=ORDERED_FOR))
    if not dry_run:
        return order_options.give([order], given, as_json=as_json)
    text = asyncio.run(read_with([order], given))[1].balance
    if as_json:
        terminal.show_json({"balance": text})
    else:
        terminal.say(text)
    return 0
