"""``qlop rebalance``: move VMs from full nodes to emptier ones."""

import asyncio
from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli import options, order_options
from qlop.cli.applying import apply_state
from qlop.cli.client.daemon_poll import DaemonPoll, order_stays
from qlop.cli.commands.features.drain import progress
from qlop.cli.commands.features.drain.drain import DryRun, read_with
from qlop.cli.order_options import EndOptions, OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.progress import step_bar
from qlop.features.drain.plan.rebalance import BUSY, NOTHING_TO_MOVE
from qlop.model.orders.orders import Rebalance
from qlop.model.status.needs import Need, need_of
from qlop.model.status.order_state import Stage
from qlop.model.text.line import line
from qlop.model.verdict import Hold
from qlop.reporting.render.order_progress import end_word

ORDERED_FOR = timedelta(hours=1)


Wait = Annotated[
    bool,
    typer.Option(
        "--wait/--no-wait",
        help="Wait until nothing is left to move. Exit codes: 0 done, 3 not done yet."
        " [default: wait]",
        show_default=False,
    ),
]


def rebalance(
    *,
    dry_run: DryRun = False,
    wait: Wait = True,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Move VMs live from full nodes to emptier ones, one at a time.

    qlop moves VMs for at most an hour, unless you give `--for` or `--until`. Ctrl-C ends only the
    command, and the moves continue.
    """
    order = Rebalance(**order_options.head(given, end, default=ORDERED_FOR))
    if not dry_run:
        poll = DaemonPoll.of(given.config, given.overrides, afterwards=order_stays(order.id))
        code = order_options.give([order], given, as_json=as_json)
        if not wait:
            return code
        return _follow(order.id, poll)
    text = asyncio.run(read_with([order], given))[1].balance
    if as_json:
        terminal.show_json({"balance": text})
    else:
        terminal.say(text)
    return 0


def _follow(order: str, poll: DaemonPoll) -> int:
    """Show each move, then how the rebalancing has ended. Return the exit code."""
    last, changed_at, has_begun = "", poll.now(), False
    with step_bar(terminal.error_console()) as show:
        while True:
            status = progress.daemon_status(poll)
            now = poll.now()
            is_in_force = any(one.id == order for one in status.orders)
            text = status.stalled or (status.balance if is_in_force else "")
            has_begun = has_begun or is_in_force
            if text != last or text == BUSY:
                last, changed_at = text, now
            is_stuck = now - changed_at > apply_state.TIMEOUT.total_seconds()
            # A new daemon moves no guest whose health it does not know yet.
            is_done = text == NOTHING_TO_MOVE and not poll.is_settling
            if is_done or is_stuck or (has_begun and not is_in_force):
                break
            if text not in {"", NOTHING_TO_MOVE}:
                show(text)
            poll.pause()
    hold = status.balance_hold or Hold.IN_FLIGHT
    need = need_of(hold) if text and not status.stalled else Need.PERSON
    word = end_word(Stage.DONE if is_done else Stage.HELD, need)
    lines = [line(word, ": ", text or "The order is not in force. See `qlop history`.")]
    if is_in_force:
        lines.append(line(f"  The order stays. To end it: `qlop revoke {order}`."))
    terminal.show_on_stderr(lines)
    return options.CONVERGED if is_done else options.HELD
