"""Wait for root's block, and then for the moves home. Without a daemon, make these moves."""

import asyncio
import time
from collections.abc import Callable
from functools import partial
from typing import Final

from qlop.cli import options
from qlop.cli.client import usable_manifests
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.commands.features.drain import progress as drain_progress
from qlop.cli.commands.features.drain.progress import Consent
from qlop.cli.own_reads import own_cycles
from qlop.cli.printing import terminal
from qlop.cycle.controller.cycle import CycleResult
from qlop.daemon.wiring import for_commands
from qlop.model.action.action_id import approval_key
from qlop.model.features.drain import DrainState, NodeDrain
from qlop.model.ids import NodeName
from qlop.model.messages.labels import Labels
from qlop.model.plan.failback import Failback
from qlop.model.plan.relocation import BLOCK_LASTS
from qlop.model.verdict import Hold
from qlop.recovery.failback.progress import Progress, shown_part

POLL_S: Final = 15.0
"""Each look reads the whole cluster."""
APPROVE_S: Final = 3.0
"""A confirmed restart must be approved before the team gets a message about it."""
PATIENCE_S: Final = 180.0
"""Without any progress for this long, the block has ended, or a guest does not start."""


def follow(
    first: Progress,
    look: Callable[[], Progress],
    consent: Consent,
    poll: DaemonPoll,
    labels: Labels,
) -> dict[str, str]:
    """Wait until nothing makes progress any more. Return why each guest is not as before."""
    is_managed = bool(first.inputs.desired.guests)  # Beside a watcher, root does everything.

    def look_later() -> Progress:
        for _ in range(round(POLL_S / APPROVE_S)):
            poll.pause(APPROVE_S)
            if is_managed and poll.has_daemon():
                _approve_confirmed(first.agreed.node, consent, poll)
        return look()

    now = _await_root(first, look_later, poll.now, labels)
    deadline = None
    drain = None
    while not now.is_done:
        if is_managed:
            drain = _await_moves(now.agreed, consent, poll)
        deadline = deadline or poll.now() + PATIENCE_S
        now = look_later()
        if drain is not None or poll.now() > deadline:
            break

    deadline = poll.now() + max(PATIENCE_S, now.time_to_pass.total_seconds())
    while now.not_back and poll.now() < deadline:
        now = look_later()

    left = now.left()
    if drain is not None:
        for move in drain.guests:
            if move.name in left:
                left[move.name] = f"{move.message} {move.remedy}".strip()
    return left


def _approve_confirmed(node: NodeName, consent: Consent, poll: DaemonPoll) -> None:
    """Approve the confirmed moves home. Those that need nothing from root begin before its block."""
    status = drain_progress.daemon_status(poll)
    for drain in status.drains:
        if drain.node == node and drain.state is DrainState.RETURNING:
            consent.approve(drain, [ask.action for ask in status.asks], is_silent=True)


def _await_root(
    now: Progress, look: Callable[[], Progress], clock: Callable[[], float], labels: Labels
) -> Progress:
    deadline = clock() + BLOCK_LASTS.total_seconds()
    while (now.awaits_root or now.is_busy) and clock() < deadline:
        before = now
        now = look()
        for name in sorted(before.awaits_root.keys() - now.left().keys()):
            terminal.show_note(f"{labels.of(name)}: done.")
        if now.awaits_root != before.awaits_root:
            deadline = clock() + PATIENCE_S
        if now.is_busy:
            deadline = max(deadline, clock() + PATIENCE_S)
    return now


def _await_moves(agreed: Failback, consent: Consent, poll: DaemonPoll) -> NodeDrain | None:
    """Return the guests that can't move, None if there are none."""
    if not poll.has_daemon():
        return asyncio.run(_carry_out(agreed, consent))
    if not drain_progress.daemon_status(poll).drains:
        return None
    return drain_progress.follow(agreed.node, consent, poll, is_quiet=not consent.may_ask)


async def _carry_out(agreed: Failback, consent: Consent) -> NodeDrain | None:
    """Run cycles that change only what the plan has shown."""
    settings = options.settings_of(consent.given.config, consent.given.overrides)
    drain = None
    active_at = time.monotonic()
    async with for_commands.read_write(settings, await usable_manifests.find(settings)) as parts:

        def is_over(result: CycleResult) -> bool:
            nonlocal drain, active_at
            status = result.status
            drain = next((node for node in status.drains if node.node == agreed.node), None)
            history = parts.cycle_runner.history()
            has_work = result.plan is not None and bool(shown_part(agreed, result.plan).actions)
            asks = [approval_key(planned.action) for planned in status.awaiting_approval]
            if drain is not None and consent.approve(drain, asks):
                parts.triggers.request_cycle()
                return False
            if history.inflight or history.objects_in_flight:
                active_at = time.monotonic()
                return False
            if time.monotonic() > active_at + PATIENCE_S:
                return True
            return not has_work and (drain is None or _needs_a_person(drain))

        parts.cycle_runner.allow = partial(shown_part, agreed)
        await own_cycles.run(parts, is_over)
    return drain


def _needs_a_person(drain: NodeDrain) -> bool:
    """Return whether no move goes on by itself. That of a killed command is tried again soon."""
    return drain.is_blocked and all(move.hold is not Hold.BACKOFF for move in drain.guests)
