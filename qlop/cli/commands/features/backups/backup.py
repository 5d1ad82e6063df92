"""``qlop backup NAME``: make a backup now."""

from typing import Annotated

import typer

from qlop.cli import by_tag, options
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import summary, terminal
from qlop.cli.recovery import follow_order, save_guests
from qlop.cycle.command_rules.tally import Result, Tally

Name = Annotated[
    str | None,
    typer.Argument(help="A guest, or a service for all its guests.", show_default=False),
]
Storage = Annotated[
    str,
    typer.Option(
        "--storage",
        help="The storage for the backup. [default: `backup.storage` of the manifest, else"
        " the storage of the guest's backup job]",
        show_default=False,
    ),
]


def backup(
    name: Name = None,
    *,
    tags: by_tag.Tags = None,
    storage: Storage = "",
    wait: follow_order.Wait = True,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Back up a guest now, for example before risky work.

    The guest keeps running, and no older backup is deleted. If a container has a volume without
    snapshots, PVE pauses it for a moment, and the command says so.

    With `--tag`, a guest that is refused does not stop the others. The exit code is 1 then.
    It is 3 if a guest with the tag gets no backup because qlop does not manage it.
    """
    if name is not None and not tags:
        orders = save_guests.orders_for(name, storage, given)
        tally = Tally(str(order.name) for order in orders)
    else:
        by_tag.require_either(name, tags)
        orders, tally = save_guests.orders_for_tags(tags or (), storage, given)
    with summary.at_end(tally):
        if not orders:
            terminal.show_error("No backup was ordered.")
            return options.ERROR
        code = follow_order.give(orders, given, wait=wait, as_json=as_json, tally=tally)
    if code == options.CONVERGED and tally.guests_with(Result.LEFT_OUT):
        code = options.HELD
    return by_tag.exit_code(code, is_whole=tally.is_whole)
