"""``qlop forget NAME``: say that a guest was deleted on purpose."""

from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.order_options import OrderOptions
from qlop.cli.ownership import keep_changes
from qlop.cli.ownership.keep_options import Checkout, DryRun, KeepOptions

Names = Annotated[
    list[str], typer.Argument(metavar="NAME", help="Guests that were deleted in PVE.")
]


def forget(
    names: Names,
    *,
    dry_run: DryRun = False,
    checkout: Checkout = None,
    yes: options.Yes = False,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Say that guests were deleted on purpose, and remove their manifests. The backups stay.

    The daemon then protects the last backup, so that the job of the next guest can't delete it.

    With the setting `keep.write`, the daemon commits the removal. Otherwise the command edits your
    own files. To stop managing a guest that still exists, use `qlop release`.
    """
    how = KeepOptions(dry_run=dry_run, checkout=checkout, yes=yes)
    return keep_changes.run(names, how, given, as_json=as_json, only_deleted=True)
