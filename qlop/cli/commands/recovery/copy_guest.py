"""``qlop test-copy NAME``: make a temporary copy of a guest from its backup."""

from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli.support import chosen_backup, options, order_options, read_cluster, restore_orders
from qlop.cli.support.order_options import EndOptions, OrderOptions
from qlop.model.guest.guest_copy import Purpose
from qlop.model.ids import GuestName
from qlop.model.orders import DeleteCopy

DELETED_WITHIN = timedelta(days=1)

Name = Annotated[str, typer.Argument(help="The guest to copy.")]
Delete = Annotated[bool, typer.Option("--delete", help="Delete the copy now.")]


def copy_guest(
    name: Name,
    *,
    at: chosen_backup.At = None,
    delete: Delete = False,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Make a copy of a guest from its backup, on the closed test network.

    qlop deletes the copy after the time in `--for`, with everything that was changed in it.
    """
    settings, guest = options.settings_of(given.config, given.overrides), GuestName(name)
    if delete:
        seen, _ = read_cluster.read(settings)
        chosen_backup.check(seen, guest)
        want = restore_orders.wanted_guest(seen, guest)
        head = order_options.head(given, default=DELETED_WITHIN)
        order = DeleteCopy(**head, service=want.service, index=want.index)
        return order_options.give([order], given, as_json=as_json)
    head = order_options.head(given, end)
    seen, backup = chosen_backup.read(settings, guest, at)
    want = restore_orders.wanted_guest(seen, guest)
    copy = restore_orders.make_copy(head, seen, want, backup, Purpose.TEST_COPY)
    return order_options.give([copy], given, as_json=as_json)
