"""``qlop keep NAME``: keep what people have done in PVE, or cancel the removal of a guest."""

from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli import options, order_options
from qlop.cli.order_options import EndOptions, OrderOptions, State
from qlop.cli.ownership.keep_options import KeepOptions
from qlop.cli.printing.terminal import CommandError
from qlop.model.ids import GuestName, ServiceName
from qlop.model.orders.orders import Undelete

UNDELETED_FOR = timedelta(days=7)
"""How long the guest is kept by default. Its manifest should be restored within this time."""


Kept = Annotated[
    list[str] | None,
    typer.Argument(metavar="NAME", help="Guests, services or VMIDs.", show_default=False),
]
All = Annotated[
    bool, typer.Option("--all", help="All guests that were changed in PVE, but no deleted ones.")
]


def keep(
    names: Kept = None,
    *,
    everything: All = False,
    how: KeepOptions,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Keep the changes that people have made in PVE, by writing them into the manifests.

    With the setting `keep.write`, the daemon commits them, and --reason goes to the audit trail
    only. Otherwise, or with --checkout, the command edits your own files.
    For a guest that was deleted in PVE, the command does what `qlop forget` does.

    For a guest that was removed from the manifests, the command cancels the removal and starts the
    guest again. qlop keeps it for a week, or as --for says. Put its manifest back within that time.

    Exit codes: 0 all changes were kept, 3 some were left out (the command says why), 1 none could
    be kept.
    """
    if bool(names) is everything:
        raise typer.BadParameter("name the guests, or use --all")
    has_end = end != EndOptions()
    if everything and (has_end or how.undone):
        raise typer.BadParameter("--for, --until and --undone need a NAME")
    if names:
        state = order_options.read_state(given)
        guests = (guest for typed in names for guest in _guests(state, typed))
        if has_end or (state.orphans and any(one in state.orphans for one in guests)):
            orders = _orders(state, names, end, given)
            if how.dry_run:
                raise typer.BadParameter("--dry-run is not for guests without a manifest")
            return order_options.give(orders, given, as_json=as_json)
    from qlop.cli.ownership import keep_changes  # It is slow to import.

    return keep_changes.run(names or [], how, given, as_json=as_json)


def _orders(
    state: State, names: list[str], end: EndOptions, given: OrderOptions
) -> list[Undelete]:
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
    return orders


def _guests(state: State, typed: str) -> list[str]:
    """Return a guest, or the removed guests of a service. Replaced ones (``web@101``) stay off."""
    name = state.name_of(typed)
    removed = [one for one, (of, _) in state.orphans.items() if of == name and "@" not in one]
    return [name] if name in state.guests else removed or [name]
