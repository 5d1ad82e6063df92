"""``qlop undo NAME``: let qlop undo what people have changed in PVE."""

from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.commands.orders import approve
from qlop.cli.order_options import EndOptions, OrderOptions

Names = Annotated[
    list[str],
    typer.Argument(metavar="NAME", help="Guests, services, VMIDs, or the id of one question."),
]


def undo(
    names: Names,
    *,
    since: approve.From = None,
    window: approve.InWindow = None,
    yes: options.Yes = False,
    pass_fuse: approve.PassFuse = False,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Undo the changes that people have made in PVE to a guest, or to its jobs and rules.

    This answers the question "Keep it, or undo it?". The other answer is `qlop keep`. It also
    allows the reboot or the shutdown, if the question names one. It approves no other change that waits.

    With `byHand: keep`, the command undoes a change that qlop has not committed yet.

    To undo a commit, use `git revert`. To take back an order, also this one, use `qlop revoke`.
    """
    when = approve.When(since=since, window=window, end=end)
    return approve.give(
        names, when, given, yes=yes, as_json=as_json, only_undoes=True, pass_fuse=pass_fuse
    )
