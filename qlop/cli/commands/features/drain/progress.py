"""Follow a drain in the status of the daemon, and ask once for its approvals."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from pydantic import BaseModel, ValidationError

from qlop.cli import order_options
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.cli.client.daemon_poll import PATIENCE_S, DaemonPoll
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.features.drain.plan.awaited_starts import Starts
from qlop.features.drain.show.drain import guest_lines, guest_text, summary_text
from qlop.model import bugs
from qlop.model.action.action_id import action_name
from qlop.model.action.verb import Verb
from qlop.model.bugs import Part, PartKind
from qlop.model.features.drain import DrainState, GuestMove, MoveState, NodeDrain
from qlop.model.guest.guest import MigrationMode
from qlop.model.guest.works import Works
from qlop.model.ids import ActionId, NodeName, ServiceName, VmId
from qlop.model.orders.orders import APPROVED_FOR, Approve, Drain, approval_id
from qlop.model.text.line import Span, Tone, line
from qlop.model.verdict import Hold
from qlop.reporting import tty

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
    works: Works | None
    reason: str = ""


class _Record(BaseModel):
    name: str
    vmid: int | None
    health: dict[str, object] | None = None


class _Node(BaseModel):
    name: NodeName
    online: bool


class DaemonStatus(BaseModel):
    """The part of the daemon's status that is about drains and rebalancing."""

    cycle: str
    stalled: str
    acting: bool = True
    not_checked: list[str] = []
    balance: str = ""
    balance_hold: Hold | None = None
    orders: list[_Order]
    nodes: list[_Node] = []
    drains: list[NodeDrain]
    asks: list[_Ask]
    guests: list[_Guest]
    all_guests: list[_Record] = []


@dataclass(slots=True, kw_only=True)
class Consent:
    """Approves the moves that a person has confirmed, to whichever node they go."""

    given: OrderOptions
    may_ask: bool
    allows_restarts: bool = False
    """Confirms the moves instead of a person, but not their pending changes."""
    order: Drain | None = None
    """The drain. It is given again with the answer, for the return. None: the guests return."""
    confirmed: frozenset[tuple[VmId, str]] = frozenset()
    _approved: set[tuple[VmId, str]] = field(default_factory=set)
    """A step that has failed is not approved again, because each attempt interrupts users."""
    _with_changes: set[tuple[VmId, str]] = field(default_factory=set)
    """The pending changes that the person has seen. The way back asks again for new ones."""
    _unread: dict[ActionId, float] = field(default_factory=dict)

    def approve(
        self, drain: NodeDrain, asks: Sequence[ActionId], *, is_silent: bool = False
    ) -> bool:
        """Approve what waits. Return whether the daemon has yet to read an approval.

        With ``is_silent``, a move that the person has not confirmed stays for a later question.
        """
        waiting = {
            action: guest
            for action in asks
            if action_name(action).verb in {Verb.MIGRATE, Verb.SHUTDOWN}
            for guest in drain.guests
            if guest.approval == approval_id(action)
        }
        moves = [move for move in drain.guests if move in waiting.values() or _restarts(move)]
        if self.allows_restarts and not self.confirmed.issuperset(map(_move, waiting.values())):
            self._confirm(moves)
        is_new = not all(map(self._covers, waiting.values()))
        may_ask = self.may_ask and not is_silent
        if is_new and may_ask and tty.can_ask():
            self._ask([move for move in moves if not self._covers(move)])
            return True  # The answer can take long, so the status is read again.
        for action, guest in waiting.items():
            step = guest.vmid, action_name(action).word
            if self._covers(guest) and step not in self._approved:
                head = order_options.head(self.given, default=APPROVED_FOR)
                approval = Approve(**head, action=action, lapses=self.order is not None)
                order_options.deliver([approval], self.given)
                self._approved.add(step)
                self._unread[action] = time.monotonic() + REPEAT_S
        self._unread = {one: end for one, end in self._unread.items() if one in waiting}
        return any(time.monotonic() < end for end in self._unread.values())

    def _covers(self, guest: GuestMove) -> bool:
        is_seen = not guest.pending or (guest.vmid, guest.pending_digest) in self._with_changes
        return is_seen and _move(guest) in self.confirmed

    def _ask(self, guests: Sequence[GuestMove]) -> None:
        head = "These moves need your approval. A restart interrupts the users of a guest."
        rows = (f"  {move.name} ({move.vmid}): {guest_text(move)}" for move in guests)
        terminal.show_on_stderr(map(line, [head, *rows]))
        back = ", and the same way back within a day" if self.order else ""
        self.may_ask = terminal.is_confirmed(
            "yes", f"Type yes to approve them{back}", flag="--allow-restarts"
        )
        if self.may_ask:
            self._with_changes |= {(one.vmid, one.pending_digest) for one in guests}
            self._confirm(guests)

    def _confirm(self, guests: Sequence[GuestMove]) -> None:
        self.confirmed |= {*map(_move, guests)}
        if self.order and any(
            one.id == self.order.id for one in order_options.active_orders(self.given)
        ):
            head = order_options.head(self.given, default=APPROVED_FOR)
            again = replace(self.order, id=head["id"], at=head["at"], confirmed=self.confirmed)
            order_options.deliver([again], self.given)


