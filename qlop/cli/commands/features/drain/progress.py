"""Follow a drain in the status of the daemon."""

import time

from pydantic import BaseModel, ValidationError

from qlop.cli import daemon_client, options, terminal
from qlop.cli.daemon_client import DaemonReply
from qlop.cli.order_options import OrderOptions
from qlop.cli.terminal import CommandError
from qlop.features.drain.show.drain import guest_lines, summary_text
from qlop.model.features.drain import DrainState, GuestMove, NodeDrain
from qlop.model.ids import ActionId, NodeName, ServiceName
from qlop.text.line import Span, Tone

POLL_S = 0.5
REPEAT_S = 60.0
"""How often the progress is printed while nothing changes."""
BLOCKED_S = 3.0
"""Guests count as blocked if they are still blocked after this time."""


class _Order(BaseModel):
    kind: str
    id: str
    node: str = ""


class _Ask(BaseModel):
    action: ActionId


class _Guest(BaseModel):
    name: str
    power: str | None
    orphan: bool
    service: ServiceName
    health: dict[str, object] | None


class DaemonStatus(BaseModel):
    """The part of the daemon's status that is about drains and rebalancing."""

    cycle: str
    stalled: str
    acting: bool = True
    balance: str = ""
    orders: list[_Order]
    drains: list[NodeDrain]
    asks: list[_Ask]
    guests: list[_Guest]


def follow(
    node: NodeName, given: OrderOptions, order: str | None, *, is_quiet: bool = False
) -> NodeDrain | None:
    """Print the progress until no guest moves any more, and return the last state.

    ``order`` is the id of the new drain, None after the end of all drains of the node. The result
    is None if the maintenance is over.

    Raises:
        CommandError: if the daemon does not answer.
    """
    shown: tuple[GuestMove, ...] = ()
    state, shown_at, active_at, has_begun = None, 0.0, time.monotonic(), False
    first_cycle = daemon_status(given).cycle
    while True:
        status, now = daemon_status(given), time.monotonic()
        ids = [one.id for one in status.orders if (one.kind, one.node) == ("drain", node)]
        has_begun = has_begun or (order in ids if order is not None else not ids)
        drain = next((one for one in status.drains if one.node == node), None)
        if not has_begun:
            if status.stalled and now - active_at > REPEAT_S:
                raise CommandError(f"the daemon has not read the order: {status.stalled}")
        elif drain is None:
            return None
        else:
            is_new = (drain.state, drain.guests) != (state, shown)
            if not is_quiet and (is_new or now - shown_at > REPEAT_S):
                terminal.say(Span(summary_text(drain), Tone.STRONG))
                terminal.show(
                    one
                    for guest in drain.guests
                    if guest not in shown
                    for one in guest_lines(guest)
                )
                shown_at = now
            state, shown = drain.state, drain.guests
            if is_new or not drain.is_blocked or (order is None and status.cycle == first_cycle):
                active_at = now
            if state is DrainState.DRAINED or now - active_at > BLOCKED_S:
                return drain
        time.sleep(POLL_S)


def daemon_status(given: OrderOptions) -> DaemonStatus:
    """Return the status of the daemon.

    Raises:
        CommandError: if the daemon does not answer.
    """
    answer = daemon_client.ask(options.socket_of(given.config, given.overrides), "status")
    if not isinstance(answer, DaemonReply):
        raise CommandError(
            answer.message if answer is not None else "no daemon is running, so no guest moves",
            "Orders stay in force. Check the daemon: `systemctl status qlop`",
        )
    try:
        return DaemonStatus.model_validate(answer.document)
    except ValidationError:
        raise CommandError(
            "the daemon has another version", "Restart it: `systemctl restart qlop`"
        ) from None
