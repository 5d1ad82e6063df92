"""``qlop snapshot NAME``: take a snapshot for some time, and decide about its end."""

from collections.abc import Mapping, Sequence
from typing import Annotated

import typer

from qlop.cli import by_tag, options, order_options
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import summary, terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import follow_order
from qlop.cycle.command_rules.tag_choice import labels_of
from qlop.cycle.command_rules.tally import Result, Tally
from qlop.model.messages.remedy import Remedy, command
from qlop.model.orders.orders import Order, Revoke
from qlop.model.orders.timed_snapshot import AtEnd
from qlop.model.units import parse_span
from qlop.reporting.render.status.guest_rows import GuestRow

Name = Annotated[str | None, typer.Argument(help="A guest that qlop manages.", show_default=False)]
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
        help="The rule for the end of a new snapshot. [default: delete]",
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
Yes = Annotated[
    bool,
    typer.Option("--yes", "-y", help="With --delete-ended, or --delete and --tag: do not ask."),
]
Keep = Annotated[
    bool, typer.Option("--keep", help="Keep the snapshot until you delete it in PVE.")
]
NoWait = Annotated[bool, typer.Option("--no-wait", help="Do not wait for the result.")]


def snapshot(
    name: Name = None,
    which: Snapshot = None,
    *,
    tags: by_tag.Tags = None,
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

    The command waits until the snapshot exists. Exit codes: 0 done, 1 failed, 3 not done yet.

    At the end, qlop deletes the snapshot, unless the guest is down or fails a health check. Then it
    asks. With `--at-end ask`, it always asks.

    With qcow2 on a network storage, taking and deleting a snapshot can pause a VM for minutes. So the
    deletion waits for a window. Without a window, qlop asks.

    With `--tag`, a guest that is refused does not stop the others. The exit code is 1 then. The
    snapshots of several guests are not taken at the same moment.
    """
    if name is None or tags:
        by_tag.require_either(name, tags)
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
    form = {
        "step": steps[0],
        "snapshot": which or "",
        "span": span or extend or "",
        "suspend": suspend or "",
        "at_end": (at_end or AtEnd.DELETE).value,
    }
    deletes = delete_ended or (delete and name is None)
    if name is None:
        orders, tally = _request_by_tag(tags or (), form, given, asks=deletes and not yes)
    else:
        if deletes and not yes:
            _confirm_deletion(name, steps[0], word=name)
        orders = _request(name, form, given)
        tally = Tally()
        if not orders:
            _tell_of_none_ended(name)
    with summary.at_end(tally):
        if not orders:
            code = order_options.show(orders, given, as_json=as_json)
            return by_tag.exit_code(code, is_whole=tally.is_whole)
        waits = not (no_wait or keep)
        code = follow_order.follow(orders, given, wait=waits, as_json=as_json, tally=tally)
        if keep:
            terminal.show_note("The snapshot stays until you delete it in PVE.")
        if span and not suspend and code == 0:
            _offer_suspension(name, tags or ())
    return by_tag.exit_code(code, is_whole=tally.is_whole)


def _request(name: str, form: Mapping[str, str], given: OrderOptions) -> Sequence[Order]:
    orders = order_options.request("snapshot", {"name": name, **form}, given)
    if orders is None:
        raise _no_daemon()
    return orders


def _tell_of_none_ended(names: str, count: int = 1) -> None:
    have = "has" if count == 1 else "have"
    terminal.show_note(f"{names} {have} no snapshot whose end has passed.")


def _no_daemon() -> CommandError:
    return CommandError(
        "A snapshot with an end needs a running daemon of this version.",
        "run `systemctl restart qlop`, or take the snapshot in PVE",
    )


def _request_by_tag(
    tags: Sequence[str], form: Mapping[str, str], given: OrderOptions, *, asks: bool
) -> tuple[Sequence[Order], Tally]:
    """Return the orders for the managed guests with one of the tags, and the tally of all."""
    # An error that all guests share is shown once.
    for span in filter(None, (form["span"], form["suspend"])):
        try:
            parse_span(span)
        except (ValueError, OverflowError) as error:
            raise typer.BadParameter(str(error)) from None
    if not DaemonPoll.of(given.config, given.overrides).has_daemon():
        raise _no_daemon()
    choice = by_tag.managed_guests(tags, given, retired=order_options.read_state(given).orphans)
    if asks:
        _confirm_deletion(labels_of(choice.guests), form["step"], word="delete")

    without_order: list[GuestRow] = []
    with_nothing_to_follow: list[str] = []

    def orders_of(guest: GuestRow) -> Sequence[Order]:
        # With its VMID, a name means one guest even if another guest has this name in PVE.
        name = f"{guest.name} ({guest.vmid})" if guest.vmid else guest.name
        orders = _request(name, form, given)
        if not orders:
            without_order.append(guest)
        elif all(isinstance(order, Revoke) for order in orders):
            with_nothing_to_follow.append(guest.subject)
        return orders

    orders, tally = by_tag.for_each(choice, orders_of)
    tally.record(with_nothing_to_follow, Result.DONE)
    if without_order:
        _tell_of_none_ended(labels_of(without_order), len(without_order))
    return orders, tally


def _offer_suspension(name: str | None, tags: Sequence[str]) -> None:
    chosen = [name] if name else [word for tag in tags for word in ("--tag", tag)]
    offer = command("qlop", "suspend", *chosen, "--for", "4h")
    guests = "guest" if name else "guests"
    terminal.show_note(Remedy(f"To keep qlop from changing or healing the {guests}: ", offer, "."))


def _confirm_deletion(guests: str, step: str, *, word: str) -> None:
    end = "before its end" if step == "delete" else "whose end has passed"
    which = "the" if step == "delete" else "each"
    terminal.show_note(
        f"This deletes {which} snapshot of {guests} {end}, even if a health check fails."
        " The guest can't go back to them afterwards."
    )
    if not terminal.is_confirmed(word, f"Type {word} to continue", flag="--yes"):
        raise CommandError("Nothing was deleted.")