def _move(guest: GuestMove) -> tuple[VmId, str]:
    return guest.vmid, guest.mode.value


def _restarts(guest: GuestMove) -> bool:
    return (
        guest.mode is MigrationMode.RESTART
        and guest.hold is not Hold.NOT_OURS
        and guest.state is not MoveState.MOVING
    )


def follow(
    node: NodeName, consent: Consent, poll: DaemonPoll, *, is_quiet: bool = False
) -> NodeDrain | None:
    """Print the progress until no guest moves any more, and return the last state.

    The result is None if the maintenance is over.

    Raises:
        CommandError: if the daemon does not answer.
    """
    order = consent.order.id if consent.order else None
    first = daemon_status(poll)
    starts = Starts({guest.name for guest in first.guests if guest.power == "running"})
    shown: tuple[GuestMove, ...] = ()
    state, shown_at, active_at, has_begun = None, 0.0, poll.now(), False
    while True:
        status = daemon_status(poll)
        now = poll.now()
        ids = [one.id for one in status.orders if (one.kind, one.node) == ("drain", node)]
        has_begun = has_begun or (order in ids if order is not None else not ids)
        drain = next((one for one in status.drains if one.node == node), None)
        stopped = {one.name for one in status.guests if one.power != "running"}
        awaits_start = starts.is_awaited(stopped, drain, now)
        if not has_begun:
            if status.stalled and now - active_at > REPEAT_S:
                raise CommandError(f"the daemon has not read the order: {status.stalled}")
        elif drain is None:
            if not awaits_start:
                return None
        elif consent.approve(drain, [ask.action for ask in status.asks]):
            active_at = poll.now()
        else:
            is_new = (drain.state, drain.guests) != (state, shown)
            if not is_quiet and (is_new or now - shown_at > REPEAT_S):
                terminal.say(Span(summary_text(drain), Tone.STRONG))
                terminal.show(
                    one
                    for guest in drain.guests
                    if guest not in shown
                    for one in guest_lines(replace(guest, remedy="") if guest.approval else guest)
                )
                shown_at = now
            state, shown = drain.state, drain.guests
            standstill = _standstill(drain, status)
            is_moving = not (drain.is_blocked or standstill)
            if is_new or is_moving or (order is None and status.cycle == first.cycle):
                active_at = now
            patience_s = PATIENCE_S if standstill else BLOCKED_S
            if not awaits_start and (state is DrainState.DRAINED or now - active_at > patience_s):
                if standstill:
                    terminal.show_note(f"Stopped waiting. {standstill}")
                return drain
        poll.pause()


def _standstill(drain: NodeDrain, status: DaemonStatus) -> str:
    """Return why no guest can move at all, empty if guests can."""
    if drain.state is DrainState.UNKNOWN:
        return summary_text(drain)
    return "" if status.acting else "qlop runs with --dry-run."


def daemon_status(poll: DaemonPoll) -> DaemonStatus:
    """Return the status of the daemon. Wait for a daemon that restarts.

    Raises:
        CommandError: if the daemon does not answer.
    """
    status = status_in(poll.ask("status") if poll.has_daemon() else None)
    for guest in status.guests:
        if guest.reason == Hold.BUG.value:  # The command goes on, and fails at its end.
            error = RuntimeError("the daemon can't plan this guest, see `qlop doctor`")
            bugs.failed(Part(PartKind.GUEST, guest.name), error)
    return status


def status_in(answer: DaemonReply | Refusal | None) -> DaemonStatus:
    """Return the status in an answer. Raise ``CommandError`` if it has none."""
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
