"""Plan the snapshots and backups that are due, for each guest that has no action left.

They wait for no change that is held, and one that fails delays none of the others.
"""

from collections.abc import Iterable

from qlop.features.backups.plan import (
    after_takeover,
    backups,
    ordered_backups,
    proven_backup,
    restored_backup,
    scheduled_snapshots,
)
from qlop.model.action.action import ShutdownGuest
from qlop.model.action.action_id import action_id
from qlop.model.action.traits import takes_down
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.hold_table import TEMPORARY_HOLDS
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.verdict import Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, in_sequence
from qlop.rules.gates import late_order
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import suspend
from qlop.rules.preconditions.idle import idle_guest
from qlop.rules.replacement import predecessor

_NEED_A_DECISION = frozenset({Hold.BACKUPS_AT_RISK, Hold.APPROVAL})
"""People must hear of these holds of a backup, also if the guest has another hold."""
_CHOSEN = frozenset({Hold.SUSPENDED, Hold.FROZEN})
"""People hear of these only when the backups are late."""


def plan_copies(builder: PlanBuilder) -> list[GuestName]:
    """Add the snapshots and backups of idle guests. Return the guests that have other actions."""
    busy = [name for name in builder.actions if name in builder.inputs.desired.guests]
    for want, guest in _idle(builder, builder.inputs.desired.guests):
        with builder.planning(want.name):
            if steps := _due(builder, want, guest):
                builder.add_care(want, steps)
    return busy


def plan_left_over(builder: PlanBuilder, names: Iterable[GuestName]) -> None:
    """Add them for these guests, if their other actions were held since. No gate follows."""
    for want, guest in _idle(builder, names):
        with builder.planning(want.name):
            steps = _due(builder, want, guest)
            interrupts = any(takes_down(step.action, step.impact) for step in steps)
            if steps and not interrupts and not _is_suspended(builder, want, steps):
                builder.add_care(want, steps)


def _is_suspended(
    builder: PlanBuilder, want: DesiredGuest, steps: tuple[ProposedAction, ...]
) -> bool:
    return suspend.hold_of(builder, in_sequence(steps, *want.replica)) is not None


def _idle(
    builder: PlanBuilder, names: Iterable[GuestName]
) -> list[tuple[DesiredGuest, ObservedGuest]]:
    idle = []
    for name in sorted(names):
        want = builder.inputs.desired.guests[name]
        with builder.planning(name):
            guest = idle_guest(builder, want)
            if guest is not None and not _is_on_its_way_back(builder, want, guest):
                idle.append((want, guest))
    return idle


def _is_on_its_way_back(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether users wait for a start or a restore, which a backup would delay."""
    held = held_in(builder.verdicts[want.name].verdict)
    if held is None:
        return False
    if want.replica in builder.orders.restores and (
        held.reason in TEMPORARY_HOLDS or _waits_for_forced_stop(builder, want)
    ):
        return True
    is_down = want.power is Power.RUNNING and guest.power is Power.STOPPED
    if is_down and held.reason is Hold.DEPENDENCY:
        return True
    return predecessor.missing_disk_hold(builder, want, guest) is not None


def _waits_for_forced_stop(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether an ordered swap waits for a forced stop. After an hour, backups go on."""
    until = builder.orders.restores[want.replica].at + late_order.WAIT_MAX
    actions = (one.action for one in builder.awaiting_approval.values())
    if builder.inputs.now >= until or not any(
        isinstance(one, ShutdownGuest) and one.subject == want.name and one.force_stop
        for one in actions
    ):
        return False
    builder.replan_at(until)
    return True


def _due(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> tuple[ProposedAction, ...]:
    """Return the most urgent steps that may be sent now. If all must wait, return one of them."""
    have = config_of(guest)
    scheduled = backups.plan_backups(builder, want, guest, have)
    # If the scheduled backup fails, one more backup would only fail in the same way.
    first = Proposal()
    if not (scheduled.steps or scheduled.held):
        first = after_takeover.plan_backup(builder, want, guest)
    parts = (
        ordered_backups.plan_ordered(builder, want, guest),
        proven_backup.plan_last_backups(builder, want, guest, have),
        restored_backup.plan_protection(builder, want, guest),
        scheduled_snapshots.plan_scheduled(builder, want, guest, have),
        proven_backup.plan_protection(builder, want, guest, have),
        scheduled,
        first,
    )
    is_held = held_in(builder.verdicts[want.name].verdict) is not None
    for part in parts:
        for text in part.warnings:
            builder.warn(want.name, text)
    if held := scheduled.held or first.held:
        if held.reason in _NEED_A_DECISION:
            builder.hold_care(want.name, held)
        elif not is_held:
            builder.hold(want.name, held)
        elif held.reason not in _CHOSEN:
            builder.warn(want.name, f"No backup is made. {held.message} {held.remedy}".strip())
    paused = [
        step
        for part in parts
        for step in part.steps
        if builder.backoff_hold(action_id(step.action)) is not None
    ]
    ready = (tuple(one for one in part.steps if one not in paused) for part in parts)
    # A snapshot or a protection that waits for a suspension must not delay the backup.
    return min(
        filter(None, ready),
        key=lambda steps: _is_suspended(builder, want, steps),
        default=tuple(paused[:1]),
    )
