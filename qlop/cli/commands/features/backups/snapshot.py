"""``qlop snapshot NAME``: take a snapshot for some time, and decide about its end."""

from typing import Annotated

import typer

from qlop.cli import options, order_options, terminal
from qlop.cli.order_options import OrderOptions
from qlop.cli.recovery import follow_order
from qlop.cli.terminal import CommandError
from qlop.model.messages.remedy import Remedy, command
from qlop.model.orders.timed_snapshot import AtEnd

Name = Annotated[str, typer.Argument(help="A guest that qlop manages.")]
Snapshot = Annotated[
    str | None,
    typer.Argument(
        metavar="[SNAPSHOT]", help="The snapshot to extend, delete or keep, if there are several."
    ),
]
Span = Annotated[
    str | None,
    typer.Option(
        "--for", metavar="SPAN", help="Take a snapshot, and keep it so long, such as 3d."
    ),
]
Rule = Annotated[
    AtEnd | None,
    typer.Option(
        "--at-end",
        metavar="ask|delete",
        help="The rule for the end of a new snapshot. [default: ask on a terminal, else delete]",
        show_default=False,
    ),
]
Suspend = Annotated[
    str | None,
    typer.Option(
        "--suspend", metavar="SPAN", help="Also suspend changes and healing so long, such as 4h."
    ),
]
Extend = Annotated[
    str | None, typer.Option("--extend", metavar="SPAN", help="Keep the snapshot so much longer.")
]
Delete = Annotated[bool, typer.Option("--delete", help="Delete the snapshot now.")]
DeleteEnded = Annotated[
    bool,
    typer.Option("--delete-ended", help="Delete all snapshots of the guest whose end has passed."),
]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="With --delete-ended: do not ask.")]
Keep = Annotated[
    bool, typer.Option("--keep", help="Keep the snapshot until you delete it in PVE.")
]
NoWait = Annotated[bool, typer.Option("--no-wait", help="Do not wait for the result.")]


def snapshot(
    name: Name,
    which: Snapshot = None,
    *,
    span: Span = None,
    at_end: Rule = None,
    suspend: Suspend = None,
    extend: Extend = None,
    delete: Delete = False,
    delete_ended: DeleteEnded = False,
    keep: Keep = False,
    yes: Yes = False,
    no_wait: NoWait = False,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Take a snapshot for some time, for example before a vendor's update.

    The command waits until the snapshot exists, also in a script. Exit codes: 0 done, 1 failed, 3 not
    done yet.

    At the end, qlop deletes the snapshot if all health checks pass, and one of them tests the
    application. Otherwise it asks. With `--at-end delete`, as in a script, a check of the agent or of
    SSH is enough.

    With qcow2 on a network storage, taking and deleting a snapshot can pause a VM for minutes. So the
    deletion waits for a window. Without a window, qlop asks, or deletes at once with `--at-end delete`.
    """
    wishes = {
        "take": span,
        "extend": extend,
        "delete": delete,
        "delete-ended": delete_ended,
        "keep": keep,
    }
    steps = [step for step, wish in wishes.items() if wish]
    if len(steps) != 1:
        raise typer.BadParameter(
            "use one of --for 3d, --extend 2d, --delete, --delete-ended and --keep"
        )
    if suspend and not span:
        raise typer.BadParameter("--suspend needs --for")
    if at_end and not span:
        raise typer.BadParameter("--at-end needs --for")
    if which and delete_ended:
        raise typer.BadParameter("to delete one snapshot, use --delete")
    if which and span:
        raise typer.BadParameter("qlop names a new snapshot itself. Describe it with --reason")
    if delete_ended and not yes:
        _confirm_deletion(name)
    form = {
        "name": name,
        "step": steps[0],
        "snapshot": which or "",
        "span": span or extend or "",
        "suspend": suspend or "",
        "at_end": (at_end or _default_rule()).value,
    }
    orders = order_options.request("snapshot", form, given)
    if orders is None:
        raise CommandError(
            "A snapshot with an end needs a running daemon of this version.",
            "run `systemctl restart qlop`, or take the snapshot in PVE",
        )
    if not orders:
        terminal.show_note(f"{name} has no snapshot whose end has passed.")
        return order_options.show(orders, given, as_json=as_json)
    code = follow_order.follow(orders, given, wait=not (no_wait or keep), as_json=as_json)
    if keep:
        terminal.show_note("The snapshot stays until you delete it in PVE.")
    if span and not suspend and code == 0:
        offer = command("qlop", "suspend", name, "--for", "4h")
        terminal.show_note(Remedy("To keep qlop from changing or healing the guest: ", offer, "."))
    return code


def _default_rule() -> AtEnd:
    return AtEnd.ASK if terminal.has_person() else AtEnd.DELETE


def _confirm_deletion(name: str) -> None:
    terminal.show_note(
        f"This deletes each snapshot of {name} whose end has passed, even if a health check fails."
        " The guest can't go back to them afterwards."
    )
    if not terminal.is_confirmed(name, f"Type {name} to continue", flag="--yes"):
        raise CommandError("Nothing was deleted.")
