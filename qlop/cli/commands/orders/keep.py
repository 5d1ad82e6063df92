"""``qlop keep NAME``: cancel the removal of a guest."""

from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli import options, order_options
from qlop.cli.order_options import EndOptions, OrderOptions, State
from qlop.cli.terminal import CommandError
from qlop.model.ids import GuestName, ServiceName
from qlop.model.orders import Undelete

UNDELETED_FOR = timedelta(days=7)
"""How long the guest is kept by default. Its manifest should be restored within this time."""

Names = Annotated[
    list[str],
    typer.Argument(
        metavar="NAME",
        help="Guests that `qlop status` says will be deleted, or their service.",
    ),
]


def keep(
    names: Names, *, end: EndOptions, given: OrderOptions, as_json: options.Json = False
) -> int:
    """Cancel the removal of guests and start them again.

    By default, qlop keeps the guests for a week. Put their manifests back within that time.
    """
    state = order_options.read_state(given)
    orphans = state.orphans
    orders: list[Undelete] = []
    for name in (guest for typed in names for guest in _guests(state, typed)):
        if name not in orphans:
            listed = ", ".join(sorted(orphans)) or "none"
            raise CommandError(
                f"{name} is not a managed guest that was removed from the manifests",
                f"removed from the manifests: {listed}. Destroyed guests have to"
                " be restored from their backup.",
            )
        service, index = orphans[name]
        head = order_options.head(given, end, default=UNDELETED_FOR)
        orders.append(
            Undelete(**head, service=ServiceName(service), index=index, name=GuestName(name))
        )
    return order_options.give(orders, given, as_json=as_json)


def _guests(state: State, typed: str) -> list[str]:
    """Return a guest, or the removed guests of a service. Replaced ones (``web@101``) stay off."""
    name = state.name_of(typed)
    removed = [one for one, (of, _) in state.orphans.items() if of == name and "@" not in one]
    return [name] if name in state.orphans else removed or [name]
